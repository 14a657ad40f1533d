"""The journal: committing, fencing and restoring.

A marker is the journal message with which a new owner starts an epoch and fences earlier owners.
"""

import asyncio
import gc
import random
from collections.abc import Iterable
from compression import zstd
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from actors import policy as policies
from actors.broker import streams
from actors.broker.memory import MemoryTransport
from actors.broker.transport import Connection, Delivery, Message, PublishResult, Queue, Topology
from actors.shard.gateways import Gateway
from actors.shard.snapshots import Key, SeatKey, ShardSnapshot, SnapshotEntry
from actors.worker.deduplication import Deduplicator, dedup_key
from actors.worker.garbage_collector import garbage_collector
from actors.worker.journal import (
    Journal,
    JournalError,
    LeaseLostError,
    OutboxEntry,
    Record,
    reader,
    records,
)
from actors.worker.journal.reader import FencingFilter
from actors.worker.journal.records import MARKER, RECORD
from statecharts.model.seat import Seat
from statecharts.model.table import Table
from tests.support.broker import FaultyBroker

STREAM = "journal"
POLICIES = policies.load_bundled()
EMPTY = Record(ShardSnapshot({}, {}))


async def connect(broker: FaultyBroker | None = None) -> tuple[FaultyBroker, Connection]:
    broker = broker or FaultyBroker()
    connection = await MemoryTransport(broker).connect()
    await connection.declare(Topology(queues=(Queue(STREAM, "stream"),)))
    return broker, connection


def snapshot(
    seats: Iterable[tuple[str, int, int]], removed: Iterable[SeatKey] = ()
) -> ShardSnapshot:
    """Build a snapshot from (table, seat number, seq) tuples and the keys of removed seats."""
    entries: dict[SeatKey, SnapshotEntry[Seat] | None] = {
        (table, number): SnapshotEntry(Seat(table, number, seq=seq), seq)
        for table, number, seq in seats
    }
    return ShardSnapshot(
        {**entries, **dict.fromkeys(removed)},
        {table: SnapshotEntry(Table((seq,)), seq) for table, _, seq in seats},
    )


class FakeShard:
    """Holds the state that a restore is expected to produce."""

    def __init__(self) -> None:
        self.seats: dict[SeatKey, SnapshotEntry[Seat] | None] = {}
        self.tables: dict[str, SnapshotEntry[Table] | None] = {}

    def apply(self, changes: ShardSnapshot) -> None:
        for key, entry in changes.seats.items():
            if entry is None:
                self.seats.pop(key, None)
            else:
                self.seats[key] = entry
        self.tables.update(changes.tables)

    def entries(self, keys: Iterable[Key]) -> ShardSnapshot:
        return ShardSnapshot(
            {key: self.seats.get(key) for key in keys if isinstance(key, tuple)},
            {key: self.tables.get(key) for key in keys if isinstance(key, str)},
        )


async def test_next_owner_restores_committed_state() -> None:
    _, connection = await connect()
    first = Journal(connection, STREAM, "first")
    await first.open(POLICIES)
    outgoing = OutboxEntry(1, Message("x", "k", b"\xff\x00{", headers={"n": 1, "s": "t"}, id="i"))
    record = Record(
        replace(snapshot([("t", 1, 5)]), outages=((1, 2),), watermark=9),
        (outgoing,), 0, ("a", "b"), 10, 8, {"c": 2},
    )  # fmt: skip
    await first.commit(record)
    second = Journal(connection, STREAM, "second")
    restored = await second.open(POLICIES)
    assert restored.changes == record.changes
    assert (restored.outbox, restored.dedup_keys, restored.attempts) == (
        (outgoing,),
        ("a", "b"),
        {"c": 2},
    )
    assert (restored.last_tick, restored.dedup_window) == (8, 10)


