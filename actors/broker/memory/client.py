"""The transport interface on a `MemoryBroker`, with a simulated network in between."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

from actors.broker.memory.broker import Consumer, MemoryBroker
from actors.broker.transport import (
    CLOSED_BY_CLIENT,
    ORIGINAL_PUBLISHER_HEADER,
    Binding,
    ConnectError,
    ConnectionLostError,
    Delivery,
    Message,
    PublishResult,
    QueueStats,
    StreamPosition,
    Topology,
    TransportError,
)

T = TypeVar("T")


class Pipe:
    """One direction of a connection: runs actions in order, after an optional latency.

    Each scheduled callback runs the oldest action rather than its own, so order does not depend on
    how the event loop schedules callbacks.
    """

    def __init__(self, latency: Callable[[], float] | None) -> None:
        self._loop = asyncio.get_running_loop()
        self._latency = latency
        self._latest = 0.0
        self._waiting: deque[Callable[[], object]] = deque()
        self._closed = False
        self.is_held = False
        self._overdue = 0

    def put(self, action: Callable[..., object], *arguments: object) -> None:
        """Queue an action to run at the other end."""
        if self._closed:
            return
        self._waiting.append(partial(action, *arguments))
        if self._latency is None:
            self._loop.call_soon(self._run_next)
        else:
            self._latest = max(self._latest, self._loop.time() + self._latency())
            self._loop.call_at(self._latest, self._run_next)

    def close(self) -> None:
        """Discard queued and future actions."""
        self._closed = True
        self._waiting.clear()

    def hold(self) -> None:
        """Pause the pipe until `release`."""
        self.is_held = True

    def release(self) -> None:
        """Resume the pipe."""
        self.is_held = False
        while self._overdue:
            self._overdue -= 1
            self._loop.call_soon(self._run_next)

    def _run_next(self) -> None:
        if self.is_held:
            self._overdue += 1
        elif self._waiting:
            self._waiting.popleft()()


class MemoryTransport:
    """A `Transport` that connects to a `MemoryBroker`."""

    def __init__(
        self, broker: MemoryBroker, latency: Callable[[], float] | None = None, user: str = "guest"
    ) -> None:
        """Store the connection parameters.

        Args:
            broker: The broker to connect to.
            latency: Returns the one-way delay of each transmission, in seconds. The default is
                one event loop iteration.
            user: The authenticated user.
        """
        self._broker = broker
        self._latency = latency
        self._user = user

    async def connect(self) -> MemoryConnection:
        await asyncio.sleep(self._latency() if self._latency else 0)
        if not self._broker.is_running:
            raise ConnectError("connection refused: the in-memory broker is stopped")
        return MemoryConnection(self._broker, self._latency, self._user)


class MemoryConnection:
    """A `Connection` to a `MemoryBroker`, and that broker's `Peer`."""

    broker_version = "memory"

    def __init__(
        self, broker: MemoryBroker, latency: Callable[[], float] | None = None, user: str = "guest"
    ) -> None:
        self.user = user
        self.server_properties: dict[str, object] = {}
        self._loop = asyncio.get_running_loop()
        self.lost: asyncio.Future[str] = self._loop.create_future()
        # Kept apart from `lost`, which is cancelled along with a task that awaits it.
        self._reason: str | None = None
        self._broker = broker
        self._sent = Pipe(latency)
        self._received = Pipe(latency)
        self.is_blocked = False
        self._pending: dict[asyncio.Future[Any], None] = {}
        broker.accept(self)

    async def declare(self, topology: Topology) -> None:
        await self.request(lambda: self._broker.directory.declare(self, topology))

    async def differences(self, topology: Topology) -> list[str]:
        return await self.request(lambda: self._broker.directory.differences(self, topology))

    async def unbind(self, bindings: Iterable[Binding]) -> None:
        to_remove = tuple(bindings)
        await self.request(lambda: self._broker.directory.unbind(to_remove))

    async def queue_stats(self, queue: str) -> QueueStats | None:
        return await self.request(lambda: self._broker.directory.queue_stats(self, queue))

    async def delete(self, queue: str) -> bool:
        return await self.request(lambda: self._broker.directory.delete(self, queue))

    async def consume(
        self, queue: str, deliver: Callable[[Delivery], None], *, prefetch: int
    ) -> MemoryConsumer:
        return await self._consume(queue, deliver, None, prefetch)

    async def read(
        self,
        stream: str,
        deliver: Callable[[Delivery], None],
        *,
        since: StreamPosition,
        prefetch: int,
    ) -> MemoryConsumer:
        return await self._consume(stream, deliver, since, prefetch)

    async def publish(self, message: Message) -> PublishResult:
        reply: asyncio.Future[PublishResult] = self._create_reply()
        if ORIGINAL_PUBLISHER_HEADER in message.headers:
            message = replace(message, user=self.user)
        self.send(
            self._broker.publish,
            self,
            message,
            lambda published: self.receive(_resolve, reply, published),
        )
        return await reply

    async def close(self, reason: str = CLOSED_BY_CLIENT) -> None:
        if self._sent.is_held and self._reason is None:
            self._broker.cut(self, reason)
        with suppress(ConnectionLostError):  # Closing fails this request too.
            await self.request(lambda: self._broker.cut(self, reason))

    def sever(self, *, deliver_sent: bool) -> None:
        """End the client side, as a crash does. The broker is unaware until it cuts the connection.

        Args:
            deliver_sent: Whether data already in transit still reaches the broker.
        """
        if not deliver_sent:
            self._sent.close()
        self._end("severed from the broker")

    def drop(self, reason: str) -> None:
        self._sent.close()
        self._end(reason)

    def block(self) -> None:
        self._sent.hold()
        self.receive(partial(self._set_blocked, blocked=True))

    def unblock(self) -> None:
        self._sent.release()
        self.receive(partial(self._set_blocked, blocked=False))

    def check(self) -> None:
        """Raise `ConnectionLostError` if the connection has ended."""
        if self._reason is not None:
            raise ConnectionLostError(self._reason)

    def send(self, action: Callable[..., object], *arguments: object) -> None:
        """Queue an action to run at the broker."""
        self._sent.put(action, *arguments)

    def receive(self, action: Callable[..., object], *arguments: object) -> None:
        """Queue an action to run at the client."""
        self._received.put(action, *arguments)

    async def request(self, action: Callable[[], T]) -> T:
        """Run an action at the broker, and return its result or raise its `TransportError`."""
        reply: asyncio.Future[T] = self._create_reply()
        self.send(self._perform, action, reply)
        return await reply

    async def _consume(
        self,
        queue: str,
        deliver: Callable[[Delivery], None],
        since: StreamPosition | None,
        prefetch: int,
    ) -> MemoryConsumer:
        consumer = MemoryConsumer(self, self._broker, deliver)
        try:
            await self.request(lambda: consumer.subscribe(queue, prefetch, since))
        except asyncio.CancelledError:
            await consumer.close()  # The caller never receives it.
            raise
        return consumer

    def _create_reply(self) -> asyncio.Future[Any]:
        self.check()
        reply = self._loop.create_future()
        self._pending[reply] = None
        reply.add_done_callback(self._pending.pop)
        return reply

    def _end(self, reason: str) -> None:
        if self._reason is not None:
            return
        self._reason = reason
        self._received.close()
        self.is_blocked = False
        if not self.lost.done():
            self.lost.set_result(reason)
        for reply in tuple(self._pending):
            if not reply.done():
                reply.set_exception(ConnectionLostError(reason))

    def _set_blocked(self, *, blocked: bool) -> None:
        self.is_blocked = blocked

    def _perform(self, action: Callable[[], T], reply: asyncio.Future[T]) -> None:
        try:
            result = action()
        except TransportError as error:
            self.receive(_fail, reply, error)
        else:
            self.receive(_resolve, reply, result)


