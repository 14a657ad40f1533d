"""Write the reply to a player who asks why an action was taken for them."""

from __future__ import annotations

from collections.abc import Iterator

from actors.audit.answer import Entry, TurnData, elapsed
from actors.audit.facts import Ending, find_decision, find_ending, is_applied, was_paused
from actors.timeline.late_disconnects import ENTRY_KIND, TOO_LATE
from statecharts.base.formatting import escape_unprintable, format_duration, format_time_of_day
from statecharts.base.time import MILLISECOND
from statecharts.model.presence import Presence
from statecharts.policies.rules import RATIONALES, Action, Rule, explain_to_player


def write_reply(data: TurnData) -> str | None:
    """Return a message that states the hand, the times, the outcome and any fault of the operator.

    Args:
        data: The `data` of the turn's audit record.

    Returns:
        Text that is safe to print, or None if the record shows no automatic action.
    """
    entries, facts = data["entries"], data["facts"]
    decision, ending = find_decision(entries), find_ending(entries)
    by = ending.by if ending else None
    if facts is None or by == "player" or not (decision or by in {"engine", "fallback"}):
        return None
    started = data["started_at"]
    sentences = [
        (
            f"Your turn in hand {data['hand_id']} started at {format_time_of_day(started)} UTC on"
            f" {started[:10]}."
        ),
        _describe_time(facts, decision),
        *(["The table was paused, and that time did not count."] if was_paused(entries) else []),
        *_describe_connection(facts),
        *_describe_outcome(decision, ending),
        *_describe_faults(data, ending),
    ]
    return escape_unprintable(" ".join(sentences))


def _describe_time(facts: Entry, decision: Entry | None) -> str:
    allowed = f"You had {format_duration(facts['turn_time_ms'] * MILLISECOND)} to act"
    if decision is None:
        return f"{allowed}."
    deadline = format_time_of_day(decision["deadline"])
    if (wait := (facts["elapsed_ms"] - facts["turn_time_ms"]) * MILLISECOND) > 0:
        return f"{allowed}, and we waited another {format_duration(wait)}, until {deadline}."
    return f"{allowed}, and your turn ended at {deadline}."


def _describe_connection(facts: Entry) -> Iterator[str]:
    if facts["presence"] != Presence.CONNECTED and facts["disconnected_at"]:
        time = format_time_of_day(facts["disconnected_at"])
        if facts["lost_to_gateway"]:
            yield f"Your connection failed on our side at about {time}."
        else:
            yield f"Your connection ended at {time}."


def _describe_outcome(decision: Entry | None, ending: Ending | None) -> Iterator[str]:
    if decision and is_applied(decision, ending) and decision["rule"] in RATIONALES:
        yield explain_to_player(Rule(decision["rule"]), Action(decision["action"]))
    elif ending and ending.is_action:
        action = f" ({ending.action})" if ending.action else ""
        yield f"The game acted for you{action} at {format_time_of_day(ending.time)}."
    elif decision:
        action = decision["action"].replace("_", " ")
        yield f"The automatic action was {action}, but we have no record that the game applied it."


def _describe_faults(data: TurnData, ending: Ending | None) -> Iterator[str]:
    facts, entries = data["facts"], data["entries"]
    if facts["gateway_failed"]:
        yield "A server that you were connected to failed. That was our fault, not yours."
    if any(e["kind"] == "outage" and elapsed(e["start"], e["end"]) > 0 for e in entries):
        yield "An outage on our side stopped your clock, so that time did not count."
    if ending and ending.by == "fallback":
        yield "Our disconnection rules could not be applied, because of a fault on our side."
    for late in (entry for entry in entries if entry["kind"] == ENTRY_KIND):
        time = format_time_of_day(late["disconnected_at"])
        yield f"We had lost contact with you at {time}, but noticed it {TOO_LATE[late['missed']]}."
        if late["missed"] != "nothing" or late["trigger"].startswith("gateway."):
            yield "That was our fault, not yours."
