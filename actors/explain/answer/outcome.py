"""The answer's sentences about how a turn ended, and who ended it."""

from collections.abc import Iterator, Mapping

from actors.contract.audit import (
    NOT_COVERED,
    ComparisonResult,
    Decision,
    EarlierTurn,
    Event,
    Replay,
)
from actors.explain.connection import Cause
from actors.explain.ending import NOTABLE_DELAY, Ending, How
from actors.explain.faults import UNCONFIRMED, Fault
from actors.explain.phrases import (
    COVERAGE_SUBJECTS,
    UNCOVERED_REASONS,
    format_applied,
    format_late_arrival,
)
from actors.explain.record import elapsed
from actors.explain.story import Story
from statecharts.base.formatting import format_duration, format_time_of_day
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND
from statecharts.policies.rules import Action, Rule, is_name_of

# -- What happened at the table?

_HEADLINES: Mapping[str, str] = {
    Action.FOLD: "Folded",
    Action.CHECK: "Checked",
    Action.DISCARD: "Discarded",
    Action.PROTECT: "Treated as all-in",
    Action.POST: "Posted the bring-in",
    Action.STAND_PAT: "Stood pat",
}
_INFINITIVES: Mapping[str, str] = {
    Action.PROTECT: "treat the player as all-in",
    Action.POST: "post the bring-in",
    Action.STAND_PAT: "stand pat",
}
_TIMED_OUT = "the player timed out while {absent}"
_REASONS: Mapping[str, str] = {
    Rule.CHECK_AVAILABLE: f"{_TIMED_OUT} and had no bet to call",
    Rule.NOTHING_IN_POT: (
        f"{_TIMED_OUT}, facing a bet with no qualifying money of their own in the pot"
    ),
    Rule.GRACE_EXPIRED: "the grace period expired",
    Rule.TURN_TIMEOUT: "the player did not act in time",
    Rule.AWAY_BEFORE_TURN: "the player was {absent} all turn, so no grace period applied",
    Rule.NO_GRACE: f"{_TIMED_OUT}, and the policy gives no grace period",
    Rule.CHECK_AFTER_GRACE: "the grace period expired, and there was no bet to call",
    Rule.NO_FREE_CHECK: "the policy folds a player who is {absent} even if they could check",
    Rule.GRACE_USED_UP: f"{_TIMED_OUT} and had used up their grace allowance",
    Rule.ALL_IN_PROTECTED: "time ran out, and the player had all-in protection",
    Rule.BRING_IN_POSTED: "the player did not act in time",
    Rule.STOOD_PAT: "the player did not draw in time",
    Rule.CHOSEN_CARD: "time ran out, and the player had selected this card",
    Rule.RIGHTMOST_CARD: (
        "time ran out with no card selected in time, and this was the rightmost card"
    ),
}
_ORIGINS = {
    How.PLAYER: "the player's action",
    How.ENGINE: "its own action",
    How.FALLBACK: "its fallback",
    How.OTHER_ACTION: "an action",
}
_FATES = {How.OTHER_ACTION: "", How.NO_ACTION: ", and no engine confirmed it"}
_RULES_THAT_BLAME = (Rule.TURN_TIMEOUT, Rule.BRING_IN_POSTED, Rule.STOOD_PAT)
_GRACE_RULES = (Rule.GRACE_EXPIRED, Rule.CHECK_AFTER_GRACE)


def describe_replay(story: Story) -> Iterator[str]:
    """If a turn did not stand, state how the turn ended when it was played again."""
    replay = story.timeline.replay
    if replay is None:
        return
    if replay.by is None:
        yield "Played again: no action is recorded for the new turn."
    else:
        yield f"Played again: {_describe_link(replay)}."
    yield (
        f"This turn did not stand, because an engine started turn {replay.turn_id} in its"
        f" place at {format_time_of_day(replay.started_at)}."
    )


