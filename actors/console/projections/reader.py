"""A passive stream reader.

`actors.broker.streams` finds the end of a stream by publishing a marker. The console must not
write to streams, so it assumes that it has reached the end when nothing arrives for a while.
"""

import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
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
"""A wait is split up, so that a stall of this process is not mistaken for a silent stream."""


@dataclass
class StreamReader:
    """Returns a stream's messages in order, and measures its backlog. See `read_stream`."""

    _subscription: Subscription
    _caught_up_at: float = field(default_factory=monotonic)
    _waiting_since: float = math.inf

    @property
    def backlog_seconds(self) -> float:
        """The time since the reader last had nothing to read."""
        now = monotonic()
        return 0.0 if now - self._waiting_since >= CAUGHT_UP_SECONDS else now - self._caught_up_at

    async def next(self, idle_seconds: float = math.inf) -> Delivery | None:
        """Return the next message, or None if none arrives within `idle_seconds`.

        Raises:
            ConnectionLostError: If the connection closes.
        """
        delivery, self._waiting_since = None, monotonic()
        seconds = idle_seconds / WAIT_SLICES
        for _ in range(WAIT_SLICES):
            with suppress(StreamTimeoutError):
                delivery = await self._subscription.next(seconds)
                break
        self._caught_up_at, self._waiting_since = monotonic() - self.backlog_seconds, math.inf
        return delivery


@asynccontextmanager
async def read_stream(
    connection: Connection, stream: str, since: StreamPosition
) -> AsyncIterator[StreamReader]:
    """Read a stream from an offset or a time, or raise `StreamMissingError`."""
    if await connection.queue_stats(stream) is None:
        raise StreamMissingError(f"the stream {stream} is missing")
    async with subscribe(connection, stream, PREFETCH, since) as subscription:
        yield StreamReader(subscription)
