"""Who gets what from a queue of the broker in memory, and gets it again."""

from dataclasses import replace

import pytest

from actors.broker.memory import MemoryBroker
from actors.broker.transport import Delivery, Message, Published
from tests.unit.broker.memory import EVENT, SINGLE, connected, filled, seen, turns


async def test_looking_into_a_queue_shows_what_is_out_with_consumers_too() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    received: list[Delivery] = []
    consumer = await connection.consume("shard", received.append, prefetch=2)
    messages = [replace(EVENT, body=b"%d" % number) for number in range(4)]
    for message in messages:
        await connection.publish(message)
    assert len(received) == 2
    assert broker.messages("shard") == messages
    await consumer.acknowledge(1)
    await turns()
    assert broker.messages("shard") == messages[1:]
    assert broker.depth("shard") == 3
    with pytest.raises(KeyError):
        broker.messages("nowhere")


async def test_consumers_get_their_turns_in_the_order_of_registration() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    received: list[tuple[str, bytes]] = []
    for name in ("a", "b", "c"):

        def note(delivery: Delivery, name: str = name) -> None:
            received.append((name, delivery.body))

        await connection.consume("shard", note, prefetch=2)
    for number in range(7):
        await connection.publish(replace(EVENT, body=b"%d" % number))
    assert received == [
        ("a", b"0"),
        ("b", b"1"),
        ("c", b"2"),
        ("a", b"3"),
        ("b", b"4"),
        ("c", b"5"),
    ]


async def test_deleting_a_queue_loses_its_consumers_and_its_bindings() -> None:
    broker = MemoryBroker()
    connection, other = await connected(broker), await connected(broker)
    await connection.consume("shard", lambda _: None, prefetch=1)
    broker.delete("shard")
    assert "shard" in await connection.lost
    assert await other.publish(EVENT) is Published.RETURNED
    assert broker.connections == (other,)


async def test_a_usurper_gets_what_the_first_holds_and_the_first_learns_nothing() -> None:
    broker = MemoryBroker()
    connection, first = await filled(broker, b"1", b"2", b"3", b"4")
    other = await connected(broker, SINGLE)
    second: list[Delivery] = []
    consumer = await connection.consume("shard", first.append, prefetch=3)
    await other.consume("shard", second.append, prefetch=3)
    await consumer.acknowledge(1)
    await turns()
    broker.usurp("shard")
    await consumer.acknowledge(2)
    await consumer.acknowledge(4, multiple=True)
    await turns()
    assert seen(first) == [(1, b"1", False), (2, b"2", False), (3, b"3", False), (4, b"4", False)]
    assert seen(second) == [(1, b"2", True), (2, b"3", True), (3, b"4", True)]
    assert [message.body for message in broker.messages("shard")] == [b"2", b"3", b"4"]
    assert await connection.publish(Message("", "journal", b"late")) is Published.CONFIRMED
    assert broker.depth("journal") == 1
    assert not connection.lost.done()


async def test_who_was_usurped_stands_at_the_end_of_the_line() -> None:
    broker = MemoryBroker()
    connection, first = await filled(broker, b"1")
    other = await connected(broker, SINGLE)
    second: list[Delivery] = []
    await connection.consume("shard", first.append, prefetch=1)
    await other.consume("shard", second.append, prefetch=1)
    broker.usurp("shard")
    await other.close()
    await turns()
    assert seen(first) == [(1, b"1", False), (2, b"1", True)]


async def test_without_a_successor_usurping_returns_unnoticed() -> None:
    broker = MemoryBroker()
    connection, first = await filled(broker, b"1")
    broker.usurp("shard")
    await connection.consume("shard", first.append, prefetch=1)
    broker.usurp("shard")
    await turns()
    assert seen(first) == [(1, b"1", False), (2, b"1", True)]


async def test_an_unnoticed_return_delivers_again_and_voids_the_former_tags() -> None:
    broker = MemoryBroker()
    connection, first = await filled(broker, b"1", b"2", b"3")
    consumer = await connection.consume("shard", first.append, prefetch=2)
    broker.return_unnoticed("shard")
    await turns()
    assert seen(first)[2:] == [(3, b"1", True), (4, b"2", True)]
    await consumer.acknowledge(2, multiple=True)
    await turns()
    assert broker.depth("shard") == 3
    await consumer.acknowledge(3)
    await turns()
    assert seen(first)[4:] == [(5, b"3", False)]
    await consumer.acknowledge(5, multiple=True)
    await turns()
    assert broker.depth("shard") == 0
    await consumer.acknowledge(1)
    assert "unknown delivery tag 1" in await connection.lost


async def test_an_unnoticed_return_concerns_all_who_share_a_queue() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    received: list[Delivery] = []
    for _ in range(2):
        await connection.consume("shard", received.append, prefetch=1)
        await connection.publish(EVENT)
    broker.return_unnoticed("shard")
    await turns()
    assert [one.redelivered for one in received] == [False, False, True, True]


async def test_levers_for_consumers_need_a_queue() -> None:
    broker = MemoryBroker()
    await connected(broker, SINGLE)
    for lever in (broker.usurp, broker.return_unnoticed):
        lever("shard")
        for name in ("nowhere", "journal"):
            with pytest.raises(KeyError):
                lever(name)
