"""Consuming from queues: order, prefetch, acknowledgements and redelivery."""

import asyncio

import pytest

from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from tests.integration.transport.harness import Harness, Inbox, eventually, wait_until_lost


async def _set_up_queue(harness: Harness, queue: Queue, *bodies: bytes) -> Connection:
    connection = await harness.connect()
    await connection.declare(Topology(queues=(queue,)))
    await _publish(connection, *bodies)
    return connection


async def _publish(connection: Connection, *bodies: bytes) -> None:
    calls = [connection.publish(Message("", "shard", body)) for body in bodies]
    assert set(await asyncio.gather(*calls)) <= {PublishResult.CONFIRMED}


async def test_delivery_order(harness: Harness) -> None:
    bodies = [b"%d" % number for number in range(3_000)]
    connection = await _set_up_queue(harness, Queue("shard"), *bodies)
    inbox = Inbox(harness)
    consumer = await connection.consume("shard", inbox, prefetch=1_000)
    received = []
    for _ in range(30):
        received += await inbox.receive(100)
        await consumer.acknowledge(received[-1].tag, multiple=True)
    assert [delivery.body for delivery in received] == bodies
    assert [delivery.tag for delivery in received] == list(range(1, 3_001))


async def test_prefetch_limit(harness: Harness) -> None:
    connection = await _set_up_queue(harness, Queue("shard"), *[b""] * 6)
    inbox = Inbox(harness)
    consumer = await connection.consume("shard", inbox, prefetch=2)
    await inbox.receive(2)
    assert await inbox.stays_empty()
    await consumer.acknowledge(2)
    assert [delivery.tag for delivery in await inbox.receive()] == [3]
    assert await inbox.stays_empty()
    await consumer.acknowledge(3, multiple=True)
    assert [delivery.tag for delivery in await inbox.receive(2)] == [4, 5]
    assert await inbox.stays_empty()


async def test_consumer_close_requeues_in_order(
    harness: Harness,
) -> None:
    connection = await _set_up_queue(harness, Queue("shard"), b"1", b"2", b"3", b"4", b"5")
    first, second = Inbox(harness), Inbox(harness)
    consumer = await connection.consume("shard", first, prefetch=0)
    await first.receive(5)
    await consumer.acknowledge(2)
    await consumer.acknowledge(4)
    await consumer.close()
    await connection.consume("shard", second, prefetch=0)
    received = await second.receive(3)
    # Publish only now, or the closing consumer might receive it and it would count as redelivered.
    await _publish(connection, b"6")
    received += await second.receive(1)
    assert [delivery.body for delivery in received] == [b"1", b"3", b"5", b"6"]
    assert [delivery.tag for delivery in received] == [1, 2, 3, 4]
    assert [delivery.redelivered for delivery in received] == [True, True, True, False]
    assert await first.stays_empty()


async def test_acks_just_before_close_take_effect(harness: Harness) -> None:
    # A channel has at most 32 commands in flight to a quorum queue, and loses any others when it
    # closes. An acknowledgement with `multiple` is a single command.
    bodies = [b"%d" % number for number in range(100)]
    connection = await _set_up_queue(harness, Queue("shard"), *bodies)
    inbox = Inbox(harness)
    consumer = await connection.consume("shard", inbox, prefetch=0)
    await inbox.receive(100)
    for tag in range(1, 31):
        await consumer.acknowledge(tag)
    await consumer.close()
    consumer = await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(70) == bodies[30:]
    await consumer.acknowledge(69, multiple=True)
    await connection.close()
    connection = await harness.connect()
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(1) == bodies[99:]
    assert await inbox.stays_empty()


@pytest.mark.parametrize("end", ["closed", "cut"])
async def test_connection_loss_requeues_in_order(harness: Harness, end: str) -> None:
    connection = await _set_up_queue(harness, Queue("shard"), b"1", b"2", b"3")
    inbox = Inbox(harness)
    consumer = await connection.consume("shard", inbox, prefetch=2)
    await inbox.receive(2)
    await consumer.acknowledge(1)
    assert await inbox.bodies(1) == [b"3"]
    if end == "closed":
        await connection.close()
    else:
        harness.cut(connection)
    other = await harness.connect()
    await other.consume("shard", inbox, prefetch=0)
    received = await inbox.receive(2)
    assert [(delivery.body, delivery.redelivered) for delivery in received] == [
        (b"2", True),
        (b"3", True),
    ]


async def test_redeliveries_are_unlimited_and_counted(harness: Harness) -> None:
    connection = await _set_up_queue(harness, Queue("shard"), b"poison")
    inbox = Inbox(harness)
    for attempt in range(25):  # RabbitMQ 4's default delivery limit is 20.
        consumer = await connection.consume("shard", inbox, prefetch=1)
        (delivery,) = await inbox.receive()
        assert delivery.headers.get("x-delivery-count", 0) == attempt
        assert delivery.redelivered is (attempt > 0)
        await consumer.close()


async def test_single_active_consumer_failover(
    harness: Harness,
) -> None:
    queue = Queue("shard", single_active=True)
    connection = await _set_up_queue(harness, queue, b"1", b"2")
    others = [await harness.connect() for _ in range(2)]
    inboxes = [Inbox(harness) for _ in range(3)]
    active = await connection.consume("shard", inboxes[0], prefetch=2)
    await others[0].consume("shard", inboxes[1], prefetch=2)
    await others[1].consume("shard", inboxes[2], prefetch=2)
    assert await inboxes[0].bodies(2) == [b"1", b"2"]
    await _publish(connection, b"3")
    assert await inboxes[1].stays_empty()
    await active.close()
    assert await inboxes[1].bodies(2) == [b"1", b"2"]
    harness.cut(others[0])
    assert await inboxes[2].bodies(2) == [b"1", b"2"]
    assert await inboxes[0].stays_empty()


