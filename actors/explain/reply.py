"""Write the reply to a player who asks why an action was taken for them.

Like the operator's explanation in `answer`, the reply depends only on the turn's `Story`, and
follows the rules in that module's docstring. The module `ending` defines the terms used here.

A reply states what happened and what the player got, and does not speculate. It names the outages
and delays that the record shows, but admits that one cost the player something only if that is
certain (see `faults`). It claims no more than a record shows:

- An action has the time at which the game applied it. The player may have clicked long before, if
  their app repeated the click after a restart.
- Contact is interrupted and resumed, but the player does not "reconnect". If only their gateway's
  link to the broker failed, their own connection stayed open.
"""

from collections.abc import Iterator, Mapping

from actors.contract.audit import (
    NOT_COVERED,
    CutOff,
    Decision,
    EarlierTurn,
    Hold,
    Replay,
)
from actors.explain import faults
from actors.explain.connection import Cause, find_cause
from actors.explain.ending import Ending, How
from actors.explain.phrases import (
    TOO_LATE,
    format_applied,
)
from actors.explain.record import HIDDEN_CARD, HIDDEN_OTHER_CARD, elapsed
from actors.explain.stops import NOTABLE_DURATION, Stops
from actors.explain.story import Story
from statecharts.base.formatting import escape_unprintable
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.model.presence import Presence
from statecharts.policies.rules import (
    RATIONALES,
    RULES_FOR_ANY_PRESENCE,
    Action,
    Rule,
    explain_to_player,
    is_name_of,
)

_OUTCOMES: Mapping[str, str] = {
    Action.FOLD: "your hand was folded",
    Action.CHECK: "you checked automatically",
    Action.DISCARD: "a card was discarded",
    Action.PROTECT: "all-in protection kept you in the hand",
    Action.POST: "your bring-in was posted",
    Action.STAND_PAT: "you kept your cards",
}
_ACTION_NAMES: Mapping[str, str] = {
    Action.FOLD: "fold",
    Action.CHECK: "check",
    Action.DISCARD: "discard",
    Action.PROTECT: "all-in",  # An engine's "all in" may mean a bet, and not protection.
    Action.POST: "forced bet",
    Action.STAND_PAT: "stand pat",
    "bet": "bet",
    "bring_in": "bring-in",
    "call": "call",
    "draw": "draw",
    "muck": "muck",
    "raise": "raise",
    "sit_out": "sit out",
}
_REPORTED_ABSENT = "When your turn started, our records did not show you as connected"
_LOSSES = {
    Cause.DISCONNECT: "You were disconnected after our last contact with you at {}.",
    Cause.LEAVE: "You left the table at {}.",
    Cause.OPERATOR: "Our contact with you was lost on our side at about {}.",
    # The time is that of the last heartbeat that the service read. If an outage followed, the
    # gateway may have kept running until the outage ended.
    Cause.SILENCE: "Our contact with you was lost on our side some time after {}.",
    # There was no contact to lose. The player may have been at the table all the same, if their
    # gateway failed to report them.
    Cause.NO_SESSION: f"{_REPORTED_ABSENT}.",
}
_COMEBACKS = {
    Cause.DISCONNECT: "Our contact with you was interrupted, and resumed at {}.",
    Cause.LEAVE: "You had left the table, and returned at {}.",
    Cause.NO_SESSION: _REPORTED_ABSENT + ", and you connected at {}.",
}


def write_reply(story: Story) -> str | None:
    """Return a message that states the hand, the times, the outcome and any fault of the operator.

    Args:
        story: The turn.

    Returns:
        Text that is safe to print, or None if the record shows nothing that a player may dispute.
    """
    if story.timeline.recorded_facts is None:
        return None
    ending = story.ending
    if ending.how is How.PLAYER:
        sentences = list(_explain_own_action(story))
    else:
        sentences = _explain_timeout(story)
    if not sentences:
        return None
    return escape_unprintable(" ".join([*_introduce_turn(story), *sentences]))


def _explain_own_action(story: Story) -> Iterator[str]:
    """Describe a turn in which the player acted, unless nothing about it needs explaining."""
    if replay := story.timeline.replay:
        yield _describe_replay(story, replay)
        yield from _describe_faults(story)
    elif story.timeline.replay_of or story.bank_use or story.timeline.facts.held_ms:
        yield from _describe_holds(story)
        yield from _describe_interruption(story)
        ending = story.ending
        yield f"The game applied your action{_format_applied(ending)} at {_format_time(ending.at)}."
        yield from _describe_time_bank(story)
        yield from _describe_faults(story)


