"""A worker that cannot read the heartbeat stream forgets no gateway, and reports the failure."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

import pytest

from actors.admin.doctor import check_workers
from actors.admin.findings import CheckContext, Level
from actors.admin.integration import check_integration
from actors.broker.memory import MemoryConnection, MemoryConsumer, MemoryTransport
from actors.broker.slots import BROADCAST_KEY, HEARTBEAT_KEY
from actors.broker.topology import HEARTBEATS, is_probe
from actors.broker.transport import ConnectionLostError, Delivery
from actors.worker import health
from actors.worker.options import Options
from statecharts.base.time import SECOND
from tests.simulation.loop import SimLoop
from tests.support.workers import WorkerHarness, running_worker, settle

GATEWAY = "/gateways/a"
SOURCE = {"source": GATEWAY}
TTL = {"ttl_seconds": 2.5}
FAULTS = ["delivers nothing", "refuses readers", "drops each reader after one probe"]


class World:
    """A worker, and a gateway with one player. The broker confirms all of its heartbeats."""

    harness: WorkerHarness

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.fault: str | None = None
        self.is_gateway_alive = True
        consume = MemoryConnection.consume

        async def consume_with_fault(
            connection: MemoryConnection, name: str, deliver: Callable[[Delivery], None], **how: Any
        ) -> MemoryConsumer:
            if name != HEARTBEATS:
                return await consume(connection, name, deliver, **how)
            if self.fault == "refuses readers":
                raise ConnectionLostError("INTERNAL_ERROR")
            probes = 0

            def deliver_unless_lost(delivery: Delivery) -> None:
                nonlocal probes
                probes += is_probe(delivery)
                is_first = is_probe(delivery) and probes == 1
                if self.fault is None or (is_first and self.fault != "delivers nothing"):
                    deliver(delivery)

            return await consume(connection, name, deliver_unless_lost, **how)

        monkeypatch.setattr(MemoryConnection, "consume", consume_with_fault)

    def play(self, script: Callable[[], Awaitable[None]]) -> None:
        """Run a script on an event loop with virtual time, on which the worker's probes run."""

        async def run() -> None:
            # The lease runs in virtual time too, so it can have its shipped length.
            async with running_worker(Options()) as self.harness:
                await self.heartbeat(BROADCAST_KEY)
                await self.connect("s1")
                await script()

        loop = partial(SimLoop, random.Random(0), fifo=True, max_steps=10**8)
        with asyncio.Runner(loop_factory=loop) as runner:
            runner.run(run())

    async def heartbeat(self, key: str) -> None:
        await self.harness.publish("gateway.heartbeat", TTL, key=key, attributes=SOURCE)

    async def connect(self, session_id: str) -> None:
        data = {"player_id": "p1", "session_id": session_id}
        await self.harness.publish("player.connected", data, attributes=SOURCE)

    async def wait(self, seconds: int, fault: str | None = None) -> None:
        self.fault = fault
        for _ in range(seconds):
            self.harness.clock.advance(SECOND)
            await asyncio.sleep(1)
            if self.is_gateway_alive:
                await self.heartbeat(HEARTBEAT_KEY)
            await settle()

    @property
    def is_gateway_known(self) -> bool:
        [lease] = self.harness.worker.leases
        return bool(lease._processor.shard.gateways.snapshot())  # noqa: SLF001

    async def is_reported(self) -> bool:
        """Return whether `doctor` and the metric report it. Neither may blame the gateway."""
        harness = self.harness
        context = CheckContext(harness.options, harness.policies, harness.clock)
        connection = await MemoryTransport(harness.broker).connect()
        findings = await check_workers(connection, context)
        findings += await check_integration(connection, context)
        errors = [each.message for each in findings if each.level is Level.ERROR]
        sample = health._collect(harness.worker).get_sample_value  # noqa: SLF001 - no sockets
        assert [error for error in errors if HEARTBEATS not in error] == []
        assert sample("seatwarden_heartbeats_unreadable") == len(errors)
        assert not sample("seatwarden_sessions_without_heartbeats", {"gateway": GATEWAY})
        return bool(errors)


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> World:
    return World(monkeypatch)


@pytest.mark.parametrize("fault", FAULTS)
def test_player_is_connected_after_the_repair(world: World, fault: str) -> None:
    async def script() -> None:
        await world.wait(320, fault)
        await world.wait(10)
        await world.harness.start_turn()
        await world.wait(60)
        [decision] = world.harness.payloads("decision.made")
        assert (decision["rule"], decision["connected"]) == ("turn-timeout", True)

    world.play(script)


def test_restarting_the_worker_forgets_no_gateway(world: World) -> None:
    async def script() -> None:
        for _ in range(18):
            await world.harness.kill()
            world.harness.start()
            await world.wait(20, "delivers nothing")
        assert world.is_gateway_known

    world.play(script)


def test_crashed_gateway_is_forgotten_five_minutes_after_the_repair(world: World) -> None:
    async def script() -> None:
        world.is_gateway_alive = False
        await world.wait(290)
        await world.wait(20, "delivers nothing")
        await world.wait(295)
        known = [world.is_gateway_known]
        await world.wait(15)
        assert [*known, world.is_gateway_known] == [True, False]

    world.play(script)


@pytest.mark.parametrize("fault", FAULTS)
def test_failure_is_reported_until_the_repair(world: World, fault: str) -> None:
    async def script() -> None:
        await world.wait(10)
        assert not await world.is_reported()
        await world.wait(10, fault)
        await world.connect("s2")
        await world.wait(40, fault)
        assert await world.is_reported()
        await world.wait(10)
        assert not await world.is_reported()

    world.play(script)
