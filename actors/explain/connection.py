"""Reconstruct from a turn's record when the player was connected.

A timeline lists events in the order of their arrival, but this module orders them by when they
happened. After an outage, a disconnect arrives long after it happened, so the arrival times would
show the player as connected meanwhile.

A *leave* is a disconnect with the reason `LEFT`, by which a gateway reports that the player has
left the table. A *pong* is the answer to a gateway's ping. The module `ending` defines the other
terms. Times are RFC 3339 strings, which sort in time order.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from actors.contract.audit import Entry, EventEntry, LateDisconnectEntry, TurnData
from actors.explain.ending import Ending, How, find_ending
from actors.explain.entries import (
    entry_time,
    find_decision,
    find_opening,
    select_events,
    select_transitions,
)
from actors.explain.facts import elapsed, find_earlier_disconnect, find_start, get_facts
from actors.timeline.seating import CLOCK_TOLERANCE
from actors.timeline.timeline import ALREADY_CHOSEN, PROTECTED_ENTRIES, session_digest
from statecharts.admission import Admission
from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.base.time import from_rfc3339, to_rfc3339
from statecharts.model.presence import LEFT, PING_INTERVAL, SERVER_RESTART, Presence
from statecharts.policies.rules import Rule

UNOBSERVED = "unobserved"
"""Stands for a `Presence` that the record does not show.

The service was down, or no gateway had reported the player, or a long timeline omits the report.
"""
_MAX_PONG_GAP = 2 * PING_INTERVAL
"""The longest time between two pongs on a working connection: one interval, and one for delays."""


class Period(NamedTuple):
    """A time in which the player's presence did not change."""

    presence: str
    """A `Presence`, `LEFT` or `UNOBSERVED`."""
    since: str
    until: str


class LateChange(NamedTuple):
    """A change of presence that was reported only after the decision or the engine's timeout."""

    trigger: str | None
    """The event's type, or `LEFT`."""
    time: str
    arrival: str
    is_return: bool


class Interruption(NamedTuple):
    """An absence that began during or before a turn, and was over when the closing was reported."""

    since: str
    """The last contact, but no earlier than the turn's start."""
    until: str
    by_operator: bool


class UncertainDisconnect(NamedTuple):
    """A disconnect that may have happened either before or after the turn's end.

    It happened between `since`, which is before the turn's end, and `until`, which is after it.
    """

    since: str
    """The last contact."""
    until: str
    by_operator: bool


class _Change(NamedTuple):
    """The player's presence from a time on, and the entry that shows it, if any."""

    time: str
    presence: str
    entry: Entry | None = None


def find_late_change(data: TurnData) -> LateChange | None:
    """Return the most relevant change of presence that was reported after a turn's timeout.

    That is the first reconnect dated at or before the deadline. If there is no such reconnect, it
    is the first change that was reported.
    """
    entries = data["entries"]
    ending = find_ending(entries)
    if ending.decision:
        deadline = ending.decision["deadline"]
        later = entries[entries.index(ending.decision) + 1 :]
    else:
        deadline = ending.at
        later = [entry for entry in entries if entry["kind"] == "late_reconnect"]
    if not later:
        return None

    changes = list(_select_late_changes(data, later, deadline))
    if not changes:
        return None
    in_time = (change for change in changes if change.is_return and change.time <= deadline)
    return next(in_time, changes[0])


def _select_late_changes(data: TurnData, later: list[Entry], deadline: str) -> Iterator[LateChange]:
    """Yield the changes of presence among the entries that followed a turn's timeout."""
    presence = get_facts(data)["presence"]
    unchanged = (None, presence, Presence.UNKNOWN)
    has_late_disconnect = any(entry["kind"] == "late_disconnect" for entry in data["entries"])
    was_lost = presence != Presence.CONNECTED or has_late_disconnect

    for entry in later:
        if entry["kind"] == "late_reconnect":
            if was_lost or entry["reconnected_at"] <= deadline:
                yield LateChange(
                    Trigger.PLAYER_CONNECTED, entry["reconnected_at"], entry["at"], is_return=True
                )
        elif entry["kind"] == "event" and entry.get("presence") not in unchanged:
            yield LateChange(
                LEFT if is_leave(entry) else entry["type"],
                entry["effective_time"],
                entry["arrival"],
                is_return=entry["connected"],
            )