def _explain_timeout(story: Story) -> list[str]:
    """Describe a turn in which the player did not act, unless it had no automatic action."""
    ending = story.ending
    outcome = _describe_outcome(story)
    if not outcome:
        if not story.ending.was_restarted:
            return []
        return [*_describe_cancellation(story), *_describe_faults(story)]

    decision = ending.awaited_decision
    sentences: list[str] = []
    # State the durations only if the engine did not hold the decision. The service's totals do not
    # include the hold, so they would be too short.
    if decision and not ending.is_delayed:
        sentences += _describe_time(story, decision)
    if decision:
        sentences += _describe_stops(story)
    sentences += _describe_adjustments(story)
    if ending.uncovered:
        sentences += _describe_uncovered_interruption(story)
    else:
        sentences += _describe_interruption(story)
    if doubt := story.connection.spans.doubt:
        # State the outcome first. The disconnect may have followed it, and would read as its cause
        # if it were mentioned earlier.
        sentences.append(outcome)
        sentences.append(f"Our last contact with you was at {_format_time(doubt.last_contact)}.")
        sentences += _describe_return(story)
    else:
        sentences += _describe_connection(story)
        sentences += _describe_return(story)
        sentences.append(outcome)
    if not story.timeline.replay:
        sentences += _describe_cancellation(story)
    sentences += _describe_uncounted_choice(story)
    sentences += _describe_return_after_closing(story)
    sentences += _describe_time_bank(story)

    sentences += _describe_late_disconnect(story)
    sentences += _describe_missing_rules(story)
    sentences += _describe_faults(story)
    return sentences


def _describe_missing_rules(story: Story) -> Iterator[str]:
    ending = story.ending
    if ending.uncovered in NOT_COVERED:
        yield "Our disconnection rules do not apply to this game or kind of turn."
    elif ending.how is How.FALLBACK or (ending.uncovered and not ending.is_shadow):
        yield "Our disconnection rules could not be applied to this turn."


def _format_time(timestamp: str) -> str:
    """Return the time of day in whole seconds. The answer for the operator has milliseconds."""
    return timestamp[11:19]


def _format_seconds(microseconds: int) -> str:
    seconds = round(microseconds / SECOND, 1)
    if microseconds and not seconds:
        return "less than 0.1 s"
    return f"{seconds:g} s"


def _introduce_turn(story: Story) -> Iterator[str]:
    start = story.timeline.start
    time = f"{_format_time(start)} UTC on {start[:10]}"
    if story.timeline.is_start_lost:
        yield f"Your turn in hand {story.timeline.hand_id} ended at {time}."
    else:
        yield f"Your turn in hand {story.timeline.hand_id} started at {time}."
    if link := story.timeline.replay_of:
        yield "It was played again in place of an earlier turn, which did not stand."
        is_repeated = story.ending.how is How.PLAYER and story.ending.action == link.action
        if link.by == How.PLAYER and not is_repeated:
            time = _format_time(link.ended_at or "")
            yield f"Your action{_format_linked(link)} at {time} therefore did not count."
    elif story.timeline.follows and story.timeline.follows.by:
        yield f"In your previous turn, {_describe_link(story.timeline.follows)}."


def _describe_time(story: Story, decision: Decision) -> Iterator[str]:
    if story.timeline.start != story.timeline.started_at:
        time = _format_time(story.timeline.started_at)
        delay = _format_seconds(elapsed(story.timeline.start, story.timeline.started_at))
        yield f"Because of a delay of {delay} on our side, your clock started only at {time}."

    facts = story.timeline.facts
    deadline = _format_time(decision.deadline)
    allowed = f"You had {_format_seconds(facts.turn_time_ms * MILLISECOND)} to act"
    wait = (facts.elapsed_ms - facts.turn_time_ms) * MILLISECOND
    if wait >= NOTABLE_DURATION:
        yield f"{allowed}, and we waited another {_format_seconds(wait)}, until {deadline}."
    else:
        yield f"{allowed}, and your turn ended at {deadline}."


def _describe_time_bank(story: Story) -> Iterator[str]:
    # Claim no charge. The engine keeps the balance, and subtracts less after a stall.
    use = story.bank_use
    if use is None:
        return
    whole = "its full " if use.is_used_up else ""
    yield f"Your time bank ran for {whole}{_format_seconds(use.used)}."


