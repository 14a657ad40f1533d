"""Sample API data for the stub server."""

from __future__ import annotations

import copy
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from itertools import cycle

from actors.admin.dead_letters import RETRYABLE_CODES
from actors.console.views import Json
from statecharts.base.states import State
from statecharts.policies.rules import RATIONALES, Rule
from tests.support import histories
from tests.support.console.records import record_turn

HOSTILE = (
    "<img src=x onerror=\"window.hit=1;alert('hit')\">",
    "</td></script><script>window.hit=1;alert(2)</script>",
    "javascript:window.hit=1",
    "\u202egnp.exe\u2066\u200b\x1b[31m\u0000",
    "x" * 256,
    "&lt;b&gt;' \" ` ${window.hit=1} {{window.hit=1}}",
)


@dataclass
class Dataset:
    """What the stub server returns. Tests modify it while a page is open."""

    seats: list[Json] = field(default_factory=list)
    left_out: int = 0
    shards: list[Json] = field(default_factory=lambda: [shard(number) for number in range(8)])
    workers: int | None = 2
    by_minute: list[dict[str, int]] = field(default_factory=lambda: [{}] * 60)
    hours: float = 1
    """How much of the audit stream has been read."""
    late: int = 0
    lines: dict[str, Json] = field(default_factory=dict)
    storms: list[Json] = field(default_factory=list)
    interruptions: list[Json] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    reading: list[str] = field(default_factory=list)
    cut_off: bool = False
    behind: float | None = 0
    record: Json = field(default_factory=lambda: record_turn(*histories.FOLDED))
    is_open: bool = False
    """Whether the turn in `record` is reported as still open."""
    letters: list[Json] = field(default_factory=list)
    why_not: str | None = None
    """Why redriving is disabled, if it is."""
    policy: str = "adda52"

    def overview(self) -> Json:
        now = datetime.now(UTC)
        by_rule = sum(map(Counter, self.by_minute), Counter[str]())
        first_minute = now.replace(second=0, microsecond=0) - timedelta(minutes=59)
        return {
            **self._status(),
            "workers": self.workers,
            "letters": sum(group["count"] for group in self.letters),
            "seats": self.seats,
            "seats_left_out": self.left_out,
            "recent": {"minutes": 10, "decisions": 20, "late": 0},
            "decisions": {
                "since": timestamp(now - timedelta(hours=self.hours)),
                "is_whole": self.hours >= 1,
                "total": by_rule.total(),
                "late": self.late,
                "worst_late_ms": 4210 if self.late else None,
                "by_rule": by_rule,
                "minutes": [
                    {"at": timestamp(first_minute + timedelta(minutes=index)), "by_rule": counts}
                    for index, counts in enumerate(self.by_minute)
                ],
            },
            "shards": self.shards,
            "interruptions": self.interruptions,
            "storms": self.storms,
        }

    def chart(self) -> Json:
        since = timestamp(datetime.now(UTC) - timedelta(hours=self.hours))
        return {**self._status(), "since": since, "lines": self.lines}

    def _status(self) -> Json:
        counts = Counter(row["state"] for row in self.seats)
        return {
            "at": timestamp(datetime.now(UTC)),
            "errors": self.errors,
            "reading": self.reading,
            "cut_off": self.cut_off,
            "behind": self.behind,
            "states": {state: counts[state] for state in State},
        }


def timestamp(at: datetime) -> str:
    return at.isoformat(timespec="microseconds").replace("+00:00", "Z")


def seat(number: int, state: str = State.DISCONNECTION_GRACE, lasts: float = 20) -> Json:
    until = datetime.now(UTC) + timedelta(seconds=lasts)
    waits = {State.BUFFER: 15, State.TIME_BANK: 18}.get(State(state), 0)
    rule = Rule.TURN_TIMEOUT if state == State.RETURNED else Rule.GRACE_EXPIRED
    return {
        "table_id": f"ring-{100 + number}",
        "seat": number % 9 + 1,
        "player_id": f"player-{4000 + number}",
        "hand_id": f"h{7000 + number}",
        "turn_id": f"h{7000 + number}-{number % 5 + 1}",
        "policy": "adda52",
        "state": state,
        "connected": state in {State.RETURNED, State.TIME_BANK},
        "until": timestamp(until),
        "paused": False,
        "held": False,
        "pot_big_blinds": f"{3 + number * 0.5:g}",
        "to_call": "100",
        "shard": number % 8,
        "next": {
            "at": timestamp(until + timedelta(seconds=waits)),
            "action": "fold",
            "rule": rule,
            "sentence": RATIONALES[rule].sentence,
            "basis": RATIONALES[rule].basis,
            "whose": "The published policy says so.",
        },
    }


def shard(number: int, owner: str | None = "worker-a", **others: object) -> Json:
    since = timestamp(datetime.now(UTC) - timedelta(hours=5))
    health = {"backlog": 0, "lag_seconds": 0.012, "problem": None}
    place = {"shard": number, "slots": f"{number * 32}-{number * 32 + 31}"}
    return {**place, "owner": owner, "since": since, **health, **others}


