"""Creating and checking the topology, and previewing the loss of a journal."""

from __future__ import annotations

import asyncio
import json

import pytest
import zstandard

from actors import policy as policies
from actors.admin import owners, topology
from actors.admin.doctor import check_journals, check_topology
from actors.admin.findings import CheckContext, Level
from actors.admin.topology import preview_loss
from actors.broker.memory import MemoryConnection, MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import (
    AUDIT,
    DEFAULT_RETENTION,
    EVENTS,
    LAYOUT,
    Layout,
    Retention,
)
from actors.broker.transport import Exchange, Message, Queue, Topology
from actors.timeline.audit_messages import KIND
from actors.worker import layout
from actors.worker.journal import Journal
from actors.worker.journal.records import RECORD
from actors.worker.options import Options
from statecharts.base.time import SECOND
from tests.support.audit import publish
from tests.support.broker import FaultyBroker
from tests.support.clock import VirtualClock
from tests.support.timelines import FOLDED, START, TURN, ShardDriver, TimedEvent

SPEC = Options(shards=4)
POLICIES = policies.load_bundled()
NOW = START + 30 * SECOND
TABLE_SHARD = Layout(1, 4).shard_of("t1")
IN_GRACE_PERIOD = ShardDriver().send(*FOLDED[:3]).advance_to(30)
TURN_LINE = "  t1/4  turn h77-12 of hand h77, player p9: disconnection grace until 20:15:48.250 UTC"


async def apply(
    connection: MemoryConnection, spec: Options = SPEC, *, recreate_journals: bool = False
) -> tuple[list[str], list[str]]:
    return await topology.apply(
        connection, spec, POLICIES, NOW, recreate_journals=recreate_journals
    )


async def check(connection: MemoryConnection, shards: int | None = None) -> list[str]:
    context = CheckContext(SPEC, POLICIES, VirtualClock(NOW), shards=shards)
    findings = await check_topology(connection, context) + await check_journals(connection, context)
    return [finding.message for finding in findings if finding.level is not Level.OK]


async def test_apply_is_idempotent(
    connection: MemoryConnection,
) -> None:
    assert await check(connection) == ["not created yet"]
    assert await apply(connection) == (["created 4 shards (generation 1)"], [])
    assert await check(connection) == []
    assert await apply(connection) == ([], [])


async def test_shard_count_mismatch_is_only_reported(connection: MemoryConnection) -> None:
    await apply(connection)
    assert await apply(connection, Options(shards=8)) == ([], [])
    [problem] = await check(connection, shards=8)
    assert "4 shards but SEATWARDEN_SHARDS is 8" in problem


