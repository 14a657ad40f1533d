"""Resharding and shard ownership on the in-memory broker."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest
import structlog
from structlog.testing import LogCapture

from actors import policy as policies
from actors.admin import resharding
from actors.admin.owners import read_ownership
from actors.admin.resharding import Resharder, ReshardError
from actors.broker.memory import MemoryConnection, MemoryTransport
from actors.broker.topology import Layout
from actors.worker import layout
from tests.support.workers import WorkerHarness, running_worker, settle, turn_started


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resharding, "WATCH_SECONDS", 0.1)
    monkeypatch.setattr(resharding, "POLL_SECONDS", 0.05)
    monkeypatch.setattr(resharding, "QUIET_SECONDS", 0.05)


def make_resharder(harness: WorkerHarness) -> Resharder:
    return Resharder(
        MemoryTransport(harness.broker),
        policies.load_bundled(),
        harness.clock,
        harness.options,
        harness.log,
    )


async def test_open_turns_and_queued_events_are_preserved() -> None:
    async with running_worker() as harness:
        await harness.start_turn("u1")
        await harness.publish("player.disconnected", {"player_id": "p1", "session_id": "s1"})
        await harness.advance(1)
        await harness.stop()
        await harness.start_turn("u2", player_id="p2", subject="t2/5")
        new = await make_resharder(harness).run(5)
        assert new == Layout(2, 5)
        harness.restart()
        await harness.worker.ready.wait()
        await harness.advance(60)
        assert sorted(turn for turn, *_ in harness.decisions()) == ["u1", "u2"]
        assert harness.payloads("event.refused") == []


async def test_late_shared_batch_is_moved_once_in_order(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Resharder, "_drain", AsyncMock())
    first, second, other = turn_started("u1"), turn_started("u2"), turn_started("u3", "t5/1")
    async with running_worker(shards=5) as harness:
        await harness.stop()
        await harness.publish_raw(first, "55.engine")
        await harness.publish_raw(b"[%b,%b]" % (second, other), "32-63.engine")
        new = await make_resharder(harness).run(1)
        moved = [message.body.strip(b"[]") for message in harness.broker.messages(new.queue(0))]
        assert moved == [other, first, second]


async def test_repeated_resharding_decides_a_turn_once() -> None:
    async with running_worker() as harness:
        await harness.start_turn("u1")
        await harness.stop()
        for shards in (7, 2, 2, 1):
            await make_resharder(harness).run(shards)
        harness.restart()
        await harness.worker.ready.wait()
        await harness.advance(60)
        assert [turn for turn, *_ in harness.decisions()] == ["u1"]


@pytest.mark.parametrize(("refusals", "reported"), [(2, []), (100, [Layout(1, 1).queue(0)])])
async def test_old_queue_is_reported_only_if_it_stays_in_use(
    monkeypatch: pytest.MonkeyPatch, refusals: int, reported: list[str]
) -> None:
    delete = AsyncMock(side_effect=[False] * refusals + [True])
    monkeypatch.setattr(MemoryConnection, "delete", delete)
    async with running_worker() as harness:
        await harness.stop()
        harness.log = structlog.wrap_logger(None, processors=[log := LogCapture()])
        assert await make_resharder(harness).run(2) == Layout(2, 2)
    errors = [entry for entry in log.entries if entry["event"] == "old_queue_not_deleted"]
    assert [entry["queue"] for entry in errors] == reported


async def test_running_worker_prevents_resharding() -> None:
    async with running_worker() as harness:
        await harness.advance(1)
        with pytest.raises(ReshardError, match="1 worker running"):
            await make_resharder(harness).run(3)
        connection = await MemoryTransport(harness.broker).connect()
        assert await layout.find(connection) == Layout(1, 1)
        await connection.close()


async def test_active_publisher_prevents_resharding() -> None:
    async with running_worker() as harness:
        await harness.stop()

        async def keep_publishing() -> None:
            for number in range(50):
                await harness.start_turn(f"u{number}")
                await asyncio.sleep(0.01)

        publishing = asyncio.create_task(keep_publishing())
        with pytest.raises(ReshardError, match="events are arriving"):
            await make_resharder(harness).run(3)
        await publishing


async def test_read_ownership() -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.advance(2)
        connection = await MemoryTransport(harness.broker).connect()
        ownership = await read_ownership(connection, Layout(1, 1))
        await settle()
        assert ownership.workers == 1
        [status] = ownership.shards
        assert status.owner is not None
        assert status.owner.worker == "worker"
        assert (status.slots, status.backlog) == ("0-255", 0)
        lag = status.lag(harness.clock.now())
        assert lag is not None
        assert lag <= 1.1
        await connection.close()
