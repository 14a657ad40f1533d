"""Run the real Python clients on the simulation's loop and broker.

Only aio-pika and the clocks are replaced.
"""

import asyncio
import itertools
import random
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta, tzinfo
from types import SimpleNamespace
from typing import Any, Self

import pytest

from actors.broker.transport import (
    Binding,
    Consumer,
    Delivery,
    Message,
    PublishResult,
    Queue,
    Topology,
    TransportError,
)
from seatwarden_client import (
    _choices,
    _connection,
    _connector,
    _countdown,
    _lag,
    _open_turn,
    _publisher,
    _table,
    _tables,
    _turns,
    client,
    engine,
    gateway,
)
from tests.simulation.loop import PROCESS, SimLoop
from tests.simulation.network import SimConnection, SimTransport

EPOCH = datetime(2026, 3, 1, 12, tzinfo=UTC)
"""The date at the loop's time zero."""


class PikaConnection:
    """Stands in for an aio-pika connection and its aiormq channel."""

    def __init__(self, connection: SimConnection, reply_queue: str) -> None:
        self.closing = asyncio.Future[None]()
        self.on_consumer_cancel_callbacks: set[object] = set()
        self._connection = connection
        self._reply_queue = reply_queue
        self._consumer: asyncio.Task[Consumer]

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self._connection.broker.cut(self._connection, "closed by the client")

    async def open_channel(self) -> Self:
        return self

    async def basic_qos(self, **_: object) -> None:
        """Do nothing: one turn never fills the prefetch."""

    async def queue_declare(self, name: str, **_: object) -> None:
        await self._connection.declare(Topology(queues=(Queue(name, "quorum"),)))

    async def queue_bind(self, name: str, exchange: str, key: str) -> None:
        await self._connection.declare(Topology(bindings=(Binding(name, exchange, key),)))

    async def basic_consume(
        self, name: str, handle: Callable[..., Coroutine[Any, Any, None]], **_: object
    ) -> None:
        def deliver(delivery: Delivery) -> None:
            properties = SimpleNamespace(correlation_id=delivery.correlation_id)
            message = SimpleNamespace(
                body=delivery.body,
                exchange=delivery.exchange,
                delivery_tag=delivery.tag,
                header=SimpleNamespace(properties=properties),
            )
            asyncio.get_running_loop().create_task(handle(message))

        if name == _publisher.REPLY_QUEUE:  # A private queue takes the place of direct reply-to.
            name = self._reply_queue
            await self._connection.declare(Topology(queues=(Queue(name, "private"),)))
        self._consumer = asyncio.create_task(self._connection.consume(name, deliver, prefetch=0))
        await self._consumer

    async def basic_ack(self, tag: int, *, multiple: bool, **_: object) -> None:
        with suppress(TransportError):  # The client has closed the connection.
            consumer = await self._consumer
            await consumer.acknowledge(tag, multiple=multiple)

    async def basic_publish(
        self, body: bytes, *, exchange: str, routing_key: str, properties: Any, **_: object
    ) -> None:
        message = Message(
            exchange,
            routing_key,
            body,
            properties.content_type or "",
            reply_to=properties.reply_to and self._reply_queue,
            correlation_id=properties.correlation_id,
        )
        if await self._connection.publish(message) is not PublishResult.CONFIRMED:
            raise ConnectionError("the message was not confirmed")


@contextmanager
def simulated_clients(loop: SimLoop, transports: Mapping[str, SimTransport]) -> Iterator[None]:
    """Make each client use the loop's time, and the transport of the process that it runs in."""
    readings, connections = itertools.count(), itertools.count()

    class VirtualDatetime(datetime):
        @classmethod
        def now(cls, tz: tzinfo | None = None) -> Any:
            return (EPOCH + timedelta(seconds=loop.time())).astimezone(tz)

    def monotonic() -> float:
        # A real clock has always passed a timer's time when it fires.
        return loop.time() + next(readings) * 1e-8

    async def connect(_: str, **__: object) -> PikaConnection:
        try:
            connection = await transports[PROCESS.get()].connect()
        except TransportError as error:
            raise ConnectionError(error) from error
        return PikaConnection(connection, f"amq.reply-{next(connections)}")

    with pytest.MonkeyPatch.context() as patch:
        turn_modules = _choices, _countdown, _lag, _open_turn, _table, _tables, _turns
        for module in (*turn_modules, client, engine, gateway):
            patch.setattr(module, "monotonic", monotonic)
        for module in (_countdown, _open_turn, _publisher, _tables):
            patch.setattr(module, "datetime", VirtualDatetime)
        patch.setattr(_connection, "aio_pika", SimpleNamespace(connect=connect))
        patch.setattr(_connector, "random", random.Random(0))
        yield