async def test_only_changed_gateways_are_written() -> None:
    _, connection = await connect()
    gateways = tuple(Gateway(f"/g{number}", f"{number**9}", 1, 1, 2, 3) for number in range(100))
    journal = Journal(connection, STREAM, "first")
    await journal.open(POLICIES)
    full_size = await journal.commit(Record(ShardSnapshot({}, {}, gateways=gateways)))
    gateways = (structs.replace(gateways[0], expires_at=4), *gateways[1:])
    assert await journal.commit(Record(ShardSnapshot({}, {}, gateways=gateways))) < full_size / 5
    for owner in ("second", "third"):
        journal = Journal(connection, STREAM, owner)
        assert (await journal.open(POLICIES)).changes.gateways == gateways
        gateways = gateways[1:]
        await journal.commit(Record(ShardSnapshot({}, {}, gateways=gateways)))


async def test_newer_marker_fences_previous_owner() -> None:
    broker, connection = await connect()
    first, second = Journal(connection, STREAM, "first"), Journal(connection, STREAM, "second")
    await first.open(POLICIES)
    await first.commit(Record(snapshot([("t", 1, 1)])))
    await second.open(POLICIES)
    written = len(broker.messages(STREAM))
    with pytest.raises(LeaseLostError):
        await first.commit(Record(snapshot([("t", 1, 2)])))
    # The broker confirms a fenced owner's late write, but a restore must ignore it.
    assert first.epoch is not None
    body = records.encode(Record(snapshot([("t", 1, 3)])), None, {}).body
    for message in records.to_messages(STREAM, body, first.epoch, 2):
        await connection.publish(message)
    assert len(broker.messages(STREAM)) > written
    third = Journal(connection, STREAM, "third")
    restored = await third.open(POLICIES)
    [entry] = restored.changes.seats.values()
    assert entry is not None
    assert entry.value.seq == 1


async def test_confirm_is_not_a_commit() -> None:
    broker, connection = await connect()
    journal = Journal(connection, STREAM, "one")
    await journal.open(POLICIES)
    other = await MemoryTransport(broker).connect()
    marker = Message("", STREAM, b"", kind=MARKER, headers={"nonce": "another"})
    publishing = asyncio.ensure_future(other.publish(marker))
    with pytest.raises(LeaseLostError):
        await journal.commit(Record(snapshot([("t", 1, 1)])))
    await publishing


@pytest.mark.parametrize(
    ("result", "reason"),
    [(PublishResult.CONFIRMED, "broker-timeout"), (PublishResult.NACKED, "write-rejected")],
)
async def test_record_without_its_last_part_is_not_committed(result, reason, monkeypatch) -> None:
    async def lose_last_part(message):
        return await publish(message) if message.headers["more"] else result

    _, connection = await connect()
    journal = Journal(connection, STREAM, "one")
    await journal.open(POLICIES)
    publish = connection.publish
    monkeypatch.setattr(connection, "publish", lose_last_part)
    monkeypatch.setattr(journal, "_timeout", 0.1)
    monkeypatch.setattr(records, "MAX_PART_BYTES", 40)
    with pytest.raises(LeaseLostError) as caught:
        await journal.commit(Record(snapshot([("t", 1, 1)])))
    assert caught.value.reason == reason


def test_owner_with_a_smaller_prefetch_recognizes_all_redeliveries() -> None:
    deliveries = [Delivery(tag, "x", "k", b"%d" % tag, redelivered=True) for tag in range(5)]
    keys = tuple(dedup_key(delivery) for delivery in deliveries)
    deduplicator = Deduplicator(replace(EMPTY, dedup_keys=keys, dedup_window=5), prefetch=2)
    assert not any(deduplicator.register(delivery) for delivery in deliveries)
    assert deduplicator.window == 5  # The next owner may get the same redeliveries.


