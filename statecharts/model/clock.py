"""The clock of a turn, which stops like a chess clock.

An *instant* is a moment in real time. A *reading* is how long the turn's clock has run by some
instant. Timers, time banks and budgets use only readings, so stopping the clock postpones them all
and charges nothing (actors/README.md, "Time").
"""

from collections.abc import Iterable

from msgspec.structs import replace

from statecharts.base.time import Instant, Reading
from statecharts.model.stored import Stored

START = Reading(0)
"""The reading at which a turn starts."""
MAX_STOPS = 64

Interval = tuple[int, int]
"""A start and an end instant."""


def union(intervals: Iterable[Interval]) -> tuple[Interval, ...]:
    """Return the intervals in order, with those that overlap or touch merged.

    >>> union([(5, 9), (0, 2), (8, 12), (5, 9)])
    ((0, 2), (5, 12))
    """
    merged: list[Interval] = []
    for start, end in sorted(intervals):
        if merged:
            last_start, last_end = merged[-1]
            if start <= last_end:
                merged[-1] = (last_start, max(end, last_end))
                continue
        merged.append((start, end))
    return tuple(merged)


class TurnClock(Stored, frozen=True):
    """Converts between instants and readings.

    >>> clock = TurnClock(started=100).stop([(105, 115), (110, 120)])
    >>> clock.reading(112), clock.reading(125), clock.instant(20)
    (5, 10, 135)
    """

    started: Instant
    stops: tuple[Interval, ...] = ()
    """The intervals in which the clock is stopped: ended pauses, outages, holds and any cut-off
    stop."""
    paused_at: int | None = None
    """The start of a table pause that has not ended."""

    def reading(self, instant: Instant) -> Reading:
        """Return the reading at an instant. It is negative before the start."""
        if self.paused_at is not None:
            instant = min(instant, max(Instant(self.paused_at), self.started))
        return Reading(self._running_time(instant) - self._running_time(self.started))

    def instant(self, reading: Reading) -> Instant:
        """Return the instant of a reading, disregarding a pause that has not ended.

        If the clock was stopped at that reading, the result is the end of the stop.
        """
        instant = self._running_time(self.started) + reading
        for start, end in self.stops:
            if start > instant:
                break
            instant += end - start
        return Instant(instant)

    def stop(self, intervals: Iterable[Interval]) -> TurnClock:
        """Return the clock with more stopped intervals. A repeated interval changes nothing."""
        stops = union([*self.stops, *intervals])
        while len(stops) > MAX_STOPS:  # Join the oldest two, keeping their total length.
            (first_start, first_end), (start, end), *later = stops
            first_length = first_end - first_start
            stops = ((start - first_length, end), *later)
        return replace(self, stops=stops)

    def shift(self, offset: int) -> TurnClock:
        """Return the clock with all its instants moved by `offset`.

        This keeps the readings right when the shard's time is set back, as by a new owner whose own
        clock is behind.
        """
        stops = tuple((start + offset, end + offset) for start, end in self.stops)
        paused_at = self.paused_at
        if paused_at is not None:
            paused_at += offset
        return TurnClock(self.started + offset, stops, paused_at)

    def _running_time(self, instant: int) -> int:
        """Return an instant minus the total time for which the clock was stopped before it."""
        running = instant
        for start, end in self.stops:
            running -= max(0, min(end, instant) - start)
        return running
