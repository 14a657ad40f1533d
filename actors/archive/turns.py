"""Combine the archive's records of a turn into one timeline.

A turn is recorded when the service decides it or leaves it to the engine. This module calls that
entry the turn's *verdict*. The turn is recorded again when it closes. The first record is
authoritative, and a later record can only add the entries that followed the verdict. So nobody can
change a closed turn by appending a record to the archive.

A turn may not have stood, because it was played again. The record of that *replay* names the turn
(see `actors.timeline.replays`), and the turn's timeline gets a summary of the replay.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import sqlalchemy as sa
from msgspec import convert, to_builtins
from msgspec.structs import asdict, replace

from actors.archive.chain import look_up
from actors.archive.records import load_records
from actors.archive.schema import Kind, records, stories, turn_key
from actors.archive.stories import KINDS, find_backlog
from actors.contract import audit
from actors.contract.audit import BY_ENGINE, Entry, Event, Transition, Unknown
from actors.explain.record import Timeline, TimelineRecord, parse_time
from actors.explain.story import Story
from statecharts.base.states import State, Trigger
from statecharts.model.presence import Presence

LateRecord = audit.LateDisconnectRecord | audit.LateReconnectRecord | audit.LateHoldRecord
_KINDS = {*KINDS, Kind.COMPARISON}
_OTHER_COLUMNS = [column for column in records.c if column is not records.c.turn_key]
_REPLAYING_KEY = (
    sa.select(records.c.turn_key).where(records.c.seq == stories.c.seq).scalar_subquery()
)
_MAX_LATER_RECORDS = 32
"""How many of a seat's later records in a hand are searched for replays during the backfill.

An engine that reuses its hand ids could otherwise make each lookup read years of records.
"""


class Turn(NamedTuple):
    """A turn's combined record, and the story of that record."""

    record: TimelineRecord
    story: Story

    @classmethod
    def of(cls, record: TimelineRecord) -> Turn:
        """Pair a record with its story."""
        return cls(record, Story(record.data))

    def as_json(self) -> dict[str, Any]:
        """Return the record as JSON types."""
        event: dict[str, Any] = to_builtins(self.record)
        return event


def load_turns(db: sa.Connection, keys: Collection[str]) -> defaultdict[str, list[TimelineRecord]]:
    """Return the combined timelines of the turns with these values of `turn_key`.

    Returns:
        The timelines by key. A key has several if an engine has reused ids, and `same_ids` in their
        data then lists the other starts. A late report becomes an entry, and the latest comparison
        record of a shadow turn becomes the field `comparison`. A turn that did not stand gets the
        field `replay`. An invalid record is skipped.
    """
    turns = _load_combined(db, keys)
    loaded = [record.data for found in turns.values() for record in found]
    if not loaded:
        return turns
    replaying = _load_replays(db, keys, _find_unlinked(db, loaded))
    for found in turns.values():
        for index, record in enumerate(found):
            if replay := _find_replay(record.data, replaying):
                found[index] = _update(record, replay=_summarize_replay(replay))
    return turns


def _update(record: TimelineRecord, **changes: object) -> TimelineRecord:
    return replace(record, data=replace(record.data, **changes))


def _find_unlinked(db: sa.Connection, turns: Iterable[Timeline]) -> set[str]:
    """Return the keys of possible replays of these turns that the backfill has not reached."""
    backlog = find_backlog(db)
    if backlog is None:
        return set()
    column = records.c
    keys: set[str] = set()
    for turn in turns:
        started_at = parse_time(turn.started_at)
        later = sa.select(column.turn_key).where(
            column.hand_id == turn.hand_id,
            column.kind == Kind.TURN,
            column.time > started_at,
            column.started_at > started_at,
            column.seat == turn.seat,
            # The two expressions keep the database from choosing another index than the hand's.
            sa.func.coalesce(column.table_id, "") == turn.table_id,
            column.seq + 0 <= backlog.seq,
        )
        keys.update(db.scalars(later.order_by(column.time).limit(_MAX_LATER_RECORDS)))
    return keys


def _load_replays(db: sa.Connection, keys: Collection[str], unlinked: set[str]) -> list[Timeline]:
    """Return `unlinked`, and the turns that name these turns or their replays, oldest first."""
    found = set(unlinked)
    keys = {*keys, *unlinked}
    while keys:
        links = look_up(db, keys, stories.c.replay_of, _REPLAYING_KEY)
        keys = {key for _, key in links if key} - found
        found.update(keys)
    replays = (record.data for each in _load_combined(db, found).values() for record in each)
    return sorted(replays, key=lambda turn: turn.started_at)


