"""A passive stream reader.

`actors.broker.streams` finds the end of a stream by publishing a marker. The console must not
write to streams, so it assumes that it has reached the end when nothing arrives for a while.
"""

import math
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from time import monotonic

from actors.broker.streams import StreamMissingError, StreamTimeoutError, Subscription, subscribe
from actors.broker.transport import (
    Connection,
    Delivery,
    StreamPosition,
)

PREFETCH = 100
CAUGHT_UP_SECONDS = 0.005
"""A reader that has to wait this long for a message has no backlog."""
WAIT_SLICES = 10
"""The number of shorter waits into which `StreamReader.next` divides its timeout.

If this process stalls, only one of those waits expires. A single wait would expire as a whole, and
the stream would seem idle although messages were waiting.
"""


@dataclass
class StreamReader:
    """Returns a stream's messages in order, and measures its backlog. See `read_stream`."""

    _connection: Connection
    _stream: str
    _position: StreamPosition
    """Where the unread messages start."""
    _stack: AsyncExitStack
    _subscription: Subscription = field(init=False)
    _caught_up_at: float = field(default_factory=monotonic)
    _waiting_since: float = math.inf

    @property
    def backlog_seconds(self) -> float:
        """The time since the reader last had nothing to read."""
        now = monotonic()
        if now - self._waiting_since >= CAUGHT_UP_SECONDS:
            return 0.0
        return now - self._caught_up_at

    async def subscribe(self) -> None:
        """Subscribe from the first unread message, in place of any earlier subscription.

        Raises:
            TransportError: If the stream cannot be read through this connection.
        """
        await self._stack.aclose()
        subscription = subscribe(self._connection, self._stream, PREFETCH, self._position)
        self._subscription = await self._stack.enter_async_context(subscription)

    async def next(self, idle_seconds: float) -> Delivery | None:
        """Return the next message, or None if none arrives within `idle_seconds`.

        Raises:
            ConnectionLostError: If the connection closes.
        """
        self._waiting_since = monotonic()
        delivery = None
        seconds = idle_seconds / WAIT_SLICES
        for _ in range(WAIT_SLICES):
            with suppress(StreamTimeoutError):
                delivery = await self._subscription.next(seconds)
                self._position = (delivery.offset or 0) + 1
                break

        # `backlog_seconds` depends on how long this wait took, so read it before ending the wait.
        self._caught_up_at = monotonic() - self.backlog_seconds
        self._waiting_since = math.inf
        return delivery


@asynccontextmanager
async def read_stream(
    connection: Connection, stream: str, since: StreamPosition
) -> AsyncIterator[StreamReader]:
    """Read a stream from an offset or a time, or raise `StreamMissingError`."""
    if await connection.queue_stats(stream) is None:
        raise StreamMissingError(f"the stream {stream} is missing")
    async with AsyncExitStack() as stack:
        reader = StreamReader(connection, stream, since, stack)
        await reader.subscribe()
        yield reader