@pytest.mark.parametrize("size", [10, 2 * records.MAX_PART_BYTES, 3 * records.MAX_PART_BYTES])
async def test_record_of_any_size_is_restored(size: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(records, "MAX_EXPANDED_BYTES", 3 * records.MAX_PART_BYTES)
    _, connection = await connect()
    journal = Journal(connection, STREAM, "one")
    await journal.open(POLICIES)
    outgoing = OutboxEntry(1, Message("x", "k", random.Random(1).randbytes(size)))
    await journal.commit(Record(snapshot([]), (outgoing,)))
    await journal.commit(Record(snapshot([("t", 1, 1)])))
    restored = await Journal(connection, STREAM, "two").open(POLICIES)
    assert restored.outbox == (outgoing,)
    assert list(restored.changes.seats) == [("t", 1)]


async def test_missing_or_empty_journal_gives_an_empty_shard() -> None:
    connection = await MemoryTransport(FaultyBroker()).connect()
    for owner in ("one", "two"):
        assert await Journal(connection, STREAM, owner).open(POLICIES) == EMPTY


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"[99]", "version 99"),
        (b'{"version": 6}', "version"),
        (b"\xff", "corrupt"),
        (b"[]", "cannot be read"),
        (b"[%d]" % records.VERSION, "1 fields"),
        (records.encode(EMPTY, None, {}).body[:-1], "corrupt"),
        (b"\x28\xb5\x2f\xfd\xa0\xff\xff\xff\x7f", "may expand"),
        (
            zstd.compress(b"[]", options={zstd.CompressionParameter.content_size_flag: 0}),
            "may expand",
        ),
    ],
)
async def test_unreadable_record_is_an_error(body: bytes, message: str) -> None:
    _, connection = await connect()
    journal = Journal(connection, STREAM, "one")
    await journal.open(POLICIES)
    assert journal.epoch is not None
    headers = {"epoch": journal.epoch, "number": 1, "part": 0, "more": 0}
    await connection.publish(Message("", STREAM, body, kind=RECORD, headers=headers))
    with pytest.raises(JournalError, match=message):
        await Journal(connection, STREAM, "two").open(POLICIES)


async def test_truncated_journal_is_an_error() -> None:
    broker = FaultyBroker()
    connection = await MemoryTransport(broker).connect()
    small = Queue(STREAM, "stream", max_bytes=2000)
    await connection.declare(Topology(queues=(small,)))
    journal = Journal(connection, STREAM, "one")
    await journal.open(POLICIES)
    await journal.commit(Record(snapshot([(f"t{n}", 1, 1) for n in range(50)])))
    for number in range(30):  # Without `entries_to_rewrite`, old entries are never rewritten.
        await journal.commit(Record(snapshot([(f"u{number}", 1, 1)])))
    with pytest.raises(JournalError, match="retention is too small"):
        await Journal(connection, STREAM, "two").open(POLICIES)


CHANGES = st.lists(
    st.lists(st.tuples(st.sampled_from("abcdefgh"), st.integers(1, 4), st.booleans()), max_size=5),
    max_size=120,
)


@given(CHANGES, st.integers(0, 2**32))
def test_restore_is_complete_and_bounded(
    batches: list[list[tuple[str, int, bool]]], seed: int
) -> None:
    asyncio.run(check_restore(batches, random.Random(seed)))


async def check_restore(batches: list[list[tuple[str, int, bool]]], rng: random.Random) -> None:
    """Commit batches with random changes of owner, then verify the restored state."""
    _, connection = await connect()
    shard, keys, last_number, sent = FakeShard(), [""], 0, 0
    journal = Journal(connection, STREAM, "0")
    await journal.open(POLICIES)
    for number, batch in enumerate(batches, 1):
        updated = {(table, seat) for table, seat, is_removed in batch if not is_removed}
        removed = {(table, seat) for table, seat, is_removed in batch if is_removed} - updated
        changes = snapshot([(table, seat, number) for table, seat in sorted(updated)], removed)
        shard.apply(changes)
        outbox = tuple(
            OutboxEntry(last_number + index, Message("x", "k", b""))
            for index in range(1, len(batch) + 1)
        )
        last_number += len(batch)
        sent = rng.randint(sent, last_number)
        keys.append(f"k{number}")
        changed: list[Key] = [*changes.seats, *changes.tables]
        written = shard.entries([*journal.entries_to_rewrite(changed), *changed])
        await journal.commit(Record(written, outbox, sent, (keys[-1],), 20, number))
        if rng.random() < 0.1:
            await journal.close()
            journal = Journal(connection, STREAM, f"{number}")
            await journal.open(POLICIES)
    restored = await Journal(connection, STREAM, "last").open(POLICIES)
    assert restored.changes.seats == shard.seats
    assert restored.changes.tables == shard.tables
    if batches:
        assert list(restored.dedup_keys) == keys[1:][-20:]
        assert [entry.number for entry in restored.outbox] == list(range(sent + 1, last_number + 1))
        last = await reader.find_last_record(
            connection, STREAM, await streams.find_end_offset(connection, STREAM)
        )
        assert last is not None
        since = records.parse(last.body)["restore_offset"]
        entries = len(shard.seats) + len(shard.tables)
        assert since is None or last.first - since <= 256 + entries + 2 * len(batches) or sent == 0


