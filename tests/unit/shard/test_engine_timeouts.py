"""Timeouts that are left to the engine, and which state changes are published by default."""

from __future__ import annotations

import json
from typing import Any

from actors import policy as policies
from actors.shard.shard import EventResult, Shard, Verdict
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, SeatChanged
from statecharts.policies.policy import Policy

START = from_rfc3339("2026-01-01T00:00:00Z")
POLICY = Policy.model_validate(
    {"name": "house", "grace": [{"seconds": 15}], "on_connected_timeout": "engine"}
)
FREE_CHECK: dict[str, Any] = {
    "player_id": "p", "turn_seconds": 20, "format": "cash", "to_call": 0, "contributed": 0,
    "pots": [150], "big_blind": 100,
}  # fmt: skip


def send(
    shard: Shard, seconds: int, name: str, turn: str, *, late: int = 0, **data: Any
) -> EventResult:
    event = {
        "specversion": "1.0", "id": f"{seconds}", "source": "/engine",
        "type": f"seatwarden.{name}.v1", "time": to_rfc3339(START + seconds * SECOND),
        "subject": "t1/1", "data": {"hand_id": "h", "turn_id": turn, **data},
    }  # fmt: skip
    return shard.apply(decode(json.dumps(event).encode()), START + (seconds + late) * SECOND)


def test_timeout_left_to_engine_is_published() -> None:
    shard = Shard(policies.with_default(POLICY), all_changes=False)
    assert send(shard, 0, "turn.started", "a", **FREE_CHECK).outputs == []
    changes = [out for out in shard.fire(START + 24 * SECOND) if isinstance(out, SeatChanged)]
    assert [(change.to, change.trigger, change.act_by) for change in changes] == [
        (State.BUFFER, Trigger.DEADLINE, None),
        (State.IDLE, Trigger.DEADLINE, None),
    ]


def test_engine_action_after_timeout_is_ignored() -> None:
    shard = Shard(policies.with_default(POLICY))
    send(shard, 0, "turn.started", "a", **FREE_CHECK)
    shard.fire(START + 24 * SECOND)
    assert send(shard, 25, "turn.acted", "a", by="engine").verdict is Verdict.IGNORED
    assert send(shard, 26, "turn.started", "b", **FREE_CHECK).verdict is Verdict.APPLIED
    assert not any(isinstance(output, DecisionMade) for output in shard.fire(START + 99 * SECOND))


def test_timely_action_is_not_published() -> None:
    shard = Shard(policies.with_default(POLICY), all_changes=False)
    send(shard, 0, "turn.started", "a", **FREE_CHECK)
    assert send(shard, 5, "turn.acted", "a").outputs == []


def test_start_adjusted_for_clock_lag_is_published() -> None:
    shard = Shard(policies.load_bundled(), all_changes=False)
    [started] = send(shard, 2, "turn.started", "b", late=7, **FREE_CHECK).outputs
    assert isinstance(started, SeatChanged)
    assert started.until == START + (2 + 7 - 2 + 20) * SECOND
    assert started.act_by == started.until + 3 * SECOND
