"""Creating, checking and recreating the topology."""

import asyncio

import pytest

from actors import policy as policies
from actors.admin import owners, topology
from actors.admin.doctor import check_journals, check_topology
from actors.admin.findings import CheckContext
from actors.broker.memory import MemoryConnection, MemoryTransport
from actors.broker.topology import (
    AUDIT,
    DEFAULT_RETENTION,
    ENGINE_EVENTS,
    LAYOUT,
    Layout,
    Retention,
)
from actors.broker.transport import Exchange, Message, Queue, QueueStats, Topology
from actors.worker import layout
from actors.worker.journal import Journal
from actors.worker.journal.records import RECORD
from actors.worker.options import Options
from statecharts.base.time import SECOND
from tests.support.broker import FaultyBroker
from tests.support.clients import until
from tests.support.clock import VirtualClock
from tests.support.timelines import START
from tests.support.workers import running_worker

SPEC = Options(shards=4)
POLICIES = policies.load_bundled()
NOW = START + 30 * SECOND


async def apply(connection: MemoryConnection, spec: Options = SPEC) -> list[str]:
    return await topology.apply(connection, spec)


async def check(connection: MemoryConnection, shards: int | None = None) -> list[str]:
    context = CheckContext(SPEC, POLICIES, VirtualClock(NOW), shards=shards)
    findings = await check_topology(connection, context) + await check_journals(connection, context)
    return [finding.message for finding in findings if finding.is_problem]


async def test_apply_is_idempotent(
    connection: MemoryConnection,
) -> None:
    assert await check(connection) == ["not created yet"]
    assert await apply(connection) == ["created 4 shards"]
    assert await check(connection) == []
    assert await apply(connection) == []


async def test_shard_count_mismatch_is_only_reported(connection: MemoryConnection) -> None:
    await apply(connection)
    assert await apply(connection, Options(shards=8)) == []
    [problem] = await check(connection, shards=8)
    assert "4 shards but SEATWARDEN_SHARDS is 8" in problem


