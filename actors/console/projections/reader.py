"""Reading a stream from some place on, and going on with what comes; nothing is written to it.

`actors.broker.streams` finds a stream's end by a word of its own in it; who only looks on must not.
So an end is known here by silence: nothing has come for a while.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from actors.broker.transport import Connection, ConnectionLost, Consumer, Delivery, Since, close

WAITED = 0.005
"""Seconds: whoever has waited so long for what comes next has read all that there is."""
SLICES = 10
"""A silence is waited for in so many parts: a process that stood still has not listened, and what
came meanwhile is waiting for it.  That costs it one part, not the whole."""


class Reader:
    """What comes from a stream, in order, one at a time."""

    def __init__(
        self,
        connection: Connection,
        consumer: Consumer,
        arrived: asyncio.Queue[Delivery],
        prefetch: int,
    ) -> None:
        """`arrived` is filled by `consumer`, which has so many unacknowledged at the most."""
        self._connection = connection
        self._consumer = consumer
        self._arrived = arrived
        self._every = max(1, prefetch // 2)
        self._time = asyncio.get_running_loop().time
        self._had_all = self._time()
        """When there was nothing left to read, last."""
        self._waits_since: float | None = None

    @property
    def unread_for(self) -> float:
        """Seconds for which there always was something left to read; 0 if there is nothing now."""
        now = self._time()
        if self._waits_since is not None and now - self._waits_since >= WAITED:
            return 0.0
        return now - self._had_all

    async def next(self, patience: float | None = None) -> Delivery | None:
        """Return what comes next; None if nothing does for `patience` seconds.

        Raises ConnectionLost.
        """
        delivery = await self._next(patience)
        if delivery is not None and delivery.tag % self._every == 0:
            await self._consumer.acknowledge(delivery.tag, multiple=True)
        return delivery

    async def _next(self, patience: float | None) -> Delivery | None:
        if not self._arrived.empty():
            return self._arrived.get_nowait()
        get = asyncio.ensure_future(self._arrived.get())
        self._waits_since = self._time()
        try:
            ends: set[asyncio.Future[Any]] = {get, self._connection.lost}
            part = None if patience is None else patience / SLICES
            for _ in range(SLICES):
                await asyncio.wait(ends, timeout=part, return_when=asyncio.FIRST_COMPLETED)
                if get.done():
                    return get.result()
                if self._connection.lost.done():
                    raise ConnectionLost(self._connection.lost.result())
            return None
        finally:
            get.cancel()
            if self._time() - self._waits_since >= WAITED:
                self._had_all = self._time()
            self._waits_since = None


@asynccontextmanager
async def reading(
    connection: Connection, stream: str, since: Since, *, prefetch: int
) -> AsyncIterator[Reader]:
    """Read a stream that exists from a place on; raises ConnectionLost."""
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    consumer = await connection.read(stream, arrived.put_nowait, since=since, prefetch=prefetch)
    try:
        yield Reader(connection, consumer, arrived, prefetch)
    finally:
        if not connection.lost.done():
            await close(consumer)
