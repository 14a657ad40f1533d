"""Commit batching and stall detection."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from actors.broker.clock import VirtualClock
from actors.worker.mailbox import (
    BATCH_BUDGET_SECONDS,
    MIN_BATCH_SIZE,
    AdaptiveBatcher,
    StallDetector,
)
from actors.worker.options import Options
from statecharts.base.time import SECOND, from_seconds
from tests.support.telemetry import counts
from tests.support.workers import running_worker


def test_as_many_as_there_may_be_where_that_is_fast() -> None:
    pace = AdaptiveBatcher(256)
    pace.record_duration(BATCH_BUDGET_SECONDS / 2, 256)
    assert pace.size == 256


def test_fewer_where_that_is_slow_and_more_again_when_it_is_fast() -> None:
    pace = AdaptiveBatcher(256)
    pace.record_duration(4 * BATCH_BUDGET_SECONDS, 256)
    assert pace.size == 64
    for _ in range(30):
        pace.record_duration(BATCH_BUDGET_SECONDS / 8, 64)
    assert pace.size == 256


def test_one_slow_group_among_many_does_not_count_for_all() -> None:
    pace = AdaptiveBatcher(256)
    for _ in range(30):
        pace.record_duration(BATCH_BUDGET_SECONDS / 4, 256)
    pace.record_duration(2 * BATCH_BUDGET_SECONDS, 256)
    assert pace.size > 128


def test_a_few_events_say_nothing_about_many() -> None:
    pace = AdaptiveBatcher(256)
    pace.record_duration(10 * BATCH_BUDGET_SECONDS, 1)
    assert pace.size == 256


def test_a_clock_that_stands_still_is_no_fault() -> None:
    pace = AdaptiveBatcher(256)
    pace.record_duration(0, 256)
    assert pace.size == 256


@pytest.mark.parametrize(("most", "least"), [(256, MIN_BATCH_SIZE), (4, 4)])
def test_never_fewer_than_some(most: int, least: int) -> None:
    pace = AdaptiveBatcher(most)
    for _ in range(20):
        pace.record_duration(100 * BATCH_BUDGET_SECONDS, pace.size)
    assert pace.size == least


def test_groups_are_taken_at_instants_that_are_the_same_for_all_shards() -> None:
    one, another = AdaptiveBatcher(256, 20_000), AdaptiveBatcher(256, 20_000)
    assert one.next_start == 0
    one.start_batch(100_001)
    another.start_batch(119_999)
    assert one.next_start == another.next_start == 120_000
    one.start_batch(120_000)
    assert one.next_start == 140_000


def test_who_need_not_gather_never_waits() -> None:
    pace = AdaptiveBatcher(256)
    pace.start_batch(100_001)
    assert pace.next_start == 0


async def test_what_comes_while_a_group_was_just_taken_is_one_group_and_no_deadline_waits() -> None:
    async with running_worker(Options(commit_interval_seconds=0.5)) as house:
        await house.advance(1.7)
        taken = house.worker.metrics.events
        await house.start_turn("u0")
        for seat in range(1, 4):
            await house.start_turn(f"u{seat}", f"t{seat + 1}/1", turn_seconds=20 + seat / 10)
        assert counts(taken)["turn.started", "applied"] == 1
        await house.advance(0.5)
        assert counts(taken)["turn.started", "applied"] == 4
        await house.advance(26)
        late = {one["turn_id"]: one["late_ms"] for one in house.payloads("decision.made")}
        assert late.keys() == {"u0", "u1", "u2", "u3"}
        assert max(late.values()) <= 100  # what a tick brings is not gathered


async def test_who_acts_in_time_is_not_late_because_his_word_is_gathered() -> None:
    async with running_worker(Options(commit_interval_seconds=0.15)) as house:
        await house.advance(1.7)
        clock, every = house.clock, from_seconds(0.15)
        taken = (clock.now() // every + 20) * every
        ends = taken - from_seconds(0.02)
        await house.start_turn("u0", turn_seconds=(ends - clock.now()) / SECOND)
        await house.advance((ends - clock.now()) / SECOND - 0.05)
        await house.start_turn(
            "u1", "t2/1"
        )  # a group is taken: what comes next waits for the next one
        await house.publish("turn.acted", {"hand_id": "h1", "turn_id": "u0"})
        assert counts(house.worker.metrics.events)["turn.acted", "applied"] == 0
        await house.advance(5)
        assert counts(house.worker.metrics.events)["turn.acted", "applied"] == 1
        assert house.payloads("seat.changed") == []  # his time has not ended


async def test_many_deadlines_behind_one_tick_do_not_make_events_look_slow(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    steps: list[int] = []
    monkeypatch.setattr(
        AdaptiveBatcher, "record_duration", lambda _, _seconds, many: steps.append(many)
    )
    async with running_worker() as house:
        for number in range(40):
            await house.start_turn(f"u{number}", f"t{number}/1")
        steps.clear()
        await house.advance(26)
    assert max(steps) == 40


async def test_only_a_long_gap_between_beats_is_a_stall() -> None:
    with mock.patch.object(asyncio.get_running_loop(), "time", side_effect=[0, 1, 2, 5, 6]):
        pulse = StallDetector(VirtualClock(1000), threshold=1.5)
        assert [pulse.beat() for _ in range(4)] == [0, 0, 1000, 1000]
