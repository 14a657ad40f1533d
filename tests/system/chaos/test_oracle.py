"""The oracle accepts what some order of a record's ticks and events gives, and nothing else."""

import json
from random import Random

import pytest

from statecharts.base.time import MILLISECOND, from_seconds, to_rfc3339
from tests.system.chaos.backend import ReceivedOutput, Turn, encode_event
from tests.system.chaos.journals import Entry, Step
from tests.system.chaos.oracle import check_turn, event_key
from tests.system.chaos.plans import single_turn

START = from_seconds(1_800_000_000)
TOO_LATE, AGAIN = "reconnects too late", "disconnects again"


def check(kind: str, rule: str | None, deadline: float, tick: float, delay: float = 0) -> list[str]:
    """Check a fold in a turn of 2 s whose grace period ends at 4.5 s. Times are in seconds.

    One record has the start and the disconnect. Another has the other events, which are confirmed
    `delay` after their dates, and ticks up to `tick`.
    """
    turn = Turn(single_turn("t", kind, -0.5, Random(1), 2))  # a small pot, and no duplicates
    keys = []
    for number, scripted in enumerate(turn.plan.events):
        at = START + from_seconds(scripted.at)
        body = encode_event(turn.plan, scripted, at, str(number))
        turn.sent[body] = at + MILLISECOND + from_seconds(delay if number > 1 else 0)
        keys.append(event_key("t", body))
    if rule:
        data = {"action": "fold", "rule": rule, "deadline": to_rfc3339(instant(deadline))}
        turn.decisions.append(ReceivedOutput("1", json.dumps({"data": data}).encode(), 0))
    steps = [step(0, 1, 1.1, keys[:2]), step(1, tick, 8, keys[2:])]
    return [*check_turn(turn, steps)]


def instant(seconds: float) -> int:
    return START + from_seconds(seconds)


def step(first_tick: float, last_tick: float, arrival: float, keys: list[str]) -> Step:
    record = {"last_tick": instant(last_tick), "tables": {"t": (None, instant(arrival))}}
    return Step(instant(first_tick), Entry(1, record, tuple(keys)), ())


@pytest.mark.parametrize(
    ("kind", "rule", "deadline"),
    [
        pytest.param(TOO_LATE, "grace-expired", 4.5, id="tick-reconnect-action"),
        pytest.param(TOO_LATE, "turn-timeout", 4.5, id="reconnect-tick-action"),
        pytest.param(TOO_LATE, None, 0, id="reconnect-action-tick"),
        pytest.param(AGAIN, "grace-expired", 4.5, id="tick-reconnect-disconnect"),
        # A player who is connected when the turn's end is fired gets the report wait of 3 s.
        pytest.param(AGAIN, "grace-expired", 5, id="reconnect-tick-disconnect"),
    ],
)
def test_possible_order_is_accepted(kind: str, rule: str | None, deadline: float) -> None:
    assert check(kind, rule, deadline, tick=7) == []


@pytest.mark.parametrize(
    ("kind", "rule", "deadline", "tick"),
    [
        pytest.param(AGAIN, None, 0, 7, id="missing"),
        pytest.param(AGAIN, "turn-timeout", 4.5, 7, id="wrong-rule"),
        pytest.param(AGAIN, "grace-expired", 4.499, 7, id="early"),
        pytest.param(AGAIN, "grace-expired", 4.75, 7, id="between-two-orders"),
        pytest.param(AGAIN, "grace-expired", 5.001, 7, id="late"),
        pytest.param(AGAIN, "grace-expired", 5, 1.9, id="no-tick-after-the-turn"),
        pytest.param(TOO_LATE, "turn-timeout", 4.5, 4.4, id="action-ahead-of-the-tick"),
        pytest.param("reconnects in the grace period", "turn-timeout", 4.5, 7, id="action-in-time"),
    ],
)
def test_impossible_decision_is_reported(
    kind: str, rule: str | None, deadline: float, tick: float
) -> None:
    assert check(kind, rule, deadline, tick)


def test_action_that_was_confirmed_after_the_deadline_may_be_too_late() -> None:
    assert check("reconnects in the grace period", "turn-timeout", 4.5, tick=7, delay=1) == []


@pytest.mark.parametrize(("delay", "is_excused"), [(0, False), (2, True)])
def test_only_a_late_event_excuses_an_earlier_decision(delay: float, is_excused: bool) -> None:
    """A reconnect within the turn earns the report wait, which ends at 5 s."""
    errors = check("reconnects during the turn", "turn-timeout", 4.5, tick=7, delay=delay)
    assert any("without faults" in error for error in errors) is not is_excused
    assert bool(errors) is not is_excused


@pytest.mark.parametrize(("deadline", "is_possible"), [(14.5, True), (16.5, False)])
def test_late_start_may_be_dated_by_any_tick_of_its_record(
    deadline: float, is_possible: bool
) -> None:
    """The record has ticks from 10 s to 14 s. Behind the last, the action at 16 s is in time."""
    turn = Turn(single_turn("t", "acts in time", 0, Random(1), 2))
    keys = []
    for scripted, confirmed in zip(turn.plan.events, (14, 16), strict=True):
        body = encode_event(turn.plan, scripted, instant(scripted.at), scripted.name)
        turn.sent[body] = instant(confirmed)
        keys.append(event_key("t", body))
    data = {"action": "fold", "rule": "turn-timeout", "deadline": to_rfc3339(instant(deadline))}
    turn.decisions.append(ReceivedOutput("1", json.dumps({"data": data}).encode(), 0))
    steps = [step(10, 14, 14, keys[:1]), step(16, 16, 16, keys[1:])]
    assert (list(check_turn(turn, steps)) == []) is is_possible
