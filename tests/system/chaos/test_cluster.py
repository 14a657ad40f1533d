"""One node of a three-node cluster fails."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from actors.broker.node import Installation
from tests.support.rabbitmq.cluster import Cluster, clustered
from tests.system.chaos.harness import FIRST_SHARD_QUEUE, Harness
from tests.system.chaos.plans import mixed_turns


@pytest.fixture
def cluster(installation: Installation) -> Iterator[Cluster]:
    with clustered(installation) as cluster:
        yield cluster


@pytest.fixture
async def harness(cluster: Cluster, tmp_path: Path) -> AsyncIterator[Harness]:
    """Provide a harness with one worker on each node. The backend starts on the first node."""
    async with Harness(cluster.nodes, [node.url for node in cluster.nodes], tmp_path) as harness:
        for url in harness.urls:
            await harness.start_worker(url)
        await harness.wait_for_owners()
        yield harness


async def test_queue_leader_killed(harness: Harness, cluster: Cluster) -> None:
    leader = await asyncio.to_thread(cluster.leader, FIRST_SHARD_QUEUE)
    harness.backend.play(mixed_turns(60, 4))
    await asyncio.sleep(3)
    await asyncio.to_thread(leader.kill)
    survivor = next(node for node in cluster.nodes if node is not leader)
    await harness.verify(survivor.url)


async def test_network_partition(harness: Harness, cluster: Cluster) -> None:
    await harness.open_grace_periods(reconnect_within=1)
    await asyncio.to_thread(cluster.isolate, cluster.nodes[0])
    await harness.verify(cluster.nodes[-1].url)