def find_late_disconnect(data: TurnData, ending: Ending) -> LateDisconnectEntry | None:
    """Return the late report of a disconnect that came before a turn's end at the table, if any."""
    for entry in data["entries"]:
        if entry["kind"] == "late_disconnect" and not ending.precedes(entry["disconnected_at"]):
            return entry
    return None


def find_last_contact(data: TurnData, date: str) -> str:
    """Return the last contact with a disconnected player, before they returned or the turn ended.

    A gateway dates a disconnect at the last pong, but the record may show later contact. If the
    player chose a card 0.8 s after that pong, or acted, they were still connected at that time.

    Args:
        data: The `data` of the turn's audit record.
        date: The date of the disconnect.
    """
    ending = find_ending(data["entries"])
    end = _find_time_of_end(ending)
    contacts = [
        item["effective_time"] for item in select_events(data["entries"]) if _is_choice(item)
    ]
    changes = list(_find_changes(data))
    reports = (item.entry for item in changes if item.entry and item.time == date)
    # Count the player's action as contact only if it came before the disconnect's report arrived. A
    # later action means that the player had returned, although no gateway reported that. Counting
    # such an action would hide the absence before it.
    if ending.how is How.PLAYER and any(ending.at < entry_time(report) for report in reports):
        contacts.append(ending.at)

    connects = (item.time for item in changes if item.presence == Presence.CONNECTED)
    returned_at = min((time for time in connects if time > date), default=None)
    if returned_at:
        contacts = [time for time in contacts if time < returned_at]
    return max((time for time in contacts if date < time <= end), default=date)


def with_last_contact(data: TurnData, late: LateDisconnectEntry) -> LateDisconnectEntry:
    """Return a late-reported disconnect, dated at `find_last_contact` unless it is a leave."""
    if is_leave(late):
        return late
    contact = find_last_contact(data, late["disconnected_at"])
    return {**late, "disconnected_at": min(contact, late["at"])}


def _is_choice(event: EventEntry) -> bool:
    # A choice from before the turn shows no contact, because a restarted engine publishes the
    # stored choice again, even if the player is away.
    is_new = event["transition_id"] not in (None, Admission.DUPLICATE.id, ALREADY_CHOSEN)
    return event["type"] == Trigger.CARD_CHOSEN and is_new


def _find_time_of_end(ending: Ending) -> str:
    decision = ending.awaited_decision
    if decision and not ending.is_held:
        return decision["deadline"]
    return ending.at


def find_uncertain_disconnect(data: TurnData, ending: Ending) -> UncertainDisconnect | None:
    """Return a disconnect that is dated before a turn's end, but may have followed it.

    A player who is folded at 48 s closes the app at 48.2 s. The gateway dates that at their last
    pong, at 47.4 s, just as if the connection had failed then.
    """
    decision = ending.awaited_decision
    if decision and not decision["connected"]:
        # The disconnect was reported before the decision, so it certainly happened before the
        # engine applied the decision.
        return None

    end = _find_time_of_end(ending)
    loss = _find_change_before(data, end)
    if loss is None or loss.presence != Presence.DISCONNECTED:
        return None
    reported_at = entry_time(loss.entry or data["entries"][0])
    until = min(reported_at, to_rfc3339(from_rfc3339(loss.time) + _MAX_PONG_GAP))
    if until <= end:
        return None
    return UncertainDisconnect(find_last_contact(data, loss.time), until, _is_by_operator(loss))


