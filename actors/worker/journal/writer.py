"""Writing a shard's journal, which is also the fence between its owners.

A worker takes ownership by writing a marker, which invalidates later writes by previous owners. A
record is committed once its writer has read it back with no newer marker before it. A publisher
confirm is not enough, because the broker also confirms fenced writes. Writes are never retried.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import random
from collections import deque
from collections.abc import Callable, Coroutine
from dataclasses import replace
from enum import StrEnum
from typing import Any, NamedTuple, TypeVar
from uuid import uuid4

from actors.broker import streams
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Consumer,
    Delivery,
    Message,
    PublishResult,
    close_consumer,
)
from actors.shard.snapshots import ShardSnapshot
from actors.worker.journal import reader as reading
from actors.worker.journal import records
from actors.worker.journal.reader import JournalError
from actors.worker.journal.records import MARKER, Checkpoint, Entry, Record
from statecharts.model.seat import SnapshotError
from statecharts.policies.policy import Policies

TIMEOUT_SECONDS = 5.0
READ_AHEAD = 1000
"""How many messages the reader of the journal may hold."""
INITIALIZE_RETRY_SECONDS = 0.5
"""Seconds, about, until we try again to begin a journal that somebody else takes from us, doubled
with each: else several far from the broker, who begin at once, take it from each other for ever."""
MAX_BACKOFF_DOUBLINGS = 5
ACK_INTERVAL = 25
"""So many it holds at the most, if it is quick: there is one a second at the least, and a broker
whose `consumer_timeout` is a minute closes the connection over one that is held for longer."""

T = TypeVar("T")


class LeaseLossReason(StrEnum):
    """Why a shard is not ours any more."""

    FENCED = "fenced"
    BROKER_TIMEOUT = "broker-timeout"
    WRITE_REJECTED = "write-rejected"
    EXPIRED = "expired"


class LeaseLostError(Exception):
    """The shard is somebody else's, or may be: nothing more may be done in its name."""

    def __init__(self, loss: LeaseLossReason, told: str) -> None:
        """`told` says it in words."""
        super().__init__(told)
        self.reason = loss


class _PendingCommit(NamedTuple):
    """A record that has been written and not been read back: numbers of its first and last part."""

    first: int
    last: int
    read_back: asyncio.Future[int]