def letter_group(code: str, what: str, todo: str, count: int, detail: str) -> Json:
    gets_better = code in RETRYABLE_CODES
    received = timestamp(datetime.now(UTC) - timedelta(minutes=12))
    letters = [
        {
            "id": f"letter-{code}-{number}",
            "received": received,
            "source": "/engines/ring-3",
            "type": "seatwarden.turn.started.v1",
            "event_id": f"e-{code}-{number}",
            "time": "2026-03-01T20:14:59.5Z",
            "table_id": "ring-104",
            "detail": detail,
            "redriven": 0,
            "first_refused": received,
            "refused_again": None if gets_better else code,
            "body": '{\n  "specversion": "1.0",\n  "type": "seatwarden.turn.started.v1"\n}',
        }
        for number in range(min(count, 3))
    ]
    details = {"what": what, "do": todo, "redriven": 0, "gets_better": gets_better}
    details["refused_again"] = 0 if gets_better else count
    return {"code": code, "count": count, **details, "letters": letters}


def interruption(seconds: float, ago: float, shards: list[int], moved: int = 3) -> Json:
    at = datetime.now(UTC) - timedelta(seconds=ago)
    return {
        "from": timestamp(at - timedelta(seconds=seconds)),
        "until": timestamp(at),
        "seconds": seconds,
        "shards": shards,
        "moved": moved,
        "tables": [f"ring-{100 + n}" for n in range(min(moved, 10))],
        "tables_left_out": max(0, moved - 10),
    }


def storm(**overrides: object) -> Json:
    now = datetime.now(UTC)
    return {
        "at": timestamp(now),
        "policy": "adda52",
        "gateway": None,
        "shard": 0,
        "lost": 7,
        "open_turns": 8,
        "held_until": timestamp(now + timedelta(minutes=5)),
        **overrides,
    }


def normal() -> Dataset:
    states = (State.BUFFER, *[State.DISCONNECTION_GRACE] * 3, State.TIME_BANK, State.RETURNED)
    seats = [seat(n, state, 5 + 4 * n) for n, state in enumerate(states)]
    rules = [Rule.GRACE_EXPIRED, Rule.TURN_TIMEOUT, Rule.CHECK_AVAILABLE, Rule.NOTHING_IN_POT]
    by_minute: list[dict[str, int]] = [
        {rule: (n * (k + 3)) % 5 for k, rule in enumerate(rules)} for n in range(60)
    ]
    by_minute[30] = {**by_minute[30], Rule.STOOD_PAT: 2, Rule.AWAY_STATUS: 1, "a-new-rule": 1}
    return Dataset(
        seats=seats,
        by_minute=[{rule: n for rule, n in item.items() if n} for item in by_minute],
        lines={
            "turn-begins": {"taken": 1893, "late": 0},
            "acted:acting": {"taken": 1544, "late": 0},
            "buffer-begins:acting": {"taken": 61, "late": 0},
            "grace-begins": {"taken": 40, "late": 0},
            "grace-over": {"taken": 22, "late": 0},
            "buffer-begins-connected:acting": {"taken": 12, "late": 0},
        },
        letters=[
            letter_group(
                "invalid",
                "A field is missing, or is not of its kind.",
                "the detail says which field; the sender must put it right; then drop them",
                12,
                "data.pots: must be given",
            ),
            letter_group(
                "failed",
                "Internal error.",
                "redrive after upgrading",
                1,
                "KeyError in the shard",
            ),
        ],
    )


def degraded() -> Dataset:
    """Return data with an unreadable journal, late decisions, an outage and a storm."""
    data = normal()
    data.errors = ["Shard 5 cannot be shown: its journal is missing."]
    data.shards[5] = shard(5, None, problem="its journal is missing", lag_seconds=None)
    data.late = data.lines["grace-over"]["late"] = 2
    paused = {**seat(20, State.BUFFER), "paused": True, "until": None, "next": None}
    data.seats += [seat(21, lasts=-7), paused]
    data.storms = [storm(gateway="eu-1")]
    data.interruptions = [interruption(38, 60, [0, 1])]
    data.why_not = "The console was started without a token."
    return data


def hostile() -> Dataset:
    """Return data in which every externally supplied string is an injection attempt."""
    data = degraded()
    texts = cycle(HOSTILE)
    data.interruptions[0]["tables"] = [*HOSTILE]
    for item in (*data.seats, *data.shards, *data.storms):
        _poison(item, texts, {"table_id", "player_id", "hand_id", "turn_id", "policy"})
        _poison(item, texts, {"owner", "problem", "gateway"})
    for item in data.seats[:3]:
        item["next"] = {**item["next"], "rule": next(texts), "sentence": next(texts)}
        item["next"]["action"] = next(texts)
    data.errors = [*HOSTILE]
    data.by_minute[50] = dict.fromkeys(HOSTILE, 1)
    data.lines = {text: {"taken": 3, "late": 1} for text in HOSTILE}
    ids = {"table_id", "player_id", "hand_id", "turn_id", "id", "source", "session_id"}
    chosen = {"reason", "name", "why", "sentence", "point", "rule", "trigger", "code", "digest"}
    _poison(data.record, texts, ids | chosen)
    for entry in data.record["entries"]:
        if entry["kind"] == "event":
            entry["type"] = next(texts)
            entry["payload"][next(texts)] = next(texts)
    data.letters = [
        _poison(copy.deepcopy(item), texts, {"code", "what", "do", "detail", "body", "source"})
        for item in data.letters
    ]
    for item in data.letters:
        _poison(item, texts, {"id", "type", "event_id", "table_id", "received"})
    data.policy = HOSTILE[0]
    data.why_not = HOSTILE[1]
    return data


def _poison(value: Json, texts: Iterator[str], names: Iterable[str]) -> Json:
    for name, item in value.items():
        if isinstance(item, dict):
            _poison(item, texts, names)
        elif isinstance(item, list):
            for each in item:
                if isinstance(each, dict):
                    _poison(each, texts, names)
        elif name in names and isinstance(item, str):
            value[name] = next(texts)
    return value
