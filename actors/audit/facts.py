"""The facts that queries and reports need, derived from an audit record alone."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from actors.audit.ending import REPLACED, Ending, How, find_ending, find_opening
from statecharts.admission import Admission
from statecharts.base.formatting import process_name
from statecharts.base.states import GRACE_STATES, OPEN_STATES, Trigger
from statecharts.base.time import MILLISECOND, from_rfc3339
from statecharts.model.presence import Presence
from statecharts.policies.rules import Action

Event = Mapping[str, Any]
HIDDEN_CARD = "[hidden until the hand ends]"
HIDDEN_OTHER_CARD = "[another card, hidden until the hand ends]"
"""Stands for a discarded card that is not the decision's."""


class Decision(NamedTuple):
    """A published decision and its outcome."""

    event: Event
    ending: Ending
    late_disconnect: Event | None = None
    """A disconnect that was reported only after the decision."""

    @property
    def is_unapplied(self) -> bool:
        """Whether the engine should have responded with an action, and has reported none."""
        return not (self.ending.is_action or self.ending.is_shadow)


def find_start(data: Event) -> str:
    """Return when a turn started at the table. If reported late, its clock started afterwards."""
    opening = find_opening(data["entries"])
    return str(min(data["started_at"], opening["time"]) if opening else data["started_at"])


def find_time(data: Event) -> str:
    """Return when the last thing in a timeline happened: its closing, its decision or its start.

    The record's own time is when the service learned of that, which can be an outage later.
    """
    ending = find_ending(data["entries"])
    time = ending.at or (ending.decision["deadline"] if ending.decision else "")
    return max(time, find_start(data))


def find_earlier_disconnect(data: Event, ending: Ending) -> str | None:
    """Return since when a player had no connection as their turn ended, if that is known."""
    facts = data["facts"]
    if not facts or facts["presence"] == Presence.CONNECTED or not facts["disconnected_at"]:
        return None
    # The service followed the connection until it learned of the engine's action.
    return None if ending.precedes(facts["disconnected_at"]) else str(facts["disconnected_at"])


def is_outdated(data: Event) -> bool:
    """Return whether a turn was decided only because an extension or a pause was delayed."""
    admissions = (entry.get("transition_id") for entry in data.get("entries", ()))
    return Admission.MISSED_BY_DECISION.id in admissions


def is_waived(data: Event, ending: Ending) -> bool:
    """Return whether the way in which a turn closed made it free, as in `actions.close_turn`."""
    return is_outdated(data) or ending.by in ("fallback", Trigger.TURN_CANCELLED)


def count_extra_ms(data: Event, ending: Ending) -> int:
    """Return the extra time for which the report holds the player responsible."""
    if ending.is_shadow or is_waived(data, ending) or not data.get("facts"):
        return 0
    extra_ms = int(data["facts"]["extra_time_ms"])
    if ending.decision and ending.is_before_decision:  # The facts run up to the decision.
        changes = (entry for entry in data["entries"] if entry.get("to") in GRACE_STATES)
        if all(ending.precedes(entry["at"]) for entry in changes):
            return 0
        unused = from_rfc3339(ending.decision["deadline"]) - from_rfc3339(ending.at)
        return max(0, extra_ms - unused // MILLISECOND)
    return extra_ms


def count_free_ms(data: Event, ending: Ending) -> int:
    """Return the uncharged time that an impaired turn gave the player.

    A fallback does not excuse it: a player who can stall a backend can cause that as well. They can
    also delay an extension, so a turn whose decision missed one counts as impaired.
    """
    if ending.is_shadow or not (facts := data.get("facts")):
        return 0
    free_ms = int(facts["free_time_ms"] + (facts["extra_time_ms"] if is_outdated(data) else 0))
    if ending.decision and ending.is_before_decision:  # The facts run up to the decision.
        unused = from_rfc3339(ending.decision["deadline"]) - from_rfc3339(ending.at)
        return max(0, free_ms - unused // MILLISECOND)
    return free_ms


def was_paused(entries: list[Event]) -> bool:
    """Return whether a turn's record shows that a pause of the table stopped its clock."""
    return any(entry.get("to") in OPEN_STATES and entry["until"] is None for entry in entries)


def has_no_session(data: Event) -> bool:
    """Return whether no gateway had reported a session for the player by the end of a record."""
    reported = (
        entry["payload"].get("player_id")
        for entry in data["entries"]
        if entry["kind"] == "event" and "session_id" in entry["payload"]
    )
    # "gone" marks a session from before the player last left the seat.
    has_earlier = any(session["status"] != "gone" for session in data["sessions"])
    facts = data["facts"] or {}
    has_changed = facts.get("reconnects") or facts.get("disconnected_at")
    return not (has_earlier or has_changed or data["player_id"] in reported)


def extract_facts(event: Event) -> dict[str, Any]:
    """Return the derived columns for a timeline, decision, late report or state change.

    A malformed record raises `LookupError`, `TypeError` or `ValueError`.
    """
    data = event["data"]
    entries = data.get("entries", [])
    ending = find_ending(entries)
    decision = ending.decision or data
    choice = {} if ending.is_before_decision else decision
    facts = {} if ending.uncovered else data.get("facts") or {}  # The report judges the policy.
    presence, extra_ms = facts.get("presence"), count_extra_ms(data, ending)
    is_all_in = choice.get("action") == Action.PROTECT and bool(facts) and ending.by not in REPLACED
    is_free = is_all_in and bool(facts["impairment"] or is_outdated(data))
    is_protected = is_all_in and not is_free
    # A silent gateway alone is not a disconnect.
    is_known = presence == Presence.DISCONNECTED or facts.get("reconnects")
    # A second session can earn what a disconnect earns, while the first appears to stay open.
    disconnects = max(facts["disconnects"] if is_known else 0, int(extra_ms > 0 or is_protected))
    acted = "rule" not in choice and ending.how is How.PLAYER
    return {
        "started_at": from_rfc3339(data["started_at"]) if "started_at" in data else None,
        "entry_count": len(entries) + data.get("omitted_entries", 0),
        "decided_at": from_rfc3339(decision["deadline"]) if "deadline" in decision else None,
        "ended_by": ending.by,
        "shadow": int(ending.is_shadow),
        "uncovered": ending.uncovered,
        "rule": choice.get("rule"),
        "action": choice.get("action"),
        "gateway": process_name(data["gateway"]) if "gateway" in data else None,
        "disconnects": disconnects,
        "returned": int(disconnects > 0 and (acted or presence == Presence.CONNECTED)),
        "extra_ms": extra_ms,
        "protected": int(is_protected),
        "free_ms": count_free_ms(data, ending),
        "free_protection": int(is_free),
        "missed": data.get("missed"),
    }
