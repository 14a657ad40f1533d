"""Creating and checking the topology, and previewing the loss of a journal."""

from __future__ import annotations

import asyncio
import json

import pytest

from actors import policy as policies
from actors.admin import owners, topology
from actors.admin.topology import MAX_TURNS_SHOWN, DataLoss, TopologySpec, preview_loss
from actors.broker.memory import MemoryBroker, MemoryConnection, MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import (
    AUDIT,
    DEFAULT_RETENTION,
    EVENTS,
    LAYOUT,
    OUTPUTS_TYPE,
    Layout,
    Retention,
)
from actors.broker.transport import Exchange, Message, Queue, Topology
from actors.worker import layout
from actors.worker.journal import Journal
from actors.worker.journal.records import RECORD
from actors.worker.outbox import BATCH_CONTENT_TYPE
from statecharts.base.time import SECOND
from tests.support.audit import publish
from tests.support.histories import FOLDED, START, TURN, ShardDriver, TimedEvent

SPEC = TopologySpec(4, DEFAULT_RETENTION)
KNOWN = policies.load_bundled()
NOW = START + 30 * SECOND
THE_SHARD = Layout(1, 4).shard_of("t1")
GRACED = ShardDriver().send(*FOLDED[:3]).advance_to(30)
TURN_LINE = "  t1/4  turn h77-12 of hand h77, player p9: disconnection grace until 20:15:48.250"
UNSEEN = (
    "it does not show turns that have never left `acting` or `discarding`, which the engines know"
)


async def apply(
    connection: MemoryConnection, wanted: TopologySpec = SPEC, *, recreate_journals: bool = False
) -> tuple[list[str], list[str]]:
    return await topology.apply(connection, wanted, KNOWN, NOW, recreate_journals=recreate_journals)


async def test_applied_once_all_is_there_and_applied_twice_nothing_is_done(
    connection: MemoryConnection,
) -> None:
    assert await topology.check(connection, SPEC, KNOWN) == [
        "no layout: nothing has been applied to this broker"
    ]
    assert await apply(connection) == (["made generation 1 with 4 shards"], [])
    assert await topology.check(connection, SPEC, KNOWN) == []
    assert await apply(connection) == ([], [])


async def test_another_number_of_shards_is_told_and_not_made(connection: MemoryConnection) -> None:
    await apply(connection)
    assert await apply(connection, TopologySpec(8, DEFAULT_RETENTION)) == ([], [])
    [told] = await topology.check(connection, TopologySpec(8, DEFAULT_RETENTION), KNOWN)
    assert "4 shards, the setting says 8" in told
    assert "reshard" in told


