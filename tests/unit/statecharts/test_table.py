"""The table covers each state and trigger exactly once, and each of its lines does what it says."""

from __future__ import annotations

import itertools
from collections import Counter
from unittest.mock import patch

import pytest

from statecharts.base.states import State, Trigger
from statecharts.chart import OPEN_STATES, STATE_DESCRIPTIONS, TABLE, TRANSITIONS
from statecharts.effects import EFFECTS
from statecharts.guards import QUESTIONS
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.outputs import DecisionMade, SeatChanged
from statecharts.model.seat import dump
from statecharts.model.step import Step
from statecharts.model.transitions import Ignored, Rejected, TableEntry, Transition
from statecharts.policies.rules import Action, Rule
from tests.unit.statecharts.walks import met

MOVERS = (
    "move_turn_end",
    "move_deadlines",
    "extend_turn",
    "stop_clock",
    "start_clock",
    "forget_and_go_on",
    "answer_at_once",
    "hold",
)
CELLS = list(itertools.product(State, Trigger))


@pytest.mark.parametrize(("state", "trigger"), CELLS)
def test_exactly_one_line_applies_in_each_cell_whatever_the_answers(
    state: State, trigger: Trigger
) -> None:
    lines = [line for line in TABLE if (line.source, line.trigger) == (state, trigger)]
    asked = sorted({question for line in lines for question in line.when})
    possible = [QUESTIONS[question].possible(state, trigger) for question in asked]
    for answers in itertools.product(*possible):
        given = dict(zip(asked, answers, strict=True))
        applying = [line.id for line in lines if _is_for(line, given)]
        assert len(applying) == 1, f"{state} x {trigger} with {given}: {applying}"


@pytest.mark.parametrize("line", TABLE, ids=lambda line: line.id)
def test_no_line_waits_for_an_answer_that_cannot_come(line: TableEntry) -> None:
    for question, wanted in line.when.items():
        possible = QUESTIONS[question].possible(line.source, line.trigger)
        assert set([wanted] if isinstance(wanted, str) else wanted) <= set(possible)


def test_ids_are_unique() -> None:
    assert [id_ for id_, times in Counter(line.id for line in TABLE).items() if times > 1] == []


def test_every_effect_and_every_state_is_used() -> None:
    assert {row.effect for row in TRANSITIONS} == set(EFFECTS)
    assert set(STATE_DESCRIPTIONS) == set(State)


def test_every_rule_is_decided_by_some_row() -> None:
    assert {row.decision[1] for row in TRANSITIONS if row.decision} == set(Rule)


def test_a_decision_leads_to_auto_action_and_only_a_deadline_makes_one() -> None:
    for row in TRANSITIONS:
        decides = row.decision is not None
        assert decides == (row.target is State.AUTO_ACTION)
        assert decides == (row.effect == "decide")
        assert not decides or row.trigger in (Trigger.DEADLINE, Trigger.AWAY_TIMER)


@pytest.mark.parametrize("line", TABLE, ids=lambda line: line.id)
def test_every_line_is_met_and_does_what_it_says(line: TableEntry) -> None:
    step = met()[line.id]
    before = dump(step.seat)
    if isinstance(line, Rejected):
        with pytest.raises(EventRejectedError) as refusal:
            step.again()
        assert refusal.value.code == RejectionCode(line.code)
        assert refusal.value.detail == line.description
    else:
        outcome = step.again()
        assert line in outcome.entries
        if isinstance(line, Ignored):
            assert outcome.seat is step.seat
            assert outcome.outputs == ()
        else:
            _check_row(line, outcome.seat.state, list(outcome.outputs))
            turn = outcome.seat.turn
            runs = outcome.seat.state in OPEN_STATES and turn is not None and turn.paused_at is None
            assert (outcome.seat.deadline is not None) == runs
    assert dump(step.seat) == before, "a step changed the seat that it was given"


@pytest.mark.parametrize("effect", EFFECTS)
def test_a_failing_effect_leaves_the_seat_unchanged(effect: str) -> None:
    step = met()[next(row.id for row in TRANSITIONS if row.effect == effect)]
    before, original = dump(step.seat), EFFECTS[effect]

    def fail_afterwards(draft: Step, row: Transition) -> None:
        original(draft, row)
        raise RuntimeError(effect)

    with patch.dict(EFFECTS, {effect: fail_afterwards}), pytest.raises(RuntimeError, match=effect):
        step.again()
    assert dump(step.seat) == before
    assert step.again() == step.result


def _check_row(row: Transition, state: State, outputs: list[object]) -> None:
    changes = [output for output in outputs if isinstance(output, SeatChanged)]
    decisions = [output for output in outputs if isinstance(output, DecisionMade)]
    if row.redispatch:
        assert (changes[0].from_, changes[0].to) == (row.source, row.target)
        return
    assert state is (row.target or row.source)
    told = [(row.source, state, row.trigger)] if row.target is not None else []
    if row.effect in MOVERS:
        told.append((state, state, row.trigger))
    assert [(change.from_, change.to, change.trigger) for change in changes] == told
    assert [(one.action, one.rule) for one in decisions] == ([row.decision] if row.decision else [])
    for one in decisions:
        assert (one.card is not None) == (one.action is Action.DISCARD)


def _is_for(line: TableEntry, given: dict[str, str]) -> bool:
    return all(
        given[question] == wanted or (not isinstance(wanted, str) and given[question] in wanted)
        for question, wanted in line.when.items()
    )
