"""The facts that queries and reports need, derived from an audit record alone."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import pairwise
from typing import Any, NamedTuple

from statecharts.base.formatting import process_name
from statecharts.base.states import OPEN_STATES, State
from statecharts.base.time import from_rfc3339
from statecharts.model.presence import Presence
from statecharts.policies.rules import Action

Event = Mapping[str, Any]

ACKNOWLEDGED = ("decision", "player", "engine", "fallback")
"""The values of `Ending.by` for which the engine has reported an action."""
_POKER_ACTIONS = {*Action, "call", "bet", "raise"}


class Ending(NamedTuple):
    """How a turn was closed, and when (RFC 3339)."""

    by: str
    """The `by` field of `turn.acted`, or whichever other trigger closed the turn."""
    at: str
    reason: str | None = None
    action: str | None = None
    """The action that the engine reported, if any."""
    applied_at: str | None = None
    """When the engine applied it, by its own clock."""

    @property
    def is_action(self) -> bool:
        """Whether the engine reported an action."""
        return self.by in ACKNOWLEDGED

    @property
    def time(self) -> str:
        """The time to show. A fallback may be reported long after it was applied."""
        return self.applied_at if self.by == "fallback" and self.applied_at else self.at


class Decision(NamedTuple):
    """A published decision and its outcome."""

    event: Event
    ending: Ending | None
    """None if the turn is not known to have closed."""
    late_disconnect: Event | None = None
    """A disconnect that was reported only after the decision."""

    @property
    def is_acknowledged(self) -> bool:
        """Whether the engine has reported an action for the turn: this decision or another."""
        return self.ending is not None and self.ending.is_action


def find_decision(entries: list[Event]) -> Event | None:
    """Return the decision entry of a turn's record, if it has one."""
    return next((entry for entry in entries if entry["kind"] == "decision"), None)


def find_ending(entries: list[Event]) -> Ending | None:
    """Return how a turn was closed, or None if its record ends before that."""
    for cause, entry in pairwise([{}, *entries]):
        if entry["kind"] == "transition" and entry["to"] == State.IDLE:
            if cause.get("type") != entry["trigger"]:
                return Ending(entry["trigger"], entry["at"], entry["reason"])
            payload, reason = cause["payload"], cause["reason"]
            by = payload["by"] if cause["type"] == "turn.acted" else cause["type"]
            return Ending(by, entry["at"], reason, payload.get("action"), cause["time"])
    return None


def is_applied(decision: Event, ending: Ending | None) -> bool:
    """Return whether the engine confirmed a decision, and did not name a different action.

    Engines have their own names for actions, so an unknown name is taken to mean the decided one.
    """
    if ending is None or ending.by != "decision":
        return False
    name = (ending.action or "").lower().replace("-", "_").replace(" ", "_")
    return name == decision["action"] or name not in _POKER_ACTIONS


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
    """Return the derived columns for a timeline, decision, late disconnect or state change.

    A malformed record raises `LookupError`, `TypeError` or `ValueError`.
    """
    data = event["data"]
    entries = data.get("entries", [])
    decision, ending = find_decision(entries) or data, find_ending(entries)
    facts = data.get("facts") or {}  # only the timeline of a covered turn has them
    presence, extra_ms = facts.get("presence"), facts.get("extra_time_ms", 0)
    is_protected = (
        decision.get("action") == Action.ALL_IN
        and bool(facts)
        and not facts["impairment"]
        and (is_applied(decision, ending) or not (ending and ending.is_action))
    )
    # A silent gateway alone is not a disconnect.
    is_known = presence == Presence.DISCONNECTED or facts.get("reconnects")
    # A second session can earn what a disconnect earns, while the first appears to stay open.
    disconnects = max(facts["disconnects"] if is_known else 0, int(extra_ms > 0 or is_protected))
    acted = "rule" not in decision and ending is not None and ending.by == "player"
    return {
        "started_at": from_rfc3339(data["started_at"]) if "started_at" in data else None,
        "entry_count": len(entries) + data.get("omitted_entries", 0),
        "decided_at": from_rfc3339(decision["deadline"]) if "deadline" in decision else None,
        "ended_by": ending.by if ending else None,
        "rule": decision.get("rule"),
        "action": decision.get("action"),
        "gateway": process_name(data["gateway"]) if "gateway" in data else None,
        "disconnects": disconnects,
        "returned": int(disconnects > 0 and (acted or presence == Presence.CONNECTED)),
        "extra_ms": extra_ms,
        "protected": int(is_protected),
        "missed": data.get("missed"),
    }
