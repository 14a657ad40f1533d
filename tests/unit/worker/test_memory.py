"""A worker frees a shard however it loses it, although it rarely collects garbage by itself."""

import asyncio
import gc
import weakref
from collections.abc import Awaitable, Callable
from unittest import mock

import pytest

from actors.broker.memory import MemoryTransport
from actors.broker.transport import Message
from actors.worker.garbage_collector import garbage_collector
from actors.worker.journal.records import MARKER
from actors.worker.options import Options
from tests.support.clients import until
from tests.support.workers import JOURNAL, QUEUE, WorkerHarness, running_worker

Loss = Callable[[WorkerHarness], Awaitable[None]]


async def expire(harness: WorkerHarness) -> None:
    await until(lambda: not harness.worker.leases)  # No tick is due while the clock stands still.


async def fence(harness: WorkerHarness) -> None:
    connection = await MemoryTransport(harness.broker).connect()
    await connection.publish(Message("", JOURNAL, b"", kind=MARKER))
    await connection.close()


async def release(harness: WorkerHarness) -> None:
    harness.worker.supervisors[0].release()


async def cut_connection(harness: WorkerHarness) -> None:
    for connection, channels in list(harness.broker.channels.items()):
        if any(channel.store.properties.name == JOURNAL for channel in channels):
            harness.broker.cut(connection, "closed by the test")


async def fail(harness: WorkerHarness) -> None:
    harness.worker.leases[0]._heartbeats = None  # type: ignore[assignment] # noqa: SLF001
    await harness.start_turn("u2", "t2/1")


def watch_shard(harness: WorkerHarness) -> weakref.ref[object]:
    """Return a weak reference to the shard, once it is as old as in a room that has played."""
    gc.collect()
    [lease] = harness.worker.leases
    return weakref.ref(lease._processor.shard)  # noqa: SLF001


def options_for(lose: Loss) -> Options:
    return Options(lease_seconds=1 if lose is expire else 600)


@pytest.mark.parametrize("lose", [expire, fence, release, cut_connection, fail])
async def test_shard_that_moves_to_another_worker_is_freed(lose: Loss) -> None:
    garbage_collector.tune()
    async with running_worker(options_for(lose)) as harness:
        await harness.start_turn()
        shard = watch_shard(harness)
        successor = await MemoryTransport(harness.broker).connect()
        await successor.consume(QUEUE, lambda _: None, prefetch=0)
        await lose(harness)
        await until(lambda: shard() is None)


@pytest.mark.parametrize("lose", [expire, fence, release, cut_connection])
async def test_lost_shard_is_freed_before_it_is_restored(lose: Loss) -> None:
    garbage_collector.tune()
    async with running_worker(options_for(lose)) as harness:
        await harness.start_turn()
        for _ in range(3):
            shard = watch_shard(harness)
            lease = weakref.ref(harness.worker.leases[0])
            await lose(harness)
            async with asyncio.timeout(60):
                while harness.worker.leases in ([], [lease()]):  # noqa: ASYNC110
                    await asyncio.sleep(0.01)
            assert shard() is None


async def test_shards_that_are_released_together_are_freed_by_one_collection() -> None:
    garbage_collector.tune()
    async with running_worker(shards=8) as harness:
        gc.collect()
        leases = weakref.WeakSet(harness.worker.leases)
        with mock.patch("gc.collect", wraps=gc.collect) as collect:
            for supervisor in harness.worker.supervisors:
                supervisor.release()
            await until(lambda: not leases and len(harness.worker.leases) == 8)
        assert collect.call_count == 1


async def test_shard_is_freed_while_the_broker_is_down() -> None:
    garbage_collector.tune()
    async with running_worker() as harness:
        await harness.start_turn()
        shard = watch_shard(harness)
        harness.broker.stop()
        await until(lambda: shard() is None)
