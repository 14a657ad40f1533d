"""Sample API data for the stub server."""

import copy
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from itertools import cycle
from typing import Any

from actors.console.views import Json
from actors.explain.report import Report, ShadowReport
from statecharts.base.states import State
from statecharts.policies.rules import RATIONALES, Rule
from tests.support import timelines
from tests.support.console.records import record_turn

COVERAGE = "The archive covers March."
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
    """The stub server's data. Tests modify it while a page is open."""

    seats: list[Json] = field(default_factory=list)
    omitted_seats: int = 0
    shards: list[Json] = field(default_factory=lambda: [shard(number) for number in range(8)])
    workers: int | None = 2
    by_minute: list[dict[str, int]] = field(default_factory=lambda: [{}] * 60)
    hours: float = 1
    """How many hours the archive covers."""
    late: int = 0
    transitions: dict[str, Json] = field(default_factory=dict)
    late_disconnects: list[Json] = field(default_factory=list)
    outages: list[Json] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    archive_error: str | None = None
    loading: list[str] = field(default_factory=list)
    broker_unreachable: bool = False
    read_lag_seconds: float | None = 0
    record: Any = field(default_factory=lambda: record_turn(*timelines.FOLDED))
    is_open: bool = False
    """Whether the turn in `record` is reported as still open."""
    open_seat: Json = field(default_factory=dict)
    """Overrides for the seat of that open turn."""
    dead_letters: list[Json] = field(default_factory=list)
    policy: str = "adda52"

    def overview(self) -> Json:
        now = datetime.now(UTC)
        last_tick = now - timedelta(minutes=1) if self.broker_unreachable else now
        by_rule = sum(map(Counter, self.by_minute), Counter[str]())
        first_minute = now.replace(second=0, microsecond=0) - timedelta(minutes=59)
        return {
            "at": timestamp(now),
            "errors": self.errors,
            "archive_error": self.archive_error,
            "loading": self.loading,
            "broker_unreachable": self.broker_unreachable,
            "read_lag_seconds": self.read_lag_seconds,
            "states": dict.fromkeys(State, 0) | Counter(row["state"] for row in self.seats),
            "transitions": self.transitions,
            "workers": self.workers,
            "dead_letters": sum(group["count"] for group in self.dead_letters),
            "seats": [{**seat, "as_of": timestamp(last_tick)} for seat in self.seats],
            "omitted_seats": self.omitted_seats,
            "unconfirmed": {"total": 0, "turns": []},
            "at_fault": {"since": timestamp(first_minute), "total": 3, "certain": 1},
            "recent": {"minutes": 10, "decisions": 20, "late": 0},
            "decisions": {
                "since": timestamp(now - timedelta(hours=self.hours)) if self.hours else None,
                "is_full_hour": self.hours >= 1,
                "total": by_rule.total(),
                "late": self.late,
                "max_late_ms": 4210 if self.late else None,
                "by_rule": by_rule,
                "minutes": [
                    {"at": timestamp(first_minute + timedelta(minutes=index)), "by_rule": counts}
                    for index, counts in enumerate(self.by_minute)
                ],
            },
            "shards": self.shards,
            "outages": self.outages,
            "holds": [],
        }

    def report(self) -> Report:
        players = [row["player_id"] for row in self.seats]
        days = [
            {"day": f"2026-03-0{n}", "disconnects": 20 * n, "returned": 15 * n} for n in (1, 2, 4)
        ]
        actions = [
            {"rule": rule, "action": "fold", "count": count}
            for rule, count in self.overview()["decisions"]["by_rule"].most_common()
        ]
        late = self.late_disconnects
        users = [
            {"player_id": player, "turns": 9, "returned": 7, "extra_ms": 240_000 // rank}
            for rank, player in enumerate(players, 1)
        ]
        keys = "comparison", "engine_action", "action", "rule", "count"
        timeouts = [
            dict(zip(keys, row, strict=True))
            for row in (
                ("cut_off", "fold", "fold", "grace-expired", 23),
                ("cut_off", "fold", None, None, 31),
                ("same_action", "fold", "fold", "turn-timeout", 19),
                ("other_action", None, "check", "check-available", 8),
            )
        ]
        turn = {"table_id": "t1", "hand_id": "h77", "turn_id": "h77-12"}
        times = "started_at", "disconnected_at", "cut_off_at", "returned_at"
        turn |= dict.fromkeys(times, str(self.record["started_at"]))
        examples = [
            {**turn, "player_id": player, "pot": "96.5", "returned": True, "wait_ms": 6200}
            for player in players[:3]
        ]
        summary = [
            "Your own timers ended 81 (7%) of 1,200 shadow turns.",
            "54 (67%) of 81 timeouts came early.",
        ]
        figures = 1200, 0, 81, 19, 8, 54, 31, "412.5", "96.5", 1_080_000, 28_000, 2
        shadow = ShadowReport(summary, *figures, examples, timeouts)
        protected = [{"player_id": player, "count": 2} for player in players]
        free = [{"player_id": player, "turns": 2, "free_ms": 86_000} for player in players]
        lists = days, actions, 1, late, users, protected, free, protected
        return Report(None, None, COVERAGE, None, 200, 140, 105, *lists, 3, shadow)


def timestamp(at: datetime) -> str:
    return at.isoformat(timespec="microseconds").replace("+00:00", "Z")


def seat(number: int, state: str = State.DISCONNECTION_GRACE, seconds_left: float = 20) -> Json:
    until = datetime.now(UTC) + timedelta(seconds=seconds_left)
    extra_seconds = {State.BUFFER: 15, State.TIME_BANK: 18}.get(State(state), 0)
    rule = Rule.TURN_TIMEOUT if state == State.RETURNED else Rule.GRACE_EXPIRED
    return {
        "table_id": f"ring-{100 + number}",
        "seat": number % 9 + 1,
        "player_id": f"player-{4000 + number}",
        "hand_id": f"h{7000 + number}",
        "turn_id": f"h{7000 + number}-{number % 5 + 1}",
        "policy": "adda52",
        "state": state,
        "presence": "connected" if state in {State.RETURNED, State.TIME_BANK} else "disconnected",
        "until": timestamp(until),
        "paused": False,
        "held": False,
        "shadow": False,
        "pot_big_blinds": f"{3 + number * 0.5:g}",
        "to_call": "100",
        "shard": number % 8,
        "pending": {
            "at": timestamp(until + timedelta(seconds=extra_seconds)),
            "action": "fold",
            "rule": rule,
            "player_message": RATIONALES[rule].sentence,
            "basis": "published",
            "rule_source": "Stated in the policy",
        },
    }


def shard(number: int, owner: str | None = "worker-a", **overrides: object) -> Json:
    since = timestamp(datetime.now(UTC) - timedelta(hours=5))
    health = {"backlog": 0, "lag_seconds": 0.012, "error": None}
    identity = {"shard": number, "slots": f"{number * 32}-{number * 32 + 31}"}
    return {**identity, "owner": owner, "since": since, **health, **overrides}


def dead_letter_group(code: str, description: str, advice: str, count: int, detail: str) -> Json:
    received = timestamp(datetime.now(UTC) - timedelta(minutes=12))
    examples = [
        {
            "id": f"letter-{code}-{number}",
            "received": received,
            "source": "/engines/ring-3",
            "type": "seatwarden.turn.started.v1",
            "event_id": f"e-{code}-{number}",
            "time": "2026-03-01T20:14:59.5Z",
            "table_id": "ring-104",
            "detail": detail,
            "omitted_problems": [],
            "body": '{\n  "specversion": "1.0",\n  "type": "seatwarden.turn.started.v1"\n}',
        }
        for number in range(min(count, 3))
    ]
    details = {"description": description, "advice": advice}
    return {"code": code, "count": count, **details, "examples": examples, "next_cursor": None}


def outage(seconds: float, ago: float, shards: list[int], moved: int = 3) -> Json:
    at = datetime.now(UTC) - timedelta(seconds=ago)
    return {
        "start": timestamp(at - timedelta(seconds=seconds)),
        "end": timestamp(at),
        "seconds": seconds,
        "shards": shards,
        "moved_turns": moved,
        "tables": [f"ring-{100 + n}" for n in range(min(moved, 10))],
        "omitted_tables": max(0, moved - 10),
    }


def normal() -> Dataset:
    states = (State.BUFFER, *[State.DISCONNECTION_GRACE] * 3, State.TIME_BANK, State.RETURNED)
    seats = [seat(n, state, 5 + 4 * n) for n, state in enumerate(states)]
    rules = [Rule.GRACE_EXPIRED, Rule.TURN_TIMEOUT, Rule.CHECK_AVAILABLE, Rule.NOTHING_IN_POT]
    by_minute: list[dict[str, int]] = [
        {rule: (n * (k + 3)) % 5 for k, rule in enumerate(rules)} for n in range(60)
    ]
    by_minute[30] = {**by_minute[30], Rule.STOOD_PAT: 2, Rule.AWAY_BEFORE_TURN: 1, "a-new-rule": 1}
    return Dataset(
        seats=seats,
        by_minute=[{rule: n for rule, n in item.items() if n} for item in by_minute],
        transitions={
            "turn-begins": {"taken": 1893, "late": 0},
            "closed": {"taken": 1544, "late": 0},
            "turn-over:buffer-begins": {"taken": 61, "late": 0},
            "buffer-over:grace-begins": {"taken": 40, "late": 0},
            "grace-over": {"taken": 22, "late": 0},
            "buffer-over:time-up": {"taken": 12, "late": 0},
        },
        dead_letters=[
            dead_letter_group(
                "invalid",
                "A field is missing or has an invalid value.",
                "Fix the publisher.",
                12,
                "data.pots: is required",
            ),
            dead_letter_group(
                "failed",
                "Internal error.",
                "Report this error.",
                1,
                "KeyError in the shard",
            ),
        ],
    )


def degraded() -> Dataset:
    """Return data with an unreadable journal, late decisions and an outage."""
    data = normal()
    data.errors = ["Shard 5 cannot be shown: its journal is missing."]
    data.shards[5] = shard(5, None, error="its journal is missing", lag_seconds=None)
    data.late = data.transitions["grace-over"]["late"] = 2
    paused = {**seat(20, State.BUFFER), "paused": True, "until": None, "pending": None}
    data.seats += [seat(21, seconds_left=-7), paused]
    data.late_disconnects = [{"gateway": "eu-1", "count": 3}]
    data.outages = [outage(38, 60, [0, 1])]
    return data


def hostile() -> Dataset:
    """Return data in which every externally supplied string is an injection attempt."""
    data = degraded()
    texts = cycle(HOSTILE)
    data.outages[0]["tables"] = [*HOSTILE]
    for item in (*data.seats, *data.shards, *data.late_disconnects):
        _inject(item, texts, {"table_id", "player_id", "hand_id", "turn_id", "policy"})
        _inject(item, texts, {"owner", "error", "gateway"})
    for item in data.seats[:3]:
        item["pending"] = {**item["pending"], "rule": next(texts), "player_message": next(texts)}
        item["pending"]["action"] = next(texts)
    data.errors = [*HOSTILE]
    data.by_minute[50] = dict.fromkeys(HOSTILE, 1)
    data.transitions = {text: {"taken": 3, "late": 1} for text in HOSTILE}
    ids = {"table_id", "player_id", "hand_id", "turn_id", "id", "source", "session_id"}
    free_text = {"reason", "name", "clause", "rule", "trigger", "code", "digest"}
    _inject(data.record, texts, ids | free_text)
    for entry in data.record["entries"]:
        if entry["kind"] == "event":
            entry["type"] = next(texts)
            entry["payload"][next(texts)] = next(texts)
    data.dead_letters = [
        _inject(
            copy.deepcopy(item),
            texts,
            {"code", "description", "advice", "detail", "body", "source"},
        )
        for item in data.dead_letters
    ]
    for item in data.dead_letters:
        _inject(item, texts, {"id", "type", "event_id", "table_id", "received"})
    data.policy = HOSTILE[0]
    return data


def _inject(value: Json, texts: Iterator[str], names: Iterable[str]) -> Json:
    for name, item in value.items():
        if isinstance(item, dict):
            _inject(item, texts, names)
        elif isinstance(item, list):
            for element in item:
                if isinstance(element, dict):
                    _inject(element, texts, names)
        elif name in names and isinstance(item, str):
            value[name] = next(texts)
    return value