def _find_change_before(data: TurnData, time: str) -> _Change | None:
    earlier = [change for change in _find_changes(data) if change.time < time]
    return max(reversed(earlier), key=lambda change: change.time, default=None)


def is_leave(entry: Entry) -> bool:
    """Return whether an entry reports that a player has left the table."""
    if entry["kind"] == "late_disconnect":
        return entry["trigger"] == LEFT
    if entry["kind"] != "event":
        return False
    return entry["type"] == Trigger.PLAYER_DISCONNECTED and entry["payload"].get("reason") == LEFT


def is_leave_at(data: TurnData, time: str | None) -> bool:
    """Return whether the session that ended at a time did so because the player left the table."""
    return any(
        event["effective_time"] == time and is_leave(event) and _concerns_player(event, data)
        for event in select_events(data["entries"])
    )


def had_left(data: TurnData, time: str) -> bool:
    """Return whether, just before a time, the player was absent because they had left the table."""
    change = _find_change_before(data, time)
    return change is not None and change.presence == LEFT


def find_leave(data: TurnData, ending: Ending) -> str | None:
    """Return when the player left the table, if that is why they were absent at the turn's end."""
    time = find_earlier_disconnect(data, ending)
    return time if is_leave_at(data, time) else None


def find_interruptions(data: TurnData, ending: Ending) -> Iterator[Interruption]:
    """Yield the interruptions of a turn that was left to the engine.

    The record's `facts` do not count these, because counting stops when the service gives up a
    turn.
    """
    if not ending.uncovered or data["omitted_entries"]:
        # If entries were omitted, a reconnect may be among them, and the interruptions would be
        # wrong.
        return
    start = find_start(data)
    loss = None
    for change in sorted(_find_changes(data), key=lambda change: change.time):
        if change.presence in (Presence.DISCONNECTED, Presence.UNKNOWN, LEFT):
            loss = loss or change
        elif loss:
            is_late_report = change.entry is not None and change.entry["kind"] == "late_reconnect"
            is_join = loss.presence == LEFT or elapsed(start, change.time) <= CLOCK_TOLERANCE
            is_in_turn = loss.time < change.time and not ending.precedes(loss.time)
            if is_in_turn and not is_join and not is_late_report:
                yield Interruption(max(start, loss.time), change.time, _is_by_operator(loss))
            loss = None


def _is_by_operator(loss: _Change) -> bool:
    entry = loss.entry
    if entry and entry["kind"] == "late_disconnect":
        return entry["by_operator"]
    if entry is None or entry["kind"] != "event":
        return loss.presence == Presence.UNKNOWN
    is_whole_gateway = "session_id" not in entry["payload"]
    return is_whole_gateway or entry["payload"].get("reason") == SERVER_RESTART


def find_periods(data: TurnData) -> list[Period]:
    """Return the periods of the player's presence, from a turn's start to the end of its record."""
    entries = data["entries"]
    changes = [_move_to_last_contact(data, change) for change in _find_changes(data)]
    changes.sort(key=lambda change: change.time)
    change_times = [change.time for change in changes]
    start = find_start(data)
    end = max(change_times[-1], _find_end(entries))
    outages = [(entry["start"], entry["end"]) for entry in entries if entry["kind"] == "outage"]
    omitted = list(_find_omitted(data, end))
    uncertain = []
    if disconnect := find_uncertain_disconnect(data, find_ending(entries)):
        uncertain.append((disconnect.since, disconnect.until))

    edges = {start, end, *change_times}
    for interval in outages + omitted + uncertain:
        edges.update(interval)
    edges_in_turn = sorted(edge for edge in edges if start <= edge <= end)

    periods: list[Period] = []
    for since, until in pairwise(edges_in_turn):
        presence = next((new for time, new, _ in reversed(changes) if time <= since), UNOBSERVED)
        # A player who was disconnected before an outage is still shown as disconnected during it. A
        # connected player is shown as unobserved, because nothing shows that their gateway was
        # still running.
        is_unconfirmed = presence == Presence.CONNECTED and _is_within(since, outages)
        is_uncertain = presence == Presence.DISCONNECTED and _is_within(since, uncertain)
        if is_unconfirmed or is_uncertain or _is_within(since, omitted):
            presence = UNOBSERVED

        if periods and periods[-1].presence == presence:
            periods[-1] = periods[-1]._replace(until=until)
        else:
            periods.append(Period(presence, since, until))
    return periods