async def test_a_lost_queue_is_made_again(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    broker.delete("seatwarden.shard.1.2")
    found = await topology.check(connection, SPEC, KNOWN)
    assert any("seatwarden.shard.1.2" in line and "missing" in line for line in found)
    assert "no queue takes events with the key 128.# and 63 more" in found
    done, undone = await apply(connection)
    assert done == ["made seatwarden.shard.1.2", "bound the shards' queues to seatwarden.events"]
    assert undone == []
    assert await topology.check(connection, SPEC, KNOWN) == []


async def test_a_lost_journal_is_made_again_only_if_that_is_asked_for(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    broker.delete("seatwarden.journal.1.3")
    done, undone = await apply(connection)
    assert done == []
    assert "the journal seatwarden.journal.1.3 is missing" in undone[0]
    assert "--recreate-journals" in undone[0]
    held = (await owners.read_ownership(connection, Layout(1, 4))).shards
    told = [one.owner.worker if one.owner else None for one in held]
    assert told == [None, None, None, "(its journal is missing)"]
    assert await apply(connection, recreate_journals=True) == (
        ["began seatwarden.journal.1.3 anew"],
        [],
    )
    assert await topology.check(connection, SPEC, KNOWN) == []


async def test_a_journal_that_cannot_be_read_is_told_and_can_be_begun_anew(
    connection: MemoryConnection,
) -> None:
    await apply(connection)
    name = "seatwarden.journal.1.0"
    journal = Journal(connection, name, "one")
    await journal.open(KNOWN)
    headers = {"epoch": journal.epoch or 0, "number": 1, "part": 0, "more": 0}
    await connection.publish(Message("", name, b'{"version": 99}', kind=RECORD, headers=headers))
    [told] = await topology.check(connection, SPEC, KNOWN)
    assert f"the journal {name} cannot be read: a record of version 99" in told
    done, _ = await apply(connection, recreate_journals=True)
    assert done == [f"began {name} anew"]
    assert await topology.check(connection, SPEC, KNOWN) == []
    # Nobody has worked there for an unknown time, so what waits may have been due for long.
    holders = await owners.read_ownership(connection, Layout(1, 4))
    assert [one.lag(NOW) for one in holders.shards] == [600, 0, 0, 0]


async def test_queues_without_a_layout_are_refused_and_left(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    broker.delete(LAYOUT)
    connection = await MemoryTransport(broker).connect()
    done, [undone] = await apply(connection)
    assert done == []
    assert "no layout in the stream" in undone
    with pytest.raises(layout.LayoutError, match="--recreate-journals"):
        await layout.find_or_create(connection, 4, DEFAULT_RETENTION, NOW)
    assert await apply(connection, recreate_journals=True) == (
        ["made generation 2 with 4 shards"],
        [],
    )
    assert await layout.find(connection) == Layout(2, 4)


async def test_journals_that_a_reshard_has_left_tell_that_there_was_a_layout(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    for queue in (LAYOUT, *(one.name for one in Layout(1, 4).queues().queues)):
        broker.delete(queue)
    connection = await MemoryTransport(broker).connect()
    with pytest.raises(layout.LayoutError, match=r"seatwarden\.journal\.1\.0"):
        await layout.find_or_create(connection, 4, DEFAULT_RETENTION, NOW)
    assert await apply(connection, recreate_journals=True) == (
        ["made generation 2 with 4 shards"],
        [],
    )


async def test_who_begins_anew_takes_the_events_from_queues_that_are_left(
    connection: MemoryConnection,
) -> None:
    old = Layout(3, 2)
    await connection.declare(Topology((Exchange(EVENTS),)))
    await connection.declare(old.queues())
    await connection.declare(old.bindings())
    with pytest.raises(layout.LayoutError, match=r"seatwarden\.shard\.3\.0"):
        await layout.find_or_create(connection, 4, DEFAULT_RETENTION, NOW)
    assert await apply(connection, recreate_journals=True) == (
        ["made generation 4 with 4 shards"],
        [],
    )
    for table in ("t1", "t2", "t3", "t4"):
        await connection.publish(Message(EVENTS, routing_key(table), b"{}"))
    for shard in range(2):
        survey = await connection.queue_stats(old.queue(shard))
        assert survey is not None
        assert survey.messages == 0


async def test_what_exists_with_other_properties_is_told(connection: MemoryConnection) -> None:
    await connection.declare(
        Topology((Exchange(EVENTS),), (Queue("seatwarden.workers", max_length=5),))
    )
    await apply(connection)
    found = await topology.check(connection, SPEC, KNOWN)
    assert [line for line in found if "seatwarden.workers" in line]


async def test_several_who_begin_at_once_agree(broker: MemoryBroker) -> None:
    first, second = [await MemoryTransport(broker).connect() for _ in range(2)]
    found = await asyncio.gather(
        layout.find_or_create(first, 4, DEFAULT_RETENTION, NOW),
        layout.find_or_create(second, 8, DEFAULT_RETENTION, NOW),
    )
    assert found[0] == found[1]
    for shard in range(found[0].shards):
        await Journal(first, found[0].journal(shard), "one").open(KNOWN)


def test_it_is_described_in_plain_lines() -> None:
    told = list(topology.describe(Layout(3, 2), Retention(365, 2)))
    assert told[0] == "generation 3, 2 shards"
    assert "quorum queue seatwarden.shard.3.1 (single active consumer)" in told
    assert "stream seatwarden.audit (at most 2048 MiB, kept for 365 days)" in told
    assert "slots 128 to 255 go to seatwarden.shard.3.1" in told


def test_every_slot_has_one_shard() -> None:
    for shards in (1, 3, 8, 256):
        slots = [slot for shard in range(shards) for slot in Layout(1, shards).slots(shard)]
        assert slots == list(range(256))


@pytest.fixture
async def four_shards(connection: MemoryConnection) -> None:
    await apply(connection)


async def loss(broker: MemoryBroker, *played: ShardDriver, shard: int = THE_SHARD) -> list[str]:
    """Return what is told when a shard's journal is lost and this is in the audit."""
    connection = await MemoryTransport(broker).connect()
    for one in played:
        await publish(connection, one)
    broker.delete(Layout(1, 4).journal(shard))
    found = await preview_loss(connection, KNOWN, NOW)
    assert found is not None
    await connection.close()
    return list(topology.describe_loss(found))


@pytest.mark.usefixtures("four_shards")
async def test_nothing_is_given_up_where_all_journals_can_be_read(
    connection: MemoryConnection,
) -> None:
    await publish(connection, GRACED)
    assert await preview_loss(connection, KNOWN, NOW) is None


@pytest.mark.usefixtures("four_shards")
async def test_the_open_turns_of_a_lost_journal_are_named(broker: MemoryBroker) -> None:
    told = await loss(broker, GRACED)
    slots = Layout(1, 4).slots(THE_SHARD)
    assert told == [
        f"to be begun anew: the journal {Layout(1, 4).journal(THE_SHARD)} is missing",
        f"given up is every turn that is open at the tables of slots {slots[0]}-{slots[-1]}",
        TURN_LINE,
        f"  of the last hour the audit shows those above; {UNSEEN}",
    ]


@pytest.mark.parametrize(
    ("shard", "played"),
    [
        ((THE_SHARD + 1) % 4, [GRACED]),
        (THE_SHARD, [GRACED, ShardDriver().send(*FOLDED[:3]).finish()]),
        (THE_SHARD, [GRACED, ShardDriver().send(*FOLDED).finish()]),
    ],
    ids=["of another shard", "decided", "played"],
)
@pytest.mark.usefixtures("four_shards")
async def test_turns_of_other_shards_and_those_that_are_over_are_not_named(
    broker: MemoryBroker, shard: int, played: list[ShardDriver]
) -> None:
    told = await loss(broker, *played, shard=shard)
    assert told[2:] == [f"  of the last hour the audit shows none; {UNSEEN}"]


@pytest.mark.usefixtures("four_shards")
async def test_what_others_have_named_cannot_act_on_the_terminal(broker: MemoryBroker) -> None:
    strange = {**TURN, "player_id": "p\x1b[31m\u202e", "connected": False}
    told = await loss(
        broker, ShardDriver().send(TimedEvent("turn.started", 0, strange)).advance_to(30)
    )
    assert any(r"player p\x1b[31m\u202e: disconnection grace" in one for one in told)


@pytest.mark.usefixtures("four_shards")
async def test_strange_messages_of_the_audit_are_passed_over(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    event = {"type": "seatwarden.seat.changed.v1", "data": {}}
    for body in (b"\xff seatwarden.seat.changed.v1", json.dumps(event).encode(),
                 json.dumps([event, 7]).encode()):  # fmt: skip
        await connection.publish(Message("", AUDIT, body, BATCH_CONTENT_TYPE, OUTPUTS_TYPE))
    assert TURN_LINE in await loss(broker, GRACED)


@pytest.mark.usefixtures("four_shards")
async def test_without_the_audit_it_is_said_that_none_can_be_told(broker: MemoryBroker) -> None:
    broker.delete(AUDIT)
    assert (await loss(broker))[-1] == (
        "  which ones cannot be told: the stream seatwarden.audit is missing"
    )


@pytest.mark.usefixtures("four_shards")
async def test_without_a_layout_the_turns_of_all_tables_are_given_up(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    await publish(connection, GRACED)
    broker.delete(LAYOUT)
    connection = await MemoryTransport(broker).connect()
    found = await preview_loss(connection, KNOWN, NOW)
    assert found is not None
    assert found.slots == ["0-255"]
    assert TURN_LINE in topology.describe_loss(found)
    assert await preview_loss(await MemoryTransport(MemoryBroker()).connect(), KNOWN, NOW) is None


def test_of_many_turns_some_are_named_and_the_rest_counted() -> None:
    played = GRACED
    change = json.loads(played.outputs[-1].encode())
    told = list(
        topology.describe_loss(DataLoss(["lost"], ["0-63"], [change] * (MAX_TURNS_SHOWN + 3)))
    )
    assert told.count(TURN_LINE) == MAX_TURNS_SHOWN
    assert "  and 3 more" in told
