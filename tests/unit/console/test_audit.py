"""Hourly statistics, and how much of the audit stream is loaded."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate
from typing import Any

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Message, Queue, Topology
from actors.console.projections import audit
from actors.console.projections.audit import MINUTE, AuditFollower, HourlyStats, transitions_taken
from statecharts.base.time import SECOND
from tests.support.workers import WorkerHarness


def decision(number: int, minute: int, late_ms: int) -> dict[str, Any]:
    timestamp = f"2026-03-01T12:{minute:02}:00Z"
    data = {"rule": "grace-expired", "late_ms": late_ms}
    return {
        "id": f"d{number}",
        "type": "seatwarden.decision.made.v1",
        "time": timestamp,
        "data": data,
    }


def test_decisions_are_deduplicated_and_expire() -> None:
    start = 1_772_366_400_000_000
    stats = HourlyStats(start)
    for number, late_ms in enumerate((0, 1_000, 1_001, 5_000)):
        for _ in range(2):
            stats.add_output(decision(number, number, late_ms))
    data = stats.decisions(start + 5 * MINUTE)
    assert (data["total"], data["late"], data["max_late_ms"]) == (4, 2, 5_000)
    assert [item["by_rule"] for item in data["minutes"][-6:]] == [{"grace-expired": 1}] * 4 + [
        {},
        {},
    ]
    assert data["since"] == "2026-03-01T12:00:00.000000Z"
    later = stats.decisions(start + 62 * MINUTE)
    assert (later["total"], later["max_late_ms"]) == (1, 5_000)
    assert later["since"] == "2026-03-01T12:02:00.000000Z"
    assert stats.decisions(start + 200 * MINUTE)["max_late_ms"] is None


def test_late_transitions_are_counted() -> None:
    stats = HourlyStats(0)
    entries = [
        {"kind": "transition", "transition_id": "grace-over", "late_ms": late, "to": "idle"}
        for late in (0, 1_001)
    ]
    data = {"table_id": "t", "seat": 1, "turn_id": "u", "entries": entries}
    stats.add_history({"id": "a", "time": "2026-03-01T12:00:00Z", "data": data})
    assert stats.transitions(1_772_366_460_000_000) == {"grace-over": {"taken": 2, "late": 1}}


def test_decisions_before_the_start_are_ignored() -> None:
    since = 1_772_366_401_000_000  # 12:00:01
    stats = HourlyStats(since)
    stats.add_output(decision(1, 0, 0))
    assert stats.decisions(since)["total"] == 0


def test_event_and_its_state_change_count_as_one_transition() -> None:
    entries = [
        {"kind": "event", "transition_id": "a", "verdict": "applied"},
        {"kind": "transition", "transition_id": "a"},
        {"kind": "event", "transition_id": "b", "verdict": "ignored"},
        {"kind": "event", "transition_id": "c", "verdict": "applied"},
        {"kind": "event", "transition_id": None, "verdict": "refused"},
        {"kind": "decision", "rule": "r"},
        {"kind": "transition", "transition_id": "d", "late_ms": 3},
        {"kind": "event", "transition_id": "f", "verdict": "applied"},
        {"kind": "transition", "transition_id": "e"},
        {"kind": "transition", "transition_id": "f"},
    ]
    assert [*transitions_taken({"entries": entries})] == [
        ("a", None), ("c", None), ("d", 3), ("e", None), ("f", None),
    ]  # fmt: skip


async def minutes_read(
    monkeypatch: pytest.MonkeyPatch, budget: int, traffic: Sequence[tuple[int, int, int]]
) -> float:
    """Return the minutes loaded, for traffic given as (minutes ago, messages, bytes each)."""
    harness = WorkerHarness()
    now = harness.clock.now()
    broker = MemoryBroker(harness.clock)
    connection = await MemoryTransport(broker).connect()
    await connection.declare(Topology(queues=(Queue(AUDIT, "stream"),)))
    publish_times = []
    for ago, count, size in sorted(traffic, reverse=True):
        for step in accumulate([MINUTE / count] * count, initial=0):
            if step < MINUTE:
                publish_times.append(now - ago * MINUTE + step)
                await connection.publish(Message("", AUDIT, b"x" * size))
    monkeypatch.setattr(audit, "to_datetime", lambda at: bisect_left(publish_times, at))
    monkeypatch.setattr(audit, "MAX_BYTES", budget)
    since = await audit.choose_start(connection, now)
    await connection.close()
    return (now - since) / (60 * SECOND)


async def test_empty_stream_is_read_from_an_hour_ago(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await minutes_read(monkeypatch, 1_000, []) == 60


async def test_recent_burst_does_not_shorten_the_window(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    quiet = [(ago, 2, 100) for ago in range(2, 61)]
    assert await minutes_read(monkeypatch, 60_000, [*quiet, (1, 300, 100)]) == 60


async def test_recent_pause_does_not_lengthen_the_window(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    busy = [(ago, 20, 100) for ago in range(2, 61)]
    assert 8 < await minutes_read(monkeypatch, 20_000, busy) < 14


async def test_window_is_limited_by_volume(monkeypatch: pytest.MonkeyPatch) -> None:
    busy = [(ago, 20, 100) for ago in range(1, 61)]
    assert 19 < await minutes_read(monkeypatch, 40_000, busy) < 21
    assert await minutes_read(monkeypatch, 200_000, busy) == 60
    assert await minutes_read(monkeypatch, 100, busy) == 1


async def test_follower_that_falls_behind_is_loading_again() -> None:
    harness = WorkerHarness()
    follower, now = AuditFollower(harness.clock), harness.clock.now()

    class Reader:
        backlog_seconds = 0.0

    reader, stats = Reader(), HourlyStats()
    stats.latest = now - 9 * SECOND

    def loaded(*, is_idle: bool, backlog_seconds: float) -> bool:
        reader.backlog_seconds = backlog_seconds
        follower._update_progress(stats, reader, is_idle=is_idle)  # type: ignore[arg-type]  # noqa: SLF001
        return follower.is_loaded

    assert not loaded(is_idle=False, backlog_seconds=0)
    assert follower.read_lag(now) is None
    assert loaded(is_idle=True, backlog_seconds=0)
    assert loaded(is_idle=False, backlog_seconds=4)
    assert not loaded(is_idle=False, backlog_seconds=8)
    assert follower.read_lag(now) == 8
    assert loaded(is_idle=True, backlog_seconds=0)
