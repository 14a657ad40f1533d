"""What a turn's record shows of the player's connection, by when things happened.

A timeline is in order of arrival. After an outage, a disconnect arrives long after it happened, so
reading presence from the arrival times would show the player as connected meanwhile.
Times are RFC 3339.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from actors.audit.ending import Ending, Entry, find_decision, find_ending, find_opening
from actors.audit.facts import Event, find_start
from actors.timeline.late_reports import DISCONNECT, RECONNECT
from actors.timeline.timeline import PROTECTED_ENTRIES, session_digest
from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.model.presence import Presence

UNOBSERVED = "unobserved"
"""In place of a `Presence`: the service was down, or had no report, or did not keep it."""


class Period(NamedTuple):
    """A time in which the player's presence did not change."""

    presence: str
    since: str
    until: str


class LateChange(NamedTuple):
    """A change of presence that was reported only after the decision or the engine's timeout."""

    trigger: str
    time: str
    arrival: str
    is_return: bool


def find_late_change(data: Event) -> LateChange | None:
    """Return a reconnect that was in time for a turn's decision, or else the next change."""
    entries = data["entries"]
    if decision := (ending := find_ending(entries)).decision:
        deadline, later = decision["deadline"], entries[entries.index(decision) + 1 :]
    else:
        deadline, later = ending.at, [entry for entry in entries if entry["kind"] == RECONNECT]
    if not later:
        return None
    presence, changes = data["facts"]["presence"], []
    unchanged = None, presence, Presence.UNKNOWN
    was_lost = presence != Presence.CONNECTED or any(e["kind"] == DISCONNECT for e in entries)
    for entry in later:
        if entry["kind"] == RECONNECT:
            if was_lost or entry["reconnected_at"] <= deadline:
                times = entry["reconnected_at"], entry["at"]
                changes.append(LateChange(Trigger.PLAYER_CONNECTED, *times, is_return=True))
        elif entry["kind"] == "event" and entry.get("presence") not in unchanged:
            times = entry["effective_time"], entry["arrival"]
            changes.append(LateChange(entry["type"], *times, is_return=entry["connected"]))
    in_time = (item for item in changes if item.is_return and item.time <= deadline)
    return next(in_time, changes[0] if changes else None)


def find_late_disconnect(data: Event, ending: Ending) -> Entry | None:
    """Return the late report of a disconnect that came before a turn's end at the table, if any."""
    late = (entry for entry in data["entries"] if entry["kind"] == DISCONNECT)
    return next((entry for entry in late if not ending.precedes(entry["disconnected_at"])), None)


def find_periods(data: Event) -> list[Period]:
    """Return the player's presence from a turn's start for as long as its record covers."""
    entries, start = data["entries"], find_start(data)
    changes = sorted(_find_changes(data), key=lambda change: change[0])
    ending = find_ending(entries)
    known = [ending.at, ending.decision["deadline"] if ending.decision else "", changes[-1][0]]
    end = max(*known, *(entry["at"] for entry in entries if entry["kind"] == RECONNECT))
    outages = [(entry["start"], entry["end"]) for entry in entries if entry["kind"] == "outage"]
    omitted = [*_find_omitted(entries, end)] if data["omitted_entries"] else []

    edges = {start, end, *(time for time, _ in changes)}.union(*outages, *omitted)
    periods: list[Period] = []
    for since, until in pairwise(sorted(edge for edge in edges if start <= edge <= end)):
        presence = next((new for time, new in reversed(changes) if time <= since), UNOBSERVED)
        # A disconnect stands in an outage. But nothing shows that a gateway was still running.
        hidden = omitted + outages if presence == Presence.CONNECTED else omitted
        if any(first <= since < last for first, last in hidden):
            presence = UNOBSERVED
        is_same = periods and periods[-1].presence == presence
        periods.append(Period(presence, periods.pop().since if is_same else since, until))
    return periods


def _find_changes(data: Event) -> Iterator[tuple[str, str]]:
    """Yield each time at which the player's presence is known, with that presence."""
    latest, presence = _find_initial(data)
    yield latest, presence
    for entry in data["entries"]:
        if entry["kind"] == RECONNECT:
            yield entry["reconnected_at"], Presence.CONNECTED
        elif entry["kind"] == DISCONNECT:
            is_silent = entry["trigger"] == Trigger.GATEWAY_EXPIRED
            yield entry["disconnected_at"], Presence.UNKNOWN if is_silent else Presence.DISCONNECTED
        elif entry["kind"] == "event" and "presence" in entry and _concerns_player(entry, data):
            is_connect = entry["type"] == Trigger.PLAYER_CONNECTED
            if entry["presence"] != presence or is_connect:
                # The presence after an event includes all that arrived before it.
                latest, presence = max(latest, entry["effective_time"]), entry["presence"]
                yield latest, presence
            elif presence == Presence.CONNECTED and _ends_last_session(entry, data):
                yield entry["effective_time"], Presence.DISCONNECTED


def _concerns_player(event: Entry, data: Event) -> bool:
    is_own = event["payload"].get("player_id") in (None, data["player_id"])
    return is_own and event["verdict"] == "applied"


def _find_initial(data: Event) -> tuple[str, str]:
    """Return the presence when a turn's start arrived, and since when that held in the turn."""
    entries, start = data["entries"], find_start(data)
    sessions = [session for session in data["sessions"] if session["status"] != "gone"]
    if not sessions:
        opening = find_opening(entries)
        stated = opening["payload"].get("connected") if opening else None
        presence = Presence.CONNECTED if stated else Presence.DISCONNECTED
        return start, UNOBSERVED if stated is None else presence
    if live := [session["since"] for session in sessions if session["status"] == "live"]:
        return max(start, min(live)), Presence.CONNECTED
    last = max(sessions, key=lambda session: session["since"])
    presence = Presence.UNKNOWN if last["status"] == "suspended" else Presence.DISCONNECTED
    return max(start, last["since"]), presence


def _ends_last_session(event: Entry, data: Event) -> bool:
    """Return whether a disconnect left no session open, although a reconnect has overtaken it."""
    if event["type"] != Trigger.PLAYER_DISCONNECTED:
        return False
    sessions = {session["session"] for session in data["sessions"] if session["status"] == "live"}
    reports = [
        e for e in data["entries"] if "presence" in e and "session_id" in e.get("payload", ())
    ]
    for report in sorted(reports, key=lambda entry: entry["effective_time"]):
        if report["effective_time"] <= event["effective_time"] and _concerns_player(report, data):
            session = session_digest(digest64(report["payload"]["session_id"]))
            is_connect = report["type"] == Trigger.PLAYER_CONNECTED
            sessions = sessions | {session} if is_connect else sessions - {session}
    later = (report for report in reports if report["effective_time"] > event["effective_time"])
    return not sessions and any(report["type"] == Trigger.PLAYER_CONNECTED for report in later)


def _find_omitted(entries: list[Entry], end: str) -> Iterator[tuple[str, str]]:
    """Yield the periods whose events a long timeline may have dropped, oldest first."""
    leading, rest = entries[:PROTECTED_ENTRIES], entries[PROTECTED_ENTRIES:]
    since = max((entry.get("effective_time", "") for entry in leading), default="")
    kept = (entry for entry in rest if entry["kind"] == "event" and "presence" in entry)
    yield since, next((entry["effective_time"] for entry in kept), end)
    if decision := find_decision(entries):  # What follows it comes from a second, later record.
        yield decision["deadline"], end
