"""Each decision that its engine does not apply is counted once."""

from collections.abc import AsyncIterator

import pytest

from tests.support.workers import WorkerHarness, running_worker

IDS = {"hand_id": "h1", "turn_id": "u1"}


@pytest.fixture
async def harness() -> AsyncIterator[WorkerHarness]:
    """Provide a worker that decided a turn less than a second ago."""
    async with running_worker() as running:
        await running.start_turn(turn_seconds=1)
        while not running.decisions():
            await running.advance(0.5)
        yield running


async def count_after(harness: WorkerHarness, seconds: float) -> int:
    await harness.advance(seconds)
    return harness.worker.counts["unapplied_decisions"]


@pytest.mark.parametrize(
    ("by", "count"), [("decision", 0), (None, 0), ("player", 0), ("engine", 1), ("fallback", 0)]
)
async def test_action_after_the_decision(
    harness: WorkerHarness, by: str | None, count: int
) -> None:
    await harness.publish("turn.acted", {**IDS, "by": by})
    assert [await count_after(harness, seconds) for seconds in (2, 40)] == [count, count]


async def test_action_that_preceded_the_decision(harness: WorkerHarness) -> None:
    await harness.publish("turn.acted", {**IDS, "by": "engine"}, seconds=0.9)
    assert await count_after(harness, 40) == 0


@pytest.mark.parametrize(("seconds", "count"), [(0, 0), (5, 1), (40, 1)])
@pytest.mark.parametrize(("name", "subject"), [("turn.cancelled", "t1/1"), ("hand.ended", "t1")])
async def test_closing_without_an_action(
    harness: WorkerHarness, name: str, subject: str, seconds: float, count: int
) -> None:
    await harness.advance(seconds)
    await harness.publish(name, IDS, subject=subject)
    assert await count_after(harness, 2) == count


@pytest.mark.parametrize(("seconds", "count"), [(10, 1), (40, 0)])
async def test_open_turn_is_counted_by_one_owner(
    harness: WorkerHarness, seconds: float, count: int
) -> None:
    assert await count_after(harness, seconds) == 1 - count
    await harness.stop()
    harness.restart()
    assert await count_after(harness, 70) == count


async def test_engine_has_time_to_report_after_an_outage(harness: WorkerHarness) -> None:
    await harness.stop()
    await harness.advance(60)
    harness.restart()
    assert [await count_after(harness, seconds) for seconds in (20, 20)] == [0, 1]


async def test_decision_may_be_held_for_an_extension(harness: WorkerHarness) -> None:
    await harness.publish("turn.extended", {**IDS, "seconds": 30})
    assert [await count_after(harness, seconds) for seconds in (50, 20)] == [0, 1]


async def test_decision_may_be_held_for_a_pause(harness: WorkerHarness) -> None:
    await harness.publish("table.paused", {}, subject="t1")
    assert await count_after(harness, 60) == 0
    await harness.publish("table.resumed", {}, subject="t1")
    assert [await count_after(harness, seconds) for seconds in (20, 20)] == [0, 1]


async def test_next_owner_knows_that_a_decision_is_held(harness: WorkerHarness) -> None:
    await harness.publish("turn.extended", {**IDS, "seconds": 90})
    await harness.advance(1)
    await harness.stop()
    harness.restart()
    assert [await count_after(harness, seconds) for seconds in (100, 30)] == [0, 1]
