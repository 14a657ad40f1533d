"""Indexed lookups in the archive, shared by `explain`, `archive export` and the console.

Each function takes a transaction from `Archive.read`. Times are microseconds since the Unix epoch.
A record that is altered or invalid is *skipped*: it is left out of the result, and the caller must
show the warnings from `records.describe_skipped`.
"""

import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import wraps
from itertools import batched, permutations
from typing import Any, Concatenate, NamedTuple

import sqlalchemy as sa
from msgspec import to_builtins
from msgspec.structs import asdict

from actors.archive.chain import BATCH_SIZE
from actors.archive.database import ArchiveError, skipped_records
from actors.archive.records import Row, Stored, load_records
from actors.archive.schema import Kind, players, records, state, stories, turn_key
from actors.archive.stories import KINDS, find_backlog
from actors.archive.turns import Turn, load_turns
from actors.contract.audit import GapData, PolicyRecord
from actors.explain.ending import ACKNOWLEDGED, NOTABLE_DELAY
from actors.explain.faults import UNCONFIRMED
from actors.explain.record import (
    HIDDEN_CARD,
    HIDDEN_OTHER_CARD,
    Json,
    TimelineRecord,
    parse_time,
    read_record,
    read_timeline,
)
from actors.explain.story import PublishedDecision, Story
from statecharts.base.formatting import escape_unprintable, pluralize
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339

Condition = sa.ColumnElement[bool]
_ID_FIELDS = ("turn", "hand", "player", "table")
_MAX_GAPS_SHOWN = 10
_MAX_EVENTS_SHOWN = 5
_other = records.alias("other")
# An engine may reuse ids, so a turn is identified by its start or its deadline as well.
_SAME_IDS = _other.c.turn_key == records.c.turn_key
_SAME_TURN = _SAME_IDS & (_other.c.started_at == records.c.started_at)


def _completes(later: sa.FromClause, earlier: sa.FromClause) -> Condition:
    """Return whether a later record revises a comparison, or adds the closing to a timeline.

    The timelines must agree. Otherwise an appended record could move a fold to a time before its
    decision, or link the turn to an erased player or to another player.
    """
    new = later.c
    old = earlier.c
    adds_closing = new.ended_by.is_not(None) & old.ended_by.is_(None)
    has_same_player = new.player_ref.is_not_distinct_from(old.player_ref)
    has_same_decision = new.decided_at.is_not_distinct_from(old.decided_at) | (new.time >= old.time)
    is_revision = (new.kind == Kind.COMPARISON) & (new.entry_count > old.entry_count)
    return is_revision | (adds_closing & has_same_player & has_same_decision)


def turn_time(table: sa.FromClause = records) -> sa.ColumnElement[int]:
    """Return the one time by which a turn belongs to a period, given its most complete timeline.

    It is the time that the turn's explanation gives: when the turn ended at the table, or else when
    it was decided or started. A decision that the engine applied promptly counts at its deadline.
    Otherwise a fold at 06:14:59.99 would move to the next minute when its confirmation arrived.
    """
    column = table.c
    is_prompt = (column.ended_by == "decision") & (column.time - column.decided_at < NOTABLE_DELAY)
    return sa.case((is_prompt, column.decided_at), else_=column.time)


def _date_by_turn(*is_own: Condition) -> sa.ColumnElement[int]:
    """Date a record by its turn, so that both belong to the same period."""
    timelines = sa.select(turn_time(_other)).where(_other.c.kind == Kind.TURN, *is_own)
    best = timelines.order_by(_other.c.ended_by.is_(None), _other.c.seq).limit(1)
    return sa.func.coalesce(best.scalar_subquery(), records.c.time)


