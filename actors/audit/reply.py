"""Write the reply to a player who asks why an action was taken for them."""

from __future__ import annotations

from collections.abc import Iterator

from actors.audit.answer import TurnData, elapsed
from actors.audit.ending import Ending, Entry, How, find_ending
from actors.audit.facts import find_earlier_disconnect, find_start, was_paused
from actors.timeline.late_disconnects import ENTRY_KIND, TOO_LATE
from statecharts.base.formatting import escape_unprintable, format_duration, format_time_of_day
from statecharts.base.time import MILLISECOND
from statecharts.policies.rules import RATIONALES, Action, Rule, explain_to_player


def write_reply(data: TurnData) -> str | None:
    """Return a message that states the hand, the times, the outcome and any fault of the operator.

    Args:
        data: The `data` of the turn's audit record.

    Returns:
        Text that is safe to print, or None if the record shows no automatic action.
    """
    ending, start = find_ending(data["entries"]), find_start(data)
    decision = ending.awaited_decision
    if data["facts"] is None or not (outcome := _describe_outcome(ending, decision)):
        return None
    time = f"{format_time_of_day(start)} UTC on {start[:10]}"
    sentences = [
        f"Your turn in hand {data['hand_id']} started at {time}.",
        *(_describe_time(data, decision) if decision else ()),
        *_describe_connection(data, ending),
        outcome,
        *(_describe_faults(data) if decision else ()),
    ]
    if ending.how is How.FALLBACK:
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
        at = format_time_of_day(time)
        if data["facts"]["lost_to_gateway"]:  # The connection itself may have stayed open.
            yield f"We lost contact with you at about {at}, because of a fault on our side."
        else:
            yield f"Your connection ended at {at}."


def _describe_outcome(ending: Ending, decision: Entry | None) -> str | None:
    if ending.how is How.PLAYER:
        return None
    if ending.how is How.APPLIED and decision and decision["rule"] in RATIONALES:
        return explain_to_player(Rule(decision["rule"]), Action(decision["action"]))
    if ending.is_action:
        action = f" ({ending.action})" if ending.action else ""
        # An engine that omits `by` may have taken the player's own action after the decision.
        did = (
            "closed your turn with an action" if ending.how is How.OTHER_ACTION else "acted for you"
        )
        return f"The game {did}{action} at {format_time_of_day(ending.at)}."
    if decision is None:
        return None
    action = decision["action"].replace("_", " ")
    return f"The automatic action was {action}, but we have no record that the game applied it."


def _describe_faults(data: TurnData) -> Iterator[str]:
    facts, entries = data["facts"], data["entries"]
    if any(e["kind"] == "outage" and elapsed(e["start"], e["end"]) > 0 for e in entries):
        yield "An outage on our side stopped your clock, so that time did not count."
    if facts["impairment"]:
        yield (
            "A fault on our side affected this turn, so you got all the time that our rules allow,"
            " and it does not count against you."
        )
    for late in (entry for entry in entries if entry["kind"] == ENTRY_KIND):
        time = format_time_of_day(late["disconnected_at"])
        yield f"We had lost contact with you at {time}, but noticed it {TOO_LATE[late['missed']]}."
        if late["missed"] != "nothing" or late["trigger"].startswith("gateway."):
            yield "That was our fault, not yours."