class Journal:
    """One epoch of one journal."""

    def __init__(
        self, connection: Connection, stream: str, nonce: str, timeout: float = TIMEOUT_SECONDS
    ) -> None:
        """`nonce` is unique to this epoch; `patience` (seconds) is for each answer of the broker.

        While the broker takes no messages from anybody, that does not count.
        """
        self.lost: asyncio.Future[tuple[LeaseLossReason, str]] = (
            asyncio.get_running_loop().create_future()
        )
        """Done, with the reason, when a successor's marker has been read, or nothing is taken."""
        self.epoch: int | None = None
        self._connection = connection
        self._stream = stream
        self._nonce = nonce
        self._patience = timeout
        self._reader: Consumer | None = None
        self._heard = 0
        self._released = 0
        self._opened: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._number = 0
        self._expected = 1
        self._first_at = 0
        self._pending: _PendingCommit | None = None
        self._checkpoint = Checkpoint()
        self._keys: deque[str] = deque()
        self._tasks: set[asyncio.Task[None]] = set()
        """Whatever waits for the broker."""

    # -- Opening

    async def open(self, known: Policies, *, check_writable: bool = False) -> Record:
        """Become the owner, and return all that the journal says, as one record.

        `test`: have the broker confirm a message without meaning first.  Raises JournalError for a
        journal that is missing or cannot be read, LeaseLost, ConnectionLost.
        """
        if check_writable:
            message = Message("", self._stream, b"test", kind="seatwarden.test")
            await self._wait_for(self._send(message))
        until = await self.start_epoch()
        try:
            restored = await self._restore(until, known)
        except streams.StreamTimeoutError as silent:
            raise LeaseLostError(LeaseLossReason.BROKER_TIMEOUT, str(silent)) from None
        self._checkpoint = restored.checkpoint
        self._keys.extend(restored.record.dedup_keys)
        return restored.record

    async def start_epoch(self) -> int:
        """Write the marker, and return its offset when it has been read back."""
        await self._wait_for(self._spawn(self._subscribe()))
        marker = Message(
            "", self._stream, json.dumps({"nonce": self._nonce}).encode(),
            "application/json", MARKER, {"nonce": self._nonce},
        )  # fmt: skip
        self._send(marker)
        return await self._wait_for(self._opened)

    async def _subscribe(self) -> None:
        if await self._connection.queue_stats(self._stream) is None:
            raise JournalError(
                f"the journal {self._stream} is missing; `seatwarden topology check` says more"
            )
        self._reader = await self._connection.read(
            self._stream, self._on_delivery, since="next", prefetch=READ_AHEAD
        )

    async def _restore(self, until: int, known: Policies) -> reading.RestoredState:
        last = await reading.find_last_record(self._connection, self._stream, until)
        if last is None:
            raise JournalError(
                f"the journal {self._stream} has no first record: it was deleted, or never begun;"
                " `seatwarden topology check` says more"
            )
        return await reading.restore(self._connection, self._stream, last, known)

    # -- Writing

    async def commit(self, record: Record) -> int:
        """Write a record; returns its bytes when it has been read back as counting.

        Raises LeaseLost, ConnectionLost; then it is not known whether it counts.
        """
        checkpoint = self._checkpoint
        all_keys = checkpoint.needs_all_keys
        self._keys.extend(record.dedup_keys)
        while len(self._keys) > record.dedup_window:
            self._keys.popleft()
        entries = _entries(record.changes)
        body = records.encode(
            replace(record, dedup_keys=tuple(self._keys)) if all_keys else record,
            checkpoint.restore_offset(entries, record.sent_through, all_keys=all_keys),
            all_keys=all_keys,
        )
        assert self.epoch is not None  # noqa: S101 - it has been opened
        parts = [*records.to_messages(self._stream, body, self.epoch, self._number + 1)]
        self._number += len(parts)
        read_back: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._pending = _PendingCommit(self._number - len(parts) + 1, self._number, read_back)
        for part in parts:
            self._send(part)
        await self._wait_for(read_back)
        gone = _gone(record.changes)
        checkpoint.register(
            self._first_at, entries, gone,
            record.outbox[-1].number if record.outbox else 0, record.sent_through,
            all_keys=all_keys,
        )  # fmt: skip
        await self._acknowledge_reads()
        return len(body)

    def with_checkpoint(
        self, record: Record, look_up: Callable[[list[Entry]], ShardSnapshot]
    ) -> Record:
        """Return a record that carries some of what was written longest ago, too."""
        oldest = self._checkpoint.entries_to_rewrite(_entries(record.changes))
        if not oldest:
            return record
        more, changes = look_up(oldest), record.changes
        return replace(
            record,
            changes=replace(
                changes,
                seats={**more.seats, **changes.seats},
                tables={**more.tables, **changes.tables},
            ),
        )

    async def close(self) -> None:
        """Stop reading.  What is being written may still arrive; it counts if nobody came after."""
        for task in self._tasks:
            task.cancel()
        if self._reader is not None:
            await close_consumer(self._reader)

    # -- Within

    def _on_delivery(self, delivery: Delivery) -> None:
        self._heard = delivery.tag
        offset = delivery.offset or 0
        if delivery.kind == MARKER:
            if delivery.headers.get("nonce") == self._nonce:
                self.epoch = offset
                if not self._opened.done():
                    self._opened.set_result(offset)
            elif self.epoch is not None and not self.lost.done():
                told = "another worker has taken the shard over"
                self.lost.set_result((LeaseLossReason.FENCED, told))
            return
        place = records.read_header(delivery)
        if place is None or (place.epoch, place.number) != (self.epoch, self._expected):
            return
        self._expected += 1
        if self.lost.done() or self._pending is None:
            return  # behind a successor's marker it is void
        if place.number == self._pending.first:
            self._first_at = offset
        if place.number == self._pending.last and not self._pending.read_back.done():
            self._pending.read_back.set_result(offset)

    def _send(self, message: Message) -> asyncio.Task[None]:
        return self._spawn(self._publish(message))

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # told to whoever waits for it, and a lost connection to all

    async def _publish(self, message: Message) -> None:
        answer = await self._connection.publish(message)
        if answer is not PublishResult.CONFIRMED and not self.lost.done():
            told = f"the broker does not take what goes to the journal {self._stream}"
            self.lost.set_result((LeaseLossReason.WRITE_REJECTED, told))

    async def _wait_for(self, wanted: asyncio.Future[T]) -> T:
        """Wait for something; raises LeaseLost or ConnectionLost if that is over before."""
        ends: set[asyncio.Future[Any]] = {wanted, self.lost, self._connection.lost}
        done: set[asyncio.Future[Any]] = set()
        while not done:
            done, _ = await asyncio.wait(
                ends, timeout=self._patience, return_when=asyncio.FIRST_COMPLETED
            )
            if not done and not self._connection.is_blocked:
                told = f"no answer of the broker within {self._patience:g} s"
                raise LeaseLostError(LeaseLossReason.BROKER_TIMEOUT, told)
        if self.lost.done():
            raise LeaseLostError(*self.lost.result())
        if self._connection.lost.done():
            raise ConnectionLostError(self._connection.lost.result())
        return wanted.result()

    async def _acknowledge_reads(self) -> None:
        if self._reader is not None and self._heard - self._released >= ACK_INTERVAL:
            self._released = self._heard
            await self._reader.acknowledge(self._heard, multiple=True)


