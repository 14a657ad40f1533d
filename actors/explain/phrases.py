"""Phrases that the answer, the reply and the printed timeline have in common."""

from __future__ import annotations

from collections.abc import Mapping

from actors.contract.audit import (
    CutOffEntry,
    DecisionEntry,
    LateDisconnectEntry,
    LateReconnectEntry,
    OutageEntry,
    Session,
    TurnData,
)
from actors.explain.connection import is_leave
from actors.explain.ending import Ending
from actors.explain.entries import select_events
from actors.explain.facts import elapsed
from actors.timeline.late_reports import TOO_LATE
from actors.timeline.timeline import LOST, REFUSED, session_digest
from statecharts.base.digests import digest64
from statecharts.base.formatting import format_duration, format_time_of_day
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND, SECOND


def format_applied(ending: Ending) -> str:
    """Format the action and the card that the engine reported, as a suffix in parentheses."""
    words = [word for word in (ending.action, ending.card) if word]
    if not words:
        return ""
    return f" ({' '.join(words)})"


COVERAGE_SUBJECTS = {"format": "game format", "kind": "kind of turn", "variant": "poker variant"}
UNCOVERED_REASONS: Mapping[str, str] = {
    **{
        reason: f"the policy does not cover this {name}"
        for reason, name in COVERAGE_SUBJECTS.items()
    },
    "failed": "the service had an internal error",
    "expired": "the table stayed paused for more than a day without events",
    REFUSED: "the service refused the event that started it",
    LOST: "the service had lost it, or had never received a valid start",
}


def session_ids(data: TurnData) -> dict[str, str]:
    """Map digests to session ids. An id is known only if an event in the turn contains it."""
    payloads = (event.get("payload", {}) for event in select_events(data["entries"]))
    ids = (payload.get("session_id") for payload in payloads)
    return {session_digest(digest64(id_)): id_ for id_ in ids if id_}


def session_name(data: TurnData, session: Session) -> str:
    """Return a session's id or, if that is unknown, `#` and the start of its digest."""
    digest = session["session"]
    return session_ids(data).get(digest, f"#{digest[:8]}")


def describe_late_disconnect(entry: LateDisconnectEntry) -> str:
    """State the last contact with a player, and how late their disconnect was reported."""
    time = entry["disconnected_at"]
    delay = f"{elapsed(time, entry['at']) / SECOND:.1f} s"
    consequence = TOO_LATE[entry["missed"]]
    if is_leave(entry):
        time = format_time_of_day(time)
        return f"left the table at {time}, reported {delay} later, {consequence}"
    change = "became unreachable" if entry["trigger"] == Trigger.GATEWAY_EXPIRED else "disconnected"
    last_contact = f"the last contact at {format_time_of_day(time)}"
    return f"{change} after {last_contact}, reported {delay} later, {consequence}"


def describe_late_reconnect(entry: LateReconnectEntry) -> str:
    """State when a player reconnected, and how late that was reported."""
    time = entry["reconnected_at"]
    delay = f"{elapsed(time, entry['at']) / SECOND:.1f} s"
    return f"reconnected at {format_time_of_day(time)}, reported {delay} later"


def format_late_arrival(arrival: str, decision: DecisionEntry) -> str:
    """Format an arrival time, and how long after a decision's deadline it was."""
    delay = elapsed(decision["deadline"], arrival)
    duration = "less than 1 ms" if 0 <= delay < MILLISECOND else format_duration(delay)
    return f"at {format_time_of_day(arrival)}, {duration} after the deadline"


def describe_stop(entry: CutOffEntry) -> str:
    """State how long a turn's clock stops for a player who was cut off, and from when."""
    length = format_duration(entry["stop_ms"] * MILLISECOND)
    return f"for {length} from {format_time_of_day(entry['start'])}"


def describe_outage(entry: OutageEntry) -> str:
    """State what an outage entry did to the turn's clock."""
    length = elapsed(entry["start"], entry["end"])
    if length < 0:
        return f"the service's clock was set back by {format_duration(-length)}"
    interval = format_interval(entry["start"], entry["end"])
    return f"a service outage or handover stopped the turn's clock {interval}"


def format_interval(start: str, end: str) -> str:
    """Format two RFC 3339 timestamps as a period of the day."""
    return f"from {format_time_of_day(start)} to {format_time_of_day(end)}"