def describe_earlier_turn(story: Story) -> Iterator[str]:
    """Describe the turn in whose place this one was played, or may have been."""
    if link := story.timeline.replay_of:
        yield f"This turn was played in place of turn {link.turn_id}, which did not stand."
        if link.by == How.PLAYER:
            yield f"In that turn, {_describe_link(link)}."
    elif link := story.timeline.follows:
        yield f"The table was restarted after the player's previous turn, {link.turn_id}."
        if link.by:
            yield f"In that turn, {_describe_link(link)}."
        yield "The amounts are the same, and it is not known whether this turn repeats that one."


def _describe_link(link: EarlierTurn | Replay) -> str:
    if link.by == How.PLAYER:
        return f"the engine applied the player's action{_format_action(link)}"
    if link.by == "decision":
        return f"time ran out, and the engine applied the decision{_format_action(link)}"
    return f"the engine acted for the player{_format_action(link)}"


def _format_action(link: EarlierTurn | Replay) -> str:
    action = f" ({link.action})" if link.action else ""
    return f"{action} at {format_time_of_day(link.ended_at or '')}"


def describe_ending(story: Story, *, is_simulated: bool = False) -> Iterator[str]:
    """State what happened at the table. If the decision was different, state the decision too.

    A simulation has no engine to confirm a decision, so the decision stands unless it is replaced.
    """
    ending = story.ending
    decision = ending.decision
    if decision is None or (ending.is_shadow and ending.is_before_decision):
        yield _describe_closing(ending)
        return

    action = decision.action
    card = _format_card(decision)
    deadline = format_time_of_day(decision.deadline)
    reason = _format_reason(story, decision, is_simulated=is_simulated)
    is_unanswered = is_simulated and ending.how is How.NO_ACTION and not ending.is_before_decision
    if ending.how is How.APPLIED and not story.timeline.replay:
        yield from _describe_applied(ending, decision, reason)
    elif ending.is_shadow:
        yield _describe_closing(ending)
        yield f"The policy would have decided ({action}{card}) at {deadline} because {reason}."
    elif ending.how in {How.UNCONFIRMED, How.APPLIED} or is_unanswered:
        yield f"Decided to {_INFINITIVES.get(action, action)}{card} at {deadline}: {reason}."
        if ending.by == Trigger.TURN_CANCELLED:
            yield f"The engine cancelled the turn at {format_time_of_day(ending.at)}."
    else:
        yield _describe_closing(ending)
        if ending.is_action or ending.is_before_decision:
            yield f"Its report arrived {format_late_arrival(ending.reported_at, decision)}."
        if ending.is_before_decision:
            reason = "that report had not arrived"
        fate = _FATES.get(ending.how, ", and was not applied")
        if is_simulated and ending.how is How.NO_ACTION:
            fate = ""
        yield f"The decision ({action}{card}) was made at {deadline} because {reason}{fate}."


def _describe_applied(ending: Ending, decision: Decision, reason: str) -> Iterator[str]:
    headline = _HEADLINES.get(decision.action, decision.action)
    card = _format_card(decision)
    time = format_time_of_day(ending.at if ending.is_delayed else decision.deadline)
    if ending.has_other_card:
        yield f"{headline} {ending.card} at {time}: time ran out."
        yield f"The engine chose this card. The decision had named{card or ' none'}."
    else:
        yield f"{headline}{card} at {time}: {reason}."


def _describe_closing(ending: Ending) -> str:
    """State how a turn ended, for every ending except `How.APPLIED`."""
    time = format_time_of_day(ending.at)
    action = format_applied(ending)
    match ending.how:
        case How.UNCOVERED:
            return _describe_uncovered(ending)
        case How.UNCONFIRMED:
            return "The record does not show how the turn ended."
        case How.NO_ACTION:
            reason = "the next turn started" if ending.by == Trigger.TURN_STARTED else ending.reason
            return f"The turn closed at {time} without a reported action: {reason or ending.by}."
        case How.PLAYER if ending.decision is None and not ending.uncovered:
            return f"The player acted in time, and the engine applied that{action} at {time}."
        case How.OTHER_ACTION if ending.decision is None:
            return f"The engine reported applying a decision{action} at {time}, but none was made."

    origin = _ORIGINS[ending.how]
    if ending.how is How.FALLBACK and ending.uncovered in NOT_COVERED:
        # A client reports the timeout of an uncovered turn as a fallback, although nothing has
        # failed.
        origin = "its own timeout"
    return f"The engine applied {origin}{action} at {time}."


