"""Which state changes are published by default."""

import json
from typing import Any

import pytest

from actors import policy as policies
from actors.shard.result import Result
from actors.shard.shard import Shard
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from statecharts.messages.events import decode
from statecharts.messages.outputs import SeatChanged

START = from_rfc3339("2026-01-01T00:00:00Z")
FREE_CHECK: dict[str, Any] = {
    "player_id": "p", "turn_seconds": 20, "format": "cash", "to_call": 0, "contributed": 0,
    "pots": [150], "big_blind": 100,
}  # fmt: skip


def send(shard: Shard, seconds: int, name: str, turn: str, *, late: int = 0, **data: Any) -> Result:
    event = {
        "specversion": "1.0", "id": f"{seconds}", "source": "/engine",
        "type": f"seatwarden.{name}.v1", "time": to_rfc3339(START + seconds * SECOND),
        "subject": "t1/1", "data": {"hand_id": "h", "turn_id": turn, **data},
    }  # fmt: skip
    return shard.apply(decode(json.dumps(event).encode()), START + (seconds + late) * SECOND)


def test_timeout_is_published() -> None:
    shard = Shard(policies.load_bundled(), all_changes=False)
    assert send(shard, 0, "turn.started", "a", **FREE_CHECK).outputs == []
    changes = [
        out for out in shard.fire(START + 24 * SECOND).outputs if isinstance(out, SeatChanged)
    ]
    assert [(change.to, change.trigger, change.act_by) for change in changes] == [
        (State.BUFFER, Trigger.DEADLINE, START + 23 * SECOND),
        (State.AUTO_ACTION, Trigger.DEADLINE, None),
    ]


def test_timely_action_is_not_published() -> None:
    shard = Shard(policies.load_bundled(), all_changes=False)
    send(shard, 0, "turn.started", "a", **FREE_CHECK)
    assert send(shard, 5, "turn.acted", "a").outputs == []


@pytest.mark.parametrize(("acted_at", "corrections"), [(22, [2000]), (40, [])])
def test_closing_a_decided_turn_is_published_only_if_it_corrects_the_time_bank(
    acted_at: int, corrections: list[int]
) -> None:
    shard = Shard(policies.load_bundled(), all_changes=False)
    send(shard, 0, "turn.started", "a", time_bank_seconds=10, **FREE_CHECK)
    shard.fire(START + 35 * SECOND)
    assert shard.state_counts[State.AUTO_ACTION] == 1
    outputs = send(shard, acted_at, "turn.acted", "a", late=20, by="player").outputs
    assert [output.data()["time_bank_used_ms"] for output in outputs] == corrections


def test_start_adjusted_for_clock_lag_is_published() -> None:
    shard = Shard(policies.load_bundled(), all_changes=False)
    [started] = send(shard, 2, "turn.started", "b", late=7, **FREE_CHECK).outputs
    assert isinstance(started, SeatChanged)
    assert started.until == START + (2 + 7 - 2 + 20) * SECOND
    assert started.act_by == started.until + 3 * SECOND
