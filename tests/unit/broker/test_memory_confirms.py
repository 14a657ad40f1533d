"""Confirms of the broker in memory that come late or never, and a broker that is blocked."""

import asyncio
from dataclasses import replace

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.transport import ConnectionLost, Delivery, Message, Published
from tests.unit.broker.memory import EVENT, SINGLE, connected, filled, seen, turns


async def test_held_confirms_come_in_order_when_they_are_released() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    broker.hold_confirms()
    answered: list[str] = []

    async def publish(key: str) -> None:
        message = replace(EVENT, exchange="", routing_key=key)
        answered.append(f"{key} {(await connection.publish(message)).value}")

    calls = [asyncio.create_task(publish(key)) for key in ("shard", "nobody", "shard")]
    await turns(9)
    assert answered == []
    assert broker.depth("shard") == 2
    broker.release_confirms()
    await asyncio.gather(*calls)
    assert answered == ["shard confirmed", "nobody returned", "shard confirmed"]
    await publish("shard")


async def test_lost_confirms_never_come_though_the_messages_are_there() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    broker.lose_confirms()
    lost = asyncio.create_task(connection.publish(EVENT))
    await turns(9)
    broker.release_confirms()
    assert await connection.publish(EVENT) is Published.CONFIRMED
    assert broker.depth("shard") == 2
    assert not lost.done()
    broker.cut(connection, "pulled")
    with pytest.raises(ConnectionLost):
        await lost


async def test_a_blocked_broker_takes_nothing_until_it_is_unblocked() -> None:
    broker = MemoryBroker()
    connection, first = await filled(broker, b"1", b"2", b"3")
    consumer = await connection.consume("shard", first.append, prefetch=2)
    broker.block()
    late = await MemoryTransport(broker).connect()
    await consumer.acknowledge(1)
    publishing = asyncio.create_task(connection.publish(Message("", "shard", b"4")))
    await turns(9)
    assert (connection.is_blocked, late.is_blocked) == (True, True)
    assert (len(first), broker.depth("shard"), publishing.done()) == (2, 3, False)
    broker.unblock()
    assert await publishing is Published.CONFIRMED
    assert [one.body for one in first] == [b"1", b"2", b"3"]
    assert broker.depth("shard") == 3
    assert (connection.is_blocked, late.is_blocked) == (False, False)


async def test_a_blocked_broker_goes_on_delivering() -> None:
    broker = MemoryBroker()
    connection, first = await filled(broker, b"1")
    other = await connected(broker, SINGLE)
    second: list[Delivery] = []
    await connection.consume("shard", first.append, prefetch=1)
    await other.consume("shard", second.append, prefetch=1)
    broker.block()
    broker.cut(connection, "pulled")
    await turns()
    assert seen(second) == [(1, b"1", True)]


async def test_closing_does_not_wait_for_a_blocked_broker() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    broker.block()
    publishing = asyncio.create_task(connection.publish(EVENT))
    await asyncio.sleep(0)
    await connection.close()
    broker.unblock()
    with pytest.raises(ConnectionLost):
        await publishing
    assert broker.depth("shard") == 0
