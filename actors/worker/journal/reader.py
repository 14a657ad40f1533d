"""Reading a journal: the fencing rule, and restoring a shard from committed records.

A marker starts an epoch, identified by the marker's offset. A record part is valid only if it
carries the epoch of the latest preceding marker and the next sequence number. Anything an owner
writes after its successor's marker is therefore ignored, even if the broker confirmed it.
"""

from __future__ import annotations

import asyncio
import gc
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from actors.broker import streams
from actors.broker.transport import Connection, Delivery
from actors.shard import snapshots
from actors.worker.journal import records
from actors.worker.journal.records import MARKER, Checkpoint, OutboxEntry, Owner, PartHeader, Record
from statecharts.model.seat import SnapshotError
from statecharts.policies.policy import Policies

FIRST_WINDOW = 64
YIELD_EVERY = 200
"""The number of seats to restore before yielding to the event loop."""
RECOVERY_HINT = "; use the version that wrote it, or discard it with `seatwarden topology apply --recreate-journals`"


class JournalError(Exception):
    """A journal is missing, truncated or unreadable."""


class CommittedRecord(NamedTuple):
    """A committed record and the offsets of its first and last parts."""

    first: int
    last: int
    epoch: int
    number: int
    """The sequence number of the last part."""
    body: bytes


class FencingFilter:
    """Applies the fencing rule to consecutive journal messages.

    A reader that starts within an epoch may have missed a newer marker. Its first record is
    therefore held back until the next one of that epoch begins: an owner only writes a record after
    committing the previous one.

    Args:
        proven: Whether the first record is already known to be committed.
    """

    def __init__(self, *, proven: bool = False) -> None:
        self._epoch = -1
        self._since: int | None = None
        """The first offset read. An unseen marker can only precede it."""
        self._next = 0
        self._proven = proven
        self._parts: list[Delivery] = []
        self._waiting: list[CommittedRecord] = []
        """Complete records that are not yet known to be committed."""

    def feed(self, delivery: Delivery) -> list[CommittedRecord]:
        """Process the next message and return the records that it proves committed."""
        if delivery.kind == MARKER:
            self._since = self._since or 0
            self._start_epoch(delivery.offset or 0, 1)
            self._proven = True
            return []
        place = records.read_header(delivery)
        if self._since is None:
            self._since = delivery.offset or 0
        if place is None or place.epoch < self._epoch:
            return []
        if place.epoch > self._epoch:
            if place.epoch >= self._since:
                return []  # There is no marker at that offset, so no owner wrote this.
            self._start_epoch(place.epoch, place.number)
        elif place.number == self._next and place.part == 0:
            self._proven = True
        if place.number != self._next:
            return []
        self._next += 1
        return self._add_part(place, delivery)

    def _start_epoch(self, epoch: int, number: int) -> None:
        self._epoch, self._next = epoch, number
        self._parts, self._waiting = [], []

    def _add_part(self, place: PartHeader, delivery: Delivery) -> list[CommittedRecord]:
        if place.part == len(self._parts):  # Otherwise reading began within this record.
            self._parts.append(delivery)
        if not place.more:
            if self._parts and place.part == len(self._parts) - 1:
                self._waiting.append(_assemble(place, self._parts))
            self._parts = []
        counted: list[CommittedRecord] = []
        if self._proven:
            counted, self._waiting = self._waiting, []
        return counted


def _assemble(last: PartHeader, parts: list[Delivery]) -> CommittedRecord:
    offsets = [part.offset or 0 for part in parts]
    body = b"".join(part.body for part in parts)
    return CommittedRecord(offsets[0], offsets[-1], last.epoch, last.number, body)


async def find_last_record(
    connection: Connection, stream: str, until: int
) -> CommittedRecord | None:
    """Return the last committed record before offset `until`, searching in doubling windows."""
    window = FIRST_WINDOW
    while True:
        since = max(0, until - window)
        counting, last = FencingFilter(), None
        async with streams.read_range(connection, stream, since, until) as read:
            async for delivery in read:
                for found in counting.feed(delivery):
                    last = found
        if last is not None or since == 0:
            return last
        window *= 2


class _GarbageCollector:
    """Pauses garbage collection during restores.

    Restoring 100,000 seats allocates millions of live objects. Scanning them repeatedly took two
    thirds of the restore time.
    """

    def __init__(self) -> None:
        self._pauses = 0
        self._was_enabled = True

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Disable collection until all overlapping calls have exited."""
        if not self._pauses:
            self._was_enabled = gc.isenabled()
            gc.disable()
        self._pauses += 1
        try:
            yield
        finally:
            self._pauses -= 1
            if not self._pauses and self._was_enabled:
                gc.enable()


garbage_collector = _GarbageCollector()


class RestoredState(NamedTuple):
    """A shard's complete state as one record, and the position from which to continue."""

    record: Record
    checkpoint: Checkpoint
    number: int
    """The sequence number of the last committed part."""
    epoch: int


