"""Workers while the broker recovers from the loss of a node."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import msgspec
import pytest

from actors.broker.memory import MemoryConsumer, MemoryTransport
from actors.broker.topology import ROSTER, WORKERS, is_stream
from actors.broker.transport import (
    Delivery,
    Message,
    PublishResult,
    StreamPosition,
    Topology,
    UnavailableError,
)
from actors.worker.options import Options
from actors.worker.rebalancer import REQUEST_CHECKS
from actors.worker.roster import WorkerReport
from actors.worker.supervisor import OwnershipState
from tests.support.broker import FaultyConnection
from tests.support.clients import until
from tests.support.telemetry import counts
from tests.support.workers import JOURNAL, QUEUE, WorkerHarness, running_worker

INTERVAL = 0.05
"""Replaces the intervals of heartbeats, rebalancing and topology checks."""


class Faults:
    """What a cluster that has lost a node does to every connection."""

    def __init__(self) -> None:
        self.streams_have_leaders = asyncio.Event()
        self.streams_have_leaders.set()
        self.subscribe_seconds = 0.0
        self.can_bind = True
        self.failed_binds = 0
        self.journal_subscriptions: list[StreamPosition] = []


@pytest.fixture(autouse=True)
def faults(monkeypatch: pytest.MonkeyPatch) -> Faults:
    faults = Faults()

    class SlowConnection(FaultyConnection):
        async def publish(self, message: Message) -> PublishResult:
            if is_stream(message.routing_key):
                await faults.streams_have_leaders.wait()
            return await super().publish(message)

        async def consume(
            self,
            queue: str,
            deliver: Callable[[Delivery], None],
            *,
            prefetch: int,
            since: StreamPosition | None = None,
        ) -> MemoryConsumer:
            if queue == JOURNAL and since is not None:
                faults.journal_subscriptions.append(since)
            if since is not None:
                await asyncio.sleep(faults.subscribe_seconds)
            return await super().consume(queue, deliver, since=since, prefetch=prefetch)

        async def declare(self, topology: Topology) -> None:
            if topology.bindings and not faults.can_bind:
                faults.failed_binds += 1
                raise UnavailableError("the metadata store has no leader")
            await super().declare(topology)

    monkeypatch.setattr("tests.support.broker.FaultyConnection", SlowConnection)
    monkeypatch.setattr("actors.worker.live_stream.WRITE_SECONDS", INTERVAL)
    monkeypatch.setattr("actors.worker.rebalancer.REBALANCE_SECONDS", INTERVAL)
    monkeypatch.setattr("actors.worker.topology.TOPOLOGY_CHECK_SECONDS", INTERVAL)
    return faults


@asynccontextmanager
async def other_worker(harness: WorkerHarness, *live: int) -> AsyncIterator[None]:
    """Send the heartbeats of a worker that never subscribes to a shard."""
    connection = await MemoryTransport(harness.broker).connect()
    body = msgspec.json.encode(WorkerReport("other", dict.fromkeys(live, 0)))

    async def beat() -> None:
        while True:
            await connection.publish(Message("", ROSTER, body))
            await asyncio.sleep(INTERVAL)

    task = asyncio.create_task(beat())
    yield
    task.cancel()
    await connection.close()


def restores(harness: WorkerHarness) -> float:
    return harness.worker.metrics.registry.get_sample_value("seatwarden_restore_seconds_count") or 0


async def wait_for_rebalancing() -> None:
    await asyncio.sleep(4 * REQUEST_CHECKS * INTERVAL)


async def test_lease_outlasts_a_stream_election_but_is_not_ready(faults: Faults) -> None:
    async with running_worker(Options(lease_seconds=1)) as harness:
        faults.streams_have_leaders.clear()
        await harness.start_turn()
        [supervisor] = harness.worker.supervisors
        await until(lambda: supervisor.state is OwnershipState.STALLED)
        await asyncio.sleep(1.5)
        assert [shard.state for shard in harness.worker.readiness.unready_shards] == ["stalled"]
        faults.streams_have_leaders.set()
        await harness.advance(30)
        await until(harness.worker.ready.is_set)
        assert len(harness.decisions()) == 1
        assert not any(counts(harness.worker.metrics.leases_lost).values())


async def test_slow_restore_is_not_abandoned(faults: Faults) -> None:
    async with running_worker(Options(lease_seconds=1)) as harness:
        await harness.kill()
        faults.subscribe_seconds = 1.2
        harness.start()
        await until(harness.worker.ready.is_set)
        assert not any(counts(harness.worker.metrics.leases_lost).values())


@pytest.mark.parametrize(("error", "subscriptions"), [(0, 2), (10**6, 4)], ids=["right", "wrong"])
async def test_restore_offset_from_heartbeats_saves_subscriptions(
    error: int, subscriptions: int, faults: Faults, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.advance(10)
        [lease] = harness.worker.leases
        monkeypatch.setattr(type(lease), "restore_offset", lease.restore_offset + error)
        seen = harness.broker.depth(ROSTER)
        await until(lambda: harness.broker.depth(ROSTER) > seen + 1)
        faults.journal_subscriptions.clear()
        harness.drop_worker_connection("the node is gone")
        await until(lambda: restores(harness) == 2)
        await harness.advance(20)
        assert len(faults.journal_subscriptions) == subscriptions
        assert [turn for turn, *_ in harness.decisions()] == ["u1"]


async def test_no_shard_is_released_to_a_worker_that_is_gone() -> None:
    async with running_worker(shards=4) as harness:
        ghost = await MemoryTransport(harness.broker).connect()
        await ghost.consume(WORKERS, lambda _: None, prefetch=1)
        await wait_for_rebalancing()
        assert restores(harness) == 4


async def test_no_rebalancing_until_every_shard_has_one_owner() -> None:
    async with running_worker(shards=4) as harness:
        leases = harness.worker.leases
        async with other_worker(harness, 3):
            stop_standby = harness.start_standby()
            await wait_for_rebalancing()
            assert harness.worker.leases == leases
        await until(lambda: len(harness.worker.leases) == 2)
        await stop_standby()


async def test_no_rebalancing_while_subscribing_is_slow(
    faults: Faults, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.worker.rebalancer.HANDOVER_SECONDS", INTERVAL)
    async with running_worker(shards=4) as harness:
        faults.subscribe_seconds = 2 * INTERVAL
        leases = harness.worker.leases
        stop_standby = harness.start_standby()
        await wait_for_rebalancing()
        assert harness.worker.leases == leases
        faults.subscribe_seconds = 0
        await until(lambda: len(harness.worker.leases) == 2)
        await stop_standby()


async def test_standby_is_ready_only_while_some_shard_is_live() -> None:
    async with running_worker() as harness:
        await harness.stop()
        ghost = await MemoryTransport(harness.broker).connect()
        await ghost.consume(QUEUE, lambda _: None, prefetch=0)
        harness.restart()
        worker = harness.worker
        await until(lambda: [each.state for each in worker.supervisors] == ["standby"])
        assert not worker.ready.is_set()
        async with other_worker(harness, 0):
            await until(worker.ready.is_set)
        await until(lambda: not worker.ready.is_set())


async def test_unavailable_metadata_store_does_not_disturb_a_worker(faults: Faults) -> None:
    async with running_worker() as harness:
        faults.can_bind = False
        await until(lambda: faults.failed_binds > 1)
        assert harness.worker.ready.is_set()
        assert restores(harness) == 1
