"""What an operator sees, makes and checks on a broker; here on the embedded one."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import pytest

from actors import policy as policies
from actors.admin import owners, topology
from actors.admin.topology import TopologySpec
from actors.broker.memory import MemoryBroker, MemoryConnection, MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS, FIVE_YEARS, LAYOUT, Layout, Retention
from actors.broker.transport import Exchange, Message, Queue, Topology
from actors.worker import layout
from actors.worker.journal import Journal
from actors.worker.journal.records import RECORD

SPEC = TopologySpec(4, FIVE_YEARS)
KNOWN = policies.bundled()
NOW = 1_772_000_000_000_000


@pytest.fixture
def broker() -> MemoryBroker:
    return MemoryBroker()


@pytest.fixture
async def connection(broker: MemoryBroker) -> AsyncIterator[MemoryConnection]:
    connection = await MemoryTransport(broker).connect()
    yield connection
    await connection.close()


async def apply(
    connection: MemoryConnection, wanted: TopologySpec = SPEC, *, begin_anew: bool = False
) -> tuple[list[str], list[str]]:
    return await topology.apply(connection, wanted, KNOWN, NOW, begin_anew=begin_anew)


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
    assert await apply(connection, TopologySpec(8, FIVE_YEARS)) == ([], [])
    [told] = await topology.check(connection, TopologySpec(8, FIVE_YEARS), KNOWN)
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
    assert "--begin-anew" in undone[0]
    held = (await owners.holders(connection, Layout(1, 4))).shards
    told = [one.owner.worker if one.owner else None for one in held]
    assert told == [None, None, None, "(its journal is missing)"]
    assert await apply(connection, begin_anew=True) == (["began seatwarden.journal.1.3 anew"], [])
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
    done, _ = await apply(connection, begin_anew=True)
    assert done == [f"began {name} anew"]
    assert await topology.check(connection, SPEC, KNOWN) == []
    # Nobody has worked there for an unknown time, so what waits may have been due for long.
    holders = await owners.holders(connection, Layout(1, 4))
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
    with pytest.raises(layout.LayoutError, match="--begin-anew"):
        await layout.find_or_begin(connection, 4, FIVE_YEARS, NOW)
    assert await apply(connection, begin_anew=True) == (["made generation 2 with 4 shards"], [])
    assert await layout.find(connection) == Layout(2, 4)


async def test_journals_that_a_reshard_has_left_tell_that_there_was_a_layout(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    await apply(connection)
    for queue in (LAYOUT, *(one.name for one in Layout(1, 4).queues().queues)):
        broker.delete(queue)
    connection = await MemoryTransport(broker).connect()
    with pytest.raises(layout.LayoutError, match=r"seatwarden\.journal\.1\.0"):
        await layout.find_or_begin(connection, 4, FIVE_YEARS, NOW)
    assert await apply(connection, begin_anew=True) == (["made generation 2 with 4 shards"], [])


async def test_who_begins_anew_takes_the_events_from_queues_that_are_left(
    connection: MemoryConnection,
) -> None:
    old = Layout(3, 2)
    await connection.declare(Topology((Exchange(EVENTS),)))
    await connection.declare(old.queues())
    await connection.declare(old.bindings())
    with pytest.raises(layout.LayoutError, match=r"seatwarden\.shard\.3\.0"):
        await layout.find_or_begin(connection, 4, FIVE_YEARS, NOW)
    assert await apply(connection, begin_anew=True) == (["made generation 4 with 4 shards"], [])
    for table in ("t1", "t2", "t3", "t4"):
        await connection.publish(Message(EVENTS, routing_key(table), b"{}"))
    for shard in range(2):
        survey = await connection.survey(old.queue(shard))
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
        layout.find_or_begin(first, 4, FIVE_YEARS, NOW),
        layout.find_or_begin(second, 8, FIVE_YEARS, NOW),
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
