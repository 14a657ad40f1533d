"""Writing a shard's journal, which is also the fence between its owners.

A worker takes ownership by writing a marker, which invalidates later writes by previous owners. A
record is committed once its writer has read it back with no newer marker before it. A publisher
confirm is not enough, because the broker also confirms fenced writes. Writes are never retried.
"""

import asyncio
import json
import sys
from collections import deque
from collections.abc import Collection, Coroutine
from contextlib import suppress
from dataclasses import replace
from enum import StrEnum
from typing import Any, NamedTuple

from actors.broker import streams
from actors.broker.topology import journal_stream
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Consumer,
    Delivery,
    Message,
    PublishResult,
    Topology,
    UnavailableError,
    close_consumer,
)
from actors.shard.snapshots import Key, ShardSnapshot
from actors.worker.journal import reader, records
from actors.worker.journal.records import MARKER, Checkpoint, Record
from statecharts.model.seat import SnapshotError
from statecharts.policies.policy import Policies, Policy

TIMEOUT_SECONDS = 5.0
ELECTION_SECONDS = 120.0
"""How long to wait for a confirm or a subscription, which need the stream to have a leader.

With RabbitMQ's default timeouts, replacing a silent leader takes about 80 s. Giving up sooner would
not help, since no worker can write meanwhile, and the shard would then have to be restored.
"""
READ_AHEAD = 1000
"""The prefetch count of the consumer that reads records back."""
MAX_TAIL_BYTES = 32 << 20
ACK_INTERVAL = 25
"""Acknowledge after this many messages, to stay within the broker's `consumer_timeout`.

An owner writes at least one record per second.
"""


class LeaseLossReason(StrEnum):
    """Why a lease ended without a handover. The values are metric labels."""

    FENCED = "fenced"
    """Another worker started a newer epoch."""
    BROKER_TIMEOUT = "broker-timeout"
    WRITE_REJECTED = "write-rejected"
    EXPIRED = "expired"
    """Nothing was committed for `lease_seconds`."""
    CONNECTION = "connection"
    JOURNAL = "journal"
    """The journal is unreadable."""
    BROKER = "broker"
    """Any other broker error."""
    INTERNAL_ERROR = "internal-error"


class LeaseLostError(Exception):
    """Another worker may own the shard, so this worker must stop processing it."""

    def __init__(self, reason: LeaseLossReason, detail: str) -> None:
        super().__init__(detail)
        self.reason = reason


class _PendingCommit(NamedTuple):
    """A record that has not been read back yet, with the sequence numbers of its parts."""

    first: int
    last: int
    read_back: asyncio.Future[int]