async def test_apply_recreates_a_missing_queue(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    broker.delete("seatwarden.shard.1.2")
    differences = await check(connection)
    assert any("seatwarden.shard.1.2" in line and "missing" in line for line in differences)
    assert "missing binding for routing key 128-159.# (and 65 more)" in differences
    changes, problems = await apply(connection)
    assert changes == [
        "created seatwarden.shard.1.2",
        "bound the shard queues to seatwarden.events",
    ]
    assert problems == []
    assert await check(connection) == []


async def test_missing_journal_is_recreated_only_on_request(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    broker.delete("seatwarden.journal.1.3")
    changes, problems = await apply(connection)
    assert changes == []
    assert "the journal seatwarden.journal.1.3 is missing" in problems[0]
    assert "--recreate-journals" in problems[0]
    statuses = (await owners.read_ownership(connection, Layout(1, 4))).shards
    assert [status.error for status in statuses] == [None, None, None, "journal missing"]
    assert await apply(connection, recreate_journals=True) == (
        ["recreated seatwarden.journal.1.3"],
        [],
    )
    assert await check(connection) == []


async def test_unreadable_journal_can_be_recreated(
    connection: MemoryConnection,
) -> None:
    await apply(connection)
    name = "seatwarden.journal.1.0"
    journal = Journal(connection, name, "worker")
    await journal.open(POLICIES)
    headers = {"epoch": journal.epoch or 0, "number": 1, "part": 0, "more": 0}
    await connection.publish(Message("", name, b"[99]", kind=RECORD, headers=headers))
    [problem] = await check(connection)
    assert name in problem
    assert "version 99" in problem
    changes, _ = await apply(connection, recreate_journals=True)
    assert changes == [f"recreated {name}"]
    assert await check(connection) == []
    ownership = await owners.read_ownership(connection, Layout(1, 4))
    assert [status.lag(NOW) for status in ownership.shards] == [0, 0, 0, 0]


async def test_deleted_layout_is_recreated_only_on_request(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    broker.delete(LAYOUT)
    connection = await MemoryTransport(broker).connect()
    changes, [problem] = await apply(connection)
    assert changes == []
    assert LAYOUT in problem
    [finding] = await check(connection)
    assert LAYOUT in finding
    with pytest.raises(layout.LayoutError, match="--recreate-journals"):
        await layout.find_or_create(connection, 4, DEFAULT_RETENTION, NOW)
    assert await apply(connection, recreate_journals=True) == (
        ["created 4 shards (generation 2)"],
        [],
    )
    assert await layout.find(connection) == Layout(2, 4)


async def test_deleted_layout_is_detected_from_old_journals(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    for name in (LAYOUT, *(queue.name for queue in Layout(1, 4).queues().queues)):
        broker.delete(name)
    connection = await MemoryTransport(broker).connect()
    assert await preview_loss(connection, POLICIES, NOW) is not None
    with pytest.raises(layout.LayoutError, match=r"seatwarden\.journal\.1\.0"):
        await layout.find_or_create(connection, 4, DEFAULT_RETENTION, NOW)
    assert await apply(connection, recreate_journals=True) == (
        ["created 4 shards (generation 2)"],
        [],
    )


async def test_recreating_the_layout_unbinds_old_queues(
    connection: MemoryConnection,
) -> None:
    old = Layout(3, 2)
    await connection.declare(Topology((Exchange(EVENTS),)))
    await connection.declare(old.queues())
    await connection.declare(old.bindings())
    with pytest.raises(layout.LayoutError, match=r"seatwarden\.shard\.3\.0"):
        await layout.find_or_create(connection, 4, DEFAULT_RETENTION, NOW)
    assert await apply(connection, recreate_journals=True) == (
        ["created 4 shards (generation 4)"],
        [],
    )
    for table in ("t1", "t2", "t3", "t4"):
        await connection.publish(Message(EVENTS, routing_key(table), b"{}"))
    for shard in range(2):
        stats = await connection.queue_stats(old.queue(shard))
        assert stats is not None
        assert stats.messages == 0


async def test_check_reports_different_queue_arguments(connection: MemoryConnection) -> None:
    await connection.declare(
        Topology((Exchange(EVENTS),), (Queue("seatwarden.workers", max_bytes=5),))
    )
    await apply(connection)
    differences = await check(connection)
    assert [line for line in differences if "seatwarden.workers" in line]


async def test_concurrent_creation_agrees_on_one_layout(broker: FaultyBroker) -> None:
    first, second = [await MemoryTransport(broker).connect() for _ in range(2)]
    layouts = await asyncio.gather(
        layout.find_or_create(first, 4, DEFAULT_RETENTION, NOW),
        layout.find_or_create(second, 8, DEFAULT_RETENTION, NOW),
    )
    assert layouts[0] == layouts[1]
    for shard in range(layouts[0].shards):
        await Journal(first, layouts[0].journal(shard), "worker").open(POLICIES)


def test_describe() -> None:
    lines = list(topology.describe(Layout(3, 2), Retention(365, 2)))
    assert lines[0] == "2 shards (generation 3)"
    assert "quorum queue seatwarden.shard.3.1 (single active consumer)" in lines
    assert "stream seatwarden.audit (at most 2048 MiB, kept for 365 days)" in lines
    assert "slots 128-255 route to seatwarden.shard.3.1" in lines


def test_every_slot_has_one_shard() -> None:
    for shards in (1, 3, 8, 256):
        slots = [slot for shard in range(shards) for slot in Layout(1, shards).slots(shard)]
        assert slots == list(range(256))


@pytest.fixture
async def four_shards(connection: MemoryConnection) -> None:
    await apply(connection)


async def preview_lines(
    broker: FaultyBroker, *drivers: ShardDriver, shard: int = TABLE_SHARD
) -> list[str]:
    """Publish the drivers' outputs, delete a shard's journal and return the loss preview."""
    connection = await MemoryTransport(broker).connect()
    for driver in drivers:
        await publish(connection, driver)
    broker.delete(Layout(1, 4).journal(shard))
    loss = await preview_loss(connection, POLICIES, NOW)
    assert loss is not None
    await connection.close()
    return loss.lines


@pytest.mark.usefixtures("four_shards")
async def test_no_loss_if_all_journals_are_readable(
    connection: MemoryConnection,
) -> None:
    await publish(connection, IN_GRACE_PERIOD)
    assert await preview_loss(connection, POLICIES, NOW) is None


@pytest.mark.usefixtures("four_shards")
async def test_loss_preview_lists_open_turns(broker: FaultyBroker) -> None:
    lines = await preview_lines(broker, IN_GRACE_PERIOD)
    slots = Layout(1, 4).slots(TABLE_SHARD)
    error, scope, turn, total = lines
    assert Layout(1, 4).journal(TABLE_SHARD) in error
    assert scope.endswith(f"slots {slots[0]}-{slots[-1]}")
    assert turn == TURN_LINE
    assert "1 open turn " in total


@pytest.mark.parametrize(
    ("shard", "drivers"),
    [
        ((TABLE_SHARD + 1) % 4, [IN_GRACE_PERIOD]),
        (TABLE_SHARD, [IN_GRACE_PERIOD, ShardDriver().send(*FOLDED[:3]).finish()]),
        (TABLE_SHARD, [IN_GRACE_PERIOD, ShardDriver().send(*FOLDED).finish()]),
    ],
    ids=["other-shard", "decided", "applied"],
)
@pytest.mark.usefixtures("four_shards")
async def test_loss_preview_omits_unaffected_turns(
    broker: FaultyBroker, shard: int, drivers: list[ShardDriver]
) -> None:
    lines = await preview_lines(broker, *drivers, shard=shard)
    [total] = lines[2:]
    assert "0 open turns" in total


@pytest.mark.usefixtures("four_shards")
async def test_loss_preview_escapes_control_characters(broker: FaultyBroker) -> None:
    turn = {**TURN, "player_id": "p\x1b[31m\u202e", "connected": False}
    lines = await preview_lines(
        broker, ShardDriver().send(TimedEvent("turn.started", 0, turn)).advance_to(30)
    )
    assert any(r"player p\x1b[31m\u202e: disconnection grace" in line for line in lines)


@pytest.mark.usefixtures("four_shards")
async def test_loss_preview_skips_malformed_audit_messages(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    event = {"type": "seatwarden.seat.changed.v1", "data": {}}
    for body in (b"\xff seatwarden.seat.changed.v1", json.dumps(event).encode(),
                 json.dumps([event, 7]).encode()):  # fmt: skip
        await connection.publish(Message("", AUDIT, zstandard.compress(body), kind=KIND))
    assert TURN_LINE in await preview_lines(broker, IN_GRACE_PERIOD)


@pytest.mark.usefixtures("four_shards")
async def test_loss_preview_without_an_audit_stream(broker: FaultyBroker) -> None:
    broker.delete(AUDIT)
    last_line = (await preview_lines(broker))[-1]
    assert "cannot list" in last_line
    assert AUDIT in last_line


@pytest.mark.usefixtures("four_shards")
async def test_deleted_layout_affects_all_slots(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    await publish(connection, IN_GRACE_PERIOD)
    broker.delete(LAYOUT)
    connection = await MemoryTransport(broker).connect()
    loss = await preview_loss(connection, POLICIES, NOW)
    assert loss is not None
    assert loss.slots == "0-255"
    assert TURN_LINE in loss.lines
    assert (
        await preview_loss(await MemoryTransport(FaultyBroker()).connect(), POLICIES, NOW) is None
    )


@pytest.mark.usefixtures("four_shards")
async def test_loss_preview_truncates_long_lists(
    broker: FaultyBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(topology, "MAX_TURNS_SHOWN", 0)
    lines = await preview_lines(broker, IN_GRACE_PERIOD)
    assert TURN_LINE not in lines
    assert "  and 1 more" in lines
