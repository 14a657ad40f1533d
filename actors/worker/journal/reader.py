"""Reading a journal: the fencing rule, and restoring a shard from committed records.

Each new owner writes a *marker*, which starts an *epoch*. The epoch is identified by the marker's
offset. A record is stored as one or more messages, called *parts*. The fencing rule is that a part
is valid only if it carries the epoch of the latest preceding marker, and the next sequence number.
Anything that an owner writes after its successor's marker is therefore ignored, even if the broker
confirmed it.

A restore finds the last committed record, and merges all the records from that record's
`restore_offset` onwards.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any, NamedTuple

import pydantic_core

from actors.broker import streams
from actors.broker.transport import Connection, Delivery
from actors.shard import snapshots
from actors.shard.snapshots import SeatKey
from actors.timeline.recorder import RecorderSnapshot
from actors.worker.garbage_collector import garbage_collector
from actors.worker.journal import records
from actors.worker.journal.records import (
    MARKER,
    Checkpoint,
    LazyRecord,
    OutboxEntry,
    PartHeader,
    Record,
)
from statecharts.model.seat import SnapshotError
from statecharts.policies.policy import Policies, Policy

FIRST_WINDOW = 8
"""How many messages at the end of a journal are searched first for its last record."""
YIELD_EVERY = 200
"""The number of seats to restore before yielding to the event loop."""
RECREATE_HINT = (
    'follow the runbook (deploy/docs/runbooks.md, "Recreating a journal"). Do not run'
    " `seatwarden topology recreate --force` without its other steps: the command empties every"
    " shard, so all open turns, sessions and pauses are lost"
)
RECOVERY_HINT = f"; use the version that wrote it, or {RECREATE_HINT}"


class JournalError(Exception):
    """A journal is truncated or unreadable."""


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

    A reader that starts in the middle of the journal may have missed a newer marker, so the first
    record that it reads may be fenced. That record is therefore held back until the next record of
    the same epoch begins. This proves that the first record was committed, because an owner writes
    a record only after it has committed the previous one.

    Args:
        known_committed: Whether the first record is already known to be committed.
    """

    def __init__(self, *, known_committed: bool = False) -> None:
        self._epoch = -1
        self._since: int | None = None
        """The first offset read. An unseen marker can only precede it."""
        self._next = 0
        self._known_committed = known_committed
        self._parts: list[Delivery] = []
        self._held_back: list[CommittedRecord] = []
        """Complete records that are not yet known to be committed."""

    def feed(self, delivery: Delivery) -> list[CommittedRecord]:
        """Process the next message and return the records that it proves committed."""
        if delivery.kind == MARKER:
            if self._since is None:
                self._since = 0
            self._start_epoch(delivery.offset or 0, 1)
            self._known_committed = True
            return []
        header = records.read_header(delivery)
        if self._since is None:
            self._since = delivery.offset or 0
        if header is None or header.epoch < self._epoch:
            return []
        if header.epoch > self._epoch:
            if header.epoch >= self._since:
                return []  # There is no marker at that offset, so no owner wrote this.
            self._start_epoch(header.epoch, header.number)
        elif header.number == self._next and header.part == 0:
            self._known_committed = True
        if header.number != self._next:
            return []
        self._next += 1
        return self._add_part(header, delivery)

    def _start_epoch(self, epoch: int, number: int) -> None:
        self._epoch = epoch
        self._next = number
        self._parts = []
        self._held_back = []

    def _add_part(self, header: PartHeader, delivery: Delivery) -> list[CommittedRecord]:
        if header.part == len(self._parts):  # Otherwise reading began within this record.
            self._parts.append(delivery)
        if not header.more:
            if self._parts and header.part == len(self._parts) - 1:
                self._held_back.append(_assemble(header, self._parts))
            self._parts = []
        if not self._known_committed:
            return []
        committed = self._held_back
        self._held_back = []
        return committed


def _assemble(last: PartHeader, parts: list[Delivery]) -> CommittedRecord:
    offsets = [part.offset or 0 for part in parts]
    body = b"".join(part.body for part in parts)
    return CommittedRecord(offsets[0], offsets[-1], last.epoch, last.number, body)


@asynccontextmanager
async def _read_range(
    connection: Connection, stream: str, since: int, until: int, tail: Sequence[Delivery]
) -> AsyncIterator[AsyncIterator[Delivery]]:
    """Provide a range of messages, from `tail` if that reaches back far enough."""

    async def from_tail() -> AsyncIterator[Delivery]:
        for delivery in tail:
            if since <= (delivery.offset or 0) < until:
                yield delivery
                await asyncio.sleep(0)

    if tail and (tail[0].offset or 0) <= since:
        yield from_tail()
    else:
        async with streams.read_range(connection, stream, since, until) as deliveries:
            yield deliveries


async def find_last_record(
    connection: Connection, stream: str, until: int, tail: Sequence[Delivery] = ()
) -> CommittedRecord | None:
    """Return the last committed record before offset `until`, searching in doubling windows.

    `tail` holds the consecutive messages up to `until` that have already been read, if any.
    """
    window = FIRST_WINDOW
    while True:
        since = max(0, until - window)
        fence = FencingFilter()
        last = None
        async with _read_range(connection, stream, since, until, tail) as deliveries:
            async for delivery in deliveries:
                for record in fence.feed(delivery):
                    last = record
        if last is not None or since == 0:
            return last
        window *= 2