def _describe_holds(story: Story) -> Iterator[str]:
    held = story.timeline.facts.held_ms * MILLISECOND
    if not held:
        return
    # If the report of the turn's end was late, the service went on recording holds after that end.
    holds = (hold for hold in story.timeline.select(Hold) if hold.start < story.timeline.last_time)
    starts = [f"at {_format_time(hold.start)}" for hold in holds]
    when = " and ".join(starts) or "for a time"
    yield (
        f"We had no contact with any player {when}, so we stopped your clock for"
        f" {_format_seconds(held)}."
    )


def _describe_stops(story: Story) -> Iterator[str]:
    """State for how long the turn's clock was stopped, and why.

    With the durations from `_describe_time`, these add up to the time from the start to the
    deadline.
    """
    stops = story.stops
    length = _format_seconds(sum(stops.outages))
    if len(stops.outages) > 1:
        yield f"Outages on our side stopped your clock for {length} in all, which did not count."
    elif stops.outages:
        yield f"An outage on our side stopped your clock for {length}, which did not count."

    for entry in story.timeline.select(CutOff):
        if stops.cut_off and stops.cut_off >= NOTABLE_DURATION:
            start = _format_time(max(entry.start, story.timeline.started_at))
            # The part of the stop that lies outside a hold can come before or after it.
            since = "" if stops.holds else f" from {start}"
            yield f"We stopped your clock for {_format_seconds(stops.cut_off)}{since}."

    yield from _describe_holds(story)
    if stops.late_resumes:
        length = _format_seconds(stops.late_resumes)
        yield f"A delay on our side stopped your clock for {length}, which did not count."
    if stops.rest >= NOTABLE_DURATION:
        yield _describe_pauses(story, stops)
    if stops.set_back:
        yield f"Our time of day was set back by {_format_seconds(stops.set_back)} during your turn."


def _describe_pauses(story: Story, stops: Stops) -> str:
    length = _format_seconds(stops.rest)
    if story.timeline.was_paused and stops.cut_off is not None:
        cause = "The table was paused"
    else:
        cause = "Your clock was stopped"

    if story.ending.is_delayed:
        # Give no length, because it would not include a pause that was reported after the decision.
        return f"{cause} during your turn."
    return f"{cause}, so another {length} did not count."


def _describe_adjustments(story: Story) -> Iterator[str]:
    adjustments = story.adjustments
    types = {event.type for event in adjustments if not story.timeline.is_foreign(event)}
    if Trigger.TABLE_PAUSED in types:
        yield "The table was paused during your turn."
    if Trigger.TURN_EXTENDED in types:
        yield "Your turn was extended."


def _describe_uncovered_interruption(story: Story) -> Iterator[str]:
    """Describe the last interruption, and any other that was the operator's fault."""
    interruptions = story.connection.interruptions
    if story.connection.spans.doubt:
        # The disconnect may have happened after the turn had ended, so do not describe it as an
        # interruption of the turn.
        interruptions = [item for item in interruptions if not story.ending.precedes(item.until)]
    for interruption in interruptions:
        text = "Our contact with you was interrupted"
        if interruption.by_operator:
            text += " on our side"
        elif interruption is not interruptions[-1]:
            continue

        if not story.ending.precedes(interruption.until):
            yield f"{text}, and resumed at {_format_time(interruption.until)}."
        elif not story.connection.late_loss:
            # If the disconnect was reported late, `_describe_connection` describes it instead.
            yield f"{text}."


def _describe_interruption(story: Story) -> Iterator[str]:
    """Describe an absence from which the player had returned when their time ran out."""
    facts = story.timeline.facts
    has_kept_socket = story.connection.spans.is_restated and not story.connection.shows_disconnect
    if facts.presence != Presence.CONNECTED or has_kept_socket:
        return
    if story.timeline.omitted_entries and facts.disconnects and story.ending.awaited_decision:
        yield "Our contact with you was interrupted for part of the turn."
    comeback = story.connection.comeback
    if comeback is None or story.ending.precedes(comeback.event.effective_time):
        return
    time = _format_time(comeback.event.effective_time)
    if comeback.after:
        yield _COMEBACKS[comeback.after].format(time)
    elif facts.reconnects:
        yield f"We recorded a connection from you at {time}."


