"""The transition table is exhaustive and deterministic, and every entry behaves as declared."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from statecharts import machine
from statecharts.base.states import OPEN_STATES, STATE_DESCRIPTIONS, State, Trigger
from statecharts.chart import (
    ALL_IN_PROTECTION,
    GRACE_VARIANTS,
    MAIN_PATH,
    STORM_HOLDS,
    STUD_AND_DRAW,
    TABLE,
    TRANSITIONS,
)
from statecharts.effects import timeouts, timers, turns
from statecharts.guards.timeouts import Bet
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.outputs import DecisionMade, SeatChanged
from statecharts.model.seat import dump
from statecharts.model.step import Step
from statecharts.model.transitions import Condition, Rejected, TableEntry, Transition, ignore
from statecharts.policies.rules import Action, Rule
from tests.unit.statecharts.walks import ADDA52, case, find_examples

RESCHEDULING_EFFECTS = (
    timeouts.hold_in_grace,
    timers.extend_grace,
    timers.extend_turn,
    timers.pause_timers,
    timers.postpone_deadlines,
    timers.postpone_turn_end,
    timers.resume_timers,
    turns.apply_away_status,
    turns.record_departure_and_resume,
)
ENTRY_BY_CASE = {case(entry): entry for entry in TABLE}
TRANSITION_BY_EFFECT = {entry.effect.__name__: entry for entry in TRANSITIONS}


@pytest.mark.parametrize("trigger", Trigger)
@pytest.mark.parametrize("state", State)
def test_exactly_one_entry_matches(state: State, trigger: Trigger) -> None:
    entries = [entry for entry in TABLE if (entry.source, entry.trigger) == (state, trigger)]
    _check_all_results(entries, state, trigger, {})


def _check_all_results(
    entries: list[TableEntry],
    state: State,
    trigger: Trigger,
    results: dict[type[Condition], Condition],
) -> None:
    """Branch on every result of every condition, and require one matching entry at each leaf."""
    pending = [
        condition for entry in entries for condition in entry.guard if condition not in results
    ]
    if not pending:
        assert len(entries) == 1, (list(results.values()), [entry.id for entry in entries])
        return
    condition = pending[0]
    values = condition.possible(state, trigger)
    assert values
    for value in values:
        matching = [
            entry
            for entry in entries
            if condition not in entry.guard or value in entry.guard[condition]
        ]
        _check_all_results(matching, state, trigger, {**results, condition: value})


def test_proof_detects_gaps_and_overlaps() -> None:
    state, trigger = State.ACTING, Trigger.DEADLINE
    entries = [entry for entry in TABLE if (entry.source, entry.trigger) == (state, trigger)]
    for broken in (entries[1:], [*entries, entries[0]]):
        with pytest.raises(AssertionError):
            _check_all_results(broken, state, trigger, {})


def test_guards_accept_only_possible_results() -> None:
    for entry in TABLE:
        for condition, accepted in entry.guard.items():
            assert set(accepted) <= set(condition.possible(entry.source, entry.trigger)), entry.id


def test_guard_cannot_repeat_a_condition() -> None:
    with pytest.raises(ValueError, match="any_of"):
        ignore("both", State.IDLE, Trigger.DEADLINE, description="", when=[Bet.FACING, Bet.NONE])


def test_condition_labels_are_distinct() -> None:
    # Enum members with equal values would silently become aliases.
    for condition in Condition.__subclasses__():
        assert [value.name for value in condition] == list(condition.__members__)


def test_ids_are_unique() -> None:
    counts = Counter(entry.id for entry in TABLE)
    assert [entry_id for entry_id, count in counts.items() if count > 1] == []


def test_every_state_has_a_description() -> None:
    assert set(STATE_DESCRIPTIONS) == set(State)


def test_every_rule_and_condition_is_used() -> None:
    assert {entry.decision[1] for entry in TRANSITIONS if entry.decision} == set(Rule)
    used = {condition for entry in TABLE for condition in entry.guard}
    assert used == set(Condition.__subclasses__())


def test_decisions_follow_a_timer_and_enter_auto_action() -> None:
    for entry in TRANSITIONS:
        decides = entry.decision is not None
        assert decides == (entry.target is State.AUTO_ACTION)
        assert decides == (entry.effect is timeouts.decide)
        assert not decides or entry.trigger in (Trigger.DEADLINE, Trigger.AWAY_TIMER)


def test_default_policy_disables_optional_features() -> None:
    assert all(entry.is_enabled(ADDA52) for entry in MAIN_PATH)
    for entry in (*GRACE_VARIANTS, *ALL_IN_PROTECTION, *STORM_HOLDS, *STUD_AND_DRAW):
        if isinstance(entry, Transition):
            assert not entry.is_enabled(ADDA52), entry.id


def test_entries_are_reachable_and_behave_as_declared(subtests: pytest.Subtests) -> None:
    # Subtests stay in one process. With parameters, every xdist worker would repeat the walks.
    for entry in ENTRY_BY_CASE.values():
        with subtests.test(entry.id):
            _check_entry(_reached(entry))
    for effect in TRANSITION_BY_EFFECT:
        with subtests.test(effect):
            _check_failing_effect_leaves_seat_unchanged(effect)


def _check_entry(entry: TableEntry) -> None:
    example = find_examples()[entry.id]
    before = dump(example.seat)
    if isinstance(entry, Rejected):
        with pytest.raises(EventRejectedError) as error:
            example.replay()
        assert (error.value.code, error.value.detail) == (entry.code, entry.description)
    else:
        outcome = example.replay()
        assert entry in outcome.entries
        if isinstance(entry, Transition):
            _check_transition(entry, outcome)
        else:
            assert outcome.seat is example.seat
            assert outcome.outputs == ()
    assert dump(example.seat) == before, "the step modified its input"


def _check_failing_effect_leaves_seat_unchanged(effect: str) -> None:
    entry = _reached(TRANSITION_BY_EFFECT[effect])
    assert isinstance(entry, Transition)
    example = find_examples()[entry.id]
    before = dump(example.seat)

    def run_then_fail(step: Step, transition: Transition) -> None:
        entry.effect(step, transition)
        raise RuntimeError(effect)

    failing_machine = machine.build_machine([replace(entry, effect=run_then_fail)])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(machine, "MACHINE", failing_machine)
        with pytest.raises(RuntimeError, match=effect):
            example.replay()
    assert dump(example.seat) == before
    assert example.replay() == example.result


def _reached(entry: TableEntry) -> TableEntry:
    """Return an entry of the same case that a walk has reached."""
    examples, wanted = find_examples(), case(entry)
    reached = [other for other in TABLE if other.id in examples and case(other) == wanted]
    assert reached, f"no walk reached {entry.id}"
    return reached[0]


def _check_transition(entry: Transition, outcome: machine.Outcome) -> None:
    state, turn = outcome.seat.state, outcome.seat.turn
    timer_runs = state in OPEN_STATES and turn is not None and turn.paused_at is None
    assert (outcome.seat.deadline is not None) == timer_runs

    changes = [output for output in outcome.outputs if isinstance(output, SeatChanged)]
    if entry.redispatch:
        assert (changes[0].from_, changes[0].to) == (entry.source, entry.target)
        return
    assert state is (entry.target or entry.source)
    expected = [(entry.source, state, entry.trigger)] if entry.target is not None else []
    if entry.effect in RESCHEDULING_EFFECTS:
        expected.append((state, state, entry.trigger))
    assert [(change.from_, change.to, change.trigger) for change in changes] == expected

    decisions = [output for output in outcome.outputs if isinstance(output, DecisionMade)]
    assert len(decisions) == (1 if entry.decision else 0)
    for decision in decisions:
        assert (decision.action, decision.rule) == entry.decision
        assert (decision.card is not None) == (decision.action is Action.DISCARD)