class RestoredState(NamedTuple):
    """A shard's complete state as one record, and the position from which to continue."""

    record: Record
    checkpoint: Checkpoint
    policies: dict[str, Policy]
    """The policies that later records may use without including them, by digest."""


async def restore(
    connection: Connection,
    stream: str,
    last: CommittedRecord,
    loaded: Policies,
    tail: Sequence[Delivery] = (),
) -> RestoredState:
    """Rebuild a shard's state as of the record `last`. `tail` is as for `find_last_record`.

    Raises:
        JournalError: If a required record is unreadable or was removed by retention.
    """
    try:
        with garbage_collector.paused():
            return await _restore(connection, stream, last, loaded, tail)
    except SnapshotError as error:
        raise JournalError(
            f"the journal {stream} cannot be read: {error}{RECOVERY_HINT}"
        ) from error
    except (LookupError, ValueError, TypeError) as error:
        detail = f"a record is malformed ({type(error).__name__}: {error})"
        raise JournalError(
            f"the journal {stream} cannot be read: {detail}{RECOVERY_HINT}"
        ) from error


async def _restore(
    connection: Connection,
    stream: str,
    last: CommittedRecord,
    loaded: Policies,
    tail: Sequence[Delivery],
) -> RestoredState:
    builder = _StateBuilder()
    newest = records.parse_lazily(last.body)
    since = newest.fields["restore_offset"]
    if since is not None and since < last.first:
        fence = FencingFilter(known_committed=True)
        async with _read_range(connection, stream, since, last.first, tail) as deliveries:
            oldest = None
            async for delivery in deliveries:
                if oldest is None:
                    oldest = delivery.offset
                for record in fence.feed(delivery):
                    builder.merge(record.first, records.parse_lazily(record.body))
        if oldest != since:
            raise JournalError(
                f"the journal {stream} needs records from offset {since}, but starts at {oldest}:"
                " its retention is too small. Its open turns cannot be recovered;"
                f" {RECREATE_HINT}"
            )
    builder.merge(last.first, newest)
    policies = records.load_policies(builder.policies, loaded)
    state = await builder.build(policies)
    return RestoredState(state, builder.checkpoint, policies)


class _StateBuilder:
    """Merges consecutive records, decoding only the latest version of each seat and table."""

    def __init__(self) -> None:
        self.checkpoint = Checkpoint()
        self._seats: dict[SeatKey, bytes] = {}
        self._tables: dict[str, bytes] = {}
        self._metadata: dict[str, Any] = {}
        self.policies: dict[str, Any] = {}
        self._outbox: deque[OutboxEntry] = deque()
        self._dedup_keys: list[str] = []
        self._last: dict[str, Any] = {}

    def merge(self, offset: int, record: LazyRecord) -> None:
        """Merge the record at `offset`."""
        data = record.fields
        removed = [(table_id, number) for table_id, number in data["removed_seats"]]
        self._seats.update(record.seats)
        self._tables.update(record.tables)
        for seat in removed:
            self._seats.pop(seat, None)
        for table in data["removed_tables"]:
            self._tables.pop(table, None)
        self.policies.update(data["policies"])

        outbox = [records.load_outbox_entry(entry) for entry in data["outbox"]]
        self._outbox.extend(outbox)
        while self._outbox and self._outbox[0].number <= data["sent_through"]:
            self._outbox.popleft()

        if data["all_keys"]:
            self._dedup_keys = []
        # Skip the changes to metadata before its first full copy, which includes them.
        if data["all_keys"] or self._metadata:
            snapshots.merge_metadata(self._metadata, data["metadata"])
        self._dedup_keys += data["dedup_keys"]
        del self._dedup_keys[: -data["dedup_window"]]

        self.checkpoint.register(
            offset,
            record.size,
            [*removed, *data["removed_tables"]],
            outbox[-1].number if outbox else 0,
            data["sent_through"],
            all_keys=data["all_keys"],
        )
        self._last = data

    async def build(self, policies: dict[str, Policy]) -> Record:
        """Decode the merged state, periodically yielding to the event loop."""
        last = self._last
        seats = {}
        recordings = {}
        for count, key in enumerate(list(self._seats), 1):
            # Pop each seat's JSON, so that its memory can be reused.
            seat = pydantic_core.from_json(self._seats.pop(key))
            seats[key] = snapshots.load_seat(seat, policies)
            if recording := records.load_recording(seat, policies):
                recordings[key] = recording
            if count % YIELD_EVERY == 0:
                await asyncio.sleep(0)
        parsed = {key: pydantic_core.from_json(table) for key, table in self._tables.items()}
        tables = {key: snapshots.load_table(table) for key, table in parsed.items()}
        return Record(
            snapshots.load_metadata(self._metadata, seats, tables),
            tuple(self._outbox),
            last["sent_through"],
            tuple(self._dedup_keys),
            last["dedup_window"],
            last["last_tick"],
            last["attempts"],
            records.load_owner(last["owner"]),
            last["unfinished_tick"],
            recordings=RecorderSnapshot(recordings, records.load_hands(parsed)),
        )
