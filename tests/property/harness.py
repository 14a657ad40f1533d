"""Send events to real shards, encoded as CloudEvents and decoded again."""

import json
from collections.abc import Iterable, Mapping
from copy import copy
from datetime import UTC, datetime, timedelta
from typing import Any

from actors.policy import load_bundled
from actors.shard.result import Result
from actors.shard.shard import Shard
from actors.shard.snapshots import build_context
from statecharts.machine import forecast_decision
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output
from statecharts.policies.policy import Policies, Policy
from tests.property.model import SECOND, ModelEvent
from tests.support.snapshots import restore_copy

POLICIES = load_bundled()
START = 1_767_225_600 * SECOND
"""Midnight, 1 January 2026."""
END_OF_TIME = 1 << 62
TABLE_EVENT_TYPES = (
    "hand.ended", "table.closed", "table.paused", "table.resumed", "protection.reset",
)  # fmt: skip


def policy_file(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the contents of a policy file, with adda52's values for the omitted keys."""
    adda52 = POLICIES.default.model_dump(mode="json", include={"grace", "covers_discards"})
    return {"name": "custom", **adda52, **config}


def build_policies(config: Mapping[str, Any]) -> Policies:
    if not config:
        return POLICIES
    return Policies({"custom": Policy.model_validate(policy_file(config))}, "custom")


def decisions_in(outputs: Iterable[Output]) -> list[DecisionMade]:
    return [output for output in outputs if isinstance(output, DecisionMade)]


def check_forecasts(shard: Shard) -> list[DecisionMade]:
    """Assert that the forecasts match the decisions that follow, and return them."""
    snapshot = shard.snapshot()
    forecasts = []
    for (table_id, _), seat in snapshot.seats.items():
        table = snapshot.tables[table_id]
        assert seat is not None
        assert table is not None
        before = copy(seat.value)
        if decision := forecast_decision(seat.value, build_context(snapshot, table.value)):
            forecasts.append(decision)
        assert seat.value == before
    decisions = decisions_in(restore_copy(shard).fire(END_OF_TIME).outputs)
    assert {item.subject: item for item in forecasts} == {
        item.subject: item.model_copy(update={"late_ms": 0}) for item in decisions
    }
    return decisions


# -- Event encoding


def to_cloudevent(event: ModelEvent) -> dict[str, Any]:
    envelope = {
        "specversion": "1.0",
        "id": event.id,
        "source": event.source,
        "type": f"seatwarden.{event.type}.v1",
        "time": rfc3339(event.timestamp),
        "data": dict(event.data),
    }
    if event.type in TABLE_EVENT_TYPES:
        envelope["subject"] = event.table
    elif not event.type.startswith("gateway."):
        envelope["subject"] = f"{event.table}/{event.seat}"
    return envelope


def encode_event(event: ModelEvent) -> bytes:
    return json.dumps(to_cloudevent(event)).encode()


def apply_event(shard: Shard, event: ModelEvent, at: int) -> Result:
    return shard.apply(decode(encode_event(event)), at)


def rfc3339(instant: int) -> str:
    moment = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=instant)
    return moment.isoformat(timespec="microseconds")