# -- The fencing rule


def stream(*items: str | tuple[int, int, int, int]) -> list[Delivery]:
    """Build a stream from message types and (epoch, number, part, more) record headers."""
    deliveries = []
    for offset, item in enumerate(items):
        if isinstance(item, str):
            deliveries.append(Delivery(offset + 1, "", STREAM, b"", kind=item, offset=offset))
            continue
        headers = dict(zip(("epoch", "number", "part", "more"), item, strict=True))
        deliveries.append(
            Delivery(offset + 1, "", STREAM, b"", kind=RECORD, headers=headers, offset=offset)
        )
    return deliveries


def committed_offsets(deliveries: list[Delivery], *, known_committed: bool) -> list[int]:
    fence = FencingFilter(known_committed=known_committed)
    return [record.last for delivery in deliveries for record in fence.feed(delivery)]


def test_only_consecutive_parts_of_newest_epoch_are_committed() -> None:
    deliveries = stream(
        MARKER, (0, 1, 0, 0), (0, 3, 0, 0), "seatwarden.end-marker", (0, 2, 0, 0),
        MARKER, (0, 3, 0, 0), (5, 1, 0, 0), (0, 4, 0, 0), (5, 2, 0, 0),
    )  # fmt: skip
    assert committed_offsets(deliveries, known_committed=True) == [1, 4, 7, 9]


def test_fenced_record_with_the_expected_number_is_not_committed() -> None:
    deliveries = stream(MARKER, (0, 1, 0, 0), MARKER, (2, 1, 0, 0), (0, 2, 0, 0), (2, 2, 0, 0))
    assert committed_offsets(deliveries, known_committed=True) == [1, 3, 5]


def test_partial_read_holds_record_until_next_begins() -> None:
    whole = stream(MARKER, (0, 1, 0, 0), (0, 2, 0, 0), (0, 3, 0, 0))
    assert committed_offsets(whole[1:], known_committed=False) == [1, 2, 3]
    assert committed_offsets(whole[3:], known_committed=False) == [], (
        "an unread marker may precede it"
    )
    assert committed_offsets(whole[3:], known_committed=True) == [3]


def test_parts_of_one_record_do_not_prove_its_commit() -> None:
    fenced = stream(MARKER, MARKER, (0, 8, 0, 1), (0, 9, 1, 1), (0, 10, 2, 0))
    assert committed_offsets(fenced, known_committed=True) == []
    assert committed_offsets(fenced[2:], known_committed=False) == []


def test_partly_read_record_is_skipped() -> None:
    deliveries = stream(MARKER, (0, 1, 0, 1), (0, 2, 1, 0), (0, 3, 0, 0), (0, 4, 0, 0))
    assert committed_offsets(deliveries[2:], known_committed=False) == [3, 4]


def test_incomplete_record_is_not_committed() -> None:
    deliveries = stream(MARKER, (0, 1, 0, 0), (0, 2, 0, 1), MARKER, (3, 1, 0, 0))
    assert committed_offsets(deliveries, known_committed=True) == [1, 4]


def test_garbage_collection_resumes_after_last_pause() -> None:
    first, second = garbage_collector.paused(), garbage_collector.paused()
    with first:
        second.__enter__()
    assert not gc.isenabled()
    second.__exit__(None, None, None)
    assert gc.isenabled()
