"""One turn, as it was told."""

from __future__ import annotations

from dataclasses import dataclass, field

from actors.contract.conformance.findings import NO_SOURCE
from actors.contract.conformance.single import is_without_chips
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND, from_seconds
from statecharts.messages.errors import STALE_AFTER

MAX_LAG = 2 * SECOND
"""A turn's time counts from no more than so long before its start arrived (`max_clock_lag`)."""


@dataclass(frozen=True, slots=True)
class Closing:
    """A `turn.acted`."""

    said: str
    by: str
    is_by_given: bool
    action: str | None
    at: int
    """When, by the earlier of stamp and arrival: microseconds since 1970."""
    stamp: int | None


@dataclass(frozen=True, slots=True)
class Leaving:
    """A `seat.vacated` of the player on turn, in the same hand."""

    said: str
    source: str
    at: int
    """When it arrived, in microseconds since 1970."""


@dataclass(slots=True, weakref_slot=True)
class Turn:
    """A turn, and what has been said of it.  Instants are microseconds since 1970."""

    place: str
    hand: str | None
    player: str | None
    turn_id: str
    kind: str
    source: str
    said: str
    at: int
    stamp: int
    due: int
    """When its own time is up, its time bank included."""
    end: int
    """When that is up which the service gives him beyond it, as far as is known."""
    closings: list[Closing] = field(default_factory=list)
    off: Trigger | None = None
    """By what it was ended without a `turn.acted`."""
    left: Leaving | None = None
    """By what its player had left his seat, before it began or while it was open."""
    overtaken: int | None = None
    overtaken_by: str = ""
    decided: int | None = None
    """When the decision was heard."""
    action: str = ""
    acted_before: str = ""
    """What came of it before its start, if that was a `turn.acted`: then it is never opened."""
    is_absent: bool = False
    """Whether its player was away when it was closed or decided."""
    sits_out: bool = False
    """Whether he may: he was away when it began, and has not acted in this hand."""
    has_left: bool = False
    """Whether he left his seat after it, and before another."""
    is_unheard: bool = False
    is_uncovered: bool = False
    is_paused: bool = False
    is_doubtful: bool = False
    """Something was said of it that is told already: nothing more is."""
    is_refused: bool = False
    """Whether its start was refused: for the service there is no such turn."""

    @property
    def is_open(self) -> bool:
        """Whether nothing has ended it."""
        return not (self.closings or self.is_refused) and self.off is None

    @property
    def has_waited(self) -> bool:
        """Whether it was decided, and nothing had begun after it by then."""
        if self.decided is None:
            return False
        return self.overtaken is None or self.overtaken >= self.decided

    @property
    def is_unsaid(self) -> bool:
        """Whether it was decided, and the end of its hand or table followed alone."""
        ends = (Trigger.HAND_ENDED, Trigger.TABLE_CLOSED)
        return self.decided is not None and not self.closings and self.off in ends

    @property
    def is_played(self) -> bool:
        """Whether the player has acted himself."""
        return any(one.by == "player" for one in self.closings)

    def is_before(self, other: Turn) -> bool:
        """Say whether it began before another, by the clock of both."""
        return self.source == other.source and self.stamp < other.stamp

    def is_told_by(self, word: Word) -> bool:
        """Say whether a start is one of the same turn."""
        known = (self.place, self.hand, self.player)
        return known == (word.place, word.text("hand_id"), word.text("player_id"))

    def hear(self, word: Word) -> None:
        """Take what is said of it after its start."""
        self.is_doubtful = self.is_doubtful or word.refusal is not None
        if word.name is Trigger.TURN_CANCELLED:
            self.off = self.off or word.name
        elif word.name is Trigger.TURN_EXTENDED:
            seconds = word.data.get("seconds")
            if isinstance(seconds, int | float) and word.refusal is None:
                self.due, self.end = (one + from_seconds(seconds) for one in (self.due, self.end))
        else:
            closing = _closing(word)
            same = (closing.by, closing.action, closing.stamp)
            if all((one.by, one.action, one.stamp) != same for one in self.closings):
                self.closings.append(closing)

    def __str__(self) -> str:
        """Name it."""
        return f"turn {self.turn_id} of {self.place}"


def begun(word: Word, turn_id: str) -> Turn:
    """Return the turn that a start tells of."""
    data = word.data
    seconds = sum(
        value
        for value in (data.get("turn_seconds"), data.get("time_bank_seconds"))
        if isinstance(value, int | float) and not isinstance(value, bool) and 0 < value < 10**9
    )
    since = word.arrival if word.stamp is None else min(word.stamp, word.arrival)
    due = max(since, word.arrival - MAX_LAG) + from_seconds(seconds)
    turn = Turn(
        place=word.place,
        hand=word.text("hand_id"),
        player=word.text("player_id"),
        turn_id=turn_id,
        kind=word.text("kind") or "betting",
        source=word.source or NO_SOURCE,
        said=str(word),
        at=word.arrival,
        stamp=word.arrival if word.stamp is None else word.stamp,
        due=due,
        end=due,
    )
    turn.is_refused = turn.is_doubtful = _is_refused(word)
    return turn


def _is_refused(word: Word) -> bool:
    """Say whether the service takes no such start."""
    stale = word.stamp is not None and word.arrival - word.stamp > STALE_AFTER
    return stale or word.refusal is not None or is_without_chips(word)


def _closing(word: Word) -> Closing:
    at = word.arrival if word.stamp is None else min(word.stamp, word.arrival)
    by = word.text("by")
    return Closing(str(word), by or "player", by is not None, word.text("action"), at, word.stamp)
