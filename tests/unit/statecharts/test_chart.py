"""The chart handles every signal, all of it is reachable, and `transitions` runs it atomically."""

from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path
from unittest.mock import patch

import pytest

import statecharts
from actors.policy import scenarios
from actors.shard.result import ShardStep
from actors.shard.shard import Shard
from statecharts import machine
from statecharts.admission import Admission
from statecharts.base.states import OPEN_STATES, Signal, State
from statecharts.chart import PATHS, TRANSITIONS
from statecharts.decision_table import DECISION_TABLE
from statecharts.machine import Outcome
from statecharts.messages.outputs import DecisionMade
from statecharts.model.seat import dump
from statecharts.model.step import Change, TimerFired
from statecharts.notation import transitions_of
from statecharts.policies.rules import Basis

SIGNALS = {
    **dict.fromkeys(OPEN_STATES, frozenset(Signal) - {Signal.START}),
    State.IDLE: frozenset({Signal.START}),
    State.AUTO_ACTION: frozenset({Signal.CLOSE}),
}
"""The signals that admission can send in each state. A start first closes any previous turn."""


@cache
def outcomes() -> list[Outcome]:
    """Return the record of every step of the bundled scenarios."""
    steps: list[ShardStep] = []
    for file in sorted((Path(statecharts.__file__).parent / "policies/scenarios").glob("*.yaml")):
        policies, cases = scenarios.load(file)
        for case in cases:
            for result in scenarios.run_events(case, Shard(policies)):
                steps += result.steps
    return [step for step in steps if isinstance(step, Outcome)]


def decisions() -> list[DecisionMade]:
    return [item for step in outcomes() for item in step.effects if isinstance(item, DecisionMade)]


@pytest.mark.parametrize(
    ("state", "signal"), [(state, signal) for state in State for signal in sorted(SIGNALS[state])]
)
def test_every_state_handles_every_signal(state: State, signal: Signal) -> None:
    routes = [item for node in PATHS[state] for item in transitions_of(node)]
    is_ignored = any(signal in node.ignores for node in PATHS[state])
    assert is_ignored or any(item.signal is signal and not item.guards for item in routes)


def test_admission_sends_only_those_signals() -> None:
    for step in outcomes():
        assert step.admission.signal in {None, Signal.START, *SIGNALS[step.before.state]}


def test_exactly_the_open_states_have_a_timer() -> None:
    assert {state for state in State if PATHS[state][-1].timer} == set(OPEN_STATES)
    assert {state for state in State if PATHS[state][0].name == "open"} == set(OPEN_STATES)


def test_every_branch_is_reached() -> None:
    changes = [item for step in outcomes() for item in step.effects if isinstance(item, Change)]
    reached = {name for change in changes for name in change.transition.split(":")}
    declared = {branch.name for transition in TRANSITIONS for branch in transition.branches}
    assert declared - reached == {"turn-uncovered"}  # It changes neither state nor deadline.


def test_every_admission_and_decision_row_is_reached() -> None:
    assert set(Admission) - {step.admission for step in outcomes()} == {Admission.OUTAGE}
    reached = {(decision.action, decision.rule) for decision in decisions()}
    assert reached == {(row.action, row.rule) for row in DECISION_TABLE}


@pytest.mark.parametrize(
    ("policy", "rule", "basis"),
    [
        ("adda52", "nothing-in-pot", Basis.PUBLISHED),
        ("adda52", "turn-timeout", Basis.ASSUMED),
        ("sportsbook", "nothing-in-pot", Basis.ASSUMED),
        ("betonline", "check-after-grace", Basis.PUBLISHED),
        ("gridpoker", "no-grace", Basis.PUBLISHED),
        ("partypoker-classic", "no-grace", Basis.ASSUMED),
    ],
)
def test_basis_comes_from_the_policy_in_use(policy: str, rule: str, basis: Basis) -> None:
    turns = (step.seat.turn for step in outcomes())
    made = (turn.decision for turn in turns if turn and turn.decision and not turn.impairment)
    found = {item.basis for item in made if (item.policy.name, item.rule) == (policy, rule)}
    assert found == {basis}


def test_failing_action_leaves_the_seat_unchanged_and_the_machine_usable() -> None:
    step = next(step for step in outcomes() if step.seat.state is State.AUTO_ACTION)
    assert step.before.turn
    arguments = step.before, step.cause, step.at, step.before.turn.policy, step.context
    before = dump(step.before)
    with (
        patch("statecharts.actions.header", side_effect=RuntimeError("injected")),
        pytest.raises(RuntimeError, match="injected"),
    ):
        machine.step(*arguments)
    assert dump(step.before) == before
    assert machine.step(*arguments).seat.state is State.AUTO_ACTION


def test_threads_can_step_at_the_same_time() -> None:
    steps = [step for step in outcomes() if isinstance(step.cause, TimerFired)]

    def forecast(step: Outcome) -> DecisionMade | None:
        return machine.forecast_decision(step.before, step.context)

    with ThreadPoolExecutor(4) as pool:
        assert [*pool.map(forecast, steps)] == [*map(forecast, steps)]
