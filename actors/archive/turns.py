"""Combine the archive's records of a turn into one timeline.

A turn is recorded when the service decides it or leaves it to the engine. This module calls that
entry the turn's *verdict*. The turn is recorded again when it closes. The first record is
authoritative, and a later record can only add the entries that followed the verdict. So nobody can
change a closed turn by appending a record to the archive.

A turn may not have stood, because it was played again. The record of that *replay* names the turn
(see `actors.timeline.replays`), and the turn's timeline gets a summary of the replay.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import Any

import sqlalchemy as sa

from actors.archive.chain import look_up
from actors.archive.records import MALFORMED, Row, invalid_record, load_records, skip
from actors.archive.schema import Kind, records, stories, turn_key
from actors.archive.stories import find_backlog
from actors.contract.audit import (
    ComparisonData,
    ComparisonSummary,
    Entry,
    LateRecord,
    Replay,
    TimelineRecord,
    TurnData,
)
from actors.explain import formatting
from actors.explain.ending import How
from actors.explain.record import LateDisconnect, LateReconnect, read
from actors.explain.story import PublishedDecision, read_story
from actors.timeline import late_reports
from actors.timeline.timeline import entry_count
from statecharts.base.states import State
from statecharts.base.time import from_rfc3339, to_rfc3339

_Stored = tuple[Row, Any]
"""A row and its body, whose type depends on the row's kind."""
_LATE_KINDS = {Kind.LATE_DISCONNECT, Kind.LATE_RECONNECT}
_KINDS = {Kind.TURN, Kind.COMPARISON, *_LATE_KINDS}
_OTHER_COLUMNS = [column for column in records.c if column is not records.c.turn_key]
_REPLAYING_KEY = (
    sa.select(records.c.turn_key).where(records.c.seq == stories.c.seq).scalar_subquery()
)
_MAX_LATER_RECORDS = 32
"""How many of a seat's later records in a hand are searched for replays during the backfill.

An engine that reuses its hand ids could otherwise make each lookup read years of records.
"""


def load_turns(
    db: sa.Connection, keys: Collection[str]
) -> defaultdict[str, dict[int, TimelineRecord]]:
    """Return the combined timelines of the turns with these values of `turn_key`.

    Returns:
        The timelines by key and then by the turn's start, because an engine may reuse ids. In that
        case, `same_ids` in their data lists the other starts. A late report becomes an entry,
        and the latest comparison record of a shadow turn becomes the field `comparison`. A turn
        that did not stand gets the field `replay`. A record that is invalid, or would make its
        turn impossible to explain, is skipped.
    """
    turns = _load_combined(db, keys)
    loaded = [turn["data"] for by_start in turns.values() for turn in by_start.values()]
    if not loaded:
        return turns
    replaying = _load_replays(db, keys, _find_unlinked(db, loaded))
    if replaying:
        for by_start in turns.values():
            for turn in by_start.values():
                if replay := _find_replay(turn["data"], replaying):
                    turn["data"]["replay"] = _summarize_replay(replay)
    return turns


def _find_unlinked(db: sa.Connection, turns: Iterable[TurnData]) -> set[str]:
    """Return the keys of possible replays of these turns that the backfill has not reached."""
    backlog = find_backlog(db)
    if backlog is None:
        return set()
    column = records.c
    keys: set[str] = set()
    for turn in turns:
        started_at = from_rfc3339(turn["started_at"])
        later = sa.select(column.turn_key).where(
            column.hand_id == turn["hand_id"],
            column.kind == Kind.TURN,
            column.time > started_at,
            column.started_at > started_at,
            column.seat == turn["seat"],
            # The two expressions keep the database from choosing another index than the hand's.
            sa.func.coalesce(column.table_id, "") == turn["table_id"],
            column.seq + 0 <= backlog.seq,
        )
        keys.update(db.scalars(later.order_by(column.time).limit(_MAX_LATER_RECORDS)))
    return keys


