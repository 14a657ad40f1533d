"""Turns that have closed, looked for in the audit stream: backwards, so far as is worth its time.

Nothing in the stream says where a turn stands, so all of it is read, from the newest stretch to
older ones, each twice as long and more, until enough is found or enough was read.  What is older
is found by a further search, which begins at the place where this one came to.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import pydantic_core

from actors.broker.streams import StreamMissing
from actors.broker.topology import AUDIT
from actors.broker.transport import Connection, Delivery, Since
from actors.console.projections.breath import Breath
from actors.console.projections.reader import reading
from actors.shard.timeline import KIND, fullness, records
from statecharts.base.time import SECOND, from_rfc3339, to_datetime

BACK = (600, 3_600, 6 * 3_600, 86_400, 7 * 86_400, 30 * 86_400)
"""Seconds: how far back the stretches reach, from now."""
FURTHER = (100, 500, 2_500, 12_500, 62_500, 312_500)
"""Offsets: how far back they reach, from a place in the stream."""
MOST_BYTES = 128 * 1024 * 1024
MOST_SECONDS = 15.0
MOST_TURNS = 2_000
"""So many turns at the least are kept of what is found, the latest."""
PREFETCH = 16
QUIET = 1.0
"""After so many seconds without a message there is nothing there, or nothing more."""
STALLED = 5.0
"""After so many a stretch whose end is known, and has not come, counts as not read."""

Record = Mapping[str, Any]
Key = tuple[str, int, str]
"""Table, seat, turn."""
IDS = ("turn_id", "hand_id", "table_id", "player_id")


class Place(NamedTuple):
    """Where a record stands in the stream; or, exclusive, where a search for older ones begins."""

    offset: int
    nth: int
    """Of the record within its message."""

    def __str__(self) -> str:
        """Write it as the API gives and takes it."""
        return f"{self.offset}.{self.nth}"


@dataclass(frozen=True, slots=True)
class Wanted:
    """Turns by exact ids of turn, hand, table or player; or one turn of one table."""

    ids: tuple[tuple[str, ...], ...]
    """All those of one of them must stand in the message."""
    is_met: Callable[[Mapping[str, Any]], bool]
    """Says of a record's data whether it is meant."""

    def may_be_in(self, body: bytes) -> bool:
        """Say whether to look closer: most messages are of other turns."""
        return any(all(pydantic_core.to_json(one) in body for one in ids) for ids in self.ids)


def anything_called(typed: str) -> Wanted:
    """Return what is wanted where any of its ids may be meant; see `is_called`."""
    return Wanted(
        ((typed,), tuple(typed.split())),
        lambda data: is_called(typed, [data[name] for name in IDS]),
    )


def is_called(typed: str, ids: Sequence[str]) -> bool:
    """Say whether ids are what somebody has typed: one of them, or several with blanks between.

    >>> is_called("t7 h3", ["u1", "h3", "t7", "p1"]), is_called("t7 h4", ["u1", "h3", "t7", "p1"])
    (True, False)
    >>> is_called("big table", ["u1", "h3", "big table", "p1"])
    True
    """
    words = typed.split()
    return typed in ids or (len(words) > 1 and all(word in ids for word in words))


def the_turn(table_id: str, turn_id: str) -> Wanted:
    """Return what is wanted where it is one turn."""
    return Wanted(
        ((table_id, turn_id),),
        lambda data: data["table_id"] == table_id and data["turn_id"] == turn_id,
    )


class Kept(NamedTuple):
    """A record, and where it stands."""

    place: Place
    record: Record


@dataclass(slots=True)
class Found:
    """The fullest record of each turn that was found, and how far back all has been read."""

    kept: dict[Key, Kept] = field(default_factory=dict)
    looked_back_to: int | None = None
    """Microseconds since 1970; None if that is not known."""
    read_from: int | None = None
    """An offset from which on all was read; None if that is not known."""
    is_all: bool = False
    """Whether nothing older is in the stream."""

    def keep(self, one: Kept) -> None:
        """Keep a record, if it is the fullest of its turn."""
        data = one.record["data"]
        key = (data["table_id"], data["seat"], data["turn_id"])
        known = self.kept.get(key)
        if known is None or fullness(one.record) > fullness(known.record):
            self.kept[key] = one
        if len(self.kept) > 2 * MOST_TURNS:
            latest = sorted(self.kept.items(), key=lambda item: item[1].place)[-MOST_TURNS:]
            self.kept = dict(latest)


