"""The conditions that the transition table tests, with their possible values.

Each `Question` is a pure function that returns exactly one of its answers. A table entry applies
when every question it names has an accepted answer. Because the answers are enumerable, tests
can prove that the table has no gaps or overlaps.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from statecharts.base.states import State, Trigger
from statecharts.chart import ACTING, DISCARDING, GRACE, OPEN_STATES, RETURNED, TIME_BANK, WITH_TURN
from statecharts.guards import events, timeouts
from statecharts.model.step import Step
from statecharts.model.transitions import When


@dataclass(frozen=True, slots=True)
class Question:
    """A condition: its function, and its possible values with their diagram labels."""

    ask: Callable[[Step], str]
    answers: Mapping[str, str]
    only: Mapping[str, Callable[[State, Trigger], bool]] = field(default_factory=dict)
    """For values that cannot occur everywhere, the states and triggers where they can."""

    def possible(self, state: State, trigger: Trigger) -> tuple[str, ...]:
        """Return the values that can occur for a state and trigger."""
        return tuple(
            answer
            for answer in self.answers
            if answer not in self.only or self.only[answer](state, trigger)
        )


def _with_turn(state: State, _: Trigger) -> bool:
    """A turn is open, or decided and not yet closed."""
    return state in WITH_TURN


def _undecided(state: State, _: Trigger) -> bool:
    """Nothing is decided yet."""
    return state in OPEN_STATES


def _may_bet(state: State, _: Trigger) -> bool:
    """The turn may be a betting turn."""
    return state is not DISCARDING


def _in_turn_time(state: State, _: Trigger) -> bool:
    """The turn time or the time bank runs."""
    return state in (ACTING, TIME_BANK)


def _in_discard(state: State, _: Trigger) -> bool:
    """The discard timer runs."""
    return state is DISCARDING


def _may_prove_connected(state: State, trigger: Trigger) -> bool:
    """After a disconnect, only a connect event can show that the player was connected."""
    return state not in (GRACE, RETURNED) or trigger is Trigger.PLAYER_CONNECTED


def _may_concern_another_player(state: State, trigger: Trigger) -> bool:
    """Closing a table affects every turn at it."""
    return state not in WITH_TURN or trigger is not Trigger.TABLE_CLOSED


def _is_seat_event(_: State, trigger: Trigger) -> bool:
    """Duplicate table closings are detected by the table, not by its seats."""
    return trigger is not Trigger.TABLE_CLOSED


QUESTIONS: Mapping[str, Question] = {
    "start": Question(events.start, {
        "stale": "older than 10 minutes",
        "no_chips": "a bet to a seat without chips",
        "unknown_card": "a chosen card that is not held",
        "repeated": "the turn is known",
        "hand_over": "its hand has ended",
        "overtaken": "a later turn has begun",
        "departed": "the player has left since",
        "uncovered": "not covered by the policy",
        "discard": "a discard",
        "turn": "a turn to bet, post or draw",
    }),
    "turn": Question(events.turn, {
        "this": "this turn",
        "closed": "a closed turn",
        "unknown": "a turn not heard of",
    }, {"this": _with_turn}),
    "action": Question(events.action, {
        "his": "an action of his own, where he was counted as away",
        "nothing": "nothing new of him",
    }),
    "extension": Question(events.extension, {
        "this": "for this turn",
        "closed": "for a closed turn",
        "unknown": "for a turn to come",
        "known": "an extension that is known",
    }, {"this": _with_turn}),
    "status": Question(events.status, {
        "his": "the open turn hangs on it",
        "new": "a new word on his status",
        "old": "an older word on his status",
    }, {"his": _undecided}),
    "away_answer": Question(timeouts.away_answer, {
        "check": "answered with a check",
        "fold": "answered with a fold",
        "bring_in": "answered with the bring-in",
        "draw": "answered by standing pat",
        "discard": "answered with a discard",
    }, {
        "check": _may_bet,
        "fold": _may_bet,
        "bring_in": _in_turn_time,
        "draw": _in_turn_time,
        "discard": _in_discard,
    }),
    "clock": Question(timeouts.clock, {
        "runs": "the clock runs",
        "stands": "the clock stands still",
    }),
    "kind": Question(timeouts.kind, {
        "betting": "a betting turn",
        "bring_in": "the bring-in is to be posted",
        "draw": "a draw",
    }),
    "hand": Question(events.hand, {
        "this": "this hand",
        "another": "another hand",
    }, {"this": _with_turn}),
    "departure": Question(events.departure, {
        "his": "the player on turn",
        "earlier": "before this turn began",
        "another": "somebody else",
        "repeated": "known already",
    }, {
        "his": _with_turn,
        "earlier": _with_turn,
        "another": _may_concern_another_player,
        "repeated": _is_seat_event,
    }),
    "deadline": Question(timeouts.deadline, {"due": "due", "moved": "moved"}),
    "player": Question(timeouts.player, {"connected": "connected", "away": "away"}),
    "turn_end": Question(timeouts.turn_end, {
        "connected": "was connected at the turn end",
        "away": "was away at the turn end",
    }, {"connected": _may_prove_connected}),
    "own_end": Question(timeouts.own_end, {
        "there": "not away before an interruption moved the end",
        "away": "was away before an interruption moved the end",
    }),
    "price": Question(timeouts.price, {"free": "nothing to call", "bet": "a bet to call"}),
    "check": Question(timeouts.check, {
        "bet": "facing a bet",
        "taken": "a free check is taken",
        "refused": "no free check is taken",
    }),
    "bank": Question(timeouts.bank, {"runs": "has a time bank", "none": "no time bank to run"}),
    "grace": Question(timeouts.grace, {
        "his": "the grace is his",
        "used_up": "the grace is used up",
        "check": "check is free",
        "no_check": "check is free, not taken",
        "nothing": "bet, nothing in the pot",
        "away_before": "bet, away before the turn",
        "none": "bet, no grace in this room",
    }),
    "protection": Question(timeouts.protection, {
        "left": "all-in protection is left",
        "none": "no all-in protection",
    }),
    "storm": Question(timeouts.storm, {"none": "no storm holds it", "holds": "a storm holds it"}),
    "uses": Question(timeouts.uses, {"left": "may leave once more", "none": "has left too often"}),
    "buffer": Question(timeouts.buffer, {
        "passes": "a buffer is first",
        "skips": "no buffer",
    }),
    "silence": Question(timeouts.silence, {
        "decided": "decided for",
        "left": "left to the engine",
    }),
    "word": Question(events.presence, {"new": "a new word", "old": "an old word"}),
    "card": Question(timeouts.card, {"chosen": "a card is chosen", "none": "no card is chosen"}),
    "choice": Question(events.choice, {
        "counts": "for this discard",
        "unknown_card": "a card that is not held",
        "known": "known already, or older than another",
        "closed": "for a closed discard",
        "early": "for a discard to come",
    }, {"counts": _in_discard, "unknown_card": _in_discard}),
    "interrupted": Question(timeouts.interrupted, {
        "deadline": "the deadline lies in it",
        "none": "the deadline lies outside",
    }),
}  # fmt: skip


def holds(step: Step, when: When) -> bool:
    """Return whether a guard holds, evaluating each condition at most once per step."""
    answers = step.answers
    for question, wanted in when.items():
        answer = answers.get(question)
        if answer is None:
            answer = answers[question] = QUESTIONS[question].ask(step)
        if answer != wanted and (isinstance(wanted, str) or answer not in wanted):
            return False
    return True
