"""What lies in the queues and streams of the broker in memory, and for how long."""

from dataclasses import replace

from actors.broker.clock import VirtualClock
from actors.broker.memory import MemoryBroker
from actors.broker.transport import Delivery, Message, Published, Queue, Topology
from tests.unit.broker.memory import EVENT, connected, turns


async def test_a_full_queue_refuses_exactly_what_exceeds_it() -> None:
    broker = MemoryBroker()
    connection = await connected(broker, Topology(queues=(Queue("narrow", max_length=2),)))
    message = Message("", "narrow", b"")
    answers = [await connection.publish(message) for _ in range(3)]
    assert answers == [Published.CONFIRMED, Published.CONFIRMED, Published.NACKED]
    assert broker.depth("narrow") == 2


async def test_stamps_are_the_clock_s_whatever_the_publisher_wrote() -> None:
    clock = VirtualClock(1_700_000_000_123_456)
    broker = MemoryBroker(clock, stamps=True)
    connection = await connected(broker)
    received: list[Delivery] = []
    await connection.consume("shard", received.append, prefetch=0)
    await connection.publish(EVENT)
    clock.advance(1_000)
    await connection.publish(replace(EVENT, headers={"timestamp_in_ms": 1, "code": "stale"}))
    assert [delivery.headers for delivery in received] == [
        {"timestamp_in_ms": 1_700_000_000_123},
        {"timestamp_in_ms": 1_700_000_000_124, "code": "stale"},
    ]


async def test_without_stamps_headers_are_the_publisher_s() -> None:
    broker = MemoryBroker()
    connection = await connected(broker)
    await connection.publish(replace(EVENT, headers={"timestamp_in_ms": 1}))
    assert broker.messages("shard")[0].headers == {"timestamp_in_ms": 1}


async def test_messages_expire_by_the_broker_s_clock_at_the_head_of_the_queue() -> None:
    clock = VirtualClock()
    broker = MemoryBroker(clock)
    connection = await connected(broker)
    for body, expires in ((b"1", 1.0), (b"2", 9.0), (b"3", 1.0)):
        await connection.publish(replace(EVENT, body=body, expires=expires))
    clock.advance(999_999)
    assert broker.depth("shard") == 3
    clock.advance(1)
    assert [message.body for message in broker.messages("shard")] == [b"2", b"3"]
    clock.advance(8_000_000)
    assert broker.depth("shard") == 0


async def test_an_expired_message_makes_room() -> None:
    clock = VirtualClock()
    broker = MemoryBroker(clock)
    connection = await connected(broker, Topology(queues=(Queue("narrow", max_length=1),)))
    message = Message("", "narrow", b"", expires=1.0)
    assert await connection.publish(message) is Published.CONFIRMED
    assert await connection.publish(message) is Published.NACKED
    clock.advance(1_000_000)
    assert await connection.publish(message) is Published.CONFIRMED


async def test_a_stream_drops_the_oldest_beyond_its_size_but_never_the_newest() -> None:
    broker = MemoryBroker()
    small = Topology(queues=(Queue("journal", kind="stream", max_bytes=10),))
    connection = await connected(broker, small)
    for body in (b"1234", b"5678", b"90", b"x", b"y" * 99):
        await connection.publish(Message("", "journal", body))
        if body == b"90":
            assert broker.depth("journal") == 3
    assert [message.body for message in broker.messages("journal")] == [b"y" * 99]
    received: list[Delivery] = []
    await connection.read("journal", received.append, since=0, prefetch=1)
    await turns()
    assert [one.offset for one in received] == [4]


async def test_a_reader_left_behind_goes_on_with_the_oldest() -> None:
    broker = MemoryBroker()
    small = Topology(queues=(Queue("journal", kind="stream", max_bytes=2),))
    connection = await connected(broker, small)
    received: list[Delivery] = []
    reader = await connection.read("journal", received.append, since="first", prefetch=1)
    for number in range(6):
        await connection.publish(Message("", "journal", b"%d" % number))
    await reader.acknowledge(1)
    await turns()
    assert [one.offset for one in received] == [0, 4]