async def search(
    connection: Connection,
    wanted: Wanted,
    now: int,
    enough: int,
    breath: Breath,
    until: int | None = None,
    before: Place | None = None,
) -> Found:
    """Look for turns until so many are found; raises StreamMissing, TransportError.

    `until` is an offset before which all is to be read, if one is known; else the end is where
    nothing comes any more, which on a busy stream may be far.  `before` asks for what is older than
    what stands there.

    Of a stretch that was not read to its end the records count only where there are no others.
    """
    if await connection.survey(AUDIT) is None:
        raise StreamMissing(f"the stream {AUDIT} is missing")
    if before is not None:
        before = before if until is None else min(before, Place(until, 0))
        until = before.offset + (1 if before.nth else 0)
    found = Found(read_from=until if before is None else before.offset)
    left = MOST_BYTES
    stretch = None
    try:
        async with asyncio.timeout(MOST_SECONDS):
            for since, start in _stretches(now, before):
                stretch = _Stretch(since, until, before, left)
                await stretch.read(connection, wanted, breath)
                left -= stretch.size
                if not stretch.is_whole:
                    break
                for one in stretch.found.kept.values():
                    found.keep(one)
                found.looked_back_to = stretch.oldest if start is None else start
                until = _empty(since, until) if stretch.first is None else stretch.first
                found.read_from = until
                if len(found.kept) >= enough or since == 0:
                    break
            found.is_all = await _is_beginning(connection, found.read_from)
    except TimeoutError:
        pass  # `looked_back_to` tells how far it came
    if not found.kept and stretch is not None:
        found.kept = stretch.found.kept
    return found


def _empty(since: Since, until: int | None) -> int | None:
    """Return from which offset on all is read, after a stretch in which nothing stood."""
    return since if isinstance(since, int) else until


def _stretches(now: int, before: Place | None) -> Iterator[tuple[Since, int | None]]:
    """Yield where the stretches begin, and the instant, if it is one."""
    if before is None:
        for back in BACK:
            start = now - back * SECOND
            yield to_datetime(start), start
        return
    for back in FURTHER:
        yield max(0, before.offset - back), None


async def _is_beginning(connection: Connection, offset: int | None) -> bool:
    """Say whether nothing stands before an offset; not, where that is not known."""
    if offset is None:
        return False
    async with reading(connection, AUDIT, "first", prefetch=1) as reader:
        oldest = await reader.next(QUIET)
    return oldest is None or offset <= (oldest.offset or 0)


class _Stretch:
    """A part of the stream."""

    def __init__(self, since: Since, until: int | None, before: Place | None, most: int) -> None:
        """It ends before the offset `until`, or where nothing comes any more."""
        self.found = Found()
        self.size = 0
        """Bytes read."""
        self.first: int | None = None
        """The offset with which it begins."""
        self.oldest: int | None = None
        """The instant of its first record, in microseconds since 1970."""
        self.is_whole = False
        """Whether it was read to its end."""
        self._since = since
        self._until = until
        self._before = before
        self._most = most

    async def read(self, connection: Connection, wanted: Wanted, breath: Breath) -> None:
        """Read it, as long as it is not too much."""
        if self._since == self._until:  # nothing stands between
            self.is_whole = True
            return
        async with reading(connection, AUDIT, self._since, prefetch=PREFETCH) as reader:
            while self.size <= self._most:
                has_end = self._until is not None and self.first is not None
                delivery = await reader.next(STALLED if has_end else QUIET)
                if delivery is None:
                    self.is_whole = not has_end
                    return
                offset = delivery.offset or 0
                if self._until is not None and offset >= self._until:
                    self.is_whole = True
                    return
                self.first = offset if self.first is None else self.first
                self.size += len(delivery.body)
                with breath.working():
                    self._take(delivery, wanted)
                await breath.rest()
                if self._until is not None and offset >= self._until - 1:
                    self.is_whole = True
                    return

    def _take(self, delivery: Delivery, wanted: Wanted) -> None:
        is_dated = self.oldest is not None
        if delivery.kind != KIND or (is_dated and not wanted.may_be_in(delivery.body)):
            return
        for nth, record in enumerate(records(delivery)):
            if self.oldest is None:
                self.oldest = _instant(record)
            place = Place(delivery.offset or 0, nth)
            is_older = self._before is None or place < self._before
            if is_older and wanted.is_met(record["data"]):
                self.found.keep(Kept(place, record))


def _instant(record: Record) -> int | None:
    try:
        return from_rfc3339(record["time"])
    except (KeyError, TypeError, ValueError):
        return None  # a newer version may write it otherwise
