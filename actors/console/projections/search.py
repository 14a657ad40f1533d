"""A bounded search for closed turns in the audit stream.

The stream has no index, so the search scans ever longer segments from newest to oldest, until it
has enough matches or reaches its size or time limit. A later search can resume from there.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple, Self

import pydantic_core

from actors.broker.topology import AUDIT
from actors.broker.transport import Connection, Delivery, StreamPosition
from actors.console.projections.audit import PREFETCH, Record, TurnKey, turn_key
from actors.console.projections.reader import read_stream, require_stream
from actors.shard import late_reports
from actors.shard.late_reports import LateReportIndex
from actors.shard.timeline import KIND, entry_count, parse_records
from statecharts.base.time import SECOND, from_rfc3339, to_datetime

ID_FIELDS = ("turn_id", "hand_id", "table_id", "player_id")
SEGMENT_SECONDS = (600, 3_600, 6 * 3_600, 86_400, 7 * 86_400, 30 * 86_400)
"""How long before now the segments of a new search start."""
SEGMENT_OFFSETS = (100, 500, 2_500, 12_500, 62_500, 312_500)
"""How many messages before the cursor the segments of a resumed search start."""
MAX_BYTES = 128 * 1024 * 1024
MAX_SECONDS = 15.0
MAX_MATCHES = 2_000
"""When twice this many turns match, only this many of the newest are retained."""
IDLE_SECONDS = 1.0
STALL_SECONDS = 5.0
"""How long to wait for a message that is known to exist."""


class Position(NamedTuple):
    """A message's stream offset and a record's index in it. As a cursor it is exclusive."""

    offset: int
    item: int

    def __str__(self) -> str:
        """Format the position as an API cursor."""
        return f"{self.offset}.{self.item}"


class Match(NamedTuple):
    """A matching record and its position."""

    position: Position
    record: Record


@dataclass(frozen=True, slots=True)
class Query:
    """Selects turns by exact ids.

    Attributes:
        alternatives: A matching turn has all the ids of at least one of these groups.
        matches: The exact test, applied to a record's data.
    """

    alternatives: tuple[tuple[str, ...], ...]
    matches: Callable[[Record], bool]

    @classmethod
    def for_text(cls, text: str) -> Self:
        """Select turns that have the whole text, or each of its words, as one of their ids."""
        alternatives = ((text,), tuple(text.split()))

        def matches(data: Record) -> bool:
            ids = [data[name] for name in ID_FIELDS]
            return any(all(word in ids for word in group) for group in alternatives)

        return cls(alternatives, matches)

    @classmethod
    def for_turn(cls, table_id: str, turn_id: str) -> Self:
        """Select one turn at one table."""
        ids = (table_id, turn_id)
        return cls((ids,), lambda data: (data["table_id"], data["turn_id"]) == ids)

    def may_match(self, body: bytes) -> bool:
        """Return whether a message is worth parsing."""
        return any(
            all(pydantic_core.to_json(word) in body for word in group)
            for group in self.alternatives
        )


@dataclass(slots=True)
class SearchResult:
    """The outcome of a search.

    Attributes:
        matches: The most complete record of each matching turn.
        searched_since: The time in microseconds from which everything was scanned, if known.
        read_from: The offset from which everything was scanned, if known.
        is_exhausted: Whether the stream holds nothing older.
        reports: The late reports in the scanned messages, which follow the turns they concern.
    """

    matches: dict[TurnKey, Match] = field(default_factory=dict)
    searched_since: int | None = None
    read_from: int | None = None
    is_exhausted: bool = False
    reports: LateReportIndex = field(default_factory=LateReportIndex)

    def add(self, match: Match) -> None:
        """Add a match, unless an equally complete record of its turn is already present."""
        key = turn_key(match.record["data"])
        previous = self.matches.get(key)
        if previous is None or entry_count(match.record) > entry_count(previous.record):
            self.matches[key] = match
        if len(self.matches) > 2 * MAX_MATCHES:
            ordered = sorted(self.matches.items(), key=lambda entry: entry[1].position)
            self.matches = dict(ordered[-MAX_MATCHES:])


async def search(
    connection: Connection,
    query: Query,
    now: int,
    limit: int,
    end: int | None = None,
    before: Position | None = None,
) -> SearchResult:
    """Search for turns. Matches in a partly scanned segment count only if there are no others.

    Args:
        connection: The connection to read on.
        query: The turns to find.
        now: The current time in microseconds.
        limit: Scan no further segments once this many turns match.
        end: The offset after the last message. Without it, reading ends when the stream is idle.
        before: Return only records before this position.

    Raises:
        StreamMissing: If the audit stream does not exist.
        TransportError: If the broker fails.
    """
    await require_stream(connection, AUDIT)
    if before is not None:
        before = before if end is None else min(before, Position(end, 0))
        end = before.offset + (1 if before.item else 0)
    result = SearchResult(read_from=end if before is None else before.offset)
    budget, segment = MAX_BYTES, None
    with suppress(TimeoutError):  # The result states how far the search got.
        async with asyncio.timeout(MAX_SECONDS):
            for since, start_time in _segment_starts(now, before):
                segment = _Segment(query, before, result.reports)
                if not await segment.scan(connection, since, end, budget):
                    break
                budget -= segment.size
                for match in segment.result.matches.values():
                    result.add(match)
                if segment.first_offset is not None:
                    end = segment.first_offset
                elif isinstance(since, int):
                    end = since
                result.searched_since = segment.first_time if start_time is None else start_time
                result.read_from = end
                if len(result.matches) >= limit or since == 0:
                    break
            result.is_exhausted = await _is_stream_start(connection, result.read_from)
    if not result.matches and segment is not None:
        result.matches = segment.result.matches
    return result


def _segment_starts(
    now: int, before: Position | None
) -> Iterator[tuple[StreamPosition, int | None]]:
    """Yield where each segment starts, and the corresponding time if it is known."""
    if before is None:
        for seconds in SEGMENT_SECONDS:
            start = now - seconds * SECOND
            yield to_datetime(start), start
    else:
        for distance in SEGMENT_OFFSETS:
            yield max(0, before.offset - distance), None


async def _is_stream_start(connection: Connection, offset: int | None) -> bool:
    if offset is None:
        return False
    async with read_stream(connection, AUDIT, "first", prefetch=1) as reader:
        oldest = await reader.next(IDLE_SECONDS)
    return oldest is None or offset <= (oldest.offset or 0)


@dataclass(slots=True)
class _Segment:
    """The scan of one contiguous part of the stream."""

    query: Query
    before: Position | None
    reports: LateReportIndex
    result: SearchResult = field(default_factory=SearchResult)
    size: int = 0
    first_offset: int | None = None
    first_time: int | None = None

    async def scan(
        self, connection: Connection, since: StreamPosition, end: int | None, budget: int
    ) -> bool:
        """Collect matches from about `budget` bytes at most, and return whether that was all."""
        if since == end:
            return True
        async with read_stream(connection, AUDIT, since, prefetch=PREFETCH) as reader:
            while self.size <= budget:
                expects_more = end is not None and self.first_offset is not None
                delivery = await reader.next(STALL_SECONDS if expects_more else IDLE_SECONDS)
                if delivery is None:
                    return not expects_more
                offset = delivery.offset or 0
                if end is None or offset < end:
                    self._inspect(delivery, offset)
                if end is not None and offset >= end - 1:
                    return True
        return False

    def _inspect(self, delivery: Delivery, offset: int) -> None:
        self.size += len(delivery.body)
        if self.first_offset is None:
            self.first_offset = offset
        if delivery.kind != KIND:
            return
        if self.first_time is not None and not self.query.may_match(delivery.body):
            return
        self.reports.update(parse_records(delivery, late_reports.TYPE))
        for index, record in enumerate(parse_records(delivery)):
            if self.first_time is None:
                self.first_time = _record_time(record)
            position = Position(offset, index)
            is_in_range = self.before is None or position < self.before
            if is_in_range and self.query.matches(record["data"]):
                self.result.add(Match(position, record))


def _record_time(record: Record) -> int | None:
    try:
        return from_rfc3339(record["time"])
    except (KeyError, TypeError, ValueError):
        return None  # A newer version may use another format.
