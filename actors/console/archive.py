"""Queries on the archive, including the last hour's statistics. Times are in microseconds."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import sqlalchemy as sa

from actors.archive import queries
from actors.archive.database import Archive, ArchiveError, start_thread
from actors.archive.records import MALFORMED, describe_skipped
from actors.archive.schema import Kind, records
from actors.console.errors import ApiError
from statecharts.base.time import SECOND, from_rfc3339

MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
LATE_MS = 1000
"""A decision or timer counts as late if it was processed more than this long after its deadline."""
MAX_MOVED = 20_000
MAX_TURNS = 200
"""How many of the latest turns are read to count transitions.

The number is limited because each turn's record must be decoded.
"""
TurnKey = tuple[str, int, str]
"""Table id, seat number and turn id."""


async def query[T](archive: Archive | None, read: Callable[[sa.Connection], T]) -> T:
    """Call `read` in a thread with a read-only transaction, or raise `ApiError`."""
    if archive is None:
        advice = "Start the console with --archive or SEATWARDEN_ARCHIVE_URL."
        raise ApiError(503, "no-archive", "no archive is configured", advice)

    def run() -> T:
        archive.check()
        with archive.read() as db:
            return read(db)

    try:
        return await start_thread(run)
    except ArchiveError as error:
        is_upgrading = error.code == "archive_upgrading"
        advice = "Choose a later period." if is_upgrading else "Check the database."
        raise ApiError(503, "archive-unavailable", str(error), advice) from error
    except MALFORMED as error:
        detail = f"a record cannot be read ({type(error).__name__})"
        raise ApiError(500, "unreadable-record", detail, "Upgrade the console.") from error


class Progress(NamedTuple):
    """How far the archive's records reach, and how far they should."""

    covered_until: int | None
    due: int
    error: str | None = None
    """Why the archive cannot be read, if it cannot."""

    @property
    def is_behind(self) -> bool:
        """Whether records may be missing at the archive's end."""
        return (self.covered_until or 0) < self.due


class Losses(NamedTuple):
    """How many turns players have lost since a time, while the operator was at fault."""

    since: int
    total: int | None = None
    """None if they have not been counted."""
    certain: int | None = None


def start_of_last_hour(now: int) -> int:
    """Return the last full minute that is at least an hour ago."""
    return now - now % MINUTE - HOUR


def count_losses(db: sa.Connection, now: int) -> Losses:
    """Count the last hour's turns in the list of losses."""
    since = start_of_last_hour(now)
    tally = queries.tally_turns(db, queries.TurnFilter(since=since), at_fault=True)
    return Losses(since, tally.total, tally.certain)


@dataclass(frozen=True, slots=True)
class Statistics:
    """The last hour's statistics from the archive. If `since` is None, there is no data."""

    error: str | None = None
    since: int | None = None
    decisions: Sequence[sa.Row[*tuple[Any, ...]]] = ()
    """Counts of decisions, excluding those of shadow turns.

    There is a row for each `minute` and `rule`, with the columns `total`, `late` and `max_late_ms`.
    """
    transitions: dict[str, Counter[str]] = field(default_factory=dict)
    moved: Sequence[tuple[int, TurnKey]] = ()
    """The turns whose deadline an outage moved, each with the time at which it was moved."""


def read_statistics(db: sa.Connection, now: int) -> Statistics:
    """Return the statistics of the current minute and the 59 before it."""
    covered = queries.coverage(db)
    if covered.until is None or covered.until < now - 2 * MINUTE:
        advice = "Check that `seatwarden archive run` is running."
        return Statistics(f"The archive is not up to date. {advice} {covered.describe_period()}")

    start = now - now % MINUTE - 59 * MINUTE
    hour = queries.TurnFilter(since=start)
    transitions = _count_transitions(db, hour)
    moved = list(_find_moved_turns(db, hour))
    decisions = sa.select(
        (records.c.time // MINUTE).label("minute"),
        records.c.rule,
        sa.func.count().label("total"),
        sa.func.count().filter(records.c.late_ms > LATE_MS).label("late"),
        sa.func.max(records.c.late_ms).label("max_late_ms"),
    ).where(records.c.kind == Kind.DECISION, records.c.time >= start, queries.IS_LIVE)

    problems = describe_skipped(db)
    if any(from_rfc3339(gap.until) > start for gap in covered.gaps):
        problems.append(covered.describe_period())
    return Statistics(
        error=" ".join(problems) or None,
        since=max(covered.since or 0, now - HOUR),
        decisions=db.execute(decisions.group_by("minute", "rule")).all(),
        transitions=transitions,
        moved=moved,
    )


def _count_transitions(db: sa.Connection, period: queries.TurnFilter) -> dict[str, Counter[str]]:
    """Count how often each transition was `taken` in the latest turns, and how often `late`."""
    counts = defaultdict[str, Counter[str]](lambda: Counter(taken=0, late=0))
    for turn in queries.find_turns(db, period, MAX_TURNS).turns:
        for transition in turn.story.timeline.transitions:
            counts[transition.transition_id]["taken"] += 1
            if (transition.late_ms or 0) > LATE_MS:
                counts[transition.transition_id]["late"] += 1
    return counts


def _find_moved_turns(
    db: sa.Connection, period: queries.TurnFilter
) -> Iterator[tuple[int, TurnKey]]:
    """Yield the time and the turn of the latest deadlines that outages have moved.

    This reads only the records' columns, and does not decode their content. Each outage adds a
    record for every table, and for the next hour every poll reads all those records. Decoding
    `MAX_MOVED` records would take over 60 MiB and several seconds each time.
    """
    column = records.c
    moved = sa.select(column.time, column.table_id, column.seat, column.turn_id).where(
        column.kind == Kind.MOVED_DEADLINE,
        # A forged row without a table id would break the outage's list of tables.
        column.table_id.is_not(None),
        queries.IS_LIVE,
        *period.conditions(),
    )
    latest = moved.order_by(column.time.desc()).limit(MAX_MOVED)
    for time, table_id, seat, turn_id in db.execute(latest):
        yield time, (table_id, seat, turn_id)
