"""Seats, shards, problems, letters and interruptions, as the API tells them."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

from actors.admin.dead_letters import MAY_GET_BETTER
from actors.console.projections import problems
from actors.console.projections.problems import Kind
from statecharts.base.states import State
from statecharts.policies.rules import GROUNDS, Rule

Json = dict[str, Any]


def stamp(at: datetime) -> str:
    """Write an instant as the API does."""
    return at.isoformat(timespec="microseconds").replace("+00:00", "Z")


def problem(text: str, shard: int | None = None, code: Kind = Kind.LAGS, **more: object) -> Json:
    """Return a problem as the server tells it."""
    return problems.problem(code, text, shard, **more)


def seat(number: int, state: str = State.DISCONNECTION_GRACE, lasts: float = 20) -> Json:
    """Return a seat whose state ends so many seconds from now."""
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
        "until": stamp(until),
        "paused": False,
        "held": False,
        "pot_big_blinds": f"{3 + number * 0.5:g}",
        "to_call": "100",
        "shard": number % 8,
        "next": {
            "at": stamp(until + timedelta(seconds=waits)),
            "action": "fold",
            "rule": rule,
            "sentence": GROUNDS[rule].sentence,
            "basis": GROUNDS[rule].basis,
            "whose": "The published policy says so.",
        },
    }


def shard(number: int, owner: str | None = "worker-a", **others: object) -> Json:
    """Return a shard at work."""
    since = stamp(datetime.now(UTC) - timedelta(hours=5))
    standing = {"backlog": 0, "lag_seconds": 0.012, "problem": None}
    place = {"shard": number, "slots": f"{number * 32}-{number * 32 + 31}"}
    return {**place, "owner": owner, "since": since, **standing, **others}


def shards() -> list[Json]:
    """Return eight shards of two workers."""
    return [shard(number, "worker-a" if number % 2 else "worker-b") for number in range(8)]


def letters_of(code: str, what: str, todo: str, count: int, detail: str) -> Json:
    """Return the letters of a code, at most three of them in full."""
    gets_better = code in MAY_GET_BETTER
    received = stamp(datetime.now(UTC) - timedelta(minutes=12))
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
    told = {"what": what, "do": todo, "redriven": 0, "gets_better": gets_better}
    told["refused_again"] = 0 if gets_better else count
    return {"code": code, "count": count, **told, "letters": letters}


def interruption(seconds: float, ago: float, shards: list[int], moved: int = 3) -> Json:
    """Return an interruption that ended so many seconds ago."""
    at = datetime.now(UTC) - timedelta(seconds=ago)
    return {
        "from": stamp(at - timedelta(seconds=seconds)),
        "until": stamp(at),
        "seconds": seconds,
        "shards": shards,
        "moved": moved,
        "tables": [f"ring-{100 + n}" for n in range(min(moved, 10))],
        "tables_left_out": max(0, moved - 10),
    }
