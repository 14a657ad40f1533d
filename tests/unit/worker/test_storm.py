"""When a storm begins and ends, and for how long a shard gives way to it."""

import asyncio

import pytest

from actors.shard.store import DeadlineQueue
from actors.worker.storm import CALM, LULL, MAX_DURATION, MAX_WAIT, Storm
from statecharts.base.time import MILLISECOND, SECOND
from tests.support.clock import SkewedClock, VirtualClock
from tests.support.workers import START, settle

STEP = 50 * MILLISECOND


class Weather:
    """A storm and its clock."""

    def __init__(self) -> None:
        self.real = VirtualClock(START)
        self.clock = SkewedClock(self.real)
        self.storm = Storm(self.clock)

    def overflow(self) -> None:
        self.storm.record_decisions(self.clock.now(), has_more=True)

    def overload(self, duration: int) -> int:
        """Overflow commits for a time, and return for how much of it there was a storm."""
        stormy = 0
        for _ in range(duration // STEP):
            self.overflow()
            stormy += STEP if self.storm.until else 0
            self.real.advance(STEP)
        return stormy

    async def time_given(
        self, deadlines: DeadlineQueue, clock_step: int = 0, max_wait: int = 6 * SECOND
    ) -> int:
        """Return for how long a shard gives way to a sustained overload."""
        self.overflow()
        started = self.real.now()
        waiting = asyncio.create_task(self.storm.give_way(deadlines, max_wait))
        await settle()
        self.clock.step(clock_step)
        while not waiting.done():
            self.overload(STEP)
            await settle()
        return self.real.now() - started


@pytest.fixture
def weather() -> Weather:
    return Weather()


def test_decisions_that_fit_into_one_commit_are_no_storm(weather: Weather) -> None:
    weather.storm.record_decisions(START, has_more=False)
    assert weather.storm.until is None


def test_storm_ends_when_its_shard_stops_committing(weather: Weather) -> None:
    weather.overflow()
    assert weather.storm.until == START + LULL
    weather.real.advance(LULL)
    assert weather.storm.until is None


@pytest.mark.parametrize(
    ("tick", "until"), [(START, START + STEP + LULL), (START + 1, START + LULL)]
)
def test_only_ticks_from_before_the_last_overflow_prolong_it(
    weather: Weather, tick: int, until: int
) -> None:
    weather.overflow()
    weather.real.advance(STEP)
    weather.storm.record_decisions(tick, has_more=False)
    assert weather.storm.until == until


def test_sustained_overload_is_one_storm_of_limited_length(weather: Weather) -> None:
    assert weather.overload(60 * SECOND) == MAX_DURATION
    weather.real.advance(CALM - 2 * STEP)
    assert weather.overload(SECOND) == 0
    weather.real.advance(CALM)
    assert weather.overload(SECOND) == SECOND


@pytest.mark.parametrize("size", [-3600 * SECOND, -SECOND, SECOND, 3600 * SECOND])
def test_clock_step_does_not_keep_a_storm_going(weather: Weather, size: int) -> None:
    weather.overload(2 * SECOND)
    weather.clock.step(size)
    assert weather.storm.until is None
    assert weather.overload(60 * SECOND) <= MAX_DURATION


async def test_shard_gives_way_for_a_limited_time(weather: Weather) -> None:
    assert await weather.time_given(DeadlineQueue()) == MAX_WAIT
    assert await weather.time_given(DeadlineQueue(), max_wait=STEP) == STEP


@pytest.mark.parametrize("due_in", [-SECOND, 0, 2 * STEP])
async def test_shard_gives_way_only_until_its_own_deadline(weather: Weather, due_in: int) -> None:
    deadlines = DeadlineQueue()
    deadlines.move(("t1", 1), START + due_in)
    assert await weather.time_given(deadlines) == max(0, due_in)


@pytest.mark.parametrize("size", [-3600 * SECOND, -SECOND, 3600 * SECOND])
async def test_clock_step_does_not_prolong_the_wait(weather: Weather, size: int) -> None:
    assert await weather.time_given(DeadlineQueue(), size) <= MAX_WAIT
