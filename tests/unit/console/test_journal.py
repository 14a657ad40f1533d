"""Rebuilding a shard's state from its journal."""

import asyncio
import time
from functools import partialmethod

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport, Stream
from actors.broker.topology import AUDIT, Layout, shared_topology
from actors.broker.transport import Message, Queue, StreamPosition, Topology
from actors.console.projections import journal
from actors.console.projections.journal import JournalFollower, ShardState
from actors.console.projections.reader import read_stream
from actors.worker.journal import records
from tests.support.broker import FaultyBroker
from tests.support.clients import until
from tests.support.workers import JOURNAL, WorkerHarness, settle

OFFSET_OF = Stream.offset_of


async def load(harness: WorkerHarness) -> JournalFollower:
    connection = await MemoryTransport(harness.broker).connect()
    follower = JournalFollower(Layout(1), 0, harness.policies, harness.clock)
    async with asyncio.timeout(30), asyncio.TaskGroup() as tasks:
        task = tasks.create_task(follower.run(connection))
        while not follower.is_loaded:
            await settle()
        await settle()
        task.cancel()
    await connection.close()
    return follower


async def play_turns(harness: WorkerHarness) -> None:
    for number in range(12):
        await harness.start_turn(
            f"u{number}", f"t{number}/1", player_id=f"p{number}", connected=False
        )
        await harness.advance(3)
        if number % 3 == 0:
            acted = {"hand_id": "h1", "turn_id": f"u{number}"}
            await harness.publish("turn.acted", acted, subject=f"t{number}/1")


def seek(stream: Stream, position: StreamPosition, last: int) -> int:
    return OFFSET_OF(stream, last if position == "last" else position)


async def test_state_is_independent_of_the_starting_offset(
    harness: WorkerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    await play_turns(harness)
    expected = (await load(harness)).state
    assert expected is not None
    counts = {state: len(seats) for state, seats in expected.by_state.items()}
    assert counts == dict(harness.worker.leases[0].seats)
    assert len(expected.tables) == 12
    end = len(harness.broker.messages(JOURNAL))
    for offset in (0, 1, end // 2, end - 2, end - 1):
        # RabbitMQ's `last` is the start of a chunk, which can hold any number of messages.
        monkeypatch.setattr(Stream, "offset_of", partialmethod(seek, last=offset))
        actual = (await load(harness)).state
        assert actual is not None
        assert (actual.by_state, actual.tables) == (expected.by_state, expected.tables)


async def test_only_what_a_restore_needs_is_read(
    harness: WorkerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    await play_turns(harness)
    await harness.stop()
    applied: list[object] = []
    monkeypatch.setattr(ShardState, "apply", lambda _, record: applied.append(record))
    state = (await load(harness)).state
    assert state is not None
    assert len(state.tables) == 12
    assert len(applied) <= 1


async def test_truncated_journal_is_reported(harness: WorkerHarness) -> None:
    await play_turns(harness)
    other = WorkerHarness()
    small = FaultyBroker(harness.clock)
    connection = await MemoryTransport(small).connect()
    newest = harness.broker.messages(JOURNAL)[-4:]
    max_bytes = sum(len(item.body) for item in newest)
    stream = Queue(JOURNAL, "stream", max_bytes=max_bytes)
    await connection.declare(Topology(queues=(stream,)))
    for message in harness.broker.messages(JOURNAL):
        await connection.publish(message)
    other.broker = small
    follower = await load(other)
    assert follower.state is None
    assert "retention" in (follower.error or "")


async def test_removed_seats_and_tables_are_dropped(harness: WorkerHarness) -> None:
    await play_turns(harness)
    state = (await load(harness)).state
    assert state is not None
    record = records.parse(harness.broker.messages(JOURNAL)[-1].body)
    state.apply({**record, "removed_seats": [["t1", 1], ["x", 9]], "removed_tables": ["t1", "x"]})
    assert sum(map(len, state.by_state.values())) == len(state.tables) == 11


async def test_process_stall_is_not_mistaken_for_the_end_of_a_stream() -> None:
    connection = await MemoryTransport(MemoryBroker()).connect()
    await connection.declare(shared_topology())
    async with read_stream(connection, AUDIT, "first") as reader:
        asyncio.get_running_loop().call_soon(time.sleep, 0.2)
        publishing = asyncio.create_task(connection.publish(Message("", AUDIT, b"one")))
        delivery = await reader.next(0.1)
        assert delivery is not None
        assert delivery.body == b"one"
        await publishing
        assert await reader.next(0.1) is None
    await connection.close()


async def test_silently_dropped_reader_misses_no_record(
    harness: WorkerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "RESUBSCRIBE_SECONDS", 0.1)
    await harness.advance(2)
    connection = await MemoryTransport(harness.broker).connect()
    follower = JournalFollower(Layout(1), 0, harness.policies, harness.clock)
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(follower.run(connection))
        await until(lambda: follower.state and harness.broker.channels[connection])
        for channel in harness.broker.channels[connection]:
            channel.deliver = lambda _: None
        await play_turns(harness)
        await until(lambda: follower.state and len(follower.state.tables) == 12)
        task.cancel()
    await connection.close()