class Journal:
    """Writes one epoch of a journal.

    Args:
        connection: The broker connection.
        stream: The name of the journal stream.
        nonce: A unique value that identifies this epoch's marker.
        timeout: Seconds to wait for a confirmed record to be read back. No timeout applies while
            the broker blocks the connection.
        restore_offset: The previous owner's `restore_offset`, if known. It only speeds up the
            restore, by letting `open` start to read earlier.
    """

    def __init__(
        self,
        connection: Connection,
        stream: str,
        nonce: str,
        timeout: float = TIMEOUT_SECONDS,
        restore_offset: int | None = None,
    ) -> None:
        self.lost: asyncio.Future[tuple[LeaseLossReason, str]] = (
            asyncio.get_running_loop().create_future()
        )
        """Resolves with a reason and details when this epoch is fenced or a write is rejected."""
        self.epoch: int | None = None
        self.restore_offset = restore_offset
        """The offset at which a restore must start, as of the last commit."""
        self._connection = connection
        self._stream = stream
        self._nonce = nonce
        self._timeout = timeout
        self._consumer: Consumer | None = None
        self._last_tag = 0
        self._acknowledged_tag = 0
        self._opened: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._number = 0
        self._expected_number = 1
        self._record_offset = 0
        self._pending: _PendingCommit | None = None
        self._checkpoint = Checkpoint()
        self._dedup_keys: deque[str] = deque()
        self._previous: ShardSnapshot | None = None
        self._policies: dict[str, tuple[Policy, int]] = {}
        """The policies that a restore would find, with the offset of their last use, by digest."""
        self._tasks: set[asyncio.Task[None]] = set()
        """Broker requests in progress."""

    @property
    def is_waiting(self) -> bool:
        """Whether the broker has yet to confirm a write."""
        return bool(self._tasks)

    # -- Opening

    async def open(self, policies: Policies, *, check_writable: bool = False) -> Record:
        """Fence the previous owner and return the shard's complete state as one record.

        A journal that is missing or has no record gives an empty shard.

        Args:
            policies: The loaded policies. An open turn's policy is read from the journal if it is
                not among them.
            check_writable: Wait for a test message to be confirmed first, so that a worker with an
                unreliable connection does not fence a healthy owner.

        Raises:
            JournalError: If the journal is unreadable.
            NoReplicaError: If it cannot be read through this node.
            LeaseLostError: If this epoch is fenced, or a request is rejected or times out.
            ConnectionLostError: If the connection closes.
        """
        if check_writable:
            await self._wait_for(self._send_test(), ELECTION_SECONDS)
        # Read the old records while the epoch is being started. Each of the two needs a
        # subscription to the stream, and while a broker node is down, each subscription takes
        # seconds.
        expected = self.restore_offset
        reading = asyncio.create_task(self._read_tail())
        try:
            until = await self._start_epoch()
            tail = []
            if expected is not None and expected < until:
                tail = await reading
            restored = await self._restore(until, policies, tail)
        except streams.StreamTimeoutError as error:
            raise LeaseLostError(LeaseLossReason.BROKER_TIMEOUT, str(error)) from None
        finally:
            reading.cancel()
            await asyncio.gather(reading, return_exceptions=True)
        self._checkpoint = restored.checkpoint
        self._dedup_keys.extend(restored.record.dedup_keys)
        self._previous = restored.record.changes
        for digest, policy in records.policies_in_use(restored.record).items():
            self._policies[digest] = policy, until
        return restored.record

    async def _start_epoch(self) -> int:
        """Write the marker, and return its offset when it has been read back."""
        subscribing = self._spawn(self._subscribe())
        await self._wait_for(subscribing, ELECTION_SECONDS)
        headers = {"nonce": self._nonce}
        body = json.dumps(headers).encode()
        marker = Message("", self._stream, body, "application/json", MARKER, headers)
        return await self._write([marker], self._opened)

    async def _subscribe(self) -> None:
        if not await streams.exists(self._connection, self._stream):
            await self._connection.declare(Topology(queues=(journal_stream(self._stream),)))
        # The first write can be as slow as subscribing, so send a test message meanwhile.
        self._send_test()
        self._consumer = await self._connection.consume(
            self._stream, self._on_delivery, since="next", prefetch=READ_AHEAD
        )

    async def _read_tail(self) -> list[Delivery]:
        """Return the messages that the restore is likely to need, or an empty list.

        They start a little before `restore_offset`, and end at this epoch's marker. The list is
        empty if that offset is unknown, the read times out, or the messages exceed
        `MAX_TAIL_BYTES`.
        """
        if self.restore_offset is None or not await streams.exists(self._connection, self._stream):
            return []
        since = max(0, self.restore_offset - reader.FIRST_WINDOW)
        tail: list[Delivery] = []
        size = 0
        async with streams.read_range(self._connection, self._stream, since, sys.maxsize) as read:
            with suppress(streams.StreamTimeoutError):
                async for delivery in read:
                    if delivery.kind == MARKER and delivery.headers.get("nonce") == self._nonce:
                        return tail
                    size += len(delivery.body)
                    if size > MAX_TAIL_BYTES:
                        break
                    tail.append(delivery)
        return []

    async def _restore(
        self, until: int, policies: Policies, tail: list[Delivery]
    ) -> reader.RestoredState:
        last = await reader.find_last_record(self._connection, self._stream, until, tail)
        if last is None:
            return reader.RestoredState(Record(ShardSnapshot({}, {})), Checkpoint(), {})
        return await reader.restore(self._connection, self._stream, last, policies, tail)

    # -- Writing

    async def commit(self, record: Record) -> int:
        """Write a record, wait until it is read back, and return its size in bytes.

        After an exception, the record may or may not be committed.

        Raises:
            LeaseLostError: If this epoch is fenced, or the write is rejected or times out.
            ConnectionLostError: If the connection closes.
        """
        checkpoint = self._checkpoint
        all_keys = checkpoint.needs_all_keys
        self._dedup_keys.extend(record.dedup_keys)
        while len(self._dedup_keys) > record.dedup_window:
            self._dedup_keys.popleft()
        entries = _entries(record.changes)
        since = checkpoint.restore_offset(entries, record.sent_through, all_keys=all_keys)
        in_use = records.policies_in_use(record)

        if all_keys:
            record = replace(record, dedup_keys=tuple(self._dedup_keys))
            retained = self._retain_policies(since)
            encoded = records.encode(record, since, retained | in_use)
        else:
            new = {digest: in_use[digest] for digest in in_use if digest not in self._policies}
            encoded = records.encode(record, since, new, self._previous)
        await self._write_record(encoded.body)

        self._previous = record.changes
        self.restore_offset = self._record_offset if since is None else since
        for digest, policy in in_use.items():
            self._policies[digest] = policy, self._record_offset
        removed = [key for key, entry in entries.items() if entry is None]
        last_message = record.outbox[-1].number if record.outbox else 0
        checkpoint.register(
            self._record_offset,
            encoded.size,
            removed,
            last_message,
            record.sent_through,
            all_keys=all_keys,
        )
        await self._acknowledge_reads()
        return len(encoded.body)

    async def _write_record(self, body: bytes) -> None:
        """Send an encoded record in parts, and wait until the last has been read back."""
        assert self.epoch is not None  # noqa: S101 - set by _start_epoch
        first = self._number + 1
        parts = list(records.to_messages(self._stream, body, self.epoch, first))
        self._number += len(parts)
        read_back: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._pending = _PendingCommit(first, self._number, read_back)
        await self._write(parts, read_back)

    def _retain_policies(self, since: int | None) -> dict[str, Policy]:
        """Forget the policies that no record from offset `since` uses, and return the others."""
        self._policies = {
            digest: (policy, offset)
            for digest, (policy, offset) in self._policies.items()
            if since is not None and offset >= since
        }
        return {digest: policy for digest, (policy, _) in self._policies.items()}

    def entries_to_rewrite(self, changed: Collection[Key]) -> list[Key]:
        """Return the least recently written entries, which the next record should also include."""
        return self._checkpoint.entries_to_rewrite(changed)

    async def close(self) -> None:
        """Stop reading. A write in flight still commits if it precedes the next marker."""
        for task in self._tasks:
            task.cancel()
        if self._consumer is not None:
            await close_consumer(self._consumer)

    # -- Broker I/O

    def _on_delivery(self, delivery: Delivery) -> None:
        self._last_tag = delivery.tag
        offset = delivery.offset or 0
        if delivery.kind == MARKER:
            if delivery.headers.get("nonce") == self._nonce:
                self.epoch = offset
                if not self._opened.done():
                    self._opened.set_result(offset)
            elif self.epoch is not None and not self.lost.done():
                detail = "another worker has taken the shard over"
                self.lost.set_result((LeaseLossReason.FENCED, detail))
            return
        header = records.read_header(delivery)
        if header is None or (header.epoch, header.number) != (self.epoch, self._expected_number):
            return
        self._expected_number += 1
        if self.lost.done() or self._pending is None:
            return  # Records after a successor's marker are invalid.
        if header.number == self._pending.first:
            self._record_offset = offset
        if header.number == self._pending.last and not self._pending.read_back.done():
            self._pending.read_back.set_result(offset)

    def _send(self, message: Message) -> asyncio.Task[None]:
        return self._spawn(self._publish(message))

    def _send_test(self) -> asyncio.Task[None]:
        return self._send(Message("", self._stream, b"test", kind="seatwarden.test"))

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # Mark it as retrieved. `_wait_for` reports failures.

    async def _publish(self, message: Message) -> None:
        result = await self._connection.publish(message)
        if result is not PublishResult.CONFIRMED and not self.lost.done():
            detail = f"the broker rejected a write to the journal {self._stream}"
            self.lost.set_result((LeaseLossReason.WRITE_REJECTED, detail))

    async def _write(self, messages: list[Message], read_back: asyncio.Future[int]) -> int:
        """Send messages and wait for `read_back`, whose timeout starts at the last confirm."""
        confirms = [self._send(message) for message in messages]
        await self._wait([confirms[-1], read_back], ELECTION_SECONDS)
        return await self._wait_for(read_back, self._timeout)

    async def _wait_for[T](self, future: asyncio.Future[T], seconds: float) -> T:
        await self._wait([future], seconds)
        return future.result()

    async def _wait(self, outcomes: list[asyncio.Future[Any]], seconds: float) -> None:
        """Wait for any of the outcomes, unless the lease or the connection is lost first."""
        futures = {*outcomes, self.lost, self._connection.lost}
        while not any(each.done() for each in futures):
            done, _ = await asyncio.wait(
                futures, timeout=seconds, return_when=asyncio.FIRST_COMPLETED
            )
            if not done and not self._connection.is_blocked:
                detail = f"the broker did not respond within {seconds:g} s"
                raise LeaseLostError(LeaseLossReason.BROKER_TIMEOUT, detail)
        if self.lost.done():
            raise LeaseLostError(*self.lost.result())
        if self._connection.lost.done():
            raise ConnectionLostError(self._connection.lost.result())

    async def _acknowledge_reads(self) -> None:
        if self._consumer is not None and self._last_tag - self._acknowledged_tag >= ACK_INTERVAL:
            self._acknowledged_tag = self._last_tag
            await self._consumer.acknowledge(self._last_tag, multiple=True)


def _entries(snapshot: ShardSnapshot) -> dict[Key, object]:
    return {**snapshot.seats, **snapshot.tables}  # type: ignore[dict-item] # keys are invariant


async def is_readable(connection: Connection, stream: str) -> bool:
    """Return whether this release can read a journal's last record, or the journal has no record.

    This writes no epoch marker, so it does not fence the owner.

    Raises:
        ConnectionLostError: If the connection closes.
    """
    try:
        until = await streams.find_end_offset(connection, stream)
        last = await reader.find_last_record(connection, stream, until)
        if last is not None:
            records.parse(last.body)
    except SnapshotError, streams.StreamMissingError, UnavailableError:
        return False
    return True