def _load_replays(db: sa.Connection, keys: Collection[str], unlinked: set[str]) -> list[TurnData]:
    """Return `unlinked`, and the turns that name these turns or their replays, oldest first."""
    found = set(unlinked)
    keys = {*keys, *unlinked}
    while keys:
        links = look_up(db, keys, stories.c.replay_of, _REPLAYING_KEY)
        keys = {key for _, key in links if key} - found
        found.update(keys)
    replays = (
        turn["data"] for each in _load_combined(db, found).values() for turn in each.values()
    )
    return sorted(replays, key=lambda turn: turn["started_at"])


def _find_replay(data: TurnData, later: list[TurnData]) -> TurnData | None:
    """Return the last turn that was played in place of a turn, or in place of its replay."""
    chain = [data]
    for turn in later:
        if any(_replays(turn, earlier) for earlier in chain):
            chain.append(turn)
    return chain[-1] if len(chain) > 1 else None


def _replays(turn: TurnData, earlier: TurnData) -> bool:
    link = turn.get("replay_of")
    if not link or link["started_at"] != earlier["started_at"]:
        return False
    is_same_player = turn["player_id"] == earlier["player_id"]
    return is_same_player and turn_key({**turn, "turn_id": link["turn_id"]}) == turn_key(earlier)


def _summarize_replay(data: TurnData) -> Replay:
    story = read_story(data)
    ending = story.ending
    action = ending.action
    if ending.decision and ending.how is How.APPLIED:
        action = ending.decision.action
    return {
        "turn_id": story.turn_id,
        "started_at": story.start,
        "by": ending.by if ending.is_action else None,
        "action": action,
        "ended_at": ending.at or None,
    }


def _load_combined(
    db: sa.Connection, keys: Collection[str]
) -> defaultdict[str, dict[int, TimelineRecord]]:
    found = (row._asdict() for row in look_up(db, keys, records.c.turn_key, *_OTHER_COLUMNS))
    # Filter by kind here, because a condition in SQL would make SQLite choose the wrong index.
    rows = [row for row in found if row["kind"] in _KINDS]
    rows.sort(key=lambda row: (row["kind"] != Kind.TURN, row["seq"]))
    by_key = defaultdict[str, list[_Stored]](list)
    for row, body in load_records(db, rows):
        by_key[row["turn_key"]].append((row, body))

    turns = defaultdict[str, dict[int, TimelineRecord]](dict)
    for key, stored in by_key.items():
        try:
            turns[key] = _assemble(stored)
        except MALFORMED:
            turns[key] = _assemble_readable(db, stored)
    return turns


def _assemble_readable(db: sa.Connection, stored: Sequence[_Stored]) -> dict[int, TimelineRecord]:
    """Add one record at a time, and skip each that cannot be read with the earlier ones."""
    turns: dict[int, TimelineRecord] = {}
    accepted: list[_Stored] = []
    for row, body in stored:
        try:
            turns = _assemble([*accepted, (row, body)])
        except MALFORMED as error:
            skip(db, row, invalid_record(row, error))
        else:
            accepted.append((row, body))
    return turns


def check_explainable(kind: str, body: Any) -> None:  # noqa: ANN401 - its type depends on `kind`
    """Raise one of `MALFORMED` if a record lacks something that readers show.

    A timeline needs no such check, because `records.read_content` has read its story.
    """
    if kind == Kind.LATE_DISCONNECT:
        read(late_reports.disconnect_entry(body), LateDisconnect)
    elif kind == Kind.LATE_RECONNECT:
        read(late_reports.reconnect_entry(body), LateReconnect)
    elif kind == Kind.DECISION:
        formatting.format_decision(PublishedDecision(body, None))
    elif kind == Kind.MOVED_DEADLINE:
        formatting.format_moved_deadline(body)


def _assemble(stored: Sequence[_Stored]) -> dict[int, TimelineRecord]:
    """Combine the records that share a `turn_key` into timelines, keyed by each turn's start.

    A record that cannot be explained raises one of `MALFORMED`.
    """
    timelines = defaultdict[int, list[TimelineRecord]](list)
    comparisons = defaultdict[int, list[ComparisonData]](list)
    late: list[LateRecord] = []
    for row, body in stored:
        if row["kind"] == Kind.TURN:
            timelines[row["started_at"]].append(body)
        elif row["kind"] == Kind.COMPARISON:
            comparisons[row["started_at"]].append(body["data"])
        elif row["kind"] in _LATE_KINDS:
            late.append(body)

    turns = {}
    for start, bodies in timelines.items():
        turn = late_reports.merge(combine(bodies), late)
        data = turn["data"]
        if other_starts := sorted(timelines.keys() - {start}):
            data["same_ids"] = [to_rfc3339(time) for time in other_starts]
        if comparisons[start] and read_story(data).ending.is_shadow:
            data["comparison"] = _summarize_latest(comparisons[start])
        read_story(data)
        turns[start] = turn
    return turns


