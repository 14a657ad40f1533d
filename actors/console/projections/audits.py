"""The audit stream, followed from an hour ago, or from as far back as can be read in short time."""

from __future__ import annotations

import asyncio
from itertools import pairwise
from typing import NamedTuple

import pydantic_core

from actors.broker.clock import Clock
from actors.broker.streams import StreamMissing
from actors.broker.topology import AUDIT, OUTPUTS
from actors.broker.transport import Connection, ConnectionLost, Delivery, TransportError
from actors.console.projections.breath import Breath
from actors.console.projections.hour import MINUTE, MINUTES, Hour
from actors.console.projections.reader import Reader, reading
from actors.shard.timeline import records
from statecharts.base.time import SECOND, to_datetime

PREFETCH = 16
"""Messages, of 4 MiB at the most."""
POINTS = (3_600, 2_400, 1_500, 900, 600, 300, 120, 60, 20, 5)
"""Seconds ago: there it is looked how much was written since, to know what is worth to read."""
SAMPLES = 4
"""So many messages are weighed at each."""
MORE_SOON = 0.02
"""Seconds for each after the first: what is there comes together."""
TAIL_SECONDS = 1.0
"""So long is weighed what was written since the last of them."""
MOST_BYTES = 128 * 1024 * 1024
"""So much of the past is read at the most; on a busy service that is less than an hour."""
QUIET = 0.3
"""Seconds without a message after which the past has been read."""
NEARLY_NOW = MINUTE // 10
"""Or when what was read is of so many microseconds ago: a busy stream is never quiet."""
FALLEN = 5.0
"""Seconds; who is behind by more does not know the last hour any more."""
AGAIN = 5.0


class _Point(NamedTuple):
    """A place in the stream."""

    instant: int
    offset: int
    bytes: float
    """Of a message there."""


class AuditFollower:
    """What the audit tells of the last hour."""

    def __init__(self, clock: Clock, breath: Breath) -> None:
        """Nothing is known before `run`."""
        self.hour = Hour()
        self.problem: str | None = None
        """Why the audit cannot be read, or what in it."""
        self.is_settled = False
        """Whether all has been read that there is, or cannot be; who falls behind is not."""
        self.offset: int | None = None
        """Of the last message read."""
        self._clock = clock
        self._breath = breath
        self._reader: Reader | None = None

    def behind(self, now: int) -> float | None:
        """Return how many seconds of the audit are not read yet; None if that is not known."""
        if self._reader is None:
            return None
        return min(self._reader.unread_for, max(0.0, (now - self.hour.latest) / SECOND))

    async def run(self, connection: Connection) -> None:
        """Follow until cancelled; raises ConnectionLost."""
        while True:
            try:
                await self._follow(connection)
            except ConnectionLost:
                raise
            except (TransportError, StreamMissing) as error:
                self.problem, self.is_settled = str(error), True
            await asyncio.sleep(AGAIN)

    async def _follow(self, connection: Connection) -> None:
        if await connection.survey(AUDIT) is None:
            raise StreamMissing(f"the stream {AUDIT} is missing")
        self.problem, self.is_settled = None, False
        since = await self._beginning(connection)
        hour = Hour()
        hour.since = since
        try:
            async with reading(connection, AUDIT, to_datetime(since), prefetch=PREFETCH) as reader:
                while True:
                    delivery = await reader.next(None if self.is_settled else QUIET)
                    if delivery is not None:
                        self.offset = delivery.offset
                        with self._breath.working():
                            self._hear(hour, delivery)
                        await self._breath.rest()
                    self._settle(hour, reader, is_quiet=delivery is None)
        finally:
            self._reader = None

    def _settle(self, hour: Hour, reader: Reader, *, is_quiet: bool) -> None:
        """Note how far it has come."""
        now = self._clock.now()
        if is_quiet or (self.hour is not hour and hour.latest > now - NEARLY_NOW):
            self.hour, self._reader, self.is_settled = hour, reader, True
        elif self.hour is hour:
            self.is_settled = (self.behind(now) or 0.0) <= FALLEN

    async def _beginning(self, connection: Connection) -> int:
        """Return from when on to read: an hour ago, or later where more is written in one.

        How much was written is estimated between several points, so that a short burst, or a pause,
        says nothing of the rest.
        """
        now = self._clock.now()
        points = []
        for back in POINTS:
            point = await self._look_at(connection, now - back * SECOND)
            if point is None:
                break  # nothing has been written since
            points.append(point)
        left = float(MOST_BYTES)
        if points:
            left -= await self._tail(connection, points[-1])
        latest = now - MINUTE
        for older, newer in reversed(list(pairwise(points))):
            size = (newer.offset - older.offset) * (older.bytes + newer.bytes) / 2
            if size > left:
                part = max(0.0, left) / size
                return min(latest, newer.instant - int(part * (newer.instant - older.instant)))
            left -= size
        return now - MINUTES * MINUTE

    async def _look_at(self, connection: Connection, instant: int) -> _Point | None:
        """Return the first place that was written since then; None if there is none."""
        sizes, offset = list[int](), 0
        async with reading(connection, AUDIT, to_datetime(instant), prefetch=SAMPLES) as reader:
            while len(sizes) < SAMPLES:
                delivery = await reader.next(MORE_SOON if sizes else QUIET)
                if delivery is None:
                    break
                offset = offset if sizes else delivery.offset or 0
                sizes.append(len(delivery.body))
        return _Point(instant, offset, sum(sizes) / len(sizes)) if sizes else None

    async def _tail(self, connection: Connection, point: _Point) -> int:
        """Return how many bytes come from there on, as far as can be read in short time."""
        loop = asyncio.get_running_loop()
        size, until = 0, loop.time() + TAIL_SECONDS
        async with reading(connection, AUDIT, point.offset, prefetch=PREFETCH) as reader:
            while loop.time() < until and size < MOST_BYTES:
                delivery = await reader.next(QUIET)
                if delivery is None:
                    break
                size += len(delivery.body)
        return size

    def _hear(self, hour: Hour, delivery: Delivery) -> None:
        """Count what a message tells."""
        try:
            if delivery.kind == OUTPUTS:
                for event in pydantic_core.from_json(delivery.body):
                    hour.hear_output(event)
            else:
                for record in records(delivery):
                    hour.hear_timeline(record)
        except (LookupError, ValueError, TypeError) as error:
            self.problem = (
                f"the audit has a message that this version cannot read"
                f" ({type(error).__name__}: {error})"
            )
