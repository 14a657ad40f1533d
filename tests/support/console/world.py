"""What the made-up server answers from."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from actors.console import turns
from actors.console.projections.problems import Kind
from actors.console.projections.search import is_called
from statecharts.base.states import State
from tests.support.console.pieces import (
    Json,
    problem,
    seat,
    stamp,
)
from tests.support.console.records import found_turn, ids_of, told

WAITING = (State.TIME_BANK, State.BUFFER, State.DISCONNECTION_GRACE, State.RETURNED)


@dataclass
class World:
    """What the fake server answers from; instants are counted from when it is asked."""

    seats: list[Json] = field(default_factory=list)
    states: dict[str, int] = field(default_factory=dict)
    by_minute: list[dict[str, int]] = field(default_factory=list)
    late: int = 0
    worst_late_ms: int | None = None
    recent_late: int = 0
    hours: float = 1
    """So far back the audit was read."""
    behind: float | None = 0
    waiting_letters: int | None = 0
    unplayed: Json = field(default_factory=lambda: {"count": 0, "oldest": None})
    shards: list[Json] = field(default_factory=list)
    storms: list[Json] = field(default_factory=list)
    interruptions: list[Json] = field(default_factory=list)
    problems: list[Json] = field(default_factory=list)
    reading: list[str] = field(default_factory=list)
    cut_off: bool = False
    lines: dict[str, Json] = field(default_factory=dict)
    record: Json | None = None
    many: int = 0
    """So many turns are found of `many`."""
    letters: list[Json] = field(default_factory=list)
    may_redrive: bool = True
    left_out: int = 0
    why_not: str | None = None
    policy: str = "adda52"
    workers: int | None = 2
    open_until_asked: int = 0
    """So often the turn is told to be open yet."""

    def now(self) -> Json:
        """Return what /api/now answers."""
        at = datetime.now(UTC)
        minutes = _minutes(at, self.by_minute)
        by_rule: Counter[str] = Counter()
        for one in minutes:
            by_rule.update(one["by_rule"])
        return {
            "at": stamp(at),
            "workers": self.workers,
            **self._standing(),
            "letters": self.waiting_letters,
            "unplayed": self.unplayed,
            "recent": {"minutes": 10, "decisions": 20, "late": self.recent_late},
            "seats": sorted(
                (one for one in self.seats if _is_waited_for(one)),
                key=lambda one: (one["until"] is None, one["until"]),
            )[:200],
            "seats_left_out": self.left_out,
            "states": {state: self.states.get(state, 0) for state in State},
            "decisions": {
                "since": stamp(at - timedelta(hours=self.hours)),
                "is_whole": self.hours >= 1,
                "total": sum(by_rule.values()),
                "late": self.late,
                "worst_late_ms": self.worst_late_ms,
                "by_rule": dict(by_rule),
                "minutes": minutes,
            },
            "shards": self.shards,
            "interruptions": {
                "count": len(self.interruptions),
                "at_least": False,
                "longest_seconds": max(
                    (one["seconds"] for one in self.interruptions), default=None
                ),
                "listed": self.interruptions,
            },
            "storms": self.storms,
        }

    def chart(self) -> Json:
        """Return what /api/chart answers."""
        at = datetime.now(UTC)
        return {
            "at": stamp(at),
            **self._standing(),
            "since": stamp(at - timedelta(hours=1)),
            "states": {state: self.states.get(state, 0) for state in State},
            "lines": self.lines,
        }

    def _standing(self) -> Json:
        return {
            "problems": [
                *self.problems, *self._of_seats(), *(problem(one) for one in self.reading)
            ],
            "reading": self.reading,
            "cut_off": self.cut_off,
            "behind": self.behind,
        }  # fmt: skip

    def _of_seats(self) -> Iterator[Json]:
        """Tell what the seats and the last minutes show, as the server does."""
        if self.cut_off or (self.behind or 0) > 5:
            return
        since = stamp(datetime.now(UTC) - timedelta(seconds=2))
        overdue = [one for one in self.seats if one["until"] and one["until"] < since]
        if overdue:
            text = f"{len(overdue)} deadline passed without a decision, the oldest 7 s ago."
            yield problem(text, code=Kind.OVERDUE)
        if count := self.unplayed["count"]:
            oldest = self.unplayed["oldest"][11:19]
            text = (
                f"{count} decisions have not been played by the engine, the oldest since {oldest}."
            )
            some = [
                {"table_id": one["table_id"], "turn_id": one["turn_id"]} for one in self.seats[:2]
            ]
            yield problem(text, code=Kind.UNPLAYED, turns=some)
        if self.recent_late:
            text = (
                f"{self.recent_late} of 20 decisions of the last 10 minutes came more than 1 s"
                " after the deadline."
            )
            yield problem(text, code=Kind.LATE)

    def in_state(self, state: str) -> Json:
        """Return what /api/seats answers."""
        seats = [one for one in self.seats if one["state"] == state]
        total = max(len(seats), self.states.get(state, 0))
        return {"state": state, "total": total, "seats": seats}

    def found(self, q: str, limit: str = "50", before: str | None = None) -> Json:
        """Return what /api/turns answers; `many` turns are numbered from the latest."""
        if self.many and q == "many":
            first, last = int((before or "0.0").partition(".")[0]), int(limit)
            last = min(first + last, self.many)
            found = [
                {**found_turn(self.record or {}), "turn_id": f"m{n}"} for n in range(first, last)
            ]
            older = f"{last}.0" if last < self.many else None
            return {"q": q, "turns": found, "left_out": self.many - last, "older": older,
                    "looked_back_to": None}  # fmt: skip
        found = []
        if self.record is not None and is_called(q, [*ids_of(self.record)]):
            found = [found_turn(self.record)]
            if self.open_until_asked:
                nothing = {"action": None, "rule": None, "late_ms": None}
                found = [{**found[0], **nothing, "open": True}]
        since = stamp(datetime.now(UTC) - timedelta(days=3))
        older = None if found or before else "7.0"
        return {"q": q, "turns": found, "left_out": 0, "looked_back_to": since, "older": older}

    def told(self, table: str, turn: str) -> Json | None:
        """Return what /api/turn answers, None for a turn that is not known."""
        record = self.record
        if record is None or (record["table_id"], record["turn_id"]) != (table, turn):
            return None
        if self.open_until_asked:
            self.open_until_asked -= 1
            open_turn = {**seat(1), "since": "2026-03-01T20:15:00.000000Z"}
            return {**turns.NOTHING, "open": open_turn}
        return told(record)

    def refused(self) -> Json:
        """Return what /api/letters answers."""
        total = sum(one["count"] for one in self.letters)
        return {"total": total, "not_looked_at": 0, "codes": self.letters}


def _is_waited_for(one: Json) -> bool:
    is_lost = one["state"] in {State.ACTING, State.DISCARDING} and one["connected"] is False
    return is_lost or one["state"] in WAITING


def _minutes(at: datetime, by_minute: list[dict[str, int]]) -> list[Json]:
    first = at.replace(second=0, microsecond=0) - timedelta(minutes=59)
    none: dict[str, int] = {}
    padded = [none] * (60 - len(by_minute)) + by_minute
    return [
        {"at": stamp(first + timedelta(minutes=n)), "by_rule": one} for n, one in enumerate(padded)
    ]