def _find_replay(data: Timeline, later: list[Timeline]) -> Timeline | None:
    """Return the last turn that was played in place of a turn, or in place of its replay."""
    chain = [data]
    for turn in later:
        if any(_replays(turn, earlier) for earlier in chain):
            chain.append(turn)
    return chain[-1] if len(chain) > 1 else None


def _replays(turn: Timeline, earlier: Timeline) -> bool:
    link = turn.replay_of
    if not link or link.started_at != earlier.started_at or turn.player_id != earlier.player_id:
        return False
    return turn_key({**asdict(turn), "turn_id": link.turn_id}) == turn_key(asdict(earlier))


def _summarize_replay(timeline: Timeline) -> audit.Replay:
    ending = Story(timeline).ending
    return audit.Replay(
        turn_id=timeline.turn_id,
        started_at=timeline.start,
        by=ending.by if ending.is_action else None,
        action=ending.final_action if ending.is_action else None,
        ended_at=ending.at or None,
        may_be_undo=bool(timeline.replay_of and timeline.replay_of.may_be_undo),
    )


def _load_combined(
    db: sa.Connection, keys: Collection[str]
) -> defaultdict[str, list[TimelineRecord]]:
    found = (row._asdict() for row in look_up(db, keys, records.c.turn_key, *_OTHER_COLUMNS))
    # Filter by kind here, because a condition in SQL would make SQLite choose the wrong index.
    rows = sorted((row for row in found if row["kind"] in _KINDS), key=lambda row: row["seq"])
    # An engine may reuse ids, so group the records by the turn's start too.
    groups = defaultdict[str, defaultdict[str, list[Any]]](lambda: defaultdict(list))
    for row, _, record in load_records(db, rows):
        groups[row["turn_key"]][record.data.started_at].append(record)

    turns = defaultdict[str, list[TimelineRecord]](list)
    for key, by_start in groups.items():
        assembled = [turn for group in by_start.values() if (turn := _assemble(group))]
        starts = {turn.data.started_at for turn in assembled}
        for turn in assembled:
            others = sorted(starts - {turn.data.started_at})
            turns[key].append(_update(turn, same_ids=others) if others else turn)
    return turns


def _assemble(group: Sequence[object]) -> TimelineRecord | None:
    """Combine the records of one turn, unless they include no timeline."""
    timelines = [item for item in group if isinstance(item, TimelineRecord)]
    if not timelines:
        return None
    turn = merge(combine(timelines), [item for item in group if isinstance(item, LateRecord)])
    notices = (item.data for item in group if isinstance(item, audit.ReplayRecord))
    if link := next(
        (item.replay for item in notices if item.player_id == turn.data.player_id), None
    ):
        # `load_turns` replaces this with the replay's outcome, once that has a timeline.
        started = audit.Replay(**asdict(link), by=None, action=None, ended_at=None)
        turn = _update(turn, replay=started)
    comparisons = [item.data for item in group if isinstance(item, audit.ComparisonRecord)]
    if comparisons and turn.data.is_shadow:
        latest = max(comparisons, key=lambda comparison: comparison.revision)
        summary = audit.ComparisonSummary(
            result=latest.result,
            deadline=latest.deadline,
            disconnected_at=latest.disconnected_at,
            returned_at=latest.returned_at,
        )
        turn = _update(turn, comparison=summary)
    return turn


# -- A turn's second timeline


def combine(timelines: Sequence[TimelineRecord]) -> TimelineRecord:
    """Return a turn's first timeline. If it lacks the closing, add that from a later timeline.

    Args:
        timelines: The turn's records, in the order in which they were archived.
    """
    first = next((item for item in timelines if not _is_sequel(item.data)), timelines[0])
    data = first.data
    verdict = data.decision or data.notice
    closed = next((item for item in timelines if item.data.closing), None)
    if verdict is None or data.closing or closed is None:
        return first

    later = closed.data
    known = {_identify(entry) for entry in data.entries}
    added = [entry for entry in _after_verdict(later, verdict.at) if _identify(entry) not in known]
    entries = data.entries + added
    # The first record may have kept some of the entries that the later one omits.
    missing = len(later.entries) + later.omitted_entries - len(entries)
    omitted = max(data.omitted_entries, min(later.omitted_entries, missing))
    # Without a decision, the facts are those at the closing.
    facts = data.recorded_facts if data.decision else later.recorded_facts
    combined = replace(data, entries=entries, omitted_entries=omitted, recorded_facts=facts)
    if combined.closed_by is None or (combined.decision and facts is None):
        return first  # The other record contradicts this one's verdict.
    return replace(closed, data=combined)


def _is_sequel(timeline: Timeline) -> bool:
    """Return whether a timeline starts after the decision, because it could not be restored."""
    sources = {transition.source for transition in timeline.transitions}
    return sources == {State.AUTO_ACTION} and timeline.decision is None


