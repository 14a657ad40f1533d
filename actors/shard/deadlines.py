"""The deadlines of a shard: one heap, with entries dropped lazily.

A seat that changes its deadline leaves the old entry behind; the seat knows which one runs, and
nothing is kept of that here.  The heap is rebuilt when stale entries outnumber the running ones, so
that it stays within twice their number.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable

SeatKey = tuple[str, int]
"""Table id and seat number: the order in which deadlines of one instant fire."""

_SLACK = 64


class Deadlines:
    """At most one running deadline per seat, in order of instant, table id and seat."""

    def __init__(self, running: Callable[[SeatKey], int | None]) -> None:
        """Begin with none; `running` tells the deadline of a seat, None if it has none."""
        self._running = running
        self._number = 0
        # Flat, with the table's own id: an entry is all that a deadline takes.
        self._heap: list[tuple[int, str, int]] = []

    def __len__(self) -> int:
        return self._number

    def move(self, seat: SeatKey, before: int | None, now: int | None) -> None:
        """Take note that a seat's deadline was one instant and is another (None: there is none)."""
        if before == now:
            return
        self._number += (now is not None) - (before is not None)
        if now is not None:
            heapq.heappush(self._heap, (now, *seat))
        if len(self._heap) > 2 * self._number + _SLACK:
            self._heap = sorted({entry for entry in self._heap if self._runs(entry)})

    def next(self, before: float = math.inf) -> tuple[int, SeatKey] | None:
        """Return the soonest deadline and whose it is, if there is one before an instant."""
        while self._heap and self._heap[0][0] < before:
            entry = self._heap[0]
            if self._runs(entry):
                return entry[0], entry[1:]
            heapq.heappop(self._heap)
        return None

    def within(self, start: int, end: int) -> list[SeatKey]:
        """Return the seats whose deadline lies in [start, end), soonest first.

        Of the heap only what is before `end` is looked at.
        """
        found, places = set[tuple[int, str, int]](), [0]
        while places:
            place = places.pop()
            if place < len(self._heap) and self._heap[place][0] < end:
                places += (2 * place + 1, 2 * place + 2)
                entry = self._heap[place]
                if entry[0] >= start and self._runs(entry):
                    found.add(entry)
        return [entry[1:] for entry in sorted(found)]

    def _runs(self, entry: tuple[int, str, int]) -> bool:
        return self._running(entry[1:]) == entry[0]