def _describe_connection(story: Story) -> Iterator[str]:
    connection = story.connection
    late = connection.late_loss
    if loss := connection.loss:
        yield _LOSSES[loss.cause].format(_format_time(loss.last_contact))
        if connection.has_no_session and not connection.late_reconnect:
            yield "We have no record of a connection from you at this seat."
    elif late and (late.is_leave or story.ending.is_engine_timed):
        yield _LOSSES[find_cause(late)].format(_format_time(late.disconnected_at))
    elif loss := connection.unseen_loss:
        has_left = loss.cause is Cause.LEAVE
        text = "You left the table" if has_left else "Our last contact with you was"
        yield (
            f"{text} at {_format_time(loss.last_contact)}, but because of a delay on our side our"
            " disconnection rules were not applied."
        )


def _describe_return(story: Story) -> Iterator[str]:
    ending = story.ending
    reconnect = story.connection.late_reconnect
    if reconnect is None:
        return

    time = _format_time(reconnect.time)
    decision = ending.awaited_decision
    if decision and reconnect.was_in_time:
        lead = elapsed(reconnect.time, decision.deadline)
        delay = elapsed(reconnect.time, reconnect.arrival)
        yield (
            f"You were connected at {time}, {_format_seconds(lead)} before the deadline, but"
            f" because of a delay on our side we noticed it only {_format_seconds(delay)} later."
        )
    elif decision and not ending.is_delayed:
        # Add "after the deadline", because the reply shows whole seconds, in which the two times
        # may look equal.
        yield f"We recorded a connection from you at {time}, after the deadline."
    elif decision or not ending.precedes(reconnect.time):
        yield f"We recorded a connection from you at {time}."


def _describe_return_after_closing(story: Story) -> Iterator[str]:
    """Describe the player's first return after the engine had ended the turn by itself."""
    ending = story.ending
    if ending.awaited_decision:
        return
    for interruption in story.connection.interruptions:
        if ending.precedes(interruption.until):
            time = _format_time(interruption.until)
            yield f"Our contact with you resumed at {time}, after the deadline."
            return
    reconnect = story.connection.late_reconnect
    if reconnect and ending.precedes(reconnect.time):
        time = _format_time(reconnect.time)
        yield f"We recorded a connection from you at {time}, after the deadline."


def _describe_uncounted_choice(story: Story) -> Iterator[str]:
    choice = story.late_choice
    if choice and not choice.is_discarded:
        yield (
            f"Your choice at {_format_time(choice.time)} {choice.verdict}: if you are away when the"
            " discard timer ends, our rules use only a selection from before it started."
        )


def _visible_card(ending: Ending) -> str | None:
    if ending.card in {HIDDEN_CARD, HIDDEN_OTHER_CARD}:
        return None
    return ending.card


def _name_action(name: str) -> str | None:
    """Return an action in a player's words, or None for a code that only its engine knows."""
    if name == Action.PROTECT:
        return "all-in protection"
    for action, words in _ACTION_NAMES.items():
        if is_name_of(name, action):
            return words
    return None


def _format_applied(ending: Ending) -> str:
    action = _name_action(ending.action or "")
    return format_applied(ending._replace(action=action, card=_visible_card(ending)))


def _is_known(decision: Decision) -> bool:
    """Return whether this release has the words for a decision. A later one may have made it."""
    return decision.rule in RATIONALES and decision.action in _OUTCOMES


def _describe_applied(story: Story, decision: Decision) -> str:
    ending = story.ending
    end = ending.at if ending.is_delayed else decision.deadline
    reconnect = story.connection.late_reconnect
    returned_in_time = reconnect is not None and reconnect.time <= end
    is_back = story.timeline.facts.presence == Presence.CONNECTED or returned_in_time
    choice = story.late_choice

    # Do not use the rule's standard sentence if the engine discarded a different card, or if the
    # player was back. That sentence would name the wrong card, or claim that contact was lost.
    if ending.has_other_card or (is_back and decision.rule not in RULES_FOR_ANY_PRESENCE):
        card = _visible_card(ending)
        outcome = f"{card} was discarded" if card else _OUTCOMES[decision.action]
        text = f"When your time ran out, {outcome}."
    elif choice and choice.is_discarded:
        text = "When your time ran out, the card that you had chosen was discarded."
    elif story.unmatched_choice:
        # Admit no fault, because a gateway may pass on any card that a player's app sends.
        card = "your rightmost card"
        if decision.rule == Rule.CHOSEN_CARD:
            card = "the card that you had chosen earlier"
        text = (
            "We received your choice of a card, but could not match it to a card in your hand."
            f" When your time ran out, {card} was discarded."
        )
    elif choice and decision.rule == Rule.CHOSEN_CARD:
        card = "the card that you had chosen before the timer started"
        text = f"Your time ran out, so {card} was discarded."
    else:
        rule = Rule(decision.rule)
        action = Action(decision.action)
        # `_describe_connection` has stated what the record shows about the player's absence.
        text = explain_to_player(rule, action, is_loss_stated=True)
    if ending.is_delayed:
        text += f" The game did this at {_format_time(end)}."
    return text