def _move_to_last_contact(data: TurnData, change: _Change) -> _Change:
    """Move a disconnect to the last contact, unless that came after the gateway's report."""
    if change.presence != Presence.DISCONNECTED or change.entry is None:
        return change
    contact = find_last_contact(data, change.time)
    if contact > entry_time(change.entry):
        return change
    return change._replace(time=contact)


def _is_within(time: str, intervals: list[tuple[str, str]]) -> bool:
    return any(start <= time < end for start, end in intervals)


def _find_end(entries: list[Entry]) -> str:
    """Return the latest of a turn's closing, its decision and the report of a late reconnect."""
    ending = find_ending(entries)
    times = [ending.at]
    if ending.decision:
        times.append(ending.decision["deadline"])
    times += [entry["at"] for entry in entries if entry["kind"] == "late_reconnect"]
    return max(times)


def _find_changes(data: TurnData) -> Iterator[_Change]:
    """Yield each time at which the player's presence is known, with that presence."""
    latest, presence = _find_initial(data)
    has_left = presence == Presence.DISCONNECTED and is_leave_at(data, latest)
    yield _Change(latest, LEFT if has_left else presence)
    left_at = ""
    for entry in data["entries"]:
        if entry["kind"] == "late_reconnect":
            yield _Change(entry["reconnected_at"], Presence.CONNECTED, entry)
        elif entry["kind"] == "late_disconnect":
            yield _Change(entry["disconnected_at"], _name_absence(entry), entry)
        elif entry["kind"] == "event" and "presence" in entry and _concerns_player(entry, data):
            if is_leave(entry):
                left_at = max(left_at, entry["effective_time"])
            is_connect = entry["type"] == Trigger.PLAYER_CONNECTED
            if entry["presence"] != presence or is_connect:
                # Never date a change before the previous one. An entry's `presence` is the result
                # of all the events that arrived before it, even those with later dates.
                latest = max(latest, entry["effective_time"])
                presence = entry["presence"]
                # Suppose that the player's second tab dies, and they then leave the table in their
                # first tab. The second tab's disconnect may be reported last, but the absence still
                # begins with the leave.
                if presence == Presence.DISCONNECTED and left_at >= entry["effective_time"]:
                    latest = max(latest, left_at)
                    yield _Change(latest, LEFT, entry)
                else:
                    yield _Change(latest, presence, entry)
            elif presence == Presence.CONNECTED and _ends_last_session(entry, data):
                yield _Change(entry["effective_time"], _name_absence(entry), entry)


def _name_absence(report: EventEntry | LateDisconnectEntry) -> str:
    if report["kind"] == "late_disconnect" and report["trigger"] == Trigger.GATEWAY_EXPIRED:
        return Presence.UNKNOWN
    return LEFT if is_leave(report) else Presence.DISCONNECTED


def _concerns_player(event: EventEntry, data: TurnData) -> bool:
    is_own = event["payload"].get("player_id") in (None, data["player_id"])
    return is_own and event["verdict"] == "applied"


