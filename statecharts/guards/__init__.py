"""The questions that the table's guards ask, each with its possible answers.

A line of the table applies when every question that it names has one of the answers that it wants.
Each question gives exactly one answer, so that a cell whose lines cover all combinations of answers
neither overlaps nor leaves a gap.  One small pure function for each.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from statecharts.guards import (
    cells,
    choices,
    deadlines,
    ending,
    opening,
    presence,
    status,
    subjects,
)
from statecharts.model.step import Step
from statecharts.model.transitions import State, Trigger, When


@dataclass(frozen=True, slots=True)
class Question:
    """A question, its answers in words for the diagrams, and where an answer cannot come."""

    ask: Callable[[Step], str]
    answers: Mapping[str, str]
    only: Mapping[str, Callable[[State, Trigger], bool]] = field(default_factory=dict)
    """Answers that are possible in some cells alone."""

    def possible(self, state: State, trigger: Trigger) -> tuple[str, ...]:
        """Return the answers that can come in a cell."""
        return tuple(
            answer
            for answer in self.answers
            if answer not in self.only or self.only[answer](state, trigger)
        )


QUESTIONS: Mapping[str, Question] = {
    "start": Question(opening.start, {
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
    "turn": Question(subjects.turn, {
        "this": "this turn",
        "closed": "a closed turn",
        "unknown": "a turn not heard of",
    }, {"this": cells.with_turn}),
    "action": Question(status.action, {
        "his": "an action of his own, where he was counted as away",
        "nothing": "nothing new of him",
    }),
    "extension": Question(subjects.extension, {
        "this": "for this turn",
        "closed": "for a closed turn",
        "unknown": "for a turn to come",
        "known": "an extension that is known",
    }, {"this": cells.with_turn}),
    "status": Question(status.status, {
        "his": "the open turn hangs on it",
        "new": "a new word on his status",
        "old": "an older word on his status",
    }, {"his": cells.undecided}),
    "away_answer": Question(status.away_answer, {
        "check": "answered with a check",
        "fold": "answered with a fold",
        "bring_in": "answered with the bring-in",
        "draw": "answered by standing pat",
        "discard": "answered with a discard",
    }, {
        "check": cells.may_bet,
        "fold": cells.may_bet,
        "bring_in": cells.in_turn_time,
        "draw": cells.in_turn_time,
        "discard": cells.in_discard,
    }),
    "clock": Question(deadlines.clock, {
        "runs": "the clock runs",
        "stands": "the clock stands still",
    }),
    "kind": Question(ending.kind, {
        "betting": "a betting turn",
        "bring_in": "the bring-in is to be posted",
        "draw": "a draw",
    }),
    "hand": Question(subjects.hand, {
        "this": "this hand",
        "another": "another hand",
    }, {"this": cells.with_turn}),
    "departure": Question(subjects.departure, {
        "his": "the player on turn",
        "earlier": "before this turn began",
        "another": "somebody else",
        "repeated": "known already",
    }, {
        "his": cells.with_turn,
        "earlier": cells.with_turn,
        "another": cells.somebody_else,
        "repeated": cells.told_by_seat,
    }),
    "deadline": Question(deadlines.deadline, {"due": "due", "moved": "moved"}),
    "player": Question(presence.player, {"connected": "connected", "away": "away"}),
    "turn_end": Question(presence.turn_end, {
        "connected": "was connected at the turn end",
        "away": "was away at the turn end",
    }, {"connected": cells.by_a_return}),
    "own_end": Question(presence.own_end, {
        "there": "not away before an interruption moved the end",
        "away": "was away before an interruption moved the end",
    }),
    "price": Question(ending.price, {"free": "nothing to call", "bet": "a bet to call"}),
    "check": Question(ending.check, {
        "bet": "facing a bet",
        "taken": "a free check is taken",
        "refused": "no free check is taken",
    }),
    "bank": Question(ending.bank, {"runs": "has a time bank", "none": "no time bank to run"}),
    "grace": Question(ending.grace, {
        "his": "the grace is his",
        "used_up": "the grace is used up",
        "check": "check is free",
        "no_check": "check is free, not taken",
        "nothing": "bet, nothing in the pot",
        "away_before": "bet, away before the turn",
        "none": "bet, no grace in this room",
    }),
    "protection": Question(ending.protection, {
        "left": "all-in protection is left",
        "none": "no all-in protection",
    }),
    "storm": Question(ending.storm, {"none": "no storm holds it", "holds": "a storm holds it"}),
    "uses": Question(ending.uses, {"left": "may leave once more", "none": "has left too often"}),
    "buffer": Question(ending.buffer, {
        "passes": "a buffer is first",
        "skips": "no buffer",
    }),
    "silence": Question(presence.silence, {
        "decided": "decided for",
        "left": "left to the engine",
    }),
    "word": Question(presence.word, {"new": "a new word", "old": "an old word"}),
    "card": Question(choices.card, {"chosen": "a card is chosen", "none": "no card is chosen"}),
    "choice": Question(choices.choice, {
        "counts": "for this discard",
        "unknown_card": "a card that is not held",
        "known": "known already, or older than another",
        "closed": "for a closed discard",
        "early": "for a discard to come",
    }, {"counts": cells.in_discard, "unknown_card": cells.in_discard}),
    "interrupted": Question(deadlines.interrupted, {
        "deadline": "the deadline lies in it",
        "none": "the deadline lies outside",
    }),
}  # fmt: skip


def holds(step: Step, when: When) -> bool:
    """Say whether a line's guard holds."""
    answers = step.answers
    for question, wanted in when.items():
        answer = answers.get(question)
        if answer is None:
            answer = answers[question] = QUESTIONS[question].ask(step)
        if answer != wanted and (isinstance(wanted, str) or answer not in wanted):
            return False
    return True
