"""Stamps that stand still: events that came one after the other, and bear the same time."""

from __future__ import annotations

from dataclasses import dataclass, field

from actors.contract.conformance.words import Word
from statecharts.base.time import SECOND, to_rfc3339

APART = SECOND
"""What comes so long after the last event has not happened with it."""
TIMES = 3
"""What was kept by an outage comes later, but at once."""


@dataclass(slots=True)
class Standing:
    """The latest events of a source at one table that have one stamp."""

    stamp: int = -1
    first: str = ""
    since: int = 0
    """When the first arrived, in microseconds since 1970."""
    last: int = 0
    times: int = 0
    """At how many times they came."""
    said: set[tuple[str | None, str | None]] = field(default_factory=set)
    """Types and turns: what is told again keeps its time."""

    def hear(self, word: Word, stamp: int) -> str | None:
        """Take an event; returns what is wrong, if it is."""
        if stamp != self.stamp:
            self.stamp, self.first, self.since, self.times = stamp, str(word), word.arrival, 1
            self.last, self.said = word.arrival, set()
        what = (word.name, word.text("turn_id"))
        if what in self.said:
            return None
        self.said.add(what)
        self.times += word.arrival - self.last > APART
        self.last = word.arrival
        if self.times < TIMES:
            return None
        over = (word.arrival - self.since) / SECOND
        return (
            f"{len(self.said)} events came over {over:.1f} s with the same time,"
            f" {to_rfc3339(stamp)}, from {self.first} to {word}"
        )
