"""Commit batching and stall detection."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from actors.broker.clock import VirtualClock
from actors.worker.mailbox import BATCH_BUDGET_SECONDS, MIN_BATCH_SIZE, Pace, Pulse
from actors.worker.options import Options
from statecharts.base.time import SECOND, from_seconds
from tests.support.telemetry import counts
from tests.support.workers import a_house


def test_as_many_as_there_may_be_where_that_is_fast() -> None:
    pace = Pace(256)
    pace.took(BATCH_BUDGET_SECONDS / 2, 256)
    assert pace.events == 256


def test_fewer_where_that_is_slow_and_more_again_when_it_is_fast() -> None:
    pace = Pace(256)
    pace.took(4 * BATCH_BUDGET_SECONDS, 256)
    assert pace.events == 64
    for _ in range(30):
        pace.took(BATCH_BUDGET_SECONDS / 8, 64)
    assert pace.events == 256


def test_one_slow_group_among_many_does_not_count_for_all() -> None:
    pace = Pace(256)
    for _ in range(30):
        pace.took(BATCH_BUDGET_SECONDS / 4, 256)
    pace.took(2 * BATCH_BUDGET_SECONDS, 256)
    assert pace.events > 128


def test_a_few_events_say_nothing_about_many() -> None:
    pace = Pace(256)
    pace.took(10 * BATCH_BUDGET_SECONDS, 1)
    assert pace.events == 256


def test_a_clock_that_stands_still_is_no_fault() -> None:
    pace = Pace(256)
    pace.took(0, 256)
    assert pace.events == 256


@pytest.mark.parametrize(("most", "least"), [(256, MIN_BATCH_SIZE), (4, 4)])
def test_never_fewer_than_some(most: int, least: int) -> None:
    pace = Pace(most)
    for _ in range(20):
        pace.took(100 * BATCH_BUDGET_SECONDS, pace.events)
    assert pace.events == least


def test_groups_are_taken_at_instants_that_are_the_same_for_all_shards() -> None:
    one, another = Pace(256, 20_000), Pace(256, 20_000)
    assert one.at == 0
    one.takes(100_001)
    another.takes(119_999)
    assert one.at == another.at == 120_000
    one.takes(120_000)
    assert one.at == 140_000


def test_who_need_not_gather_never_waits() -> None:
    pace = Pace(256)
    pace.takes(100_001)
    assert pace.at == 0


async def test_what_comes_while_a_group_was_just_taken_is_one_group_and_no_deadline_waits() -> None:
    async with a_house(Options(gather_seconds=0.5)) as house:
        await house.pass_time(1.7)
        taken = house.worker.figures.events
        await house.turn("u0")
        for seat in range(1, 4):
            await house.turn(f"u{seat}", f"t{seat + 1}/1", turn_seconds=20 + seat / 10)
        assert counts(taken)["turn.started", "applied"] == 1
        await house.pass_time(0.5)
        assert counts(taken)["turn.started", "applied"] == 4
        await house.pass_time(26)
        late = {one["turn_id"]: one["late_ms"] for one in house.of_type("decision.made")}
        assert late.keys() == {"u0", "u1", "u2", "u3"}
        assert max(late.values()) <= 100  # what a tick brings is not gathered


async def test_who_acts_in_time_is_not_late_because_his_word_is_gathered() -> None:
    async with a_house(Options(gather_seconds=0.15)) as house:
        await house.pass_time(1.7)
        clock, every = house.clock, from_seconds(0.15)
        taken = (clock.now() // every + 20) * every
        ends = taken - from_seconds(0.02)
        await house.turn("u0", turn_seconds=(ends - clock.now()) / SECOND)
        await house.pass_time((ends - clock.now()) / SECOND - 0.05)
        await house.turn("u1", "t2/1")  # a group is taken: what comes next waits for the next one
        await house.publish("turn.acted", {"hand_id": "h1", "turn_id": "u0"})
        assert counts(house.worker.figures.events)["turn.acted", "applied"] == 0
        await house.pass_time(5)
        assert counts(house.worker.figures.events)["turn.acted", "applied"] == 1
        assert house.of_type("seat.changed") == []  # his time has not ended


async def test_many_deadlines_behind_one_tick_do_not_make_events_look_slow(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    steps: list[int] = []
    monkeypatch.setattr(Pace, "took", lambda _, _seconds, many: steps.append(many))
    async with a_house() as house:
        for number in range(40):
            await house.turn(f"u{number}", f"t{number}/1")
        steps.clear()
        await house.pass_time(26)
    assert max(steps) == 40


async def test_only_a_long_gap_between_beats_is_a_stall() -> None:
    with mock.patch.object(asyncio.get_running_loop(), "time", side_effect=[0, 1, 2, 5, 6]):
        pulse = Pulse(VirtualClock(1000), threshold=1.5)
        assert [pulse.beat() for _ in range(4)] == [0, 0, 1000, 1000]
