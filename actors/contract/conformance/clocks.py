"""The sources' clocks, by how their stamps lie beside the arrivals.

A clock that is wrong makes all lags alike.  A backlog, which comes after an outage as it was
stamped, comes in its order with lags that grow less: of it nothing is told.
"""

from __future__ import annotations

from collections import OrderedDict, defaultdict
from dataclasses import dataclass, field

from actors.contract.conformance.findings import Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.standing import Standing
from actors.contract.conformance.words import Word
from actors.contract.conformance.zones import as_zone
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND
from statecharts.messages.errors import STALE_AFTER

TOLERANCE = 2 * SECOND
"""As much as a start may reach back (`max_clock_lag`); the way to the broker takes less."""
LONG_AGO = 60 * SECOND
"""So late no event comes that was published when it happened; see also `_ALLOWED`."""
_ALLOWED = 60 * SECOND
"""A loss is stamped with the last sign of life: so much longer ago that may be."""
UNNOTICED, LATE = 20 * SECOND, 3
"""Who pings every 5 s knows of a loss before that; so many, and more than half, are no chance."""
SESSIONS = 100_000
"""So many of a source are remembered."""
_CATCHING_UP = SECOND
"""By so much at least the lags of a backlog differ; those of a wrong clock do not."""


@dataclass(slots=True)
class _Lags:
    """How long after their stamps events arrived, in microseconds; negative if stamped ahead."""

    least: int
    least_of: str
    most: int
    most_of: str
    stale: int = 0
    """How many were starts that were refused for that."""

    def joined(self, other: _Lags | None) -> _Lags:
        """Return those of both."""
        if other is None:
            return self
        low = min((self, other), key=lambda one: one.least)
        high = max((self, other), key=lambda one: one.most)
        return _Lags(low.least, low.least_of, high.most, high.most_of, self.stale + other.stale)


@dataclass(slots=True)
class _Late:
    """Late events with none on time between them.  Instants are microseconds since 1970."""

    lags: _Lags
    stamps: tuple[int, int]
    """The earliest and the latest."""
    arrivals: tuple[int, int]
    is_in_order: bool
    """Whether they have come as they were stamped, at each table."""

    def joined(self, other: _Late | None) -> _Late:
        """Return what is known of both."""
        if other is None:
            return self
        return _Late(
            self.lags.joined(other.lags),
            (min(self.stamps[0], other.stamps[0]), max(self.stamps[1], other.stamps[1])),
            (min(self.arrivals[0], other.arrivals[0]), max(self.arrivals[1], other.arrivals[1])),
            self.is_in_order and other.is_in_order,
        )

    def is_backlog(self, *, is_over: bool) -> bool:
        """Say whether they were kept for a time; `is_over`: the next event was on time."""
        if not is_over and self.lags.most <= LONG_AGO and _length(self.arrivals) < SECOND:
            return True  # too few to tell a short outage by
        if is_over:
            differ = self.lags.most - self.lags.least
        else:  # then they came faster than they were stamped
            differ = _length(self.stamps) - 2 * _length(self.arrivals)
        return self.is_in_order and differ > _CATCHING_UP


@dataclass(slots=True)
class _Clock:
    role: Role
    lags: _Lags | None = None
    late: _Late | None = None
    """The late events since the last one on time."""
    losses: _Lags | None = None
    """Of losses, which are stamped with the last sign of life."""
    stamps: dict[str | None, int] = field(default_factory=dict)
    """The latest stamp at each table."""
    standing: dict[str | None, Standing] = field(default_factory=lambda: defaultdict(Standing))
    """By table the events that bear the time of the latest one."""
    stands: str | None = None
    """Words of several that came one after the other with one time."""
    sessions: OrderedDict[str, int] = field(default_factory=OrderedDict)
    """The latest stamps of connections."""
    lost: int = 0
    """How many losses were told."""
    lost_late: int = 0
    """How many of them long after the last sign of life."""
    lost_late_such_as: str = ""

    def hear(self, lags: _Lags, table: str | None, stamp: int, arrival: int) -> None:
        """Take an event that is no loss."""
        latest = self.stamps.get(table, stamp)
        self.stamps[table] = max(stamp, latest)
        if lags.least > TOLERANCE:
            late = _Late(lags, (stamp, stamp), (arrival, arrival), stamp >= latest)
            self.late = late.joined(self.late)
        else:
            self.lags, self.late = lags.joined(self.judged(is_over=True)), None

    def is_told_again(self, session: str | None, stamp: int) -> bool:
        """Say whether a connection was told with that time before, in whatever seat."""
        if session is None:
            return False
        is_again = self.sessions.get(session) == stamp
        self.sessions[session] = stamp
        if len(self.sessions) > SESSIONS:
            self.sessions.popitem(last=False)
        return is_again

    def lose(self, lag: int, told: str) -> None:
        """Take a loss that was told so long (microseconds) after the last sign of life."""
        self.lost += 1
        if lag > UNNOTICED:
            self.lost_late += 1
            self.lost_late_such_as = self.lost_late_such_as or f"{told}: {_seconds(lag)} s"

    def judged(self, *, is_over: bool = False) -> _Lags | None:
        """Return the lags without those of a backlog."""
        if self.late is None or self.late.is_backlog(is_over=is_over):
            return self.lags
        return self.late.lags.joined(self.lags)


