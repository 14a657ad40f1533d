"""Write the reply to a player who asks why an action was taken for them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from actors.audit.answer import NOT_COVERED, TurnData, describe_stop, elapsed, format_applied
from actors.audit.connection import find_late_change, find_late_disconnect
from actors.audit.ending import Ending, Entry, How, find_ending
from actors.audit.facts import (
    HIDDEN_CARD,
    HIDDEN_OTHER_CARD,
    find_earlier_disconnect,
    find_start,
    is_outdated,
    was_paused,
)
from actors.timeline.late_reports import DISCONNECT, TOO_LATE
from statecharts.base.formatting import escape_unprintable, format_duration, format_time_of_day
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND
from statecharts.model.presence import Presence
from statecharts.policies.rules import RATIONALES, Action, Rule, explain_to_player

_OUTCOMES: Mapping[str, str] = {
    Action.FOLD: "your hand was folded",
    Action.CHECK: "you checked automatically",
    Action.DISCARD: "a card was discarded",
    Action.PROTECT: "all-in protection kept you in the hand",
    Action.POST: "your bring-in was posted",
    Action.STAND_PAT: "you kept your cards",
}
_RULES_FOR_ANY_PRESENCE = {
    Rule.TURN_TIMEOUT,
    Rule.CHOSEN_CARD,
    Rule.RIGHTMOST_CARD,
    Rule.BRING_IN_POSTED,
    Rule.STOOD_PAT,
}


def write_reply(data: TurnData) -> str | None:
    """Return a message that states the hand, the times, the outcome and any fault of the operator.

    Args:
        data: The `data` of the turn's audit record.

    Returns:
        Text that is safe to print, or None if the record shows no automatic action.
    """
    ending, start = find_ending(data["entries"]), find_start(data)
    decision = ending.awaited_decision
    if data["facts"] is None or not (outcome := _describe_outcome(data, ending)):
        return None
    time = f"{format_time_of_day(start)} UTC on {start[:10]}"
    has_start = data["entries"][0]["kind"] != "uncovered"  # Otherwise only its end is known.
    sentences = [
        f"Your turn in hand {data['hand_id']} {'started' if has_start else 'ended'} at {time}.",
        # The service's totals lack the time for which the engine held the decision.
        *(_describe_time(data, decision) if decision and not ending.is_held else ()),
        *_describe_connection(data, ending),
        *_describe_return(data, ending),
        outcome,
        *(_describe_faults(data) if decision else ()),
    ]
    if ending.uncovered in NOT_COVERED:
        sentences.append("Our disconnection rules do not apply to this game or kind of turn.")
    elif ending.how is How.FALLBACK or (ending.uncovered and not ending.is_shadow):
        sentences.append(
            "Our disconnection rules could not be applied, because of a fault on our side."
        )
    return escape_unprintable(" ".join(sentences))


def _describe_time(data: TurnData, decision: Entry) -> Iterator[str]:
    facts, deadline = data["facts"], format_time_of_day(decision["deadline"])
    if find_start(data) != data["started_at"]:
        time = format_time_of_day(data["started_at"])
        yield f"Because of a delay on our side, your clock started only at {time}."
    allowed = f"You had {format_duration(facts['turn_time_ms'] * MILLISECOND)} to act"
    if (wait := (facts["elapsed_ms"] - facts["turn_time_ms"]) * MILLISECOND) > 0:
        yield f"{allowed}, and we waited another {format_duration(wait)}, until {deadline}."
    else:
        yield f"{allowed}, and your turn ended at {deadline}."
    if was_paused(data["entries"]):
        yield "The table was paused, and that time did not count."


def _describe_connection(data: TurnData, ending: Ending) -> Iterator[str]:
    if time := find_earlier_disconnect(data, ending):
        is_silent = data["facts"]["presence"] == Presence.UNKNOWN
        yield _describe_loss(time, data["facts"]["lost_to_gateway"], is_silent)
    elif ending.is_engine_timed and (late := find_late_disconnect(data, ending)):
        is_silent = late["trigger"] == Trigger.GATEWAY_EXPIRED
        yield _describe_loss(late["disconnected_at"], late["by_operator"], is_silent)
    elif ending.is_held and is_outdated(data):
        change = find_late_change(data)
        if change and not change.is_return and change.time < ending.at:
            yield (
                f"We lost contact with you at {format_time_of_day(change.time)}, but because of a"
                " delay on our side our disconnection rules were not applied."
            )


def _describe_loss(time: str, by_operator: bool, is_silent: bool) -> str:
    at = format_time_of_day(time)
    if by_operator:  # The connection itself may have stayed open.
        # A silent gateway can have outlived the last heartbeat that we read by a whole outage.
        when = "some time after" if is_silent else "at about"
        return f"We lost contact with you {when} {at}, because of a fault on our side."
    return f"Your connection ended at {at}."


def _find_return(data: TurnData) -> tuple[str, str] | None:
    """Return when a player reconnected unknown to the decision, and when that was reported."""
    late = find_late_change(data)
    return (late.time, late.arrival) if late and late.trigger == Trigger.PLAYER_CONNECTED else None


def _describe_return(data: TurnData, ending: Ending) -> Iterator[str]:
    if (times := _find_return(data)) is None:
        return
    time, reported = map(format_time_of_day, times)
    decision = ending.awaited_decision
    if decision and (lead := elapsed(times[0], decision["deadline"])) >= 0:
        yield (
            f"You reconnected at {time}, {format_duration(lead)} before the deadline, but because"
            f" of a delay on our side we noticed it only at {reported}."
        )
        yield "That delay was our fault, not yours."
    else:
        yield f"You reconnected at {time}."


def _visible_card(ending: Ending) -> str | None:
    return None if ending.card in {HIDDEN_CARD, HIDDEN_OTHER_CARD} else ending.card


def _describe_applied(data: TurnData, ending: Ending, decision: Entry) -> str:
    card, returned = _visible_card(ending), _find_return(data)
    end = ending.at if ending.is_held else decision["deadline"]
    # The rule's sentence would name the wrong card, or claim that contact was lost.
    is_back = data["facts"]["presence"] == Presence.CONNECTED or (returned and returned[0] <= end)
    if ending.has_other_card or (is_back and decision["rule"] not in _RULES_FOR_ANY_PRESENCE):
        outcome = f"{card} was discarded" if card else _OUTCOMES[decision["action"]]
        text = f"When your time ran out, {outcome}."
    else:
        text = explain_to_player(Rule(decision["rule"]), Action(decision["action"]))
    return f"{text} The game did this at {format_time_of_day(end)}." if ending.is_held else text


def _describe_outcome(data: TurnData, ending: Ending) -> str | None:
    decision, time = ending.awaited_decision, format_time_of_day(ending.at)
    if ending.how is How.PLAYER:
        return None
    if ending.how is How.APPLIED and decision and decision["rule"] in RATIONALES:
        return _describe_applied(data, ending, decision)
    if ending.is_action:
        action = format_applied(ending._replace(card=_visible_card(ending)))
        # An engine that omits `by` may have taken the player's own action after the decision.
        did = (
            "closed your turn with an action" if ending.how is How.OTHER_ACTION else "acted for you"
        )
        return f"The game {did}{action} at {time}."
    if decision is None:
        return None
    action = decision["action"].replace("_", " ")
    return f"The automatic action was {action}, but we have no record that the game applied it."


def _describe_faults(data: TurnData) -> Iterator[str]:
    facts, entries = data["facts"], data["entries"]
    if any(e["kind"] == "outage" and elapsed(e["start"], e["end"]) > 0 for e in entries):
        yield "An outage on our side stopped your clock, so that time did not count."
    for entry in (entry for entry in entries if entry["kind"] == "cut_off"):
        yield f"To give you time to come back, we stopped your clock {describe_stop(entry)}."
    if facts["impairment"]:
        yield (
            "A fault on our side affected this turn, so you got all the time that our rules allow,"
            " and it does not count against you."
        )
    for late in (entry for entry in entries if entry["kind"] == DISCONNECT):
        when = "some time after" if late["trigger"] == Trigger.GATEWAY_EXPIRED else "at"
        time = f"{when} {format_time_of_day(late['disconnected_at'])}"
        yield f"We had lost contact with you {time}, but noticed it {TOO_LATE[late['missed']]}."
        if late["missed"] != "nothing" or late["by_operator"]:
            yield "That was our fault, not yours."
