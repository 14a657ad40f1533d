"""Run the real Python clients on the simulation's loop and broker.

Only aio-pika and the clocks are replaced.
"""

import asyncio
import itertools
import random
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta, tzinfo
from functools import partial
from types import SimpleNamespace
from typing import Any, Self

import aio_pika
import pytest

from actors.broker.transport import (
    Binding,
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
    _countdown,
    _lag,
    _publisher,
    _turns,
    client,
    engine,
    gateway,
)
from tests.simulation.loop import PROCESS, SimLoop
from tests.simulation.network import SimConnection, SimTransport

EPOCH = datetime(2026, 3, 1, 12, tzinfo=UTC)
"""The date at the loop's time zero."""


class PikaQueue:
    """Stands in for an aio-pika queue."""

    def __init__(self, connection: SimConnection, name: str) -> None:
        self._connection = connection
        self._name = name

    async def bind(self, exchange: str, key: str) -> None:
        await self._connection.declare(Topology(bindings=(Binding(self._name, exchange, key),)))

    async def consume(self, handle: Callable[..., Coroutine[Any, Any, None]], **_: object) -> None:
        async def acknowledge(tag: int) -> None:
            with suppress(TransportError):  # The client has closed the connection.
                await (await consumer).acknowledge(tag)

        def deliver(delivery: Delivery) -> None:
            message = SimpleNamespace(
                body=delivery.body,
                exchange=delivery.exchange,
                correlation_id=delivery.correlation_id,
                ack=partial(acknowledge, delivery.tag),
            )
            asyncio.get_running_loop().create_task(handle(message))

        consumer = asyncio.create_task(self._connection.consume(self._name, deliver, prefetch=0))
        await consumer


class PikaConnection:
    """Stands in for an aio-pika connection and its channels."""

    def __init__(self, connection: SimConnection, reply_queue: str) -> None:
        self.close_callbacks: set[object] = set()
        self.on_consumer_cancel_callbacks: set[object] = set()
        self._connection = connection
        self._reply_queue = reply_queue

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self._connection.broker.cut(self._connection, "closed by the client")

    async def channel(self, **_: object) -> Self:
        return self

    async def get_underlay_channel(self) -> Self:
        return self

    async def set_qos(self, **_: object) -> None:
        """Do nothing: one turn never fills the prefetch."""

    async def get_exchange(self, name: str, **_: object) -> SimpleNamespace:
        return SimpleNamespace(publish=partial(self._publish, name))

    async def get_queue(self, *_: object, **__: object) -> PikaQueue:
        """Return a private queue in place of direct reply-to."""
        return await self._declare(Queue(self._reply_queue, "private"))

    async def declare_queue(self, name: str, **_: object) -> PikaQueue:
        return await self._declare(Queue(name, "quorum"))

    async def _declare(self, queue: Queue) -> PikaQueue:
        await self._connection.declare(Topology(queues=(queue,)))
        return PikaQueue(self._connection, queue.name)

    async def _publish(self, exchange: str, sent: aio_pika.Message, key: str, **_: object) -> None:
        message = Message(
            exchange,
            key,
            sent.body,
            sent.content_type or "",
            reply_to=sent.reply_to and self._reply_queue,
            correlation_id=sent.correlation_id,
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
        for module in (_choices, _countdown, _lag, _turns, client, engine, gateway):
            patch.setattr(module, "monotonic", monotonic)
        for module in (_countdown, _turns, _publisher):
            patch.setattr(module, "datetime", VirtualDatetime)
        patch.setattr(_connection, "aio_pika", SimpleNamespace(connect=connect))
        patch.setattr(_connection, "random", random.Random(0))
        yield
