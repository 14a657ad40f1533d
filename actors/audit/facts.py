"""The facts that queries and reports need, derived from an audit record alone."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import pairwise, takewhile
from typing import Any, NamedTuple

from statecharts.base.states import State
from statecharts.base.time import MILLISECOND, from_rfc3339

Event = Mapping[str, Any]

ACKNOWLEDGED = ("decision", "player", "engine", "fallback")
"""The values of `Ending.by` for which the engine has reported an action."""
STORM_HOLDS = ("storm-hold-in-grace", "storm-hold-at-turn-end")
"""The prefixes of the recorded transition ids that start a storm hold."""


class Ending(NamedTuple):
    """How a turn was closed, and when (RFC 3339)."""

    by: str
    """The `by` field of `turn.acted`, or whichever other trigger closed the turn."""
    at: str
    action: str | None = None
    """The action that the engine reported, if any."""
    applied_at: str | None = None
    """When the engine applied it, by its own clock."""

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
        return self.ending is not None and self.ending.by in ACKNOWLEDGED


def find_decision(entries: list[Event]) -> Event | None:
    """Return the decision entry of a turn's record, if it has one."""
    return next((entry for entry in entries if entry["kind"] == "decision"), None)


def find_ending(entries: list[Event]) -> Ending | None:
    """Return how a turn was closed, or None if its record ends before that."""
    for cause, entry in pairwise([{}, *entries]):
        if entry["kind"] == "transition" and entry["to"] == State.IDLE:
            if cause.get("type") == entry["trigger"] == "turn.acted":
                payload = cause["payload"]
                return Ending(payload["by"], entry["at"], payload.get("action"), cause["time"])
            return Ending(entry["trigger"], entry["at"])
    return None


def has_no_session(data: Event) -> bool:
    """Return whether no gateway had reported a session for the player by the end of a record."""
    reported = (
        entry["payload"].get("player_id")
        for entry in data["entries"]
        if entry["kind"] == "event" and "session_id" in entry["payload"]
    )
    # "gone" marks a session from before the player last left the seat.
    has_earlier = any(session["status"] != "gone" for session in data["sessions"])
    return not has_earlier and data["player_id"] not in reported


def extract_facts(event: Event) -> dict[str, Any]:
    """Return the archive's derived columns for a history, decision, late report or state change.

    A malformed record raises `LookupError`, `TypeError` or `ValueError`.
    """
    data = event["data"]
    entries = data.get("entries", [])
    decision, ending = find_decision(entries) or data, find_ending(entries)
    # The player's connection status over time, until the turn was decided or closed.
    undecided = takewhile(lambda entry: entry.get("to") != State.IDLE, entries)
    statuses = [True]
    for entry in undecided:
        statuses.append(entry.get("connected", statuses[-1]))
        if entry is decision:
            break
    disconnects = sum(before and not after for before, after in pairwise(statuses))
    acted = "rule" not in decision and ending is not None and ending.by == "player"
    return {
        "started_at": from_rfc3339(data["started_at"]) if "started_at" in data else None,
        "entry_count": len(entries) + data.get("omitted_entries", 0),
        "decided_at": from_rfc3339(decision["deadline"]) if "deadline" in decision else None,
        "ended_by": ending.by if ending else None,
        "rule": decision.get("rule"),
        "action": decision.get("action"),
        "gateway": data.get("gateway"),
        "disconnects": disconnects,
        "returned": int(disconnects > 0 and (statuses[-1] or acted)),
        "grace_ms": _grace_used(entries) // MILLISECOND,
    }


def _grace_used(entries: list[Event]) -> int:
    """Return the microseconds of grace used, including the time to act after a reconnect.

    The player does not cause pauses, storm holds or outages. A pause is therefore skipped, and
    the count ends at a storm hold or at an outage during the grace period.
    """
    used, since = 0, None
    for entry in entries:
        if entry["kind"] == "outage" and since is not None:
            return used + max(0, from_rfc3339(entry["start"] or entry["at"]) - since)
        if entry["kind"] == "transition":
            at = from_rfc3339(entry["at"])
            used += 0 if since is None else max(0, at - since)
            if entry["transition_id"].startswith(STORM_HOLDS):
                break
            in_grace = entry["to"] in {State.DISCONNECTION_GRACE, State.RETURNED}
            since = at if in_grace and entry["until"] else None
    return used
