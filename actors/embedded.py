"""The service inside another program's event loop, for the client's `virtual_seatwarden` fixture.

The real worker runs on the in-memory broker, and takes its time from the event loop. A client
reaches that broker through `AmqpChannel`.
"""

import asyncio
import logging
import sys
from collections.abc import Callable, Coroutine
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from uuid import uuid4

import structlog

from actors.broker.clock import Clock
from actors.broker.memory import MemoryBroker, MemoryConnection, MemoryConsumer, MemoryTransport
from actors.broker.transport import (
    Binding,
    Delivery,
    Message,
    PublishResult,
    Queue,
    Topology,
    TransportError,
)
from actors.policy import load_for_service
from actors.worker.options import COMMIT_INTERVAL_SECONDS, Options
from actors.worker.worker import Worker
from statecharts.base.time import SECOND

DIRECT_REPLY_TO = "amq.rabbitmq.reply-to"
_UNIX_EPOCH = datetime.fromtimestamp(0, UTC)
_NANOSECOND = 1e-9


class LoopClock(Clock):
    """A wall clock that starts at `base` microseconds, and follows an event loop's time."""

    def __init__(self, loop: asyncio.AbstractEventLoop, base: int) -> None:
        self._loop = loop
        self._base = base
        self._start = loop.time()
        self._last_reading = 0.0

    def now(self) -> int:
        return self._base + round((self._loop.time() - self._start) * SECOND)

    def utc_now(self) -> datetime:
        """Return `now` as a date."""
        return _UNIX_EPOCH + timedelta(microseconds=self.now())

    def monotonic(self) -> float:
        """Return the seconds since the start, which increase with every reading.

        A timer that fires a rounding error too early is set again for the rest. Virtual time would
        not pass during so short a wait, and the timer would fire again for ever.
        """
        seconds = self._loop.time() - self._start
        self._last_reading = max(seconds, self._last_reading + _NANOSECOND)
        return self._last_reading

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        seconds = None if until is None else max(0, until - self.now()) / SECOND
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await wakeup.wait()


class AmqpChannel:
    """The part of an aiormq channel that the client uses, on a connection to the memory broker."""

    def __init__(self, connection: MemoryConnection) -> None:
        self.closing = asyncio.Future[None]()
        self.on_consumer_cancel_callbacks: set[object] = set()
        self._connection = connection
        self._reply_queue = f"amq.reply-{uuid4().hex}"
        self._prefetch = 0
        self._consumer: asyncio.Task[MemoryConsumer]
        self._handlers: set[asyncio.Task[None]] = set()
        connection.lost.add_done_callback(lambda _: self.closing.set_result(None))

    def close(self) -> None:
        """Drop the connection."""
        self._connection.broker.cut(self._connection, "closed by the client")

    async def basic_qos(self, *, prefetch_count: int) -> None:
        self._prefetch = prefetch_count

    async def queue_declare(self, name: str, **_: object) -> None:
        await self._connection.declare(Topology(queues=(Queue(name, "quorum"),)))

    async def queue_bind(self, name: str, exchange: str, key: str) -> None:
        await self._connection.declare(Topology(bindings=(Binding(name, exchange, key),)))

    async def basic_consume(
        self, name: str, handle: Callable[[Any], Coroutine[Any, Any, None]], **_: object
    ) -> None:
        def deliver(delivery: Delivery) -> None:
            properties = SimpleNamespace(correlation_id=delivery.correlation_id)
            message = SimpleNamespace(
                body=delivery.body,
                exchange=delivery.exchange,
                delivery_tag=delivery.tag,
                header=SimpleNamespace(properties=properties),
            )
            task = asyncio.create_task(handle(message))
            self._handlers.add(task)
            task.add_done_callback(self._handlers.discard)

        if name == DIRECT_REPLY_TO:  # The memory broker lacks it, so use a private queue.
            name = self._reply_queue
            await self._connection.declare(Topology(queues=(Queue(name, "private"),)))
        # A delivery can be acknowledged before `consume` has returned, so keep the task.
        consuming = self._connection.consume(name, deliver, prefetch=self._prefetch)
        self._consumer = asyncio.create_task(consuming)
        await self._consumer

    async def basic_ack(self, tag: int, *, multiple: bool, **_: object) -> None:
        with suppress(TransportError):  # `closing` reports the loss of the connection.
            consumer = await self._consumer
            await consumer.acknowledge(tag, multiple=multiple)

    async def basic_publish(
        self,
        body: bytes,
        *,
        exchange: str,
        routing_key: str,
        properties: Any,  # noqa: ANN401 - pamqp's class
        **_: object,
    ) -> None:
        message = Message(
            exchange,
            routing_key,
            body,
            properties.content_type or "",
            reply_to=properties.reply_to and self._reply_queue,
            correlation_id=properties.correlation_id,
        )
        try:
            result = await self._connection.publish(message)
        except TransportError as error:
            raise ConnectionError(str(error)) from None
        if result is not PublishResult.CONFIRMED:
            raise ConnectionError("the message was not confirmed")


class EmbeddedService:
    """A broker, and a worker that can be stopped and started again. Create it in its event loop.

    Args:
        policy: The name or file of the default policy.
        policies: A folder of further policies.

    Raises:
        PolicyError: If a policy is missing or invalid.
    """

    def __init__(self, policy: str, policies: Path | None = None) -> None:
        base = int(datetime.now(UTC).timestamp()) * SECOND
        self.clock = LoopClock(asyncio.get_running_loop(), base)
        self.broker = MemoryBroker(self.clock)
        self._policies = load_for_service(policy, policies)
        self._stop = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def open_channel(self) -> AmqpChannel:
        """Connect a client."""
        return AmqpChannel(self.broker.connect("guest"))

    async def start(self) -> None:
        """Start a worker unless one is running, and wait until it is ready."""
        if self._task:
            return
        log = structlog.wrap_logger(
            structlog.PrintLogger(sys.stderr),
            processors=[
                structlog.processors.add_log_level,
                structlog.dev.ConsoleRenderer(colors=False),
            ],
            wrapper_class=structlog.make_filtering_bound_logger(logging.INFO),
        )
        options = Options(shards=1, commit_interval_seconds=COMMIT_INTERVAL_SECONDS)
        worker = Worker(MemoryTransport(self.broker), self._policies, self.clock, options, log)
        self._stop = asyncio.Event()
        self._task = asyncio.create_task(worker.run(self._stop))
        await worker.ready.wait()

    async def stop(self) -> None:
        """Stop the worker, if one is running. Raise the error by which it has failed, if any."""
        task = self._task
        if task is None:
            return
        self._task = None
        self._stop.set()
        await asyncio.wait([task])
        if not task.cancelled():
            task.result()
