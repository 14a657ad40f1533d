"""The last hour, counted by the minute: decisions, lines taken, how late, and storms."""

from __future__ import annotations

from collections import Counter, OrderedDict, deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from actors.console.projections.paths import taken
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339

MINUTE = 60 * SECOND
MINUTES = 60
RECENT_MINUTES = 10
LATE_MS = 1000
"""A decision or change later than this is late."""
MAX_KNOWN = 50_000
"""So many ids are kept, to know a message that is published again by a successor."""
MAX_OPEN = 20_000
"""So many decided turns are kept whose end has not been told yet."""
MAX_STORMS = 20
MAX_MOVED = 20_000
"""So many turns are kept whose deadline was moved."""

Event = Mapping[str, Any]


@dataclass(slots=True)
class _Minute:
    by_rule: Counter[str] = field(default_factory=Counter)
    late: int = 0
    worst: int = 0
    taken: Counter[str] = field(default_factory=Counter)
    taken_late: Counter[str] = field(default_factory=Counter)


class Hour:
    """What the audit has told of the last hour; instants in microseconds since 1970."""

    def __init__(self) -> None:
        """Nothing is known yet."""
        self.since: int | None = None
        """From when on it is known; None before anything was read."""
        self.latest = 0
        """The latest instant that was told of."""
        self._minutes: dict[int, _Minute] = {}
        self._known: OrderedDict[str, None] = OrderedDict()
        self._open: OrderedDict[tuple[str, int, str], Counter[str]] = OrderedDict()
        """What has been counted of decided turns that have not ended."""
        self._storms: deque[tuple[int, Event]] = deque(maxlen=MAX_STORMS)
        self.moved: OrderedDict[tuple[str, int, str], int] = OrderedDict()
        """The turns whose deadline an interruption has moved, and to when it last did."""

    def hear_output(self, event: Event) -> None:
        """Take what was published; raises LookupError, TypeError, ValueError if it is not ours."""
        if event["type"] == "seatwarden.decision.made.v1" and self._is_new(event["id"]):
            minute = self._minute(from_rfc3339(event["time"]))
            data, late = event["data"], int(event["data"]["late_ms"])
            minute.by_rule[str(data["rule"])] += 1
            minute.late += late > LATE_MS
            minute.worst = max(minute.worst, late)
        elif event["type"] == "seatwarden.connection.storm.v1" and self._is_new(event["id"]):
            self._storms.append((from_rfc3339(event["time"]), event["data"]))
        elif event["type"] == "seatwarden.seat.changed.v1":
            self._hear_change(event["data"])

    def hear_timeline(self, record: Event) -> None:
        """Take a record of a turn; a decided one has two, and only what is more is counted."""
        if not self._is_new(record["id"]):
            return
        data = record["data"]
        turn = (data["table_id"], data["seat"], data["turn_id"])
        counted = self._open.pop(turn, Counter[str]())
        minute, lines = self._minute(from_rfc3339(record["time"])), Counter[str]()
        for line, late_ms in taken(data):
            lines[line] += 1
            if lines[line] > counted[line]:
                minute.taken[line] += 1
                minute.taken_late[line] += (late_ms or 0) > LATE_MS
        if _goes_on(data):
            self._open[turn] = lines
            if len(self._open) > MAX_OPEN:
                self._open.popitem(last=False)

    def _hear_change(self, data: Event) -> None:
        if data["trigger"] != Trigger.INTERRUPTION or data["until"] is None:
            return
        turn = (data["table_id"], data["seat"], data["turn_id"])
        self.moved[turn] = max(self.moved.pop(turn, 0), from_rfc3339(data["until"]))
        if len(self.moved) > MAX_MOVED:
            self.moved.popitem(last=False)

    # -- What is told

    def decisions(self, now: int) -> dict[str, Any]:
        """Return the decisions by rule, with how late they were, as the page is told."""
        minutes = dict(self._hour(now))
        by_rule = sum((one.by_rule for one in minutes.values()), Counter[str]())
        newest = now // MINUTE
        return {
            "since": _written(self._since(now)),
            "is_whole": self._is_whole(now),
            "total": by_rule.total(),
            "late": sum(one.late for one in minutes.values()),
            "worst_late_ms": max((one.worst for one in minutes.values() if one.by_rule),
                                 default=None),
            "by_rule": dict(by_rule.most_common()),
            "minutes": [
                {
                    "at": to_rfc3339(at * MINUTE),
                    "by_rule": dict(minutes[at].by_rule) if at in minutes else {},
                }
                for at in range(newest - MINUTES + 1, newest + 1)
            ],
        }  # fmt: skip

    def recent(self, now: int) -> dict[str, int]:
        """Return the decisions of the last minutes, and how many of them were late."""
        since = now // MINUTE - RECENT_MINUTES
        found = [one for at, one in self._hour(now) if at > since]
        return {
            "minutes": RECENT_MINUTES,
            "decisions": sum(one.by_rule.total() for one in found),
            "late": sum(one.late for one in found),
        }

    def lines(self, now: int) -> dict[str, dict[str, int]]:
        """Return how often each line of the table was taken, and how often late."""
        minutes = [one for _, one in self._hour(now)]
        all_taken = sum((one.taken for one in minutes), Counter[str]())
        late = sum((one.taken_late for one in minutes), Counter[str]())
        return {line: {"taken": all_taken[line], "late": late[line]} for line in sorted(all_taken)}

    def storms(self, now: int) -> list[dict[str, Any]]:
        """Return the latest storms, latest first."""
        found = sorted(self._storms, key=lambda storm: storm[0], reverse=True)
        return [
            {
                "at": to_rfc3339(at),
                "policy": data["policy"]["name"],
                "gateway": data["gateway"],
                "lost": data["lost"],
                "open_turns": data["open_turns"],
                "held_until": data["held_until"],
                "one_of_them": data["one_of_them"],
            }
            for at, data in found
            if at > now - MINUTES * MINUTE
        ]

    def since_told(self, now: int) -> str | None:
        """Return from when on the hour is known."""
        return _written(self._since(now))

    # --

    def _since(self, now: int) -> int | None:
        return None if self.since is None else max(self.since, now - MINUTES * MINUTE)

    def _is_whole(self, now: int) -> bool:
        return self.since is not None and self.since <= now - MINUTES * MINUTE

    def _hour(self, now: int) -> Iterator[tuple[int, _Minute]]:
        """Yield the minutes of the hour; forgets those before."""
        oldest = now // MINUTE - MINUTES
        for at in [at for at in self._minutes if at <= oldest]:
            del self._minutes[at]
        return iter(self._minutes.items())

    def _minute(self, instant: int) -> _Minute:
        """Return a minute's counts; of one that lies before what is read nothing is kept."""
        self.latest = max(self.latest, instant)
        if instant < (self.since or 0):
            return _Minute()
        return self._minutes.setdefault(instant // MINUTE, _Minute())

    def _is_new(self, id_: str) -> bool:
        if id_ in self._known:
            return False
        self._known[id_] = None
        if len(self._known) > MAX_KNOWN:
            self._known.popitem(last=False)
        return True


def _goes_on(data: Mapping[str, Any]) -> bool:
    """Say whether there will be a fuller record: it was decided, and its end is not told yet."""
    change = next((one for one in reversed(data["entries"]) if one["what"] == "change"), None)
    return change is not None and change["to"] == State.AUTO_ACTION


def _written(instant: int | None) -> str | None:
    return None if instant is None else to_rfc3339(instant)
