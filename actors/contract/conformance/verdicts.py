"""What is wrong with one turn, as far as it alone tells that."""

from __future__ import annotations

from typing import NamedTuple

from actors.contract.conformance.rules import Rule
from actors.contract.conformance.turn import Closing, Leaving, Turn
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

RACE = SECOND // 10
"""An action that was on its way when the decision was made: stamped at most so long after it."""
SETTLE = 2 * SECOND
"""What crosses on its way is there after so long."""
ANSWER = 30 * SECOND
"""An engine has answered a decision after so long, also one that had to begin anew."""
OVERDUE = 60 * SECOND
"""A turn that is open for so long after its last known end is not going to be closed."""
_ACTIONS = ("check", "fold", "discard", "all_in", "call", "raise", "bet")
"""Names of actions that mean the same everywhere; others are the engine's own."""
BESIDE_DECISIONS = (
    Rule.TURN_CLOSED_TWICE,
    Rule.DECISION_IGNORED,
    Rule.DECISION_UNMARKED,
)
"""Rules about when an engine acts, and when the service decides."""


_OURS = ("fold", "check", "discard")
"""What is done for who does not act, also within names such as `auto-fold`."""


class Verdict(NamedTuple):
    """What is wrong with a turn."""

    rule: Rule
    told: str
    source: str | None = None
    """Whose fault it is, if not that of who has started it."""
    is_race: bool = False
    """Whether the act may have been on its way when the decision was made."""


def verdict(turn: Turn, now: int) -> Verdict | None:
    """Say what is wrong with a turn as far as it alone tells that."""
    if turn.left is not None:
        return _of_left(turn, turn.left, now)
    if len(turn.closings) > 1:
        first, second = turn.closings[:2]
        by_decision = [one for one in turn.closings if one.by == "decision"]
        rule = Rule.DECISION_TWICE if len(by_decision) > 1 else Rule.TURN_CLOSED_TWICE
        if not by_decision and (first.by, first.action) == (second.by, second.action):
            rule = Rule.REPEATED_ANEW
        told = f"{turn}: {first.said} by {first.by}, and {second.said} by {second.by}"
        return Verdict(rule, told)
    if turn.is_unheard:
        return Verdict(Rule.DECISION_UNHEARD, f"{turn}: {turn.action}")
    if turn.closings:
        return _of_closing(turn, turn.closings[0])
    return _of_unclosed(turn, now)


def is_forestalled(turn: Turn) -> bool:
    """Say whether somebody has acted for a player who was away, while he had time to come back."""
    return turn.is_absent and _is_too_soon(turn)


def is_timed_out(turn: Turn) -> bool:
    """Say whether the engine has acted when the turn's own time was over, and the service's not."""
    return is_at_bell(turn) and _is_too_soon(turn)


def is_at_bell(turn: Turn) -> bool:
    """Say whether the engine has acted just when the turn's own time was over: by a timer."""
    if not _is_for_him(turn) or turn.closings[0].by != "engine":
        return False
    late = turn.closings[0].at - turn.due
    return -RACE <= late <= (SETTLE if turn.decided is None else RACE)


def _is_too_soon(turn: Turn) -> bool:
    return turn.decided is None and _is_for_him(turn) and turn.end - turn.closings[0].at > RACE


def _is_for_him(turn: Turn) -> bool:
    """Say whether somebody may have acted for a player where the service does that."""
    if len(turn.closings) != 1 or turn.is_uncovered or turn.is_paused:
        return False
    if turn.has_left or turn.left is not None:
        return False
    closing = turn.closings[0]
    return (closing.by == "engine" or not closing.is_by_given) and is_ours(closing.action)


def is_ours(action: str | None) -> bool:
    """Say whether an action is one that is done for who does not act."""
    return action is not None and any(one in action.lower() for one in _OURS)


def _of_left(turn: Turn, left: Leaving, now: int) -> Verdict | None:
    """Say whether a player plays on who has left his seat, as was told.

    His hand may still have to be folded: by a turn that the engine closes, or at once.
    """
    since = max(turn.at, left.at)
    if turn.closings:
        closing = turn.closings[0]
        plays = closing.at - since > SETTLE or (turn.at > left.at and not is_ours(closing.action))
        then = f"{closing.said} is by {closing.by}"
        plays = plays and closing.action is not None and closing.by != "engine"
    else:
        plays = turn.is_open and now - since > SETTLE
        then = "he has a turn after it"
    if not plays:
        return None
    told = f"{left.said}: {turn.player} has left, and plays on in hand {turn.hand}: {turn}, {then}"
    return Verdict(Rule.VACATED_BUT_PLAYING, told, left.source)


def _of_closing(turn: Turn, closing: Closing) -> Verdict | None:
    by_decision = closing.by == "decision"
    if turn.decided is None:
        told = f"{turn}: {closing.said}"
        # Whose start comes after it was told before, too: its decision as well.
        is_invented = by_decision and not turn.acted_before
        return Verdict(Rule.DECISION_INVENTED, told) if is_invented else None
    action = (closing.action or "").lower()
    decided = f"{turn}: {turn.action} was decided"
    if by_decision:
        is_other = action in _ACTIONS and action != turn.action
        told = f"{decided}, {closing.said} says {closing.action}"
        return Verdict(Rule.DECISION_CHANGED, told) if is_other else None
    late = closing.at - turn.decided
    return _of_late(turn, closing, late, decided) if late > 0 else None


def _of_late(turn: Turn, closing: Closing, late: int, decided: str) -> Verdict:
    """Say what it means that an action came so long (microseconds) after a decision."""
    is_bare = closing.action is None and not closing.is_by_given and late > RACE
    is_same = is_bare or (closing.action or "").lower() == turn.action
    is_played = is_same and late <= SETTLE  # later it is the engine's own timer that does it
    if is_played and (closing.by == "engine" or not closing.is_by_given):
        said = f"says by: {closing.by}" if closing.is_by_given else "does not say by whom"
        told = f"{decided}; {closing.said} {said}"
        return Verdict(Rule.DECISION_UNMARKED, told, is_race=late <= RACE)
    what = f"{closing.action or 'an action'} by {closing.by}"
    told = f"{decided}, and {late / SECOND:.1f} s later {closing.said} told {what}"
    return Verdict(Rule.DECISION_IGNORED, told, is_race=late <= RACE)


def _of_unclosed(turn: Turn, now: int) -> Verdict | None:
    went_on = turn.overtaken is not None and now - turn.overtaken > SETTLE
    told = None
    if went_on and not turn.has_waited:
        told = f"{turn.overtaken_by} began without a turn.acted of it"
    elif turn.decided is not None:
        # The end of its hand is enough, and who leaves has nothing more to do.
        is_silent = turn.off is None and now - turn.decided > ANSWER
        if went_on or is_silent:
            then = f"{turn.overtaken_by or 'nothing'} followed"
            told = f"{turn.action} was decided, {then}, and no turn.acted says that it was played"
    elif turn.off in {Trigger.TURN_CANCELLED, Trigger.SEAT_VACATED}:
        pass
    elif turn.off is not None:
        told = f"only {turn.off} has ended it"
    elif not (turn.is_uncovered or turn.is_paused) and now - turn.end > OVERDUE:
        told = f"open {(now - turn.end) // SECOND} s after its time"
    return None if told is None else Verdict(Rule.TURN_NEVER_CLOSED, f"{turn}: {told}")