_MAX_HOLD = 3_600 * SECOND
"""How far from its deadline a decision can be dated, which limits the search for a period."""
_IS_NEAR = sa.func.abs(_other.c.time - records.c.time) < _MAX_HOLD
_DECISION_TIME = _date_by_turn(_SAME_IDS, _other.c.decided_at == records.c.time, _IS_NEAR)
LATE_REPORT_TIME = _date_by_turn(_SAME_TURN)
# No record has the number 0. It keeps the list from being empty, because SQLAlchemy renders an
# empty list as a subquery.
_SKIPPED = sa.bindparam("skipped", [0], sa.BigInteger, expanding=True, literal_execute=True)
_SIBLING = _SAME_TURN & (_other.c.kind == records.c.kind) & (_other.c.seq != records.c.seq)
_IS_OUTRANKED = sa.case(
    (_other.c.seq < records.c.seq, ~_completes(records, _other)), else_=_completes(_other, records)
)
IS_BEST_RECORD = ~sa.exists().where(_SIBLING, _other.c.seq.not_in(_SKIPPED), _IS_OUTRANKED)
"""Selects one record of each kind per turn: its first, or else the first that completes that."""
IS_LIVE = ~sa.exists().where(
    _SAME_IDS,
    _other.c.shadow > 0,
    _other.c.started_at <= records.c.time,
    # The record belongs to the shadow turn if it is dated before the turn's end, or was archived
    # before the turn's timeline. The second test is needed because an outage can move a deadline
    # after the engine has ended the turn, but before the service has received that report.
    (records.c.time <= _other.c.time) | (records.c.seq < _other.c.seq),
)
"""Leaves out the decisions and moved deadlines of shadow turns.

Those records have no shadow flag of their own, so this condition looks for the turn's timeline.
"""
_replay = stories.alias("replay")
IS_PLAYED_AGAIN = sa.exists().where(
    _replay.c.replay_of == records.c.turn_key, _replay.c.replay_of_start == records.c.started_at
)
_IS_TURN = (records.c.kind + "") == Kind.TURN
"""Selects timelines in a way that keeps the database from choosing the index by kind."""
_CERTAIN = sa.select(stories.c.certain).where(stories.c.seq == records.c.seq).scalar_subquery()
"""Whether the loss that a timeline shows by itself is certain. It is NULL if it shows none."""
_MAX_REPORT_DELAY = 86_400 * SECOND
"""How long after a turn its late report can be dated, which limits the search for a period."""
_MAX_OVERHANG = 3_600 * SECOND
"""How far beyond a period's end `tally_turns` looks for the turns that were open then."""
_SETTLING_TIME = 900 * SECOND
"""How long a turn can run if it is held, and how late a report about it can still be recorded."""
MAX_ARCHIVE_LAG = 20 * SECOND
"""How far a working archiver can be behind the present. It is furthest when nothing is recorded."""
CONFIRMATION_WAIT = 3 * SECOND
"""How long after a decision the engine's confirmation may still be on its way."""
MAX_COUNT = 10_000
"""`tally_turns` stops counting ordinary turns beyond this number, as a period can have millions."""


@dataclass(frozen=True)
class TurnFilter:
    """Selects records by exact ids and a half-open time range. All given fields must match."""

    turn: str | None = None
    table: str | None = None
    hand: str | None = None
    player: str | None = None
    since: int | None = None
    until: int | None = None
    any_ids: tuple[str, ...] = ()
    """Ids of unknown type, as typed into a search box. `conditions` ignores them."""

    def conditions(self) -> list[Condition]:
        """Return the filter as conditions on the `records` table, with each record's own time."""
        player_ref = None
        if self.player is not None:
            player = sa.select(players.c.ref).where(players.c.player_id == self.player)
            player_ref = player.scalar_subquery()
        most_selective_first = (
            (records.c.hand_id, self.hand),
            (records.c.turn_id, self.turn),
            (records.c.player_ref, player_ref),
            (records.c.table_id, self.table),
        )

        conditions: list[Condition] = []
        for column, value in most_selective_first:
            if value is None:
                continue
            if conditions:
                # SQLite might choose the index of any of these columns. Wrap all but the most
                # selective column in an expression, for which SQLite cannot use an index.
                conditions.append(sa.func.coalesce(column, "") == value)
            else:
                conditions.append(column == value)

        if self.since is not None:
            conditions.append(records.c.time >= self.since)
        if self.until is not None:
            conditions.append(records.c.time < self.until)
        return conditions

    def turn_conditions(self) -> list[Condition]:
        """Return the filter as conditions on timelines, with their `turn_time`."""
        return self.dated_conditions(turn_time(), NOTABLE_DELAY)

    def dated_conditions(self, time: sa.ColumnElement[int], margin: int) -> list[Condition]:
        """Return the filter as conditions on records that are dated by an expression.

        Args:
            time: The expression.
            margin: The most by which it can differ from the record's own time. Only that time has
                an index, so it is used to narrow the search.
        """
        conditions = replace(self, since=None, until=None).conditions()
        if self.since is not None:
            conditions += [records.c.time >= self.since - margin, time >= self.since]
        if self.until is not None:
            conditions += [records.c.time < self.until + margin, time < self.until]
        return conditions