class Clocks:
    """What is known of each source's clock, in memory of one entry for each, and its tables."""

    def __init__(self) -> None:
        self._clocks: dict[str, _Clock] = {}

    def hear(self, word: Word) -> None:
        """Take an event that has not come before."""
        if word.stamp is None or word.source is None:
            return
        lag, told = word.arrival - word.stamp, str(word)
        stale = word.name is Trigger.TURN_STARTED and lag > STALE_AFTER
        lags = _Lags(lag, told, lag, told, int(stale))
        clock = self._clocks.setdefault(word.source, _Clock(word.role))
        clock.role = _both(clock.role, word.role)
        is_connected = word.name is Trigger.PLAYER_CONNECTED
        if is_connected and clock.is_told_again(word.text("session_id"), word.stamp):
            return
        if word.role is Role.ENGINE and clock.stands is None:
            clock.stands = clock.standing[word.table].hear(word, word.stamp)
        if word.name is Trigger.PLAYER_DISCONNECTED and lag > 0:
            clock.lose(lag, told)
            clock.losses = lags.joined(clock.losses)
        else:
            clock.hear(lags, word.table, word.stamp, word.arrival)

    def wrong(self) -> dict[str, tuple[Role, str]]:
        """Return the sources whose clocks are wrong, each with the role and words of it."""
        return {
            source: (clock.role, told)
            for source, clock in self._clocks.items()
            if (told := _told(clock))
        }

    def tell(self, findings: Findings) -> None:
        """Add what is wrong."""
        wrong = self.wrong()
        for source, (role, told) in wrong.items():
            findings.add(Rule.SKEWED_CLOCK, source, told, role)
        for source, one in self._clocks.items():
            if source not in wrong and one.lost_late >= LATE and 2 * one.lost_late > one.lost:
                told = (
                    f"{one.lost_late} of {one.lost} losses were told by {source} long after the"
                    f" last sign of life, such as {one.lost_late_such_as}: ping every 5 s or more"
                    " often, or players are decided for as if they were there"
                )
                findings.hint(told, source, Role.GATEWAY)


def _told(clock: _Clock) -> str | None:
    if clock.stands is not None:
        return clock.stands
    lags, losses = clock.judged(), clock.losses
    if lags is not None and lags.least < -TOLERANCE:
        told = f"{lags.least_of}: stamped {_seconds(-lags.least)} s later than it arrived"
        return f"{told}{as_zone(lags.least)}"
    if lags is not None and lags.least > TOLERANCE:
        least = lags.joined(losses)
        told = (
            f"all arrived {_seconds(least.least)} s or more after their time{as_zone(least.least)}"
        )
        return f"{told}, such as {least.least_of}{_refused(lags)}"
    if lags is not None and lags.most > LONG_AGO:
        return f"{lags.most_of}: arrived {_seconds(lags.most)} s after its time{_refused(lags)}"
    if losses is None or losses.most <= LONG_AGO + _ALLOWED:
        return None
    return f"{losses.most_of}: arrived {_seconds(losses.most)} s after its time"


def _refused(lags: _Lags) -> str:
    """Say what became of starts that were too late to be taken."""
    if not lags.stale:
        return ""
    minutes = STALE_AFTER // (60 * SECOND)
    starts = "start was" if lags.stale == 1 else "starts were"
    return (
        f"; {lags.stale} {starts} refused as stale, being more than {minutes} minutes old on"
        " arrival: no turn was opened"
    )


def _length(span: tuple[int, int]) -> int:
    return span[1] - span[0]


def _both(known: Role, role: Role) -> Role:
    """Return in which role somebody speaks who has said things of both."""
    if Role.BOTH in {known, role}:
        return role if known is Role.BOTH else known
    return known if known is role else Role.BOTH


def _seconds(microseconds: int) -> str:
    return f"{microseconds / SECOND:.1f}"