def describe_restart(story: Story) -> Iterator[str]:
    """State that another engine closed the turn."""
    if story.ending.was_restarted:
        yield f"Another engine ({story.ending.source}) had taken the table over."


def describe_denied_protection(decision: Decision) -> Iterator[str]:
    """State that the reason for the disconnect excluded all-in protection."""
    if reason := decision.protection_denied_for:
        yield (
            f'All-in protection was denied: the gateway gave "{reason}" as the reason for the'
            " disconnect, which the policy excludes (not_for_reasons)."
        )


def describe_unmatched_choice(story: Story) -> Iterator[str]:
    """State that the backend reported the choice of a card that the player did not hold."""
    if choice := story.unmatched_choice:
        yield (
            f"At {format_time_of_day(choice.effective_time)}, {choice.source} reported the"
            " choice of a card that was not one of the discard's cards, so it had no effect."
        )


def describe_uncounted_choice(story: Story) -> Iterator[str]:
    """State why the policy did not use the card that the player chose."""
    choice = story.late_choice
    if choice and not choice.is_discarded:
        time = format_time_of_day(choice.time)
        yield (
            f"The player's choice at {time} {choice.verdict}: if a player is away"
            " when the discard timer ends, the policy uses only a selection from before it started"
            " (discard_choice)."
        )


def describe_unreported_card(ending: Ending) -> Iterator[str]:
    """State that the engine did not report which card it discarded."""
    is_discard = ending.is_action and is_name_of(ending.action or "", Action.DISCARD)
    if is_discard and ending.card is None:
        yield "The engine did not report which card it discarded."


def describe_reused_ids(story: Story) -> Iterator[str]:
    """Name the other turns that have this turn's ids."""
    for start in story.timeline.same_ids or ():
        yield f"Another turn with the same ids started at {start}."


def _format_reason(story: Story, decision: Decision, *, is_simulated: bool) -> str:
    rule = decision.rule
    if rule in _GRACE_RULES and not story.had_grace_period:
        return "the extra time ran out"
    choice = story.late_choice
    if rule == Rule.RIGHTMOST_CARD and choice and choice.is_discarded:
        return "time ran out, and this was the rightmost card, which the player had also selected"
    if rule == Rule.RIGHTMOST_CARD and story.unmatched_choice:
        return "time ran out with no valid selection, and this was the rightmost card"
    fault = None if is_simulated and story.fault == Fault(UNCONFIRMED) else story.fault
    if fault and rule in _RULES_THAT_BLAME:
        return _format_blameless_reason(fault)
    if rule not in _REASONS:
        return f"rule {rule} applied"
    loss = story.connection.last_loss
    has_left = loss and loss.cause is Cause.LEAVE
    return _REASONS[rule].format(absent="away from the table" if has_left else "disconnected")


def _format_blameless_reason(fault: Fault) -> str:
    if fault.cause == UNCONFIRMED:
        return "no action was reported in time"
    verb = "had affected" if fault.is_certain else "may have affected"
    return f"time ran out in a turn that a failure on the operator's side {verb}"


def _format_card(decision: Decision) -> str:
    if decision.card is None:
        return ""
    return f" {decision.card}"


# -- Whose timer applied?

_ADJUSTMENTS: Mapping[str | None, str] = {
    Trigger.TABLE_PAUSED: "paused the table",
    Trigger.TABLE_RESUMED: "resumed the table",
    Trigger.TURN_EXTENDED: "extended the turn",
    Trigger.CARD_CHOSEN: "reported a card choice",
}


def describe_engine_timer(ending: Ending) -> Iterator[str]:
    """State why the engine's timer applied, and not the policy's."""
    if ending.how is How.UNCOVERED:
        # `_describe_closing` has already given the reason, in the first sentence.
        return
    if ending.uncovered:
        yield _describe_uncovered(ending)
    elif ending.is_shadow:
        yield "This was a shadow turn: the engine's own timer applied, and not the policy's."
    elif ending.how is How.FALLBACK:
        yield "No decision had reached the engine, so its own timer applied, and not the policy's."


