"""Combine the archive's records of a turn into one timeline.

A decided turn is recorded at its decision, and again when it closes. The first record stands, and a
later one can only add what followed the decision, so appending cannot change a closed turn.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence

import sqlalchemy as sa

from actors.audit.chain import load_bodies, look_up
from actors.audit.ending import find_decision, find_ending
from actors.audit.facts import Event
from actors.audit.schema import Kind, records
from actors.timeline import late_disconnects
from actors.timeline.timeline import entry_count
from statecharts.base.states import State
from statecharts.base.time import from_rfc3339, to_rfc3339


def load_turns(db: sa.Connection, keys: Collection[str]) -> defaultdict[str, dict[int, Event]]:
    """Return the combined timelines of the turns with these values of `turn_key`.

    Returns:
        The timelines by key and then by the turn's start, because an engine may reuse ids. In that
        case, `same_ids` in their data lists the other starts. A late disconnect becomes an entry.

    Raises:
        ArchiveError: If a body is damaged.
    """
    column = records.c
    found = look_up(
        db, keys, column.turn_key, column.seq, column.kind, column.started_at, column.body
    )
    # A condition on the kind would make SQLite choose the wrong index.
    rows = sorted(row for row in found if row.kind in {Kind.TURN, Kind.LATE_DISCONNECT})
    timelines = defaultdict[str, dict[int, list[Event]]](dict)
    late = defaultdict[str, list[Event]](list)
    for row, body in zip(rows, load_bodies(db, (row.body for row in rows)), strict=True):
        if row.kind == Kind.LATE_DISCONNECT:
            late[row.turn_key].append(body)
        elif row.started_at is not None:
            timelines[row.turn_key].setdefault(row.started_at, []).append(body)
    turns = defaultdict[str, dict[int, Event]](dict)
    for key, by_start in timelines.items():
        for start, stored in by_start.items():
            turn = late_disconnects.merge(combine(stored), late[key])
            if others := sorted(by_start.keys() - {start}):
                turn["data"] = {**turn["data"], "same_ids": [*map(to_rfc3339, others)]}
            turns[key][start] = turn
    return turns


def combine(timelines: Sequence[Event]) -> Event:
    """Return a turn's first timeline, with the ending from a later one if it has none itself.

    Args:
        timelines: The turn's records, in the order in which they were archived.
    """
    first = next((item for item in timelines if not _is_sequel(item)), timelines[0])
    data = first["data"]
    decision = find_decision(data["entries"])
    if decision is None or find_ending(data["entries"]).by:
        return first
    closed = next((item for item in timelines if find_ending(item["data"]["entries"]).by), None)
    if closed is None:
        return first
    known = set(map(_identify, data["entries"]))
    following = _after_decision(closed["data"]["entries"], decision["deadline"])
    entries = [*data["entries"], *(entry for entry in following if _identify(entry) not in known)]
    if find_ending(entries).by is None:
        return first  # The other record ends the turn before this one's decision.
    # The first record may have kept some of the entries that the later one omits.
    missing = min(closed["data"]["omitted_entries"], entry_count(closed) - len(entries))
    omitted = max(data["omitted_entries"], missing)
    return {**closed, "data": {**data, "entries": entries, "omitted_entries": omitted}}


def _is_sequel(timeline: Event) -> bool:
    """Return whether a timeline starts after the decision, because it could not be restored."""
    entries = timeline["data"]["entries"]
    sources = {entry["from"] for entry in entries if entry["kind"] == "transition"}
    return sources == {State.AUTO_ACTION} and find_decision(entries) is None


def _after_decision(entries: list[Event], deadline: str) -> list[Event]:
    """Return the entries after a timeline's decision or, if it has lost that, after `deadline`."""
    if decision := find_decision(entries):
        return entries[entries.index(decision) + 1 :]
    return [entry for entry in entries if from_rfc3339(_time(entry)) >= from_rfc3339(deadline)]


def _time(entry: Event) -> str:
    return str(entry.get("arrival") or entry.get("at") or entry["deadline"])


def _identify(entry: Event) -> tuple[object, ...]:
    """Return what two copies of an entry share. An upgrade or an erasure may change the rest."""
    return entry["kind"], _time(entry), entry.get("id"), entry.get("to")