async def test_resubscribed_consumer_is_the_last_standby(harness: Harness) -> None:
    connection = await _set_up_queue(harness, Queue("shard", single_active=True), b"1")
    inboxes = [Inbox(harness) for _ in range(2)]
    first = await connection.consume("shard", inboxes[0], prefetch=1)
    second = await connection.consume("shard", inboxes[1], prefetch=1)
    await inboxes[0].receive()
    await first.close()
    await connection.consume("shard", inboxes[0], prefetch=1)
    await inboxes[1].receive()
    assert await inboxes[0].stays_empty()
    await second.close()
    await inboxes[0].receive()


async def test_competing_consumers_share_messages(harness: Harness) -> None:
    connection = await _set_up_queue(harness, Queue("shard"))
    inboxes = [Inbox(harness) for _ in range(2)]
    for inbox in inboxes:
        await connection.consume("shard", inbox, prefetch=2)
    await _publish(connection, b"1", b"2", b"3", b"4")
    shares = [await inbox.bodies(2) for inbox in inboxes]
    assert sorted(shares[0] + shares[1]) == [b"1", b"2", b"3", b"4"]
    assert shares == [sorted(share) for share in shares]


@pytest.mark.parametrize("tag", [1, 7])
async def test_unknown_tag_closes_the_connection(harness: Harness, tag: int) -> None:
    connection = await _set_up_queue(harness, Queue("shard"), b"")
    inbox = Inbox(harness)
    consumer = await connection.consume("shard", inbox, prefetch=1)
    await inbox.receive()
    await consumer.acknowledge(1)
    await consumer.acknowledge(tag)
    assert f"unknown delivery tag {tag}" in await wait_until_lost(connection)
    with pytest.raises(ConnectionLostError):
        await consumer.acknowledge(1)


async def test_closed_consumer_cannot_acknowledge(harness: Harness) -> None:
    connection = await _set_up_queue(harness, Queue("shard"), b"")
    inbox = Inbox(harness)
    consumer = await connection.consume("shard", inbox, prefetch=1)
    await inbox.receive()
    await consumer.close()
    await consumer.close()
    with pytest.raises(ConnectionLostError):
        await consumer.acknowledge(1)
    assert not connection.lost.done()


async def test_unknown_queue_closes_the_connection(harness: Harness) -> None:
    connection = await harness.connect()
    with pytest.raises(ConnectionLostError, match=r"NOT_FOUND.*missing"):
        await connection.consume("missing", Inbox(harness), prefetch=1)
    assert "missing" in await wait_until_lost(connection)


async def test_queue_deletion_closes_the_connection(harness: Harness) -> None:
    connection = await _set_up_queue(harness, Queue("shard"))
    await connection.consume("shard", Inbox(harness), prefetch=1)
    await harness.delete("shard")
    assert "cancelled" in await wait_until_lost(connection)


async def test_channel_error_requeues_deliveries_of_other_channels(harness: Harness) -> None:
    connection = await _set_up_queue(harness, Queue("shard"), b"1")
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=1)
    await inbox.receive()
    with pytest.raises(ConnectionLostError):
        await connection.publish(Message("missing", "any", b""))  # Closes the publishing channel.
    other = await harness.connect()
    await other.consume("shard", inbox, prefetch=1)
    assert await inbox.bodies(1) == [b"1"]


async def test_private_queue_is_exclusive(harness: Harness) -> None:
    owner, other = await harness.connect(), await harness.connect()
    await owner.declare(Topology(queues=(Queue("exclusive", kind="private"),)))
    with pytest.raises(ConnectionLostError, match="RESOURCE_LOCKED"):
        await other.consume("exclusive", Inbox(harness), prefetch=1)
    assert await owner.publish(Message("", "exclusive", b"")) is PublishResult.CONFIRMED


async def test_private_queue_is_deleted_with_its_last_consumer(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(Topology(queues=(Queue("exclusive", kind="private"),)))
    message = Message("", "exclusive", b"")
    assert await connection.publish(message) is PublishResult.CONFIRMED
    consumer = await connection.consume("exclusive", Inbox(harness), prefetch=1)
    await consumer.close()

    async def returned() -> bool:
        return await connection.publish(message) is PublishResult.RETURNED

    await eventually(returned)


async def test_consume_cancelled_at_any_point_leaves_no_subscription(harness: Harness) -> None:
    connection = await _set_up_queue(harness, Queue("shard", single_active=True), b"1")
    for exponent in range(12):
        call = asyncio.create_task(connection.consume("shard", Inbox(harness), prefetch=1))
        for _ in range(2**exponent):
            await asyncio.sleep(0)
        if not call.cancel():
            await call.result().close()
            break
        with pytest.raises(asyncio.CancelledError):
            await call
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=1)
    assert await inbox.bodies(1) == [b"1"]


async def test_cancelled_close_still_releases_the_queue(harness: Harness) -> None:
    bodies = [b"%d" % number for number in range(200)]
    connection = await _set_up_queue(harness, Queue("shard", single_active=True), *bodies)
    consumer = await connection.consume("shard", Inbox(harness), prefetch=200)
    closing = asyncio.create_task(consumer.close())
    await asyncio.sleep(0)
    closing.cancel()
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=200)
    assert sorted(await inbox.bodies(200)) == sorted(bodies)