def _find_initial(data: TurnData) -> tuple[str, str]:
    """Return `(since, presence)`: the player's presence when the turn's start arrived."""
    sessions = [session for session in data["sessions"] if session["status"] != "gone"]
    if not sessions:
        return find_start(data), _find_stated_presence(data["entries"])
    if live := [session["since"] for session in sessions if session["status"] == "live"]:
        return min(live), Presence.CONNECTED

    # One socket may close while the gateway of another is silent. Whether the player then counts
    # as disconnected depends on facts that `sessions` omits, so go by the seat's first transition.
    transitions = select_transitions(data["entries"])
    if transitions and transitions[0]["presence"] == Presence.UNKNOWN:
        sessions = [session for session in sessions if session["status"] == "suspended"] or sessions
    last = max(sessions, key=lambda session: session["since"])
    presence = Presence.UNKNOWN if last["status"] == "suspended" else Presence.DISCONNECTED
    return last["since"], presence


def _find_stated_presence(entries: list[Entry]) -> str:
    """Return the presence according to the engine's `turn.started`."""
    opening = find_opening(entries)
    if opening is None or opening["payload"].get("connected") is None:
        return UNOBSERVED
    if opening["payload"]["connected"]:
        return Presence.CONNECTED
    return Presence.DISCONNECTED


def _ends_last_session(event: EventEntry, data: TurnData) -> bool:
    """Return whether a disconnect left the player with no session until a later reconnect.

    If the reconnect's report arrived first, the recorded presence stayed `connected` throughout. So
    replay the reports in the order of their dates to find the absence.
    """
    if event["type"] != Trigger.PLAYER_DISCONNECTED:
        return False
    if data["omitted_entries"]:  # The omitted entries may include another session's connect.
        return False
    events = select_events(data["entries"])
    reports = [item for item in events if "presence" in item and "session_id" in item["payload"]]
    reports.sort(key=lambda report: report["effective_time"])

    live = {session["session"] for session in data["sessions"] if session["status"] == "live"}
    for report in reports:
        if report["effective_time"] <= event["effective_time"] and _concerns_player(report, data):
            session = session_digest(digest64(report["payload"]["session_id"]))
            if report["type"] == Trigger.PLAYER_CONNECTED:
                live.add(session)
            else:
                live.discard(session)

    later = (report for report in reports if report["effective_time"] > event["effective_time"])
    return not live and any(report["type"] == Trigger.PLAYER_CONNECTED for report in later)


def _find_omitted(data: TurnData, end: str) -> Iterator[tuple[str, str]]:
    """Yield the periods whose events a long timeline may have dropped, oldest first."""
    if not data["omitted_entries"]:
        return
    entries = data["entries"]
    leading = select_events(entries[:PROTECTED_ENTRIES])
    rest = select_events(entries[PROTECTED_ENTRIES:])
    since = max((event["effective_time"] for event in leading), default="")
    until = next((event["effective_time"] for event in rest if "presence" in event), end)
    yield since, until
    if decision := find_decision(entries):
        # The entries after the decision come from the turn's second record (see `turns.combine`),
        # which may have dropped entries too.
        yield decision["deadline"], end


def find_last_return(entries: list[Entry]) -> EventEntry | None:
    """Return the event with which the player last came back, if they had been away."""
    changes = list(_presence_changes(entries))
    if changes and changes[-1]["connected"]:
        return changes[-1]

    # A connect can count as a reconnect although no disconnect was reported, so that the presence
    # never changed. Return such a connect only if it had an effect: the seat entered the state
    # `returned`, or the player got all-in protection.
    connect = None
    for entry in entries:
        if entry["kind"] == "event" and entry["transition_id"] == Admission.RECONNECTED.id:
            connect = entry
        if entry["kind"] == "transition" and entry["to"] == State.RETURNED:
            return connect
        if entry["kind"] == "decision" and entry["rule"] == Rule.ALL_IN_PROTECTED:
            return connect
    return None


def _presence_changes(entries: list[Entry]) -> Iterator[EventEntry]:
    """Yield the events that change the player's presence."""
    presence = None
    for entry in entries:
        if entry["kind"] == "transition" and presence is None:
            presence = entry["presence"]
        elif entry["kind"] == "event" and entry.get("presence", presence) != presence:
            presence = entry["presence"]
            yield entry
