"""The broker, the network or all workers become unavailable."""

import asyncio
import json
import os
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Literal

import aio_pika
import pytest

from actors.broker.node import is_open
from actors.broker.transport import parse_version
from statecharts.base.time import SECOND, from_rfc3339
from tests.support.rabbitmq.nodes import Node
from tests.support.rabbitmq.proxy import Proxy
from tests.system.chaos.backend import now
from tests.system.chaos.harness import FIRST_SHARD_QUEUE, TIMEOUT_SECONDS, Harness
from tests.system.chaos.plans import mixed_turns

OUTAGE_SECONDS = 40 if os.environ.get("SEATWARDEN_TEST_LONG") == "1" else 8
RECOVERY_TIME = 3 * SECOND  # the default of `outage_threshold_seconds`


@pytest.fixture
async def own_harness(own_node: Node, tmp_path: Path) -> AsyncIterator[Harness]:
    """Provide a harness with two workers, on a node that the test may stop."""
    async with Harness([own_node], [own_node.url], tmp_path) as harness:
        await harness.start_worker()
        await harness.start_worker()
        yield harness


def url_through(proxy: Proxy, harness: Harness) -> str:
    return harness.urls[0].replace(f":{harness.node.port}/", f":{proxy.port}/")


async def verify_deadlines_moved(harness: Harness, start: int, end: int) -> None:
    """Assert that only players who never reconnected were decided, and only after the recovery."""
    verdict = await harness.verify()
    assert verdict.moved
    for turn in harness.backend.turns.values():
        for decision in turn.decisions:
            deadline = from_rfc3339(json.loads(decision.body)["data"]["deadline"])
            if deadline > start:  # on a slow machine, some expire before the outage
                assert deadline >= end + RECOVERY_TIME, turn
                assert turn.plan.kind == "stays disconnected", turn


@pytest.mark.parametrize("shut_down", [Node.stop, Node.kill])
async def test_broker_restart(own_harness: Harness, shut_down: Callable[[Node], None]) -> None:
    own_harness.backend.play(mixed_turns(60, 4))
    await asyncio.sleep(3)
    await asyncio.to_thread(shut_down, own_harness.node)
    await asyncio.to_thread(own_harness.node.start)
    await own_harness.verify()
    await own_harness.wait_for_owners()


@pytest.mark.smoke
async def test_players_reconnect_while_the_broker_is_down(own_harness: Harness) -> None:
    await own_harness.open_grace_periods(reconnect_within=OUTAGE_SECONDS)
    start = now()
    await asyncio.to_thread(own_harness.node.kill)
    await asyncio.sleep(OUTAGE_SECONDS)
    end = now()
    own_harness.node.launch()
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while not is_open(own_harness.node.port):
            end = now()
            await asyncio.sleep(0.05)
    await verify_deadlines_moved(own_harness, start, end)


async def test_players_reconnect_while_all_workers_are_down(harness: Harness) -> None:
    workers = [await harness.start_worker(), await harness.start_worker()]
    await harness.open_grace_periods(reconnect_within=OUTAGE_SECONDS)
    start = now()
    for worker in workers:
        worker.kill()
    await asyncio.sleep(OUTAGE_SECONDS)
    for worker in workers:
        worker.start()
    await verify_deadlines_moved(harness, start, now())


async def test_players_reconnect_while_publishers_are_blocked(harness: Harness) -> None:
    await harness.start_worker()
    await harness.start_worker()
    await harness.open_grace_periods(reconnect_within=OUTAGE_SECONDS)
    start = now()
    with harness.node.alarm():
        await asyncio.sleep(OUTAGE_SECONDS)
        end = now()
    await verify_deadlines_moved(harness, start, end)


@pytest.mark.parametrize(("resource", "seconds"), [("memory", 2), ("disk", 10)])
async def test_resource_alarm(
    harness: Harness, resource: Literal["memory", "disk"], seconds: int
) -> None:
    await harness.start_worker()
    await harness.start_worker()
    harness.backend.play(mixed_turns(60, 4))
    await asyncio.sleep(3)
    with harness.node.alarm(resource):
        await asyncio.sleep(seconds)
    await harness.verify()


@pytest.mark.smoke
async def test_repeated_connection_resets(harness: Harness) -> None:
    async with Proxy(harness.node.port) as proxy:
        await harness.start_worker(url_through(proxy, harness))
        harness.backend.play(mixed_turns(60, 5))
        for _ in range(4):
            await asyncio.sleep(1.5)
            proxy.cut()
        await harness.verify()


async def test_half_open_connection(harness: Harness) -> None:
    async with Proxy(harness.node.port) as proxy:
        unreachable = await harness.start_worker(url_through(proxy, harness))
        await harness.wait_for_owners()
        standby = await harness.start_worker()
        harness.backend.play(mixed_turns(60, 3))
        await asyncio.sleep(3)
        proxy.blackhole()
        await harness.wait_for_owners(standby)
        await unreachable.wait_for("connection_lost")
        await proxy.restore()
        await harness.verify()


async def test_shard_queue_deleted(harness: Harness) -> None:
    await harness.start_worker()
    await harness.start_worker()
    # Delete it while no events are in flight, because the contents of a deleted queue are lost.
    await harness.open_grace_periods(reconnect_within=0.9)
    async with await aio_pika.connect(harness.urls[0]) as connection:
        channel = await connection.channel()
        await channel.queue_delete(FIRST_SHARD_QUEUE)
    await harness.verify()
    await harness.wait_for_owners()


async def test_repeated_consumer_timeouts(harness: Harness) -> None:
    # So short that even a healthy worker's journal reader exceeds it.
    with harness.node.consumer_timeout(2):
        workers = [await harness.start_worker(), await harness.start_worker()]
        harness.backend.play(mixed_turns(60, 3))
        await harness.verify()
    if parse_version(harness.node.version) < (4, 3):  # Later, streams have no consumer timeout.
        losses = [line for worker in workers for line in worker.logged("connection_lost")]
        assert any("timed out" in line["reason"] for line in losses)