def _summarize_latest(comparisons: list[ComparisonData]) -> ComparisonSummary:
    latest = max(comparisons, key=lambda comparison: comparison["revision"])
    return {
        "result": latest["result"],
        "deadline": latest.get("deadline"),
        "disconnected_at": latest.get("disconnected_at"),
        "returned_at": latest.get("returned_at"),
    }


def combine(timelines: Sequence[TimelineRecord]) -> TimelineRecord:
    """Return a turn's first timeline. If it lacks the closing, add that from a later timeline.

    Args:
        timelines: The turn's records, in the order in which they were archived.
    """
    first = next((item for item in timelines if not _is_sequel(item)), timelines[0])
    data = first["data"]
    verdict = _find_verdict(data["entries"])
    if verdict is None or _is_closed(data):
        return first
    closed = next((item for item in timelines if _is_closed(item["data"])), None)
    if closed is None:
        return first

    known = {_identify(entry) for entry in data["entries"]}
    following = _after_verdict(closed["data"]["entries"], _entry_time(verdict))
    added = [entry for entry in following if _identify(entry) not in known]
    entries = data["entries"] + added
    if not _is_closed({**data, "entries": entries}):
        return first  # The other record ends the turn before this one's decision.
    # The first record may have kept some of the entries that the later one omits.
    missing = min(closed["data"]["omitted_entries"], entry_count(closed) - len(entries))
    omitted = max(data["omitted_entries"], missing)
    data = {**data, "entries": entries, "omitted_entries": omitted}
    if verdict["kind"] == "uncovered":  # Without a decision, the facts are those at the closing.
        data["facts"] = closed["data"]["facts"]
    return {**closed, "data": data}


def _is_closed(data: TurnData) -> bool:
    return read_story(data).ending.by is not None


def _is_sequel(timeline: TimelineRecord) -> bool:
    """Return whether a timeline starts after the decision, because it could not be restored."""
    story = read_story(timeline["data"])
    sources = {transition.source for transition in story.transitions}
    return sources == {State.AUTO_ACTION} and story.decision is None


def _find_verdict(entries: list[Entry]) -> Entry | None:
    """Return the entry with which the service decided a turn or left it to the engine."""
    for kind in ("decision", "uncovered"):
        for entry in entries:
            if entry["kind"] == kind:
                return entry
    return None


def _entry_time(entry: Entry) -> str:
    if entry["kind"] == "event":
        return entry["arrival"]
    if entry["kind"] == "decision":
        return entry["deadline"]
    return entry["at"]


def _after_verdict(entries: list[Entry], time: str) -> list[Entry]:
    """Return the entries that follow a timeline's verdict.

    A timeline that could not be restored from the journal has lost its verdict. In that case,
    return the entries from `time` on, which is the time of the verdict in the turn's first record.
    """
    verdict = _find_verdict(entries)
    if verdict is None:
        return [
            entry for entry in entries if from_rfc3339(_entry_time(entry)) >= from_rfc3339(time)
        ]
    index = entries.index(verdict)
    if verdict["kind"] == "decision":
        return entries[index + 1 :]
    # Include the `uncovered` entry itself. If the service lost the turn after deciding it, the
    # first record has the decision, but not this entry.
    return entries[index:]


def _identify(entry: Entry) -> tuple[object, ...]:
    """Return a key that identifies the same entry in two records of a turn.

    Whole entries cannot be compared, because an upgrade or an erasure may change their other
    fields.
    """
    identity = (entry["kind"], _entry_time(entry))
    if entry["kind"] == "event":
        return (*identity, entry.get("id"))
    if entry["kind"] == "transition":
        return (*identity, entry["to"])
    return identity
