"""Phrases that the answer, the reply and the printed timeline have in common."""

from collections.abc import Mapping

from actors.contract.audit import (
    LOST,
    REFUSED,
    CutOff,
    Decision,
    Hold,
    LateDisconnect,
    LateReconnect,
    Outage,
    Session,
)
from actors.explain import faults
from actors.explain.ending import Ending
from actors.explain.record import elapsed
from actors.explain.story import Story
from statecharts.base.formatting import format_duration, format_time_of_day
from statecharts.base.states import Impairment, Trigger
from statecharts.base.time import MILLISECOND, SECOND


def format_applied(ending: Ending) -> str:
    """Format the action and the card that the engine reported, as a suffix in parentheses."""
    words = [word for word in (ending.action, ending.card) if word]
    if not words:
        return ""
    return f" ({' '.join(words)})"


TOO_LATE: Mapping[str, str] = {
    "grace": "too late for a grace period",
    "protection": "too late for all-in protection",
    "nothing": "after the turn had timed out",
}
FAULTS: Mapping[str, str] = {
    faults.LOST_ACTION: "the player's action did not stand, and the turn was started again",
    faults.RESTART: "an engine restarted the table during this turn or the player's previous one",
    faults.NO_GATEWAY: "the service had no contact with any player",
    faults.FALLBACK: "the engine had to end the turn without the policy",
    faults.LATE_REPORT: "a gateway reported a change in the player's connection too late",
    faults.UNCONFIRMED: "the engine did not confirm the decision, and may have lost an action",
    Impairment.GATEWAY_SILENT: "a gateway of the player's stopped sending heartbeats",
    Impairment.GATEWAY_RESET: "a gateway of the player's stopped, or lost its connections",
    Impairment.OUTAGE: "the service or its broker was unavailable",
    Impairment.HANDOVER: "the table was without a worker for a time",
    Impairment.CLOCK_STEP: "the worker's clock jumped",
    Impairment.LATE_START: "the turn's start reached the service late",
    Impairment.LATE_EVENT: "a pause, resume or extension reached the service late",
}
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


def describe_fault(fault: faults.Fault) -> str:
    """State what failed."""
    return FAULTS.get(fault.cause, fault.cause)


def format_certainty(fault: faults.Fault) -> str:
    """Return the word with which lists mark how sure a fault is."""
    return "certain" if fault.is_certain else "possible"


def session_name(story: Story, session: Session) -> str:
    """Return a session's id or, if that is unknown, `#` and the start of its digest."""
    digest = session.digest
    return story.timeline.session_ids.get(digest, f"#{digest[:8]}")


def describe_late_disconnect(entry: LateDisconnect) -> str:
    """State the last contact with a player, and how late their disconnect was reported."""
    time = entry.disconnected_at
    delay = f"{elapsed(time, entry.at) / SECOND:.1f} s"
    consequence = TOO_LATE[entry.missed]
    if entry.is_leave:
        return (
            f"left the table at {format_time_of_day(time)}, reported {delay} later, {consequence}"
        )
    change = "became unreachable" if entry.trigger == Trigger.GATEWAY_EXPIRED else "disconnected"
    last_contact = f"the last contact at {format_time_of_day(time)}"
    return f"{change} after {last_contact}, reported {delay} later, {consequence}"


def describe_late_reconnect(entry: LateReconnect) -> str:
    """State when a player was connected again, and how late that was reported."""
    time = entry.reconnected_at
    delay = f"{elapsed(time, entry.at) / SECOND:.1f} s"
    return f"connected at {format_time_of_day(time)}, reported {delay} later"


def format_late_arrival(arrival: str, decision: Decision) -> str:
    """Format an arrival time, and how long after a decision's deadline it was."""
    delay = elapsed(decision.deadline, arrival)
    duration = "less than 1 ms" if 0 <= delay < MILLISECOND else format_duration(delay)
    return f"at {format_time_of_day(arrival)}, {duration} after the deadline"


def describe_stop(entry: CutOff) -> str:
    """State how long a turn's clock stops for a player who was cut off, and from when."""
    length = format_duration(entry.stop_ms * MILLISECOND)
    return f"for {length} from {format_time_of_day(entry.start)}"


def describe_hold(hold: Hold) -> str:
    """State when a hold began. Only silence shows that a gateway had failed, and not a proxy."""
    text = f"the service had no contact with any player from {format_time_of_day(hold.start)}"
    if hold.cause == Impairment.GATEWAY_SILENT:
        text += ", after a gateway had stopped sending heartbeats"
    return text


def describe_outage(entry: Outage) -> str:
    """State what an outage entry did to the turn's clock."""
    length = elapsed(entry.start, entry.end)
    if length < 0:
        return f"the service's clock was set back by {format_duration(-length)}"
    interval = format_interval(entry.start, entry.end)
    return f"a service outage or handover stopped the turn's clock {interval}"


def format_interval(start: str, end: str) -> str:
    """Format two RFC 3339 timestamps as a period of the day."""
    return f"from {format_time_of_day(start)} to {format_time_of_day(end)}"