async def restore(
    connection: Connection, stream: str, last: CommittedRecord, known: Policies
) -> RestoredState:
    """Rebuild a shard's state as of the record `last`.

    Raises:
        JournalError: If a required record is unreadable or was removed by retention.
    """
    try:
        with garbage_collector.paused():
            return await _restore(connection, stream, last, known)
    except SnapshotError as error:
        raise JournalError(
            f"the journal {stream} cannot be read: {error}{RECOVERY_HINT}"
        ) from error
    except (LookupError, ValueError, TypeError) as error:
        detail = f"a record that is none of ours ({type(error).__name__}: {error})"
        raise JournalError(
            f"the journal {stream} cannot be read: {detail}{RECOVERY_HINT}"
        ) from error


async def _restore(
    connection: Connection, stream: str, last: CommittedRecord, known: Policies
) -> RestoredState:
    builder = _StateBuilder()
    newest = records.parse(last.body)
    since = newest["restore_offset"]
    if since is not None and since < last.first:
        counting = FencingFilter(proven=True)
        async with streams.read_range(connection, stream, since, last.first) as read:
            oldest = None
            async for delivery in read:
                oldest = delivery.offset if oldest is None else oldest
                for found in counting.feed(delivery):
                    builder.merge(found.first, records.parse(found.body))
        if oldest != since:
            raise JournalError(
                f"the journal {stream} has lost records that are still needed (from offset"
                f" {since}, its oldest is {oldest}): its retention is too small. Its open turns"
                " cannot be known; begin anew with `seatwarden topology apply --recreate-journals`"
            )
    builder.merge(last.first, newest)
    return RestoredState(await builder.build(known), builder.checkpoint, last.number, last.epoch)


class _StateBuilder:
    """Merges consecutive records, decoding only the latest version of each seat and table."""

    def __init__(self) -> None:
        self.checkpoint = Checkpoint()
        self._seats: dict[tuple[str, int], list[Any]] = {}
        self._tables: dict[str, list[Any]] = {}
        self._policies: dict[str, Any] = {}
        self._outbox: deque[OutboxEntry] = deque()
        self._covered: list[str] = []
        self._last: dict[str, Any] = {}

    def merge(self, at: int, plain: dict[str, Any]) -> None:
        """Merge the record at offset `at`."""
        seats = {snapshots.dumped_seat_key(seat): seat for seat in plain["seats"]}
        tables = {table[0]: table for table in plain["tables"]}
        gone = [(table_id, number) for table_id, number in plain["removed_seats"]]
        self._seats.update(seats)
        self._tables.update(tables)
        for seat in gone:
            self._seats.pop(seat, None)
        for table in plain["removed_tables"]:
            self._tables.pop(table, None)
        self._policies.update(plain["policies"])
        outbox = [records.load_outbox_entry(entry) for entry in plain["outbox"]]
        self._outbox.extend(outbox)
        while self._outbox and self._outbox[0].number <= plain["sent_through"]:
            self._outbox.popleft()
        if plain["all_keys"]:
            self._covered = []
        self._covered = [*self._covered, *plain["dedup_keys"]][-plain["dedup_window"] :]
        self.checkpoint.register(
            at,
            [*seats, *tables],
            [*gone, *plain["removed_tables"]],
            outbox[-1].number if outbox else 0,
            plain["sent_through"],
            all_keys=plain["all_keys"],
        )
        self._last = plain

    async def build(self, known: Policies) -> Record:
        """Decode the merged state, periodically yielding to the event loop."""
        last = self._last
        policies = records.load_policies(self._policies, known)
        seats = {}
        for count, (key, seat) in enumerate(self._seats.items(), 1):
            seats[key] = snapshots.load_seat(seat, policies)
            if count % YIELD_EVERY == 0:
                await asyncio.sleep(0)
        tables = dict(snapshots.load_table(table) for table in self._tables.values())
        return Record(
            snapshots.load_metadata(last["metadata"], seats, tables),
            tuple(self._outbox),
            last["sent_through"],
            tuple(self._covered),
            last["dedup_window"],
            last["last_heartbeat"],
            last["attempts"],
            Owner(*last["owner"]) if last["owner"] else None,
        )