def _after_verdict(timeline: Timeline, time: str) -> list[Entry]:
    """Return the entries that follow a timeline's verdict.

    A timeline that could not be restored from the journal has lost its verdict. In that case,
    return the entries from `time` on, which is the time of the verdict in the turn's first record.
    """
    entries = timeline.entries
    if timeline.decision:
        return timeline.after_decision
    if timeline.notice:
        # Include the `uncovered` entry itself. If the service lost the turn after deciding it, the
        # first record has the decision, but not this entry.
        return entries[entries.index(timeline.notice) :]
    return [entry for entry in entries if isinstance(entry, Unknown) or entry.at >= time]


def _identify(entry: Entry) -> tuple[object, ...]:
    """Return a key that identifies the same entry in two records of a turn.

    Whole entries cannot be compared, because an upgrade or an erasure may change their other
    fields.
    """
    match entry:
        case Unknown():
            return Unknown, entry.name
        case Event():
            return Event, entry.at, entry.id
        case Transition():
            return Transition, entry.at, entry.to
    return type(entry), entry.at


# -- Late reports


def merge(turn: TimelineRecord, reports: Iterable[LateRecord]) -> TimelineRecord:
    """Return a turn's record with its late disconnect, reconnect and hold as further entries.

    Anyone with the archiver's database role could forge a report, so a report's effect is limited:

    - It adds only its own entry, and changes nothing else in the record.
    - It is added only to a turn that timed out.
    - A disconnect is added only if the player appeared connected at the timeout.
    """
    timeline = turn.data
    own = [report for report in reports if _identify_turn(report.data) == _identify_turn(timeline)]
    timed_out_at = _find_timeout(timeline) if own else None
    if timed_out_at is None:
        return turn
    late = [*_select_loss(timeline, own), *_select_reconnect(timeline, own, timed_out_at)]
    return _update(turn, entries=timeline.entries + sorted(late, key=lambda entry: entry.at))


def _identify_turn(turn: audit.TurnIdentity) -> tuple[object, ...]:
    # The player is left out, because their id may have been erased from only one of two records.
    return turn.table_id, turn.seat, turn.hand_id, turn.turn_id, turn.started_at


def _find_timeout(timeline: Timeline) -> str | None:
    """Return when the service or the engine timed the player out, if either did."""
    if timeline.decision:
        return timeline.decision.deadline
    applied = (event for event in timeline.events if event.verdict == "applied")
    return next((event.effective_time for event in applied if event.payload.by in BY_ENGINE), None)


def _ends_connected(timeline: Timeline) -> bool:
    return timeline.recorded_facts is not None and timeline.facts.presence == Presence.CONNECTED


def _select_loss(timeline: Timeline, reports: list[LateRecord]) -> Iterator[audit.KnownEntry]:
    """Yield the first late disconnect of a connected player, and an absent player's late hold."""
    disconnects = [item for item in reports if isinstance(item, audit.LateDisconnectRecord)]
    is_connected = timeline.connected_timeout if timeline.decision else _ends_connected(timeline)
    if disconnects and is_connected:
        yield _to_entry(disconnects[0], audit.LateDisconnect)
    holds = [item for item in reports if isinstance(item, audit.LateHoldRecord)]
    if holds and not _ends_connected(timeline):
        yield audit.LateHold(at=holds[0].time)


def _select_reconnect(
    timeline: Timeline, reports: list[LateRecord], timed_out_at: str
) -> Iterator[audit.KnownEntry]:
    """Yield the first reconnect that happened by the timeout, or else the first one reported."""
    reconnects = [item for item in reports if isinstance(item, audit.LateReconnectRecord)]
    in_time = [item for item in reconnects if item.data.reconnected_at <= timed_out_at]
    if reconnects:
        reconnect = _to_entry((in_time or reconnects)[0], audit.LateReconnect)
        # If the player appeared connected throughout, an event would not show that they were away.
        was_connected = timeline.connected_timeout or not timeline.decision
        is_hidden = was_connected and _ends_connected(timeline)
        if is_hidden or not _shows_reconnect(timeline, reconnect):
            yield reconnect


def _to_entry[T](report: LateRecord, kind: type[T]) -> T:
    return convert({**asdict(report.data), "at": report.time}, kind)


def _shows_reconnect(timeline: Timeline, reconnect: audit.LateReconnect) -> bool:
    # Compare the date too, because all the events in a batch have the same arrival time.
    expected = Trigger.PLAYER_CONNECTED, reconnect.at, reconnect.reconnected_at
    return any(
        (event.type, event.at, event.effective_time) == expected for event in timeline.events
    )