def _entries(picture: ShardSnapshot) -> dict[Entry, None]:
    return dict.fromkeys([*picture.seats, *picture.tables])


def _gone(picture: ShardSnapshot) -> list[Entry]:
    return [
        *(key for key, known in picture.seats.items() if known is None),
        *(key for key, known in picture.tables.items() if known is None),
    ]


async def initialize_journal(
    connection: Connection, stream: str, first: Record, *, overwrite: bool = False
) -> None:
    """Write a journal's first record, unless it has one; raises JournalError, ConnectionLost.

    `anew`: even if it has one; what it says is forgotten.
    """
    for lost in itertools.count():
        if not overwrite and await _last_record(connection, stream) is not None:
            return
        journal = Journal(connection, stream, uuid4().hex)
        try:
            until = await journal.start_epoch()
            if overwrite or await reading.find_last_record(connection, stream, until) is None:
                await journal.commit(first)
        except LeaseLostError:  # to somebody else, who may not come to the end of it
            longest = INITIALIZE_RETRY_SECONDS * 2 ** min(lost, MAX_BACKOFF_DOUBLINGS)
            await asyncio.sleep(longest * random.uniform(0.5, 1))  # noqa: S311 - no secret
        else:
            return
        finally:
            await journal.close()


async def is_readable(connection: Connection, stream: str) -> bool:
    """Say whether a journal has a record that this program reads; raises ConnectionLost."""
    try:
        last = await _last_record(connection, stream)
        return last is not None and bool(records.parse(last.body))
    except (JournalError, SnapshotError, streams.StreamTimeoutError):
        return False


async def _last_record(connection: Connection, stream: str) -> reading.CommittedRecord | None:
    """Look for it without taking the shard from its owner."""
    try:
        until = await streams.find_end_offset(connection, stream)
    except streams.StreamMissingError as missing:
        raise JournalError(str(missing)) from None
    return await reading.find_last_record(connection, stream, until)
