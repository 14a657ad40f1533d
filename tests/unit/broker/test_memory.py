"""Fault injection and exact timing in the in-memory broker.

Behaviour that it shares with RabbitMQ is tested in `tests/integration/transport`.
"""

import asyncio
import contextvars
import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from actors.broker.memory import MemoryTransport
from actors.broker.transport import (
    Binding,
    ConnectError,
    ConnectionLostError,
    Delivery,
    Exchange,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from tests.support.broker import FaultyBroker, FaultyConnection
from tests.support.clock import VirtualClock

SHARD = Topology(
    exchanges=(Exchange("events"),),
    queues=(Queue("shard"),),
    bindings=(Binding("shard", "events"),),
)
SINGLE = Topology(queues=(Queue("shard", single_active=True), Queue("journal", kind="stream")))
EVENT = Message("events", "4.t", b"event")


async def connect(broker: FaultyBroker, topology: Topology = SHARD) -> FaultyConnection:
    connection = broker.connect("guest")
    await connection.declare(topology)
    return connection


async def connect_and_publish(
    broker: FaultyBroker, *bodies: bytes
) -> tuple[FaultyConnection, list[Delivery]]:
    """Connect and publish `bodies`. Return the connection and an empty list for deliveries."""
    connection = await connect(broker, SINGLE)
    for body in bodies:
        await connection.publish(Message("", "shard", body))
    return connection, []


async def run_loop(count: int = 3) -> None:
    for _ in range(count):
        await asyncio.sleep(0)


def summarize(deliveries: list[Delivery]) -> list[tuple[int, bytes, bool]]:
    return [(item.tag, item.body, item.redelivered) for item in deliveries]


async def test_messages_expire_at_the_head_of_the_queue() -> None:
    clock = VirtualClock()
    broker = FaultyBroker(clock)
    connection = await connect(broker)
    for body, expires in ((b"1", 1.0), (b"2", 9.0), (b"3", 1.0)):
        await connection.publish(replace(EVENT, body=body, expires=expires))
    clock.advance(999_999)
    assert broker.depth("shard") == 3
    clock.advance(1)
    assert [message.body for message in broker.messages("shard")] == [b"2", b"3"]
    clock.advance(8_000_000)
    assert broker.depth("shard") == 0


async def test_expiry_makes_room_in_a_full_queue() -> None:
    clock = VirtualClock()
    broker = FaultyBroker(clock)
    connection = await connect(broker, Topology(queues=(Queue("bounded", max_bytes=1),)))
    message = Message("", "bounded", b"1", expires=1.0)
    assert await connection.publish(message) is PublishResult.CONFIRMED
    assert await connection.publish(message) is PublishResult.NACKED
    clock.advance(1_000_000)
    assert await connection.publish(message) is PublishResult.CONFIRMED


async def test_stream_retention_keeps_the_newest_message() -> None:
    broker = FaultyBroker()
    small = Topology(queues=(Queue("journal", kind="stream", max_bytes=10),))
    connection = await connect(broker, small)
    for body in (b"1234", b"5678", b"90", b"x", b"y" * 99):
        await connection.publish(Message("", "journal", body))
        if body == b"90":
            assert broker.depth("journal") == 3
    assert [message.body for message in broker.messages("journal")] == [b"y" * 99]
    received: list[Delivery] = []
    await connection.consume("journal", received.append, since=0, prefetch=1)
    await run_loop()
    assert [item.offset for item in received] == [4]


async def test_slow_reader_skips_to_the_oldest_retained_message() -> None:
    broker = FaultyBroker()
    small = Topology(queues=(Queue("journal", kind="stream", max_bytes=2),))
    connection = await connect(broker, small)
    received: list[Delivery] = []
    reader = await connection.consume("journal", received.append, since="first", prefetch=1)
    for number in range(6):
        await connection.publish(Message("", "journal", b"%d" % number))
    await reader.acknowledge(1)
    await run_loop()
    assert [item.offset for item in received] == [0, 4]


async def test_inspection_includes_unacknowledged_messages() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    received: list[Delivery] = []
    consumer = await connection.consume("shard", received.append, prefetch=2)
    messages = [replace(EVENT, body=b"%d" % number) for number in range(4)]
    for message in messages:
        await connection.publish(message)
    assert len(received) == 2
    assert broker.messages("shard") == messages
    await consumer.acknowledge(1)
    await run_loop()
    assert broker.messages("shard") == messages[1:]
    assert broker.depth("shard") == 3
    with pytest.raises(KeyError):
        broker.messages("nowhere")


async def test_consumers_are_served_round_robin() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    received: list[tuple[str, bytes]] = []
    for name in ("a", "b", "c"):

        def record(delivery: Delivery, name: str = name) -> None:
            received.append((name, delivery.body))

        await connection.consume("shard", record, prefetch=2)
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


async def test_deleting_a_queue_drops_consumers_and_bindings() -> None:
    broker = FaultyBroker()
    connection, other = await connect(broker), await connect(broker)
    await connection.consume("shard", lambda _: None, prefetch=1)
    broker.delete("shard")
    assert "shard" in await connection.lost
    assert await other.publish(EVENT) is PublishResult.RETURNED
    assert broker.connections == (other,)


async def test_failover_redelivers_without_notifying_the_previous_consumer() -> None:
    broker = FaultyBroker()
    connection, first = await connect_and_publish(broker, b"1", b"2", b"3", b"4")
    other = await connect(broker, SINGLE)
    second: list[Delivery] = []
    consumer = await connection.consume("shard", first.append, prefetch=3)
    await other.consume("shard", second.append, prefetch=3)
    await consumer.acknowledge(1)
    await run_loop()
    broker.force_failover("shard")
    await consumer.acknowledge(2)
    await consumer.acknowledge(4, multiple=True)
    await run_loop()
    assert summarize(first) == [
        (1, b"1", False),
        (2, b"2", False),
        (3, b"3", False),
        (4, b"4", False),
    ]
    assert summarize(second) == [(1, b"2", True), (2, b"3", True), (3, b"4", True)]
    assert [message.body for message in broker.messages("shard")] == [b"2", b"3", b"4"]
    assert await connection.publish(Message("", "journal", b"late")) is PublishResult.CONFIRMED
    assert broker.depth("journal") == 1
    assert not connection.lost.done()


async def test_replaced_consumer_becomes_a_standby() -> None:
    broker = FaultyBroker()
    connection, first = await connect_and_publish(broker, b"1")
    other = await connect(broker, SINGLE)
    second: list[Delivery] = []
    await connection.consume("shard", first.append, prefetch=1)
    await other.consume("shard", second.append, prefetch=1)
    broker.force_failover("shard")
    await other.close()
    await run_loop()
    assert summarize(first) == [(1, b"1", False), (2, b"1", True)]


async def test_requeue_redelivers_and_revokes_tags() -> None:
    broker = FaultyBroker()
    connection, first = await connect_and_publish(broker, b"1", b"2", b"3")
    consumer = await connection.consume("shard", first.append, prefetch=2)
    broker.requeue_unacknowledged("shard")
    await run_loop()
    assert summarize(first)[2:] == [(3, b"1", True), (4, b"2", True)]
    await consumer.acknowledge(2, multiple=True)
    await run_loop()
    assert broker.depth("shard") == 3
    await consumer.acknowledge(3)
    await run_loop()
    assert summarize(first)[4:] == [(5, b"3", False)]
    await consumer.acknowledge(5, multiple=True)
    await run_loop()
    assert broker.depth("shard") == 0
    await consumer.acknowledge(1)
    assert "unknown delivery tag 1" in await connection.lost


async def test_requeue_affects_all_competing_consumers() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    received: list[Delivery] = []
    for _ in range(2):
        await connection.consume("shard", received.append, prefetch=1)
        await connection.publish(EVENT)
    broker.requeue_unacknowledged("shard")
    await run_loop()
    assert [item.redelivered for item in received] == [False, False, True, True]


async def test_held_confirms_are_released_in_order() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    broker.hold_confirms()
    completed: list[str] = []

    async def publish(key: str) -> None:
        message = replace(EVENT, exchange="", routing_key=key)
        completed.append(f"{key} {(await connection.publish(message)).value}")

    calls = [asyncio.create_task(publish(key)) for key in ("shard", "missing", "shard")]
    await run_loop(9)
    assert completed == []
    assert broker.depth("shard") == 2
    broker.release_confirms()
    await asyncio.gather(*calls)
    assert completed == ["shard confirmed", "missing returned", "shard confirmed"]
    await publish("shard")


async def test_message_is_stored_when_its_confirm_is_lost() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    broker.lose_confirms()
    lost = asyncio.create_task(connection.publish(EVENT))
    await run_loop(9)
    broker.release_confirms()
    assert await connection.publish(EVENT) is PublishResult.CONFIRMED
    assert broker.depth("shard") == 2
    assert not lost.done()
    broker.cut(connection, "network failure")
    with pytest.raises(ConnectionLostError):
        await lost


async def test_blocked_broker_defers_publishes_and_acks() -> None:
    broker = FaultyBroker()
    connection, first = await connect_and_publish(broker, b"1", b"2", b"3")
    consumer = await connection.consume("shard", first.append, prefetch=2)
    broker.block()
    late = await MemoryTransport(broker).connect()
    await consumer.acknowledge(1)
    publishing = asyncio.create_task(connection.publish(Message("", "shard", b"4")))
    await run_loop(9)
    assert (connection.is_blocked, late.is_blocked) == (True, True)
    assert (len(first), broker.depth("shard"), publishing.done()) == (2, 3, False)
    broker.unblock()
    assert await publishing is PublishResult.CONFIRMED
    assert [item.body for item in first] == [b"1", b"2", b"3"]
    assert broker.depth("shard") == 3
    assert (connection.is_blocked, late.is_blocked) == (False, False)


async def test_blocked_broker_keeps_delivering() -> None:
    broker = FaultyBroker()
    connection, first = await connect_and_publish(broker, b"1")
    other = await connect(broker, SINGLE)
    second: list[Delivery] = []
    await connection.consume("shard", first.append, prefetch=1)
    await other.consume("shard", second.append, prefetch=1)
    broker.block()
    broker.cut(connection, "network failure")
    await run_loop()
    assert summarize(second) == [(1, b"1", True)]


async def test_close_does_not_wait_for_a_blocked_broker() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    broker.block()
    publishing = asyncio.create_task(connection.publish(EVENT))
    await asyncio.sleep(0)
    await connection.close()
    broker.unblock()
    with pytest.raises(ConnectionLostError):
        await publishing
    assert broker.depth("shard") == 0


async def test_cut_loses_a_publish_in_transit() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    publishing = asyncio.create_task(connection.publish(EVENT))
    await asyncio.sleep(0)
    broker.cut(connection, "network failure")
    with pytest.raises(ConnectionLostError, match="network failure"):
        await publishing
    assert broker.depth("shard") == 0


async def test_cut_keeps_an_unconfirmed_message_that_arrived() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    broker.hold_confirms()
    publishing = asyncio.create_task(connection.publish(EVENT))
    await run_loop()
    broker.cut(connection, "network failure")
    with pytest.raises(ConnectionLostError, match="network failure"):
        await publishing
    assert broker.messages("shard") == [EVENT]
    assert await connection.lost == "network failure"
    assert broker.connections == ()


async def test_cut_loses_an_ack_in_transit() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    received: list[Delivery] = []
    consumer = await connection.consume("shard", received.append, prefetch=1)
    await connection.publish(EVENT)
    await consumer.acknowledge(1)
    broker.cut(connection, "network failure")
    await run_loop()
    assert broker.depth("shard") == 1


async def test_cut_requeues_a_delivery_in_transit() -> None:
    broker = FaultyBroker()
    connection, other = await connect(broker), await connect(broker)
    received: list[Delivery] = []
    await connection.consume("shard", received.append, prefetch=1)
    broker.hold_confirms()
    publishing = asyncio.create_task(other.publish(EVENT))
    await run_loop(2)
    broker.cut(connection, "network failure")
    broker.release_confirms()
    assert await publishing is PublishResult.CONFIRMED
    assert received == []
    await other.consume("shard", received.append, prefetch=1)
    await run_loop()
    assert [delivery.redelivered for delivery in received] == [True]


async def test_cut_keeps_the_first_reason() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    broker.cut(connection, "first")
    broker.cut(connection, "second")
    assert await connection.lost == "first"


async def test_restart_drops_connections_and_keeps_durable_messages() -> None:
    broker = FaultyBroker()
    topology = replace(SHARD, queues=(*SHARD.queues, Queue("exclusive", kind="private")))
    connection, other = await connect(broker, topology), await connect(broker)
    received: list[Delivery] = []
    await connection.consume("shard", received.append, prefetch=1)
    await connection.publish(EVENT)
    await connection.publish(replace(EVENT, body=b"next"))
    broker.stop()
    assert "stopped" in await connection.lost
    assert "stopped" in await other.lost
    with pytest.raises(ConnectError, match="refused"):
        await MemoryTransport(broker).connect()
    assert broker.depth("shard") == 2
    with pytest.raises(KeyError):
        broker.depth("exclusive")
    broker.start()
    connection = await connect(broker)
    received.clear()
    await connection.consume("shard", received.append, prefetch=0)
    await run_loop()
    assert [delivery.body for delivery in received] == [b"event", b"next"]
    assert [delivery.redelivered for delivery in received] == [True, False]
    assert await connection.publish(EVENT) is PublishResult.CONFIRMED


@pytest.mark.parametrize("deliver_sent", [True, False])
async def test_broker_does_not_notice_a_severed_client(deliver_sent: bool) -> None:
    broker = FaultyBroker()
    connection, first = await connect_and_publish(broker, b"1")
    other = await connect(broker, SINGLE)
    second: list[Delivery] = []
    consumer = await connection.consume("shard", first.append, prefetch=1)
    await other.consume("shard", second.append, prefetch=1)
    publishing = asyncio.create_task(connection.publish(Message("", "shard", b"sent")))
    await asyncio.sleep(0)
    connection.sever(deliver_sent=deliver_sent)
    for call in (publishing, connection.queue_stats("shard"), consumer.acknowledge(1)):
        with pytest.raises(ConnectionLostError, match="severed"):
            await call
    await connection.close()
    await run_loop()
    assert "severed" in await connection.lost
    assert broker.depth("shard") == 1 + deliver_sent
    assert broker.connections == (connection, other)
    assert second == []
    broker.cut(connection, "missed heartbeats")
    await run_loop()
    assert [(item.body, item.redelivered) for item in second] == [(b"1", True)]
    assert "severed" in await connection.lost


async def test_severed_client_cannot_close_a_blocked_connection() -> None:
    broker = FaultyBroker()
    connection = await connect(broker)
    broker.block()
    connection.sever(deliver_sent=False)
    await connection.close()
    assert broker.connections == (connection,)


async def test_latency_preserves_order() -> None:
    delays = iter([0.0, 0.0, 0.03, 0.0, 0.0, 0.02, 0.0, 0.0])
    broker = FaultyBroker(latency=lambda: next(delays, 0.0))
    connection = await connect(broker)
    loop = asyncio.get_running_loop()
    before = loop.time()
    completed: list[bytes] = []

    async def publish(body: bytes) -> None:
        await connection.publish(replace(EVENT, body=body))
        completed.append(body)

    async with asyncio.TaskGroup() as tasks:
        for body in (b"slow", b"fast", b"last"):
            tasks.create_task(publish(body))
    assert [message.body for message in broker.messages("shard")] == [b"slow", b"fast", b"last"]
    assert completed == [b"slow", b"fast", b"last"]
    assert loop.time() - before > 0.045


class _Unordered(asyncio.SelectorEventLoop):
    """An event loop that delays each callback by a random number of iterations."""

    rng: random.Random

    def call_soon(
        self,
        callback: Callable[..., object],
        *args: object,
        context: contextvars.Context | None = None,
    ) -> asyncio.Handle:
        if self.rng.random() < 0.6:
            callback, args = self.call_soon, (callback, *args)
        return super().call_soon(callback, *args, context=context)


@pytest.mark.parametrize("seed", range(5))
def test_order_is_independent_of_event_loop_scheduling(seed: int) -> None:
    def loop() -> _Unordered:
        unordered = _Unordered()
        unordered.rng = random.Random(seed)
        return unordered

    with asyncio.Runner(loop_factory=loop) as runner:
        sent, received = runner.run(_exchange())
    assert received == sent


async def _exchange() -> tuple[list[bytes], list[bytes]]:
    broker = FaultyBroker()
    publisher, reader = await connect(broker), await connect(broker)
    sent: list[bytes] = []
    received: list[bytes] = []

    async def publish(number: int) -> None:
        sent.append(b"%d" % number)
        await publisher.publish(replace(EVENT, body=sent[-1]))

    await reader.consume("shard", lambda item: received.append(item.body), prefetch=0)
    await asyncio.gather(*(publish(number) for number in range(30)))
    await reader.queue_stats("shard")  # The reply follows all deliveries.
    return sent, received