class Cursor(NamedTuple):
    """A position in a list of turns."""

    time: int
    seq: int


class Page[T](NamedTuple):
    """Turns, newest first, and the cursor for older ones if there are any."""

    turns: list[T]
    next: Cursor | None


class Tally(NamedTuple):
    """How many turns a list has, and how many it leaves out because they ended after its period."""

    total: int
    still_open: int = 0
    last_end: int | None = None
    certain: int | None = None
    """In a list of losses, how many of its faults are certain."""

    def describe_open(self) -> str | None:
        """State how many more turns were open at the period's end, if any were."""
        if self.last_end is None:
            return None
        # A period excludes its own end, so give a time that can be pasted as that end.
        after = (self.last_end // SECOND + 1) * SECOND
        return (
            f"Not listed: {pluralize(self.still_open, 'turn')} that started before the end of this"
            f" period, but ended after it. The next period lists them. To list them in this one"
            f" instead, end the period at {to_rfc3339(after)}."
        )


class Coverage(NamedTuple):
    """The period that the archive covers, and what is missing from it."""

    since: int | None
    until: int | None
    gaps: list[GapData]
    """The bodies of the gap records, newest first."""
    unreadable: int
    pruned_before: int | None
    """The latest cutoff of any prune."""

    def describe_period(self) -> str:
        """State the period covered and anything that is missing from it."""
        if self.since is None or self.until is None:
            sentences = ["The archive covers no period yet."]
        else:
            period = f"{to_rfc3339(self.since)} to {to_rfc3339(self.until)}"
            sentences = [f"The archive covers {period}."]
        if self.pruned_before is not None:
            sentences.append(f"Records dated before {to_rfc3339(self.pruned_before)} were pruned.")

        for gap in self.gaps[:_MAX_GAPS_SHOWN]:
            since = gap.since or "its start"
            sentences.append(f"It has a gap from {since} to {gap.until} ({gap.reason}).")
        if earlier := self.gaps[_MAX_GAPS_SHOWN:]:
            sentences.append(f"Earlier gaps: {len(earlier)}.")
        if self.unreadable:
            sentences.append(f"Unreadable records set aside: {self.unreadable}.")
        return escape_unprintable(" ".join(sentences))

    def describe_outside(self, since: int | None, until: int | None) -> str | None:
        """State that a time range lies wholly outside the period covered, if it does."""
        if self.since is None or self.until is None:
            return "The archive is empty."
        if until is not None and until <= self.since:
            return f"This period is before the archive begins, at {to_rfc3339(self.since)}."
        if since is not None and since > self.until:
            return f"This period is after the archive ends, at {to_rfc3339(self.until)}."
        return None

    def describe_omissions(self, turns: TurnFilter, due: int) -> Iterator[str]:
        """State each reason why a list of losses may lack turns.

        Args:
            turns: The list's filter. Without an end, it asks for the turns that have ended so far.
            due: The time up to which a working archiver has stored every record by now.
        """
        if self.since is None or self.until is None:
            yield "The archive is empty."
            return
        start = self.pruned_before or 0
        # A search for the turns so far may start generously, even before a new room has opened.
        if turns.until is not None:
            start = max(start, self.since)
        if turns.since is not None and turns.since < start:
            yield f"The archive has no records from before {to_rfc3339(start)}."
        for gap in self.gaps:
            is_later = gap.since and turns.until and from_rfc3339(gap.since) >= turns.until
            if not is_later and from_rfc3339(gap.until) >= (turns.since or 0):
                yield f"The archive has a gap in this period, until {gap.until}."
                break
        settled = self.until - _SETTLING_TIME
        if turns.until is not None and turns.until <= settled:
            return
        if self.until < due:
            yield (
                f"The archive is behind: it ends at {to_rfc3339(self.until)}. Check that"
                " `seatwarden archive run` is running, or choose a period that ends by"
                f" {to_rfc3339(settled)}."
            )
        elif turns.until is not None:
            yield (
                f"The archive ends at {to_rfc3339(self.until)}, when some players' turns may still"
                " have been running. Leave out the period's end to list the turns so far, or"
                f" choose an end no later than {to_rfc3339(settled)}."
            )

    def describe(self) -> str:
        """State why a turn may not have been found."""
        return (
            f"{self.describe_period()} Uneventful turns, which a connected player played within"
            " the turn timer, are not recorded unless SEATWARDEN_AUDIT_ALL_TURNS is set."
        )


def _repeat_after_skips[**P, T](
    lookup: Callable[Concatenate[sa.Connection, P], T],
) -> Callable[Concatenate[sa.Connection, P], T]:
    """Decorate a lookup so that it runs again whenever it has skipped more records.

    The next run excludes those records in SQL. Otherwise they would count towards the query's
    limit, and could displace all the valid records.
    """

    @wraps(lookup)
    def repeat(db: sa.Connection, /, *args: P.args, **kwargs: P.kwargs) -> T:
        while True:
            known = len(skipped_records(db))
            result = lookup(db, *args, **kwargs)
            if len(skipped_records(db)) == known:
                return result

    return repeat


def find_turns(
    db: sa.Connection, turns: TurnFilter, limit: int, before: Cursor | None = None
) -> Page[Turn]:
    """Return the combined record of each selected turn, as `load_turns` describes.

    Here and in `find_decisions`, cards are `HIDDEN_CARD` until the hand has ended.

    Args:
        db: The transaction.
        turns: The filter. Its time range applies to `turn_time`.
        limit: The page size.
        before: The `next` cursor of the previous page.
    """
    return map_turns(db, turns, limit, before, lambda turn: turn)


@_repeat_after_skips
def map_turns[T](
    db: sa.Connection,
    turns: TurnFilter,
    limit: int,
    before: Cursor | None,
    convert: Callable[[Turn], T],
) -> Page[T]:
    """Like `find_turns`, but keep only `convert(turn)`. A whole turn takes over 20 KiB."""
    rows = _list_turns(db, turns, limit + 1, before)
    page = list(rows)[:limit]
    found = _load_combined(db, [rows[cursor] for cursor in page])
    next_cursor = page[-1] if len(rows) > limit else None
    return Page([convert(turn) for turn in found], next_cursor)


def require_stories(db: sa.Connection, since: int | None) -> None:
    """Raise `ArchiveError` if the backfill has yet to reach a record from this time or later."""
    backlog = find_backlog(db)
    if backlog is None:
        return
    is_unread = records.c.kind.in_(KINDS) & (records.c.seq + 0 <= backlog.seq)
    if db.scalar(sa.select(sa.exists().where(is_unread, records.c.time >= (since or 0)))):
        raise ArchiveError(
            "archive_upgrading",
            "the archiver is still reading old turns after an upgrade, and has gone back to about"
            f" {to_rfc3339(backlog.time)}; choose a period that starts later, or keep"
            " `seatwarden archive run` running and try again",
        )


def find_losses(
    db: sa.Connection, turns: TurnFilter, limit: int, before: Cursor | None = None
) -> Page[Turn]:
    """Like `find_turns`, for the turns that a player lost while the operator was at fault."""
    return map_losses(db, turns, limit, before, lambda turn: turn)


@_repeat_after_skips
def map_losses[T](
    db: sa.Connection,
    turns: TurnFilter,
    limit: int,
    before: Cursor | None,
    convert: Callable[[Turn], T],
) -> Page[T]:
    """Like `map_turns`, for the turns of `find_losses`."""
    losses = _list_losses(db, turns)
    cursors = [item for item in sorted(losses, reverse=True) if before is None or item < before]
    page = cursors[:limit]
    found = _load_combined(db, [losses[cursor] for cursor in page])
    next_cursor = page[-1] if len(cursors) > len(page) else None
    return Page([convert(turn) for turn in found if turn.story.loss], next_cursor)


def read_losses(db: sa.Connection, turns: TurnFilter, limit: int | None) -> Iterator[Turn]:
    """Yield the turns of `find_losses`, oldest first, without keeping them all in memory."""
    losses = _list_losses(db, turns)
    cursors = sorted(losses, reverse=True)[:limit]
    return _load_combined(db, [losses[cursor] for cursor in reversed(cursors)])


@_repeat_after_skips
def _list_losses(db: sa.Connection, turns: TurnFilter) -> dict[Cursor, Row]:
    """Return the key, start and certainty of each selected loss. This reads no other turn."""
    require_stories(db, turns.since)
    time = turn_time().label("turn_time")
    columns = records.c.seq, records.c.turn_key, records.c.started_at
    query = sa.select(*columns, time, _CERTAIN.label("certain")).where(
        _IS_TURN, records.c.seq.not_in(_SKIPPED), IS_BEST_RECORD, ~IS_PLAYED_AGAIN
    )
    candidates = _find_candidates(db, turns)
    rows: list[Row] = []
    for keys in batched({key for key, _ in candidates}, BATCH_SIZE, strict=False):
        for row in _fetch(db, query.where(records.c.turn_key.in_(keys))):
            is_before_end = turns.until is None or row["turn_time"] < turns.until
            if is_before_end and row["turn_time"] >= (turns.since or 0):
                rows.append(row)

    # A late report is a record of its own, so only the turn's whole story shows what it cost.
    reported = {key for key, is_report in candidates if is_report}
    unsettled = [row for row in rows if row["certain"] is None or row["turn_key"] in reported]
    faults = {
        (turn_key(asdict(story.timeline)), parse_time(story.timeline.started_at)): story.loss
        for _, story in _load_combined(db, unsettled)
    }
    losses: dict[Cursor, Row] = {}
    for row in rows:
        fault = faults.get((row["turn_key"], row["started_at"]))
        certain = fault.is_certain if fault else row["certain"]
        if certain is not None:
            losses[Cursor(row["turn_time"], row["seq"])] = {**row, "certain": certain}
    return losses


def _find_candidates(db: sa.Connection, turns: TurnFilter) -> set[tuple[str, bool]]:
    """Return the `turn_key` of each record that may show a loss, and whether it is a report."""
    story = stories.c
    # A late reconnect matters only if it was in time, which old records do not state themselves.
    was_in_time = sa.exists().where(_SAME_TURN, _other.c.decided_at >= story.reconnected_at)
    # Every decision is unconfirmed in its turn's first record.
    was_closed = sa.exists().where(_SIBLING, _other.c.ended_by.is_not(None))
    is_unanswered = ~was_closed
    # Otherwise a healthy room would nearly always show its latest decision as a loss.
    if covered_until := read_covered_until(db):
        is_unanswered &= story.loss_time <= covered_until - CONFIRMATION_WAIT
    query = sa.select(records.c.turn_key, records.c.kind != Kind.TURN).where(
        story.seq == records.c.seq,
        story.loss_time >= (turns.since or 0) - NOTABLE_DELAY,
        story.reconnected_at.is_(None) | was_in_time,
        story.fault.is_distinct_from(UNCONFIRMED) | records.c.ended_by.is_not(None) | is_unanswered,
    )
    if turns.until is not None:
        query = query.where(
            story.loss_time < turns.until + _MAX_REPORT_DELAY,
            story.fault.is_(None) | (story.loss_time < turns.until + NOTABLE_DELAY),
        )
    candidates: set[tuple[str, bool]] = set()
    for alternative in _assign_ids(replace(turns, since=None, until=None)):
        rows = db.execute(query.where(*alternative.conditions()))
        candidates.update((key, is_report) for key, is_report in rows)
    return candidates


def tally_turns(db: sa.Connection, turns: TurnFilter, *, at_fault: bool = False) -> Tally:
    """Count the turns that `find_turns` selects, or with `at_fault`, those of `find_losses`.

    A turn belongs to the period in which it ended, so that two periods never list it twice. An
    incident's victims often time out only after its end, so count those turns too.
    """
    end = math.inf if turns.until is None else turns.until
    later = replace(turns, until=turns.until and turns.until + _MAX_OVERHANG)
    certain = None
    if at_fault:
        losses = _list_losses(db, later)
        listed = [cursor for cursor in losses if cursor.time < end]
        certain = sum(losses[cursor]["certain"] for cursor in listed)
        still_open = [item for item, row in losses.items() if row["started_at"] < end <= item.time]
    else:
        listed = _list_times(db, turns)
        still_open = []
        if turns.until is not None:
            was_open = records.c.started_at < turns.until
            still_open = _list_times(db, replace(later, since=turns.until), was_open)
    last_end = max(still_open).time if still_open else None
    return Tally(len(listed), len(still_open), last_end, certain)


def _list_times(db: sa.Connection, turns: TurnFilter, *where: Condition) -> list[Cursor]:
    query = _select(Kind.TURN).with_only_columns(turn_time().label("turn_time"), records.c.seq)
    query = query.where(*where, IS_BEST_RECORD).limit(MAX_COUNT + 1)
    found: set[Cursor] = set()
    for alternative in _assign_ids(turns):
        rows = _fetch(db, query.where(*alternative.turn_conditions()))
        found.update(Cursor(row["turn_time"], row["seq"]) for row in rows)
    return list(found)


def _list_turns(
    db: sa.Connection, turns: TurnFilter, limit: int, before: Cursor | None
) -> dict[Cursor, Row]:
    """Return a timeline of each of the latest turns by their `turn_time`, newest first."""
    time = turn_time()
    query = _select(Kind.TURN).add_columns(time.label("turn_time"))
    query = query.where(IS_BEST_RECORD).limit(limit)
    if before is not None:
        is_earlier = sa.tuple_(time, records.c.seq) < tuple(before)
        query = query.where(records.c.time < before.time + NOTABLE_DELAY, is_earlier)

    found: dict[Cursor, Row] = {}
    for alternative in _assign_ids(turns):
        matching = query.where(*alternative.turn_conditions())
        rows = _fetch(db, matching)
        # Only the records' own time has an index, and a turn's time can be a little earlier. So a
        # turn just beyond the limit may belong before one that was fetched.
        if len(rows) == limit:
            oldest = min(row["turn_time"] for row in rows)
            is_near = records.c.time.between(oldest, rows[-1]["time"])
            rows += _fetch(db, matching.where(is_near).limit(None))
        found |= {Cursor(row["turn_time"], row["seq"]): row for row in rows}
    return {cursor: found[cursor] for cursor in sorted(found, reverse=True)[:limit]}


def find_known_ids(db: sa.Connection, texts: Iterable[str]) -> set[str]:
    """Return those of the texts that are the id of an archived turn, hand, table or player."""
    text = sa.bindparam("text", type_=records.c.turn_id.type)
    columns = records.c.turn_id, records.c.hand_id, records.c.table_id, players.c.player_id
    query = sa.select(sa.or_(*(sa.exists().where(column == text) for column in columns)))
    return {each for each in texts if db.scalar(query, {"text": each})}


@_repeat_after_skips
def find_first_turn(db: sa.Connection, turns: TurnFilter) -> Turn | None:
    """Return the combined record of the turn that has the earliest matching timeline.

    A link to a turn has the time of one of its timelines as `turns.since`. It stays valid when the
    turn's closing changes its `turn_time`, and when someone appends a copy with another seat.
    """
    oldest_first = _select(Kind.TURN).order_by(None).order_by(records.c.time, records.c.seq)
    rows = _fetch(db, oldest_first.where(*turns.conditions()).limit(1))
    return next(_load_combined(db, rows), None)


def _load_combined(db: sa.Connection, rows: list[Row]) -> Iterator[Turn]:
    """Yield each timeline's turn, as its valid records show it. Only one batch is in memory."""
    for batch in batched(rows, BATCH_SIZE, strict=False):
        loaded = load_turns(db, {row["turn_key"] for row in batch if row["turn_key"]})
        # `load_turns` has checked these rows too, unless their key is missing.
        load_records(db, [row for row in batch if not row["turn_key"]])
        for row in batch:
            for record in loaded[row["turn_key"]]:
                if parse_time(record.data.started_at) == row["started_at"]:
                    yield _to_turn(db, record)


def _to_turn(db: sa.Connection, record: TimelineRecord) -> Turn:
    event = to_builtins(record)
    return Turn.of(read_record(event) if hide_cards(db, event["data"]) else record)


@_repeat_after_skips
def find_decisions(
    db: sa.Connection, turns: TurnFilter, limit: int, *, unapplied: bool = False
) -> list[PublishedDecision]:
    """Return published decisions and their outcomes, newest first.

    Args:
        db: The transaction.
        turns: The filter. Its time range applies to the `turn_time` of a decision's turn.
        limit: The most decisions to return.
        unapplied: Whether to omit shadow turns, and those for which an engine reported an action.
    """
    query = _select(Kind.DECISION)
    if unapplied:
        decided = _SAME_IDS & (_other.c.decided_at == records.c.time)
        is_settled = _other.c.ended_by.in_(ACKNOWLEDGED) | (_other.c.shadow > 0)
        query = query.where(~sa.exists().where(decided, is_settled))
    conditions = turns.dated_conditions(_DECISION_TIME, _MAX_HOLD)
    stored = _read(db, query.where(*conditions).limit(limit))
    loaded = load_turns(db, {item.row["turn_key"] for item in stored})

    decisions = []
    for row, event, _ in stored:
        record = _find_decided_turn(loaded[row["turn_key"]], event["data"])
        story = _to_turn(db, record).story if record else None
        hide_cards(db, event["data"])
        decisions.append(PublishedDecision(event, story))
    return decisions


@_repeat_after_skips
def find_decided_turns(db: sa.Connection, limit: int) -> list[Turn]:
    """Return the turns of the latest `limit` decisions, newest first, as `find_turns` does.

    The query selects decision records, and then loads their timelines. Searching the timelines
    directly would also read all those without a decision, of which there can be millions.
    """
    stored = _read(db, _select(Kind.DECISION).limit(limit))
    loaded = load_turns(db, {item.row["turn_key"] for item in stored})
    found: list[TimelineRecord] = []
    for row, event, _ in stored:
        record = _find_decided_turn(loaded[row["turn_key"]], event["data"])
        if record and record not in found:
            found.append(record)
    turns = [_to_turn(db, record) for record in found]
    return sorted(turns, key=lambda turn: turn.story.time, reverse=True)


def _find_decided_turn(
    timelines: Iterable[TimelineRecord], decision: Json
) -> TimelineRecord | None:
    """Return the turn whose timeline has a published decision."""
    for timeline in timelines:
        entry = timeline.data.decision
        if entry is None:
            continue
        # Compare the action as well as the deadline. Otherwise someone could append a forged
        # decision to check, and it would be listed as applied because the real fold was applied.
        if entry.deadline == decision["deadline"] and entry.action == decision["action"]:
            return timeline
    return None


def find_moved_deadlines(db: sa.Connection, turns: TurnFilter, limit: int) -> list[Json]:
    """Return up to `limit` deadlines that outages moved, newest first, except in shadow turns."""
    found = _load(db, Kind.MOVED_DEADLINE, IS_LIVE, *turns.conditions(), limit=limit)
    return [item.body for item in found]


@_repeat_after_skips
def describe_refusals(db: sa.Connection, turns: TurnFilter) -> list[str]:
    """Describe the latest refused events that match a filter.

    A turn whose start was refused has no timeline until it ends, so until then only the refusal can
    be found.
    """
    query = _select(Kind.REFUSAL).limit(_MAX_EVENTS_SHOWN)
    found = {}
    for alternative in _assign_ids(turns):
        for row, event, _ in _read(db, query.where(*alternative.conditions())):
            found[Cursor(row["time"], row["seq"])] = event
    latest = sorted(found)[-_MAX_EVENTS_SHOWN:]
    return [_describe_refusal(found[cursor]) for cursor in latest]


def _describe_refusal(event: Json) -> str:
    data = event["data"]
    return escape_unprintable(
        f"An event for turn {data['turn_id']} was refused at {event['time']} ({data['code']}):"
        f" {data['detail']}."
    )


def policy_text(db: sa.Connection, digest: str) -> str | None:
    """Return the YAML text of the policy with this digest, if the archive has it."""
    found = _load(db, Kind.POLICY, records.c.id == digest)
    if not found:
        return None
    policy: PolicyRecord = found[0].value
    return policy.data.text


def read_covered_until(db: sa.Connection) -> int | None:
    """Return the end of the period that the archive covers."""
    covered_until: int | None = db.scalar(sa.select(state.c.covered_until).where(state.c.id == 1))
    return covered_until


def coverage(db: sa.Connection) -> Coverage:
    """Return the period that the archive covers."""
    period = db.execute(sa.select(state.c.covered_since, state.c.covered_until)).first()
    since, until = period or (None, None)
    gaps = [item.value for item in _load(db, Kind.GAP)]
    unreadable = sa.select(sa.func.count()).where(records.c.kind == Kind.UNREADABLE)
    cutoff = sa.select(sa.func.max(records.c.pruned_before)).where(records.c.kind == Kind.PRUNE)
    return Coverage(since, until, gaps, db.execute(unreadable).scalar_one(), db.scalar(cutoff))


@_repeat_after_skips
def _load(
    db: sa.Connection, kind: Kind, *where: Condition, limit: int | None = None
) -> list[Stored]:
    return _read(db, _select(kind).where(*where).limit(limit))


def _read(db: sa.Connection, query: sa.Select[*tuple[Any, ...]]) -> list[Stored]:
    return load_records(db, _fetch(db, query))


def _fetch(db: sa.Connection, query: sa.Select[*tuple[Any, ...]]) -> list[Row]:
    skipped = [0, *skipped_records(db)]
    return list(db.execute(query, {_SKIPPED.key: skipped}).mappings())


def _select(kind: Kind) -> sa.Select[*tuple[Any, ...]]:
    column = records.c
    query = records.select().where(column.kind == kind, column.seq.not_in(_SKIPPED))
    return query.order_by(column.time.desc(), column.seq.desc())


def _assign_ids(turns: TurnFilter) -> Iterator[TurnFilter]:
    """Yield a filter for each way to interpret `any_ids` as turn, hand, player and table ids.

    Each of these filters can use an index, which a single query with OR could not.
    """
    unset = [name for name in _ID_FIELDS if getattr(turns, name) is None]
    for names in permutations(unset, len(turns.any_ids)):
        ids: dict[str, Any] = dict(zip(names, turns.any_ids, strict=True))
        yield replace(turns, **ids)


def _locate_cards(data: Json) -> Iterator[tuple[Any, str]]:
    """Yield each object and key that holds a card, even in an entry of an unknown kind."""
    if "card" in data:
        yield data, "card"
    for entry in data.get("entries", ()):
        payload = entry.get("payload", {})
        if "card" in entry:
            yield entry, "card"
        # Give every `card.chosen` event a placeholder, even if it has no recorded card. A card is
        # recorded only if the player holds it, so a missing placeholder would reveal that they do
        # not.
        if "card" in payload or entry.get("type") == Trigger.CARD_CHOSEN:
            yield payload, "card"
        if "chosen" in payload:
            yield payload, "chosen"


def hide_cards(db: sa.Connection, data: Json) -> bool:
    """Replace the cards in a timeline or a decision, unless its hand is known to have ended.

    Returns:
        Whether anything was replaced.
    """
    places = list(_locate_cards(data))
    if not places:
        return False

    # Ignore hands that ended before this turn, because an engine may reuse a hand's id.
    since = from_rfc3339(data.get("started_at") or data["deadline"])
    hand = TurnFilter(table=data["table_id"], hand=data["hand_id"], since=since)
    if _load(db, Kind.HAND_END, *hand.conditions(), limit=1):
        return False
    # If the engine discarded a different card, its `turn.acted` (the payload with `by`) gets a
    # different placeholder. Otherwise the two cards would look equal, and the explanation would
    # give the decision's reason for a card that the decision did not name.
    has_other_card = "entries" in data and Story(read_timeline(data)).ending.has_other_card
    for item, key in places:
        is_other = has_other_card and "by" in item
        item[key] = HIDDEN_OTHER_CARD if is_other else HIDDEN_CARD
    return True