def _resolve(reply: asyncio.Future[T], result: T) -> None:
    if not reply.done():  # The caller may have been cancelled.
        reply.set_result(result)


def _fail(reply: asyncio.Future[Any], error: TransportError) -> None:
    if not reply.done():
        reply.set_exception(error)


class MemoryConsumer:
    """A `Consumer` on a `MemoryBroker`."""

    def __init__(
        self,
        connection: MemoryConnection,
        broker: MemoryBroker,
        deliver: Callable[[Delivery], None],
    ) -> None:
        self._connection = connection
        self._broker = broker
        self._deliver = deliver
        self._registered: Consumer | None = None
        self._closed = False

    def subscribe(self, queue: str, prefetch: int, since: StreamPosition | None) -> None:
        """Register with the broker. This runs at the broker's end of the connection."""
        deliver = partial(self._connection.receive, self._receive)
        self._registered = self._broker.subscribe(self._connection, queue, prefetch, deliver, since)

    async def acknowledge(self, tag: int, *, multiple: bool = False) -> None:
        self._connection.check()
        if self._closed:
            raise ConnectionLostError("this consumer was closed")
        acknowledge = partial(self._broker.acknowledge, multiple=multiple)
        self._connection.send(acknowledge, self._connection, self._registered, tag)

    async def close(self) -> None:
        if not self._closed:
            self._closed = True
            with suppress(ConnectionLostError):
                await self._connection.request(self._unsubscribe)

    def _receive(self, delivery: Delivery) -> None:
        if not self._closed:
            self._deliver(delivery)

    def _unsubscribe(self) -> None:
        if self._registered:
            self._broker.unsubscribe(self._connection, self._registered)
