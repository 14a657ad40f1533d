"""Select the entries of a timeline by kind."""

from collections.abc import Sequence

from actors.contract.audit import DecisionEntry, Entry, EventEntry, TransitionEntry, UncoveredEntry
from statecharts.base.states import Trigger


def select_events(entries: Sequence[Entry]) -> list[EventEntry]:
    """Return the incoming events, including those that were ignored or refused."""
    return [entry for entry in entries if entry["kind"] == "event"]


def select_transitions(entries: Sequence[Entry]) -> list[TransitionEntry]:
    """Return the changes of state or deadline."""
    return [entry for entry in entries if entry["kind"] == "transition"]


def list_deadlines(entries: Sequence[Entry]) -> list[str | None]:
    """Return each deadline that was set, with None where the timer stopped."""
    return [
        entry.get("until")
        for entry in entries
        if entry["kind"] == "transition" or entry["kind"] == "outage"
    ]


def find_opening(entries: Sequence[Entry]) -> EventEntry | None:
    """Return the event that started a turn. A timeline that could not be restored has none."""
    if not entries:
        return None
    first = entries[0]
    if first["kind"] != "event" or first.get("type") != Trigger.TURN_STARTED:
        return None
    # The start of a different turn is recorded with its ids only, and did not open this turn.
    if "turn_seconds" not in first["payload"]:
        return None
    return first


def find_decision(entries: Sequence[Entry]) -> DecisionEntry | None:
    """Return the decision entry of a turn's timeline, if it has one."""
    return next((entry for entry in entries if entry["kind"] == "decision"), None)


def find_uncovered(entries: Sequence[Entry]) -> UncoveredEntry | None:
    """Return the entry with which the service left a turn to the engine, if it did."""
    return next((entry for entry in entries if entry["kind"] == "uncovered"), None)


def is_start_lost(entries: Sequence[Entry]) -> bool:
    """Return whether the service never recorded a turn's start, and knows only its end.

    The record's `started_at` is then the time of the turn's end.
    """
    return bool(entries) and entries[0]["kind"] == "uncovered"


def entry_time(entry: Entry) -> str:
    """Return the time that gives an entry its place in the timeline."""
    if entry["kind"] == "event":
        return entry["arrival"]
    if entry["kind"] == "decision":
        return entry["deadline"]
    return entry["at"]


def publisher_time(event: EventEntry) -> str:
    """Return the publisher's time of an event that reached its seat.

    Raises:
        ValueError: If it has none, which means that the record is malformed.
    """
    if event["time"] is None:
        raise ValueError("the event has no time")
    return event["time"]
