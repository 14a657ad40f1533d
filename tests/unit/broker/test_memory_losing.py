"""What is lost with a connection of the broker in memory, and what is not."""

import asyncio
from dataclasses import replace

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.transport import (
    CannotConnect,
    ConnectionLost,
    Delivery,
    Message,
    Published,
    Queue,
)
from tests.unit.broker.memory import EVENT, SHARD, SINGLE, connected, filled, turns


async def test_what_was_sent_at_the_moment_of_the_cut_does_not_arrive() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    publishing = asyncio.create_task(connection.publish(EVENT))
    await asyncio.sleep(0)
    broker.cut(connection, "pulled")
    with pytest.raises(ConnectionLost, match="pulled"):
        await publishing
    assert broker.depth("shard") == 0


async def test_what_arrived_before_the_cut_stays_though_unconfirmed() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    broker.hold_confirms()
    publishing = asyncio.create_task(connection.publish(EVENT))
    await turns()
    broker.cut(connection, "pulled")
    with pytest.raises(ConnectionLost, match="pulled"):
        await publishing
    assert broker.messages("shard") == [EVENT]
    assert await connection.lost == "pulled"
    assert broker.connections == ()


async def test_an_acknowledgement_at_the_moment_of_the_cut_does_not_arrive() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    received: list[Delivery] = []
    consumer = await connection.consume("shard", received.append, prefetch=1)
    await connection.publish(EVENT)
    await consumer.acknowledge(1)
    broker.cut(connection, "pulled")
    await turns()
    assert broker.depth("shard") == 1


async def test_a_delivery_at_the_moment_of_the_cut_does_not_arrive_and_counts_as_one() -> None:
    broker = MemoryBroker()
    connection, other = await connected(broker), await connected(broker)
    received: list[Delivery] = []
    await connection.consume("shard", received.append, prefetch=1)
    broker.hold_confirms()
    publishing = asyncio.create_task(other.publish(EVENT))
    await turns(2)
    broker.cut(connection, "pulled")
    broker.release_confirms()
    assert await publishing is Published.CONFIRMED
    assert received == []
    await other.consume("shard", received.append, prefetch=1)
    await turns()
    assert [delivery.redelivered for delivery in received] == [True]


async def test_cutting_twice_is_cutting_once() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    broker.cut(connection, "first")
    broker.cut(connection, "second")
    assert await connection.lost == "first"


async def test_a_stopped_broker_drops_all_and_refuses_until_it_is_started() -> None:
    broker = MemoryBroker()
    topology = replace(SHARD, queues=(*SHARD.queues, Queue("mine", kind="private")))
    connection, other = await connected(broker, topology), await connected(broker)
    received: list[Delivery] = []
    await connection.consume("shard", received.append, prefetch=1)
    await connection.publish(EVENT)
    await connection.publish(replace(EVENT, body=b"next"))
    broker.stop()
    assert "stopped" in await connection.lost
    assert "stopped" in await other.lost
    with pytest.raises(CannotConnect, match="refused"):
        await MemoryTransport(broker).connect()
    assert broker.depth("shard") == 2
    with pytest.raises(KeyError):
        broker.depth("mine")
    broker.start()
    connection = await MemoryTransport(broker).connect()
    received.clear()
    await connection.consume("shard", received.append, prefetch=0)
    await turns()
    assert [delivery.body for delivery in received] == [b"event", b"next"]
    assert [delivery.redelivered for delivery in received] == [True, False]
    assert await connection.publish(EVENT) is Published.CONFIRMED


@pytest.mark.parametrize("deliver_sent", [True, False])
async def test_a_severed_client_is_dead_and_the_broker_does_not_know(deliver_sent: bool) -> None:
    broker = MemoryBroker()
    connection, first = await filled(broker, b"1")
    other = await connected(broker, SINGLE)
    second: list[Delivery] = []
    consumer = await connection.consume("shard", first.append, prefetch=1)
    await other.consume("shard", second.append, prefetch=1)
    publishing = asyncio.create_task(connection.publish(Message("", "shard", b"sent")))
    await asyncio.sleep(0)
    connection.sever(deliver_sent=deliver_sent)
    for call in (publishing, connection.survey("shard"), consumer.acknowledge(1)):
        with pytest.raises(ConnectionLost, match="severed"):
            await call
    await connection.close()
    await turns()
    assert "severed" in await connection.lost
    assert broker.depth("shard") == 1 + deliver_sent
    assert broker.connections == (connection, other)
    assert second == []
    broker.cut(connection, "no sign of life")
    await turns()
    assert [(one.body, one.redelivered) for one in second] == [(b"1", True)]
    assert "severed" in await connection.lost


async def test_a_severed_client_of_a_blocked_broker_cannot_close() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    broker.block()
    connection.sever(deliver_sent=False)
    await connection.close()
    assert broker.connections == (connection,)
