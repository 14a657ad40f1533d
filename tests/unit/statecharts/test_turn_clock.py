"""The clock of a turn. Its numbers have no unit here."""

import pytest

from statecharts.base.time import Instant, Reading
from statecharts.model.clock import MAX_STOPS, TurnClock, union

CLOCK = TurnClock(Instant(100))


def test_union_merges_intervals_that_touch() -> None:
    assert union([(5, 9), (0, 5), (10, 12)]) == ((0, 9), (10, 12))


@pytest.mark.parametrize(
    ("paused_at", "instant", "reading"),
    [(110, 105, 5), (110, 110, 10), (110, 120, 10), (90, 120, 0), (90, 95, -5)],
)
def test_pause_holds_the_reading_but_not_below_the_start(
    paused_at: int, instant: int, reading: int
) -> None:
    assert TurnClock(Instant(100), paused_at=paused_at).reading(Instant(instant)) == reading


@pytest.mark.parametrize(("reading", "instant"), [(9, 109), (10, 120), (11, 121)])
def test_stop_postpones_only_the_readings_that_it_precedes(reading: int, instant: int) -> None:
    assert CLOCK.stop([(110, 120)]).instant(Reading(reading)) == instant


@pytest.mark.parametrize("count", [MAX_STOPS, MAX_STOPS + 1, MAX_STOPS + 5])
def test_too_many_stops_are_joined_without_losing_time(count: int) -> None:
    clock = CLOCK.stop((110 + 10 * index, 113 + 10 * index) for index in range(count))
    assert len(clock.stops) == MAX_STOPS
    assert clock.instant(Reading(1000)) == 1100 + 3 * count


@pytest.mark.parametrize(("paused_at", "shifted"), [(None, None), (130, 70)])
def test_shift_moves_every_instant(paused_at: int | None, shifted: int | None) -> None:
    clock = TurnClock(Instant(100), ((110, 120),), paused_at)
    assert clock.shift(-60) == TurnClock(Instant(40), ((50, 60),), shifted)
