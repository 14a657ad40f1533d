"""Combine the archive's records of a turn into one timeline.

A turn is recorded when it is decided or left to the engine, and again when it closes. The first
record stands, and a later one can only add what followed, so appending cannot change a closed turn.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence

import sqlalchemy as sa

from actors.audit import formatting
from actors.audit.answer import describe_late_disconnect, describe_late_reconnect
from actors.audit.chain import look_up
from actors.audit.ending import find_decision, find_ending, find_uncovered
from actors.audit.facts import Decision, Event
from actors.audit.records import MALFORMED, Row, invalid_record, load_records, skip
from actors.audit.schema import Kind, records
from actors.timeline import late_reports
from actors.timeline.timeline import entry_count
from statecharts.base.states import State
from statecharts.base.time import from_rfc3339, to_rfc3339

_Stored = tuple[Row, Event]
_LATE_KINDS = {Kind.LATE_DISCONNECT, Kind.LATE_RECONNECT}
_KINDS = {Kind.TURN, Kind.COMPARISON, *_LATE_KINDS}
_COMPARISON_FIELDS = ("result", "deadline", "disconnected_at", "returned_at")
_OTHER_COLUMNS = [column for column in records.c if column is not records.c.turn_key]


def load_turns(db: sa.Connection, keys: Collection[str]) -> defaultdict[str, dict[int, Event]]:
    """Return the combined timelines of the turns with these values of `turn_key`.

    Returns:
        The timelines by key and then by the turn's start, because an engine may reuse ids. In that
        case, `same_ids` in their data lists the other starts. A late report becomes an entry,
        and the latest finding on a shadow turn becomes `comparison`.
        A record that is invalid, or would make its turn impossible to explain, is skipped.
    """
    found = (row._asdict() for row in look_up(db, keys, records.c.turn_key, *_OTHER_COLUMNS))
    # A condition on the kind would make SQLite choose the wrong index.
    rows = [row for row in found if row["kind"] in _KINDS]
    rows.sort(key=lambda row: (row["kind"] != Kind.TURN, row["seq"]))
    by_key = defaultdict[str, list[_Stored]](list)
    for row, body in load_records(db, rows):
        by_key[row["turn_key"]].append((row, body))
    turns = defaultdict[str, dict[int, Event]](dict)
    for key, stored in by_key.items():
        try:
            turns[key] = _assemble(stored)
        except MALFORMED:  # Find the records that are to blame, trusting earlier ones more.
            accepted: list[_Stored] = []
            for row, body in stored:
                try:
                    turns[key] = _assemble([*accepted, (row, body)])
                except MALFORMED as error:
                    skip(db, row, invalid_record(row, error))
                else:
                    accepted.append((row, body))
    return turns


def check_explainable(kind: str, event: Event) -> None:
    """Raise one of `MALFORMED` if a record lacks something that readers show."""
    if kind == Kind.TURN:
        [*formatting.format_turn(event, verbose=True)]
        for entry in event["data"]["entries"]:  # The console counts transitions by these.
            if entry["kind"] == "transition" and not (
                isinstance(entry["transition_id"], str) and isinstance(entry.get("late_ms", 0), int)
            ):
                raise TypeError("a transition's id or lateness has the wrong type")
    elif kind == Kind.LATE_DISCONNECT:
        describe_late_disconnect({**event["data"], "at": event["time"]})
    elif kind == Kind.LATE_RECONNECT:
        describe_late_reconnect({**event["data"], "at": event["time"]})
    elif kind == Kind.DECISION:
        formatting.format_decision(Decision(event, find_ending([])))
    elif kind == Kind.MOVED_DEADLINE:
        formatting.format_moved_deadline(event)


def _assemble(stored: Sequence[_Stored]) -> dict[int, Event]:
    """Return the turns with one key by their start, or raise one of `MALFORMED`."""
    timelines, turns = defaultdict[int, list[Event]](list), dict[int, Event]()
    late = [body for row, body in stored if row["kind"] in _LATE_KINDS]
    for row, body in stored:
        if row["kind"] == Kind.TURN:
            timelines[row["started_at"]].append(body)
    for start, bodies in timelines.items():
        turn = late_reports.merge(combine(bodies), late)
        if others := sorted(timelines.keys() - {start}):
            turn["data"] = {**turn["data"], "same_ids": [*map(to_rfc3339, others)]}
        findings = [
            body["data"]
            for row, body in stored
            if (row["kind"], row["started_at"]) == (Kind.COMPARISON, start)
        ]
        if findings and find_ending(turn["data"]["entries"]).is_shadow:
            latest = max(findings, key=lambda finding: finding["revision"])
            comparison = {name: latest.get(name) for name in _COMPARISON_FIELDS}
            turn["data"] = {**turn["data"], "comparison": comparison}
        check_explainable(Kind.TURN, turn)
        turns[start] = turn
    return turns


def combine(timelines: Sequence[Event]) -> Event:
    """Return a turn's first timeline, with the ending from a later one if it has none itself.

    Args:
        timelines: The turn's records, in the order in which they were archived.
    """
    first = next((item for item in timelines if not _is_sequel(item)), timelines[0])
    data = first["data"]
    verdict = _find_verdict(data["entries"])
    if verdict is None or find_ending(data["entries"]).by:
        return first
    closed = next((item for item in timelines if find_ending(item["data"]["entries"]).by), None)
    if closed is None:
        return first
    known = set(map(_identify, data["entries"]))
    following = _after_verdict(closed["data"]["entries"], _time(verdict))
    entries = [*data["entries"], *(entry for entry in following if _identify(entry) not in known)]
    if find_ending(entries).by is None:
        return first  # The other record ends the turn before this one's decision.
    # The first record may have kept some of the entries that the later one omits.
    missing = min(closed["data"]["omitted_entries"], entry_count(closed) - len(entries))
    omitted = max(data["omitted_entries"], missing)
    data = {**data, "entries": entries, "omitted_entries": omitted}
    if verdict["kind"] == "uncovered":  # Without a decision, the facts are those at the closing.
        data["facts"] = closed["data"]["facts"]
    return {**closed, "data": data}


def _is_sequel(timeline: Event) -> bool:
    """Return whether a timeline starts after the decision, because it could not be restored."""
    entries = timeline["data"]["entries"]
    sources = {entry["from"] for entry in entries if entry["kind"] == "transition"}
    return sources == {State.AUTO_ACTION} and find_decision(entries) is None


def _find_verdict(entries: list[Event]) -> Event | None:
    """Return the entry with which the service decided a turn or left it to the engine."""
    return find_decision(entries) or find_uncovered(entries)


def _after_verdict(entries: list[Event], time: str) -> list[Event]:
    """Return the entries after a timeline's verdict or, if it has lost that, after its `time`."""
    if verdict := _find_verdict(entries):
        # The notice of a lost turn is new to a first record that has a decision.
        return entries[entries.index(verdict) + (verdict["kind"] == "decision") :]
    return [entry for entry in entries if from_rfc3339(_time(entry)) >= from_rfc3339(time)]


def _time(entry: Event) -> str:
    return str(entry.get("arrival") or entry.get("at") or entry["deadline"])


def _identify(entry: Event) -> tuple[object, ...]:
    """Return what two copies of an entry share. An upgrade or an erasure may change the rest."""
    return entry["kind"], _time(entry), entry.get("id"), entry.get("to")
