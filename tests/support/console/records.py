"""Audit records for console tests."""

from __future__ import annotations

from typing import Any

from actors.console.views import Json
from actors.policy import parse, with_default
from actors.shard.late_reports import LateReportIndex
from actors.shard.shard import Shard
from actors.shard.timeline import TYPE
from tests.support import histories

STORM_POLICY = """\
name: night
buffer_seconds: 3
grace: [{seconds: 15}]
storm: {at_least_players: 1, share: 0.1, within_seconds: 5, hold_seconds: 40}
"""
"""A custom policy under which a single disconnect counts as a storm."""


def record_turn(*events: histories.TimedEvent, policy: str | None = None) -> Json:
    """Play events, optionally under a policy given as YAML, and return the turn's record data."""
    driver = histories.ShardDriver()
    if policy is not None:
        policies = with_default(parse(policy, "custom.yaml"))
        driver = histories.ShardDriver(Shard(policies, record_histories=True), Shard(policies))
    reports = LateReportIndex()
    reports.update(driver.send(*events).finish().late_reports)
    data: Json = reports.merge(driver.records[-1])["data"]
    return data


def stub_record(turn_id: str, entries: int = 1) -> dict[str, Any]:
    entry = {"kind": "uncovered", "at": "2026-03-01T12:00:00Z", "reason": "format"}
    data = {
        "table_id": "t1", "seat": 1, "hand_id": "h1", "turn_id": turn_id, "player_id": "p1",
        "policy": {}, "sessions": [], "entries": [entry] * entries, "omitted_entries": 0,
    }  # fmt: skip
    return {"id": f"{turn_id}-{entries}", "type": TYPE, "time": entry["at"], "data": data}