async def test_apply_recreates_a_missing_queue(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    broker.delete("seatwarden.shard.2")
    differences = await check(connection)
    assert any("seatwarden.shard.2" in line and "missing" in line for line in differences)
    assert any(f"128-159 of {ENGINE_EVENTS} (and 131 more)" in line for line in differences)
    assert await apply(connection) == [
        "created seatwarden.shard.2",
        "bound the shard queues to the event exchanges",
    ]
    assert await check(connection) == []


async def test_apply_recreates_a_missing_journal(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    broker.delete("seatwarden.journal.3")
    assert await check(connection) == ["queue 'seatwarden.journal.3': missing"]
    statuses = (await owners.read_ownership(connection, Layout(4))).shards
    assert [status.error for status in statuses] == [None, None, None, "journal missing"]
    assert await apply(connection) == ["created seatwarden.journal.3"]
    assert await check(connection) == []


async def test_unreadable_journal_can_be_recreated(
    connection: MemoryConnection,
) -> None:
    await apply(connection)
    name = "seatwarden.journal.0"
    journal = Journal(connection, name, "worker")
    await journal.open(POLICIES)
    headers = {"epoch": journal.epoch or 0, "number": 1, "part": 0, "more": 0}
    await connection.publish(Message("", name, b"[99]", kind=RECORD, headers=headers))
    [problem] = await check(connection)
    assert name in problem
    assert "version 99" in problem
    assert "empties every shard" in problem
    assert "deploy/docs/runbooks.md" in problem
    [obstacle] = await topology.find_obstacles(connection, POLICIES)
    assert name in obstacle
    await journal.close()
    await topology.recreate(connection, Layout(4), DEFAULT_RETENTION)
    assert await check(connection) == []


@pytest.mark.parametrize(
    "deleted",
    [
        [LAYOUT],
        [LAYOUT, Layout(4).queue(0), Layout(4).journal(1)],
        [Layout(4).queue(2), Layout(4).journal(2)],
    ],
)
async def test_number_of_shards_survives_deletions(
    broker: FaultyBroker, connection: MemoryConnection, deleted: list[str]
) -> None:
    await apply(connection)
    for name in deleted:
        broker.delete(name)
    assert await check(connection)
    assert await layout.find_or_create(connection, 8, DEFAULT_RETENTION) == Layout(4)
    assert await check(connection) == []


@pytest.mark.parametrize("existing", [None, Layout(2)])
async def test_slow_answer_is_not_counted_as_a_shard(
    connection: MemoryConnection, existing: Layout | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    queue_stats = MemoryConnection.queue_stats

    async def answer_slowly(connection: MemoryConnection, name: str) -> QueueStats | None:
        if name in {AUDIT, Layout(8).journal(0), Layout(8).journal(2)}:
            await asyncio.sleep(0.05)
        return await queue_stats(connection, name)

    if existing:
        await apply(connection, Options(shards=existing.shards))
    monkeypatch.setattr("actors.broker.streams.LOOKUP_SECONDS", 0.01)
    monkeypatch.setattr(MemoryConnection, "queue_stats", answer_slowly)
    assert await layout.find(connection) == existing
    assert await layout.find_or_create(connection, 8, DEFAULT_RETENTION) == (existing or Layout(8))
    assert await topology.differences(connection, existing or Layout(8), DEFAULT_RETENTION) == []


async def test_check_reports_different_queue_arguments(connection: MemoryConnection) -> None:
    await connection.declare(
        Topology((Exchange(ENGINE_EVENTS),), (Queue("seatwarden.workers", max_bytes=5),))
    )
    await apply(connection)
    differences = await check(connection)
    assert [line for line in differences if "seatwarden.workers" in line]


async def test_concurrent_creation_agrees_on_one_layout(broker: FaultyBroker) -> None:
    first, second = [await MemoryTransport(broker).connect() for _ in range(2)]
    layouts = await asyncio.gather(
        layout.find_or_create(first, 4, DEFAULT_RETENTION),
        layout.find_or_create(second, 8, DEFAULT_RETENTION),
    )
    assert layouts[0] == layouts[1]
    for shard in range(layouts[0].shards):
        await Journal(first, layouts[0].journal(shard), "worker").open(POLICIES)


def test_describe() -> None:
    lines = list(topology.describe(Layout(2), Retention(365, 2), is_created=False))
    assert lines[0] == "2 shards"
    assert "quorum queue seatwarden.shard.1 (single active consumer)" in lines
    assert "stream seatwarden.audit (at most 2048 MiB, kept for 365 days)" in lines
    assert "slots 128-255 route to seatwarden.shard.1" in lines


def test_every_slot_has_one_shard() -> None:
    for shards in (1, 3, 8, 256):
        slots = [slot for shard in range(shards) for slot in Layout(shards).slots(shard)]
        assert slots == list(range(256))


async def test_workers_and_open_turns_are_obstacles_to_recreating() -> None:
    async with running_worker(shards=2) as harness:
        connection = await MemoryTransport(harness.broker).connect()
        assert await topology.find_obstacles(connection, POLICIES) == ["1 worker running"]
        await harness.start_turn()
        await harness.stop()
        assert await topology.find_obstacles(connection, POLICIES) == ["1 turn open"]
        harness.restart()
        await harness.advance(30)
        await harness.stop()
        assert await topology.find_obstacles(connection, POLICIES) == []


@pytest.mark.parametrize("shards", [1, 3, 5])
@pytest.mark.parametrize("is_running", [False, True])
async def test_recreated_shards_are_empty_and_the_audit_stream_is_kept(
    shards: int, is_running: bool
) -> None:
    async with running_worker(shards=3) as harness:
        await harness.start_turn("decided", turn_seconds=1)
        await harness.advance(5)
        await harness.start_turn("abandoned", "t2/1", turn_seconds=1)
        if not is_running:
            await harness.stop()
        audit = harness.broker.messages(AUDIT)
        connection = await MemoryTransport(harness.broker).connect()
        await topology.recreate(connection, Layout(shards), DEFAULT_RETENTION)
        if not is_running:
            harness.restart()
        worker = harness.worker
        await until(lambda: worker.ready.is_set() and len(worker.supervisors) == shards)
        await harness.start_turn("new", "t3/1", turn_seconds=1)
        await harness.advance(5)
        assert [turn for turn, *_ in harness.decisions()] == ["decided", "new"]
        assert harness.broker.messages(AUDIT)[: len(audit)] == audit != []
        assert await check(connection, shards) == []
