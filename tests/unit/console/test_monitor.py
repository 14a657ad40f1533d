"""Following the service through failovers, new shards and broker failures."""

import asyncio
import gc
import json
import weakref
from typing import Any
from unittest.mock import AsyncMock

import pytest

from actors.admin import topology
from actors.broker.memory import MemoryConnection, MemoryTransport
from actors.broker.topology import Layout, is_stream
from actors.broker.transport import (
    AuthenticationError,
    Connection,
    ConnectionLostError,
    Consumer,
    Message,
    TransportError,
    VhostAccessError,
)
from actors.console import views
from actors.console.projections import monitor
from actors.console.projections.reader import StreamReader
from actors.worker.journal import records
from actors.worker.journal.records import RECORD
from statecharts.base.time import SECOND
from tests.support.console.client import Client, in_state, is_loaded, running_console
from tests.support.telemetry import counts
from tests.support.workers import JOURNAL, QUEUE, WorkerHarness, settle, yield_to_loop


async def test_connects_only_while_viewed_and_never_writes(
    harness: WorkerHarness, console: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    await harness.start_turn()
    await harness.advance(1)
    connections = list[Connection]()

    async def connect_read_only() -> Connection:
        connections.append(await MemoryTransport(harness.broker).connect())
        for method in ("publish", "declare", "delete"):
            monkeypatch.setattr(connections[-1], method, None)
        consume = connections[-1].consume

        async def consume_stream(name: str, *arguments: Any, **how: Any) -> Consumer:
            assert is_stream(name)
            return await consume(name, *arguments, **how)

        monkeypatch.setattr(connections[-1], "consume", consume_stream)
        return connections[-1]

    assert console.monitor.workers is None
    monkeypatch.setattr(console.monitor.transport, "connect", connect_read_only)
    monkeypatch.setattr(monitor, "KEEP_ALIVE_SECONDS", 0.3)
    for _ in range(2):
        await console.wait_for(in_state("acting"))
        await asyncio.wait_for(connections[-1].lost, 30)
        await settle()
        assert console.monitor.journals == []


async def test_seats_remain_visible_after_failover(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("actors.worker.rebalancer.REBALANCE_SECONDS", 0.02)
    harness = WorkerHarness(shards=2)
    await harness.connect_backend()
    stop = asyncio.Event()
    workers = {name: harness.create_worker(name) for name in ("a", "b")}
    running = {name: asyncio.create_task(worker.run(stop)) for name, worker in workers.items()}
    async with running_console(harness) as console:
        await console.wait_for(
            lambda view: (
                is_loaded(view) and {item["owner"] for item in view["shards"]} == {"a", "b"}
            )
        )
        for table in ("t1", "t2", "t3", "t4"):
            await harness.start_turn(f"u-{table}", f"{table}/1", connected=False)
        await harness.advance(21)
        data = await console.wait_for(
            lambda view: in_state("buffer", 4)(view) and view["workers"] == 2
        )
        assert {item["shard"] for item in data["seats"]} == {0, 1}
        assert {item["owner"] for item in data["shards"]} == {"a", "b"}
        running["a"].cancel()
        await asyncio.gather(running["a"], return_exceptions=True)
        await harness.advance(4)
        data = await console.wait_for(in_state("disconnection_grace", 4))
        assert {item["owner"] for item in data["shards"]} == {"b"}
        await harness.advance(20)
        await console.wait_for(
            lambda view: in_state("auto_action", 4)(view) and view["workers"] == 1
        )
        assert len(harness.decisions()) == 4
        for worker in workers.values():
            assert "expired" not in counts(worker.metrics.leases_lost)
        stop.set()
        await running["b"]


async def test_fenced_records_are_ignored(harness: WorkerHarness, console: Client) -> None:
    await harness.start_turn()
    await harness.advance(2)
    await console.wait_for(in_state("acting"))
    connection = await MemoryTransport(harness.broker).connect()
    written = [item for item in harness.broker.messages(JOURNAL) if item.kind == RECORD]
    last = [item for item in written if records.parse(item.body)["seats"]][-1]
    forged = records.parse(last.body)
    forged["seats"] = [[[*seat[:2], "buffer", *seat[3:]], *rest] for seat, *rest in forged["seats"]]
    number = int(last.headers["number"]) + 100
    headers = {**last.headers, "number": number}
    body = json.dumps([*forged.values()]).encode()
    await connection.publish(Message("", JOURNAL, body, kind=RECORD, headers=headers))
    harness.broker.force_failover(QUEUE)
    await harness.start_turn("u2", "t2/1")
    await harness.advance(3)
    data = await console.wait_for(in_state("acting", 2))
    assert data["states"]["buffer"] == 0
    await connection.close()


async def test_follows_recreated_shards(harness: WorkerHarness, console: Client) -> None:
    await harness.start_turn()
    await harness.advance(1)
    await console.wait_for(in_state("acting"))
    await harness.stop()
    connection = await MemoryTransport(harness.broker).connect()
    await topology.recreate(connection, Layout(5), harness.options.audit)
    harness.restart()
    await harness.worker.ready.wait()
    await harness.start_turn("u2", "t2/5")
    await harness.advance(2)
    data = await console.wait_for(
        lambda view: is_loaded(view) and len(view["shards"]) == 5 and view["states"]["acting"]
    )
    assert data["states"]["acting"] == 1
    assert {item["owner"] for item in data["shards"]} == {"worker"}


async def test_unreadable_journal_affects_only_its_shard() -> None:
    harness = WorkerHarness(shards=2)
    await harness.connect_backend()
    harness.start()
    await harness.worker.ready.wait()
    stream = Layout(2).journal(0)
    async with running_console(harness) as console:
        await harness.start_turn("u1", "t1/1")
        await harness.start_turn("u2", "t2/1")
        await harness.start_turn("u3", "t4/1")
        await harness.advance(1)
        await console.wait_for(in_state("acting", 3))
        connection = await MemoryTransport(harness.broker).connect()
        await connection.publish(Message("", stream, b"", kind="seatwarden.marker"))
        headers = {
            "epoch": len(harness.broker.messages(stream)) - 1,
            "number": 1,
            "part": 0,
            "more": 0,
        }
        body = b"[99]"
        await connection.publish(Message("", stream, body, kind=RECORD, headers=headers))
        data = await console.wait_for(lambda view: view["shards"][0]["error"])
        assert "version 99" in data["shards"][0]["error"]
        assert len(data["errors"]) == 1
        assert data["shards"][1]["error"] is None
        assert data["states"]["acting"] >= 1
        await connection.close()
    await harness.kill()


async def test_missing_journal_is_reported(harness: WorkerHarness) -> None:
    await harness.advance(1)
    await harness.stop()
    harness.broker.delete(JOURNAL)
    async with running_console(harness) as console:
        data = await console.wait_for(lambda view: view["shards"] and view["shards"][0]["error"])
        assert JOURNAL in data["errors"][0]
        assert (await console.get("/api/overview")).status == 200
    harness.mark_stopped()


async def test_missing_layout_is_reported() -> None:
    harness = WorkerHarness()
    async with running_console(harness) as console:
        data = await console.wait_for(lambda view: view["errors"])
        assert "layout" in data["errors"][0]
        assert not data["broker_unreachable"]
        assert data["seats"] == []


@pytest.mark.parametrize(
    ("operation", "error"),
    [
        ("queue_stats", TransportError("ACCESS_REFUSED - access to queue refused")),
        ("consume", ConnectionLostError("ACCESS_REFUSED - read access to queue refused")),
        ("connect", VhostAccessError("access to the virtual host was refused")),
        ("connect", AuthenticationError("wrong user name or password")),
    ],
)
async def test_refused_access_is_not_an_unreachable_broker(
    harness: WorkerHarness,
    console: Client,
    monkeypatch: pytest.MonkeyPatch,
    operation: str,
    error: TransportError,
) -> None:
    await harness.start_turn()
    await harness.advance(1)
    await console.wait_for(in_state("acting"))
    await harness.stop()
    with monkeypatch.context() as patch:
        target = MemoryTransport if operation == "connect" else MemoryConnection
        patch.setattr(target, operation, AsyncMock(side_effect=error))
        for connection in harness.broker.connections:
            await connection.close()
        data = await console.wait_for(lambda view: str(error) in " ".join(view["errors"]))
        assert not data["broker_unreachable"]
        assert data["states"]["acting"] == 0, "old data would not be marked as stale"
        if operation != "consume":  # An empty queue is not read.
            response = await console.get("/api/dead-letters")
            assert response.json["error"]["code"] == "access-refused"
    harness.restart()
    await harness.worker.ready.wait()


async def test_keeps_its_data_until_the_broker_returns(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.start_turn()
    await harness.advance(1)
    await console.wait_for(in_state("acting"))
    harness.broker.stop()
    data = await console.wait_for(lambda view: view["broker_unreachable"])
    assert "2026-03-01T12:00:01" in data["errors"][0]
    assert data["states"]["acting"] == 1
    harness.broker.start()
    await harness.worker.ready.wait()
    await harness.advance(1)
    await console.wait_for(in_state("acting"))


async def test_reconnect_frees_the_previous_state(harness: WorkerHarness, console: Client) -> None:
    await harness.start_turn()
    await harness.advance(1)
    await console.wait_for(in_state("acting"))
    for _ in range(3):
        gc.collect()  # The state is now as old as that of a console that has been open for long.
        previous = weakref.ref(console.monitor.shard_states[0])
        harness.drop_worker_connection("closed by the test")
        while console.monitor.shard_states in ([], [previous()]):
            await harness.advance(0.1)
            await asyncio.sleep(0.01)
        assert previous() is None


async def test_shows_the_last_state_without_workers(harness: WorkerHarness) -> None:
    await harness.start_turn()
    await harness.advance(3)
    await harness.stop()
    harness.clock.advance(3_600_000_000)
    async with running_console(harness) as console:
        data = await console.wait_for(
            lambda view: view["states"]["acting"] == 1 and view["workers"] == 0
            and not view["loading"]
        )  # fmt: skip
        [shard] = data["shards"]
        assert (shard["owner"], data["workers"]) == ("worker", 0)
        assert shard["lag_seconds"] > 3_500
    harness.restart()
    await harness.worker.ready.wait()


async def test_read_lag_is_not_attributed_to_the_worker(
    harness: WorkerHarness, console: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    await console.wait_for(is_loaded)
    monkeypatch.setattr(StreamReader, "backlog_seconds", 7.0)
    console.monitor.shard_states[0].last_tick = harness.clock.now() - 9 * SECOND
    overview = views.overview(console.monitor)
    assert (overview["read_lag_seconds"], overview["shards"][0]["lag_seconds"]) == (7, 2)


@pytest.mark.parametrize("iterations", range(16))
async def test_monitor_that_is_cancelled_as_its_connection_fails_stops(
    harness: WorkerHarness, iterations: int
) -> None:
    others = set(harness.broker.connections)
    transport = MemoryTransport(harness.broker)
    service = monitor.Monitor(transport, None, harness.policies, harness.clock, harness.log)
    running = asyncio.create_task(service.run())
    service.keep_alive()
    await settle()

    (connection,) = set(harness.broker.connections) - others
    harness.broker.cut(connection, "lost")
    await yield_to_loop(iterations)
    running.cancel()
    await settle()
    assert running.cancelled()