def _describe_outcome(story: Story) -> str | None:
    ending = story.ending
    decision = ending.awaited_decision
    if replay := story.timeline.replay:
        return _describe_replay(story, replay)
    if ending.how is How.APPLIED and decision and _is_known(decision):
        return _describe_applied(story, decision)
    if ending.is_action:
        action = _format_applied(ending)
        time = _format_time(ending.at)
        # Do not write "acted for you" here. If an engine omits `by`, an action after the decision
        # is recorded as a response to the decision, although it may have been the player's own.
        if ending.how is How.OTHER_ACTION:
            return f"The game closed your turn with an action{action} at {time}."
        return f"The game acted for you{action} at {time}."
    if decision is None:
        return None
    action = _name_action(decision.action) or "decided"
    return f"The automatic action was {action}, but we have no record that the game applied it."


def _format_linked(link: EarlierTurn | Replay) -> str:
    name = _name_action(link.action or "")
    return f" ({name})" if name else ""


def _describe_link(link: EarlierTurn | Replay) -> str:
    """State how another turn ended."""
    action = _format_linked(link)
    time = _format_time(link.ended_at or "")
    if link.by is None:
        return "we have no record of an action in it"
    if link.by == How.PLAYER:
        return f"the game applied your action{action} at {time}"
    if link.by == "decision":
        return f"the automatic action{action} was taken at {time}, when your time ran out"
    return f"the game acted for you{action} at {time}"


def _describe_replay(story: Story, replay: Replay) -> str:
    ending = story.ending
    if ending.how is How.PLAYER:
        time = _format_time(ending.at)
        first = f"Your action{_format_applied(ending)} was recorded at {time}, but did not stand."
    elif ending.is_action or story.timeline.decision:
        first = "An automatic action was recorded for this turn, but it did not stand."
    elif ending.was_restarted:
        first = "The game was restarted on our side, and cancelled this turn."
    else:
        first = "The game cancelled this turn."
    start = _format_time(replay.started_at)
    return f"{first} The turn was played again from {start}, and {_describe_link(replay)}."


def _describe_cancellation(story: Story) -> Iterator[str]:
    ending = story.ending
    # Say only what the game reported. An engine may have completed the turn, and then lost its last
    # events.
    if story.ending.was_restarted:
        yield "The game was restarted on our side."
    if ending.by == Trigger.TURN_CANCELLED:
        yield f"The game reported this turn as cancelled at {_format_time(ending.at)}."
    elif ending.by == Trigger.TURN_STARTED:
        # If `open_table` gets no reply, the engine's new turn arrives before its cancellation.
        time = _format_time(ending.at)
        yield f"The game closed this turn at {time}, when it started another turn at your seat."


def _describe_faults(story: Story) -> Iterator[str]:
    facts = story.timeline.facts
    if facts.impairment and story.ending.awaited_decision:
        # Name no cause for a hold, which also begins when two friends' router fails.
        lead = "You" if facts.held_ms else "Because of a disruption on our side, you"
        benefit = "got all the time that our rules allow"
        yield f"{lead} {benefit}, and this turn does not count against you."
    fault = story.fault
    if fault and fault.is_certain:
        late = story.connection.late_loss
        loss = "all-in protection" if late and late.missed == "protection" else "time"
        loss = "your action" if fault.cause == faults.LOST_ACTION else loss
        yield f"A fault on our side cost you {loss}."


def _describe_late_disconnect(story: Story) -> Iterator[str]:
    late = story.connection.late_disconnect
    if late is None or story.connection.spans.doubt or not story.ending.awaited_decision:
        return
    time = _format_time(late.disconnected_at)
    too_late = TOO_LATE[late.missed]
    if late.is_leave:  # `_describe_connection` has stated when the player left.
        yield f"We learned of your leaving {too_late}."
    elif late.trigger == Trigger.GATEWAY_EXPIRED:
        yield f"We had lost contact with you some time after {time}, but noticed it {too_late}."
    else:
        yield f"Our last contact with you was at {time}, but we noticed the disconnect {too_late}."
