"""The log lines and metrics of a storm's decisions wait for its end, and none is lost."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from itertools import pairwise

import pytest
from structlog.testing import capture_logs
from structlog.typing import EventDict

from actors.worker import processor, storm
from statecharts.base.time import SECOND
from tests.support.telemetry import counts
from tests.support.workers import WorkerHarness, running_worker

TURNS = [f"u{number}" for number in range(5)]
STORM_SECONDS = 2
"""Long enough for a worker to stop during the storm."""


@pytest.fixture
def log() -> Iterator[list[EventDict]]:
    with capture_logs() as entries:
        yield entries


@pytest.fixture
async def harness(
    monkeypatch: pytest.MonkeyPatch, log: list[EventDict]
) -> AsyncIterator[WorkerHarness]:
    """Yield a worker in a storm, which has published the decisions of `TURNS` but reported none."""
    monkeypatch.setattr(processor, "MAX_DEADLINES", 2)
    monkeypatch.setattr(storm, "LULL", STORM_SECONDS * SECOND)
    async with running_worker() as running:
        await decide_together(running, TURNS)
        assert logged_turns(log) == []
        assert running.worker.counts["decisions"] == 0
        yield running


async def decide_together(harness: WorkerHarness, turns: list[str]) -> None:
    """Start turns with the same deadline, and return as soon as they are decided."""
    for turn in turns:
        await harness.start_turn(turn, f"{turn}/1", turn_seconds=1, to_call=0, connected=False)
    await harness.advance(1.1)
    assert len(harness.decisions()) == len(turns)


def logged_turns(log: list[EventDict]) -> list[str]:
    return sorted(entry["turn"] for entry in log if entry["event"] == "decision")


def assert_reported_once(harness: WorkerHarness, log: list[EventDict]) -> None:
    metrics = harness.worker.metrics
    lateness = "seatwarden_decision_lateness_seconds_count", {"until": "made"}
    assert logged_turns(log) == TURNS
    assert counts(metrics.decisions).total() == len(TURNS)
    assert metrics.registry.get_sample_value(*lateness) == len(TURNS)


async def test_decisions_are_reported_after_the_storm(
    harness: WorkerHarness, log: list[EventDict]
) -> None:
    await harness.advance(STORM_SECONDS + 1.5)
    assert_reported_once(harness, log)
    await harness.stop()
    assert_reported_once(harness, log)


async def test_decisions_are_reported_if_the_lease_is_fenced(
    harness: WorkerHarness, log: list[EventDict]
) -> None:
    await harness.write_as_a_newer_version()
    await harness.advance(STORM_SECONDS + 1.5)
    assert harness.worker.leases == []
    assert_reported_once(harness, log)


async def test_decisions_are_reported_if_the_connection_is_lost(
    harness: WorkerHarness, log: list[EventDict]
) -> None:
    harness.drop_worker_connection("the node has stopped")
    await harness.advance(0.5)
    assert harness.worker.counts["leases_lost"] == 1
    assert_reported_once(harness, log)


async def test_decisions_are_reported_if_the_worker_stops(
    harness: WorkerHarness, log: list[EventDict]
) -> None:
    stopping = asyncio.create_task(harness.stop())
    await harness.advance(1)
    await stopping
    assert_reported_once(harness, log)


async def test_many_decisions_are_not_logged_in_one_burst(log: list[EventDict]) -> None:
    """A burst would fill the log's pipe, and `standard_error` would drop the rest."""
    turns = [f"u{number:03}" for number in range(200)]
    async with running_worker() as harness:
        await decide_together(harness, turns)
        totals = [len(logged_turns(log))]
        for _ in range(200):
            await harness.advance(0.01)
            totals.append(len(logged_turns(log)))
        assert max(after - before for before, after in pairwise(totals)) <= 32
        assert logged_turns(log) == turns


async def test_waiting_reports_are_bounded(
    monkeypatch: pytest.MonkeyPatch, log: list[EventDict]
) -> None:
    monkeypatch.setattr(processor, "MAX_DEADLINES", 2)
    monkeypatch.setattr(storm, "MAX_DEFERRED_REPORTS", 2)
    async with running_worker() as harness:
        await decide_together(harness, TURNS)
        assert logged_turns(log) == TURNS[:3]
        await harness.advance(1)
        assert_reported_once(harness, log)