def _describe_uncovered(ending: Ending) -> str:
    reason = UNCOVERED_REASONS.get(ending.uncovered or "", ending.uncovered)
    return f"The turn was left to the engine: {reason}."


def describe_replaced_policy(story: Story) -> Iterator[str]:
    """State why the turn did not run under the policy that the engine asked for."""
    if replaced := story.timeline.replaced_policy:
        subject = COVERAGE_SUBJECTS.get(replaced.reason, "turn")
        yield (
            f"The turn ran under {story.timeline.policy.name}, because {replaced.name} does not"
            f" cover this {subject}."
        )


def describe_adjustments(story: Story) -> Iterator[str]:
    """Describe the pauses, resumes, extensions and card choices in a turn left to the engine.

    The sentences give no new deadline, because only the engine knows it.
    """
    for event in story.adjustments:
        action = _ADJUSTMENTS[event.type]
        if event.payload.seconds:
            action += f" by {event.payload.seconds:g} s"
        action += f" at {format_time_of_day(event.effective_time)}"
        if story.timeline.is_foreign(event):
            source = event.source
            yield f"Another process ({source}) {action}, which the engine may not have seen."
        else:
            yield f"The engine {action}."


def describe_comparison(story: Story) -> Iterator[str]:
    """Describe a shadow turn in which the policy would have given the player more time.

    Here "cut off" means that the engine's timer ended the turn early. No gateway has failed.
    """
    comparison = story.timeline.comparison
    if not comparison or comparison.result != ComparisonResult.CUT_OFF:
        return
    yield "The engine's timer cut the player off: the policy would have given them more time."

    lost = ""
    if date := comparison.disconnected_at:
        lost = format_time_of_day(story.connection.spans.find_last_contact(date))
    back = format_time_of_day(comparison.returned_at or "")
    deadline = format_time_of_day(comparison.deadline or "")
    # Write only that the player was "away". A comparison does not show whether they left the table
    # or lost their connection, nor whether that happened before the engine's timeout.
    absence = f"They were away after the last contact at {lost}"
    if lost and back:
        yield f"{absence}, and came back at {back}, within that time."
    elif back:
        yield f"They came back at {back}, within that time."
    elif lost and deadline:
        yield f"{absence}, and were not back when it ended at {deadline}."


# -- Did the engine receive the decision?

_MISSED_EVENTS: Mapping[str, str] = {
    Trigger.TURN_EXTENDED: "an extension",
    Trigger.TABLE_PAUSED: "a pause",
}


def describe_delivery(story: Story, decision: Decision) -> Iterator[str]:
    """State what delayed the decision, in the service or in the engine."""
    delay = decision.late_ms * MILLISECOND
    if delay >= NOTABLE_DELAY:
        yield f"The service issued the decision {format_duration(delay)} late."
    if story.ending.is_delayed:
        yield from _describe_delay(story, decision)


def describe_confirmation(ending: Ending, *, is_provisional: bool) -> Iterator[str]:
    """State whether the engine has confirmed the decision."""
    # A client confirms a decision before the backend's own code has applied or saved it.
    if ending.how is How.UNCONFIRMED and is_provisional:
        yield "It is not known yet whether an engine has received the decision."
    elif ending.how is How.UNCONFIRMED:
        yield "No engine has confirmed that it received the decision."
    elif ending.how is How.APPLIED:
        time = format_time_of_day(ending.reported_at)
        action = format_applied(ending)
        yield f"The engine confirmed at {time} that it had received the decision{action}."


def _describe_delay(story: Story, decision: Decision) -> Iterator[str]:
    """State how long the engine held the decision, and any late pause or extension behind that."""
    wait = format_duration(elapsed(decision.deadline, story.ending.at))
    deadline = format_time_of_day(decision.deadline)
    yield f"The service's deadline was {deadline}, and the engine acted {wait} after it."

    later_events = [entry for entry in story.timeline.after_decision if isinstance(entry, Event)]
    for trigger, name in _MISSED_EVENTS.items():
        if any(event.type == trigger for event in later_events):
            yield f"The engine reported {name}, which arrived after the decision."
