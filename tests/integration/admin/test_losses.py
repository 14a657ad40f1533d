"""What beginning a journal anew gives up: told before it is done, as far as the audit has it."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator

import pytest

from actors import policy as policies
from actors.admin import topology
from actors.admin.topology import MAX_TURNS_SHOWN, DataLoss, TopologySpec, preview_loss
from actors.broker.memory import MemoryBroker, MemoryConnection, MemoryTransport
from actors.broker.topology import AUDIT, FIVE_YEARS, LAYOUT, OUTPUTS, Layout
from actors.broker.transport import Message
from actors.worker.outbox import BATCH
from statecharts.base.time import SECOND
from tests.support.histories import FOLDED, START, TURN, Played, Told

KNOWN = policies.bundled()
NOW = START + 30 * SECOND
THE_SHARD = Layout(1, 4).shard_of("t1")
TURN_LINE = "  t1/4  turn h77-12 of hand h77, player p9: disconnection grace until 20:15:48.250"
UNSEEN = (
    "it does not show turns that have never left `acting` or `discarding`, which the engines know"
)


@pytest.fixture
def broker() -> MemoryBroker:
    return MemoryBroker()


@pytest.fixture
async def connection(broker: MemoryBroker) -> AsyncIterator[MemoryConnection]:
    """Give a connection to a broker with four shards."""
    connection = await MemoryTransport(broker).connect()
    await topology.apply(connection, TopologySpec(4, FIVE_YEARS), KNOWN, NOW, begin_anew=False)
    yield connection
    await connection.close()


async def publish(connection: MemoryConnection, played: Played) -> None:
    body = b"[" + b",".join(one.encoded() for one in played.outputs) + b"]"
    await connection.publish(Message("", AUDIT, body, BATCH, OUTPUTS))


async def loss(broker: MemoryBroker, *played: Played, shard: int = THE_SHARD) -> list[str]:
    """Return what is told when a shard's journal is lost and this is in the audit."""
    connection = await MemoryTransport(broker).connect()
    for one in played:
        await publish(connection, one)
    broker.delete(Layout(1, 4).journal(shard))
    found = await preview_loss(connection, KNOWN, NOW)
    assert found is not None
    await connection.close()
    return list(topology.describe_loss(found))


async def test_nothing_is_given_up_where_all_journals_can_be_read(
    connection: MemoryConnection,
) -> None:
    await publish(connection, Played().tell(*FOLDED[:3]).pass_time(30))
    assert await preview_loss(connection, KNOWN, NOW) is None


@pytest.mark.usefixtures("connection")
async def test_the_open_turns_of_a_lost_journal_are_named(broker: MemoryBroker) -> None:
    told = await loss(broker, Played().tell(*FOLDED[:3]).pass_time(30))
    slots = Layout(1, 4).slots(THE_SHARD)
    assert told == [
        f"to be begun anew: the journal {Layout(1, 4).journal(THE_SHARD)} is missing",
        f"given up is every turn that is open at the tables of slots {slots[0]}-{slots[-1]}",
        TURN_LINE,
        f"  of the last hour the audit shows those above; {UNSEEN}",
    ]


GRACED = Played().tell(*FOLDED[:3]).pass_time(30)


@pytest.mark.usefixtures("connection")
@pytest.mark.parametrize(
    ("shard", "played"),
    [
        ((THE_SHARD + 1) % 4, [GRACED]),
        (THE_SHARD, [GRACED, Played().tell(*FOLDED[:3]).end()]),
        (THE_SHARD, [GRACED, Played().tell(*FOLDED).end()]),
    ],
    ids=["of another shard", "decided", "played"],
)
async def test_turns_of_other_shards_and_those_that_are_over_are_not_named(
    broker: MemoryBroker, shard: int, played: list[Played]
) -> None:
    told = await loss(broker, *played, shard=shard)
    assert told[2:] == [f"  of the last hour the audit shows none; {UNSEEN}"]


@pytest.mark.usefixtures("connection")
async def test_what_others_have_named_cannot_act_on_the_terminal(broker: MemoryBroker) -> None:
    strange = {**TURN, "player_id": "p\x1b[31m\u202e", "connected": False}
    told = await loss(broker, Played().tell(Told("turn.started", 0, strange)).pass_time(30))
    assert any(r"player p\x1b[31m\u202e: disconnection grace" in one for one in told)


async def test_strange_messages_of_the_audit_are_passed_over(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    event = {"type": "seatwarden.seat.changed.v1", "data": {}}
    for body in (b"\xff seatwarden.seat.changed.v1", json.dumps(event).encode(),
                 json.dumps([event, 7]).encode()):  # fmt: skip
        await connection.publish(Message("", AUDIT, body, BATCH, OUTPUTS))
    assert TURN_LINE in await loss(broker, Played().tell(*FOLDED[:3]).pass_time(30))


@pytest.mark.usefixtures("connection")
async def test_without_the_audit_it_is_said_that_none_can_be_told(broker: MemoryBroker) -> None:
    broker.delete(AUDIT)
    assert (await loss(broker))[-1] == (
        "  which ones cannot be told: the stream seatwarden.audit is missing"
    )


async def test_without_a_layout_the_turns_of_all_tables_are_given_up(
    broker: MemoryBroker, connection: MemoryConnection
) -> None:
    await publish(connection, Played().tell(*FOLDED[:3]).pass_time(30))
    broker.delete(LAYOUT)
    connection = await MemoryTransport(broker).connect()
    found = await preview_loss(connection, KNOWN, NOW)
    assert found is not None
    assert found.slots == ["0-255"]
    assert TURN_LINE in topology.describe_loss(found)
    assert await preview_loss(await MemoryTransport(MemoryBroker()).connect(), KNOWN, NOW) is None


def test_of_many_turns_some_are_named_and_the_rest_counted() -> None:
    played = Played().tell(*FOLDED[:3]).pass_time(30)
    change = json.loads(played.outputs[-1].encoded())
    told = list(
        topology.describe_loss(DataLoss(["lost"], ["0-63"], [change] * (MAX_TURNS_SHOWN + 3)))
    )
    assert told.count(TURN_LINE) == MAX_TURNS_SHOWN
    assert "  and 3 more" in told
