"""The lifetime of an aio-pika connection and of the operations that run on it."""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Self, cast

import aio_pika
from aiormq import Channel
from aiormq.abc import AbstractChannel, ChannelFrame
from aiormq.exceptions import ConnectionClosed
from pamqp import commands
from pamqp.constants import REPLY_SUCCESS
from yarl import URL

from actors.broker.rabbitmq.errors import describe_loss, is_connection_error
from actors.broker.rabbitmq.sockets import SocketFactory
from actors.broker.transport import ConnectionLostError

type Operation[T] = Callable[[], Coroutine[Any, Any, T]]

CLOSE_TIMEOUT_SECONDS = 3.0
_BLOCKED_POLL_SECONDS = 0.1
_NULL_HANDLER = logging.NullHandler()


class Session:
    """An open connection to the broker, which fails as a whole.

    The first failure ends the session, and gives every caller the same reason. This class has
    nothing to do with a player's session.

    An *operation* is a coroutine function that uses the connection. Every operation runs in a task
    of the session, while its caller awaits a separate future. This isolates the caller and aiormq
    from each other:

    - Cancelling a caller never interrupts aiormq. That matters because aiormq closes the channel if
      a request is cancelled, or if the broker returns a message whose publish was cancelled.
    - Losing the connection raises `ConnectionLostError` in every caller. By itself, aiormq would
      raise various errors, including `CancelledError`, and would never wake a task that waits for
      its write queue.

    Attributes:
        lost: Resolves to the reason when the session ends.
        user: The authenticated user.
        server_properties: What the broker announced about itself.
        channel_max: How many channels the broker allows, or 0 for no limit.
    """

    def __init__(self, connection: aio_pika.Connection, socket: asyncio.WriteTransport) -> None:
        if connection.transport is None:
            raise ValueError("the connection is not open")
        self._connection = connection
        self._underlay = connection.transport.connection
        self._socket = socket
        self._loop = asyncio.get_running_loop()
        self.lost: asyncio.Future[str] = self._loop.create_future()
        self.user = connection.url.user or "guest"
        self.server_properties: Mapping[str, object] = self._underlay.server_properties
        self.channel_max = self._underlay.connection_tune.channel_max
        # Why the session ended. `lost` cannot store this reliably, because cancelling a task that
        # awaits `lost` cancels that future too.
        self._reason: str | None = None
        self._blocked = False
        self._results: dict[asyncio.Future[Any], None] = {}
        self._tasks: set[asyncio.Task[Any]] = set()
        self._closing: asyncio.Task[None] | None = None
        self._underlay.closing.add_done_callback(self.on_closed)
        self.start(self._poll_blocked)

    @classmethod
    async def open(cls, url: str, name: str, factory: SocketFactory) -> Self:
        """Connect and authenticate. Errors from aio-pika are not translated."""
        # The libraries log each failure that they also raise. Without a handler, Python would
        # print those tracebacks to stderr.
        for library in ("aio_pika", "aiormq"):
            logging.getLogger(library).addHandler(_NULL_HANDLER)
        # Do not use aio-pika's `RobustConnection`. It reconnects silently, so a worker would not
        # notice that it had lost its shards along with the old connection.
        connection = aio_pika.Connection(URL(url), client_properties={"connection_name": name})
        connection.kwargs["transport_factory"] = factory
        try:
            await connection.connect()
        except BaseException:
            await connection.close()
            raise
        return cls(connection, factory.writer.transport)

    @property
    def is_open(self) -> bool:
        """Whether the session is still usable."""
        return self._reason is None

    @property
    def is_blocked(self) -> bool:
        """Whether the broker has blocked the connection, as of the last poll."""
        return self._blocked and self.is_open

    async def open_channel(self, *, confirms: bool = False) -> Channel:
        """Open an aiormq channel. Call this only from within an operation."""
        # Bypass aio-pika's channel wrapper, which cannot set `frame_buffer_size`.
        channel = await self._underlay.channel(
            publisher_confirms=confirms,
            on_return_raises=confirms,
            # 0 means no limit, which is safe because prefetch already bounds this buffer. With a
            # limit, deliveries to a channel that is no longer read would fill the buffer and stall
            # the whole connection.
            frame_buffer_size=0,
        )
        return cast("Channel", channel)

    async def close_channel(self, channel: AbstractChannel) -> None:
        """Close a channel, however long the broker takes. Call this only from within an operation.

        This sends the request itself, because aiormq's `close` repeats its request after the
        heartbeat timeout. The broker would answer that second request, on a closed channel, by
        closing the connection.
        """
        closing = channel.closing
        if not channel.is_closed:
            request = commands.Channel.Close(REPLY_SUCCESS, class_id=0, method_id=0)
            await self._underlay.write_queue.put(ChannelFrame.marshall(channel.number, [request]))
        await asyncio.gather(closing, return_exceptions=True)

    async def run[T](self, operation: Operation[T]) -> T:
        """Run an operation and return its result. It continues if the caller is cancelled.

        Raises:
            ConnectionLostError: If the session ends before the operation does.
        """
        result: asyncio.Future[T] = self.create_result()
        self.start(operation, result)
        return await result

    def create_result(self) -> asyncio.Future[Any]:
        """Return a future that fails with `ConnectionLostError` when the session ends.

        Raises:
            ConnectionLostError: If it has already ended.
        """
        if self._reason is not None:
            raise ConnectionLostError(self._reason)
        result = self._loop.create_future()
        self._results[result] = None
        result.add_done_callback(self._results.pop)
        return result

    def start[T](self, operation: Operation[T], result: asyncio.Future[T] | None = None) -> None:
        """Start an operation unless the session has ended. Operations start in call order.

        Args:
            operation: The coroutine function to run.
            result: Receives the outcome. Without it, any error ends the session.
        """
        if self.is_open:
            task = self._loop.create_task(operation())
            self._tasks.add(task)
            task.add_done_callback(partial(self._on_finished, result))

    def end(self, reason: str) -> asyncio.Task[None]:
        """Fail all callers and close the connection, so that the broker requeues its deliveries.

        Args:
            reason: Why the session ends. Only the first reason is kept.

        Returns:
            The task that closes the connection.
        """
        if self._closing is None:
            self._reason = reason
            if not self.lost.done():
                self.lost.set_result(reason)
            for result in self._results:
                if not result.done():
                    result.set_exception(ConnectionLostError(reason))
            self._closing = self._loop.create_task(self._close(reason))
        return self._closing

    def on_closed(self, closing: asyncio.Future[Any]) -> None:
        """End the session with the reason from a connection's or channel's `closing` future."""
        self.end(describe_loss(_error_of(closing)))

    def _on_finished[T](self, result: asyncio.Future[T] | None, task: asyncio.Task[T]) -> None:
        self._tasks.remove(task)
        error = _error_of(task)
        if error is not None and (result is None or is_connection_error(error)):
            if self._underlay.is_closed:  # The operation's error may be only a consequence.
                error = _error_of(self._underlay.closing)
            self.end(describe_loss(error))
        elif result is not None and not result.done():
            if error is None:
                result.set_result(task.result())
            else:
                result.set_exception(error)

    async def _poll_blocked(self) -> None:
        # aiormq has no callback for connection.blocked, so poll. `ready` suspends this task only
        # while the connection is blocked. Otherwise the flag is cleared again before any other task
        # can run, so other tasks see it set only during a block.
        while True:
            self._blocked = True
            await self._underlay.ready()
            self._blocked = False
            await asyncio.sleep(_BLOCKED_POLL_SECONDS)

    async def _close(self, reason: str) -> None:
        # A broker with a resource alarm stops reading, so a graceful close may never finish.
        abort = self._loop.call_later(CLOSE_TIMEOUT_SECONDS, self._socket.abort)
        try:
            # Limit the wait. If the process exits meanwhile, `asyncio.run` cancels one of
            # aio-pika's callbacks. `close` would wait for that callback for ever, and the process
            # would never end.
            with suppress(TimeoutError):
                async with asyncio.timeout(2 * CLOSE_TIMEOUT_SECONDS):
                    await self._connection.close(ConnectionClosed(REPLY_SUCCESS, reason))
        finally:
            abort.cancel()
            for task in self._tasks:
                task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=CLOSE_TIMEOUT_SECONDS)


def _error_of(future: asyncio.Future[Any]) -> BaseException | None:
    if future.cancelled():
        return asyncio.CancelledError()
    return future.exception()
