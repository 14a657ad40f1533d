"""A passive stream reader.

`actors.broker.streams` finds the end of a stream by publishing a marker. The console must not
write to streams, so it assumes that it has reached the end when nothing arrives for a while.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from actors.broker.streams import StreamMissingError
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Consumer,
    Delivery,
    StreamPosition,
    close_consumer,
)

CAUGHT_UP_SECONDS = 0.005
"""A reader that has to wait this long for a message has no backlog."""
WAIT_SLICES = 10
"""A wait is split up, so that a stall of this process is not mistaken for a silent stream."""


class StreamReader:
    """Returns a stream's messages in order and acknowledges them in batches."""

    def __init__(
        self,
        connection: Connection,
        consumer: Consumer,
        deliveries: asyncio.Queue[Delivery],
        prefetch: int,
    ) -> None:
        """Wrap a consumer that fills `deliveries`. Use `read_stream` to create a reader."""
        self._connection = connection
        self._consumer = consumer
        self._deliveries = deliveries
        self._ack_interval = max(1, prefetch // 2)
        self._time = asyncio.get_running_loop().time
        self._caught_up_at = self._time()
        self._waiting_since: float | None = None

    @property
    def backlog_seconds(self) -> float:
        """The time since the reader last had nothing to read."""
        now = self._time()
        if self._waiting_since is not None and now - self._waiting_since >= CAUGHT_UP_SECONDS:
            return 0.0
        return now - self._caught_up_at

    async def next(self, idle_seconds: float | None = None) -> Delivery | None:
        """Return the next message, or None if none arrives within `idle_seconds`.

        Raises:
            ConnectionLostError: If the connection closes.
        """
        delivery = await self._receive(idle_seconds)
        if delivery is not None and delivery.tag % self._ack_interval == 0:
            await self._consumer.acknowledge(delivery.tag, multiple=True)
        return delivery

    async def _receive(self, idle_seconds: float | None) -> Delivery | None:
        if not self._deliveries.empty():
            return self._deliveries.get_nowait()
        received = asyncio.ensure_future(self._deliveries.get())
        self._waiting_since = self._time()
        try:
            outcomes: set[asyncio.Future[Any]] = {received, self._connection.lost}
            timeout = None if idle_seconds is None else idle_seconds / WAIT_SLICES
            for _ in range(WAIT_SLICES):
                await asyncio.wait(outcomes, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
                if received.done():
                    return received.result()
                if self._connection.lost.done():
                    raise ConnectionLostError(self._connection.lost.result())
            return None
        finally:
            received.cancel()
            if self._time() - self._waiting_since >= CAUGHT_UP_SECONDS:
                self._caught_up_at = self._time()
            self._waiting_since = None


@asynccontextmanager
async def read_stream(
    connection: Connection, stream: str, since: StreamPosition, *, prefetch: int
) -> AsyncIterator[StreamReader]:
    """Read an existing stream from an offset or a time, for the duration of the context."""
    deliveries: asyncio.Queue[Delivery] = asyncio.Queue()
    consumer = await connection.read(stream, deliveries.put_nowait, since=since, prefetch=prefetch)
    try:
        yield StreamReader(connection, consumer, deliveries, prefetch)
    finally:
        if not connection.lost.done():
            await close_consumer(consumer)


async def require_stream(connection: Connection, stream: str) -> None:
    """Raise StreamMissing unless the stream exists."""
    if await connection.queue_stats(stream) is None:
        raise StreamMissingError(f"the stream {stream} is missing")
