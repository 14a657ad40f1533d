"""What a consumer may rely on."""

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
from tests.integration.transport.site import Harness, Inbox, eventually, wait_until_lost


async def _with(site: Harness, queue: Queue, *bodies: bytes) -> Connection:
    connection = await site.connect()
    await connection.declare(Topology(queues=(queue,)))
    await _publish(connection, *bodies)
    return connection


async def _publish(connection: Connection, *bodies: bytes) -> None:
    calls = [connection.publish(Message("", "shard", body)) for body in bodies]
    assert set(await asyncio.gather(*calls)) <= {PublishResult.CONFIRMED}


async def test_messages_come_in_the_order_in_which_they_were_published(site: Harness) -> None:
    bodies = [b"%d" % number for number in range(3_000)]
    connection = await _with(site, Queue("shard"), *bodies)
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=1_000)
    received = []
    for _ in range(30):
        received += await inbox.receive(100)
        await consumer.acknowledge(received[-1].tag, multiple=True)
    assert [delivery.body for delivery in received] == bodies
    assert [delivery.tag for delivery in received] == list(range(1, 3_001))


async def test_no_more_than_the_prefetch_is_outstanding(site: Harness) -> None:
    connection = await _with(site, Queue("shard"), *[b""] * 6)
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=2)
    await inbox.receive(2)
    assert await inbox.stays_empty()
    await consumer.acknowledge(2)
    assert [delivery.tag for delivery in await inbox.receive()] == [3]
    assert await inbox.stays_empty()
    await consumer.acknowledge(3, multiple=True)
    assert [delivery.tag for delivery in await inbox.receive(2)] == [4, 5]
    assert await inbox.stays_empty()


async def test_a_closed_consumer_returns_what_it_did_not_acknowledge_in_order(
    site: Harness,
) -> None:
    connection = await _with(site, Queue("shard"), b"1", b"2", b"3", b"4", b"5")
    first, second = Inbox(site), Inbox(site)
    consumer = await connection.consume("shard", first, prefetch=0)
    await first.receive(5)
    await consumer.acknowledge(2)
    await consumer.acknowledge(4)
    await consumer.close()
    await connection.consume("shard", second, prefetch=0)
    again = await second.receive(3)
    # Not before: a queue may still give to a consumer that is just going, and then take it back.
    await _publish(connection, b"6")
    again += await second.receive(1)
    assert [delivery.body for delivery in again] == [b"1", b"3", b"5", b"6"]
    assert [delivery.tag for delivery in again] == [1, 2, 3, 4]
    assert [delivery.redelivered for delivery in again] == [True, True, True, False]
    assert await first.stays_empty()


async def test_acknowledgements_right_before_the_end_are_not_lost(site: Harness) -> None:
    # A quorum queue keeps 32 of a channel's commands in flight; what exceeds them does get lost
    # with the channel, unless `multiple` makes one of many.
    bodies = [b"%d" % number for number in range(100)]
    connection = await _with(site, Queue("shard"), *bodies)
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=0)
    await inbox.receive(100)
    for tag in range(1, 31):
        await consumer.acknowledge(tag)
    await consumer.close()
    consumer = await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(70) == bodies[30:]
    await consumer.acknowledge(69, multiple=True)
    await connection.close()
    connection = await site.connect()
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(1) == bodies[99:]
    assert await inbox.stays_empty()


@pytest.mark.parametrize("end", ["closed", "cut"])
async def test_the_end_of_a_connection_returns_its_messages_in_order(
    site: Harness, end: str
) -> None:
    connection = await _with(site, Queue("shard"), b"1", b"2", b"3")
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=2)
    await inbox.receive(2)
    await consumer.acknowledge(1)
    assert await inbox.bodies(1) == [b"3"]
    if end == "closed":
        await connection.close()
    else:
        site.cut(connection)
    other = await site.connect()
    await other.consume("shard", inbox, prefetch=0)
    again = await inbox.receive(2)
    assert [(delivery.body, delivery.redelivered) for delivery in again] == [
        (b"2", True),
        (b"3", True),
    ]


async def test_a_message_comes_back_for_ever_and_is_counted(site: Harness) -> None:
    connection = await _with(site, Queue("shard"), b"poison")
    inbox = Inbox(site)
    for returned in range(25):  # RabbitMQ 4 drops it at 20 unless told
        consumer = await connection.consume("shard", inbox, prefetch=1)
        (delivery,) = await inbox.receive()
        assert delivery.headers.get("x-delivery-count", 0) == returned
        assert delivery.redelivered is (returned > 0)
        await consumer.close()


async def test_of_single_active_consumers_the_first_gets_all_and_the_next_takes_over(
    site: Harness,
) -> None:
    queue = Queue("shard", single_active=True)
    connection = await _with(site, queue, b"1", b"2")
    others = [await site.connect() for _ in range(2)]
    inboxes = [Inbox(site) for _ in range(3)]
    active = await connection.consume("shard", inboxes[0], prefetch=2)
    await others[0].consume("shard", inboxes[1], prefetch=2)
    await others[1].consume("shard", inboxes[2], prefetch=2)
    assert await inboxes[0].bodies(2) == [b"1", b"2"]
    await _publish(connection, b"3")
    assert await inboxes[1].stays_empty()
    await active.close()
    assert await inboxes[1].bodies(2) == [b"1", b"2"]
    site.cut(others[0])
    assert await inboxes[2].bodies(2) == [b"1", b"2"]
    assert await inboxes[0].stays_empty()


async def test_who_registers_again_stands_at_the_end_of_the_line(site: Harness) -> None:
    connection = await _with(site, Queue("shard", single_active=True), b"1")
    inboxes = [Inbox(site) for _ in range(2)]
    first = await connection.consume("shard", inboxes[0], prefetch=1)
    second = await connection.consume("shard", inboxes[1], prefetch=1)
    await inboxes[0].receive()
    await first.close()
    await connection.consume("shard", inboxes[0], prefetch=1)
    await inboxes[1].receive()
    assert await inboxes[0].stays_empty()
    await second.close()
    await inboxes[0].receive()


async def test_other_consumers_share(site: Harness) -> None:
    connection = await _with(site, Queue("shard"))
    inboxes = [Inbox(site) for _ in range(2)]
    for inbox in inboxes:
        await connection.consume("shard", inbox, prefetch=2)
    await _publish(connection, b"1", b"2", b"3", b"4")
    shares = [await inbox.bodies(2) for inbox in inboxes]
    assert sorted(shares[0] + shares[1]) == [b"1", b"2", b"3", b"4"]
    assert shares == [sorted(share) for share in shares]


@pytest.mark.parametrize("tag", [1, 7])
async def test_acknowledging_what_is_not_outstanding_loses_the_connection(
    site: Harness, tag: int
) -> None:
    connection = await _with(site, Queue("shard"), b"")
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=1)
    await inbox.receive()
    await consumer.acknowledge(1)
    await consumer.acknowledge(tag)
    assert f"unknown delivery tag {tag}" in await wait_until_lost(connection)
    with pytest.raises(ConnectionLostError):
        await consumer.acknowledge(1)


async def test_a_closed_consumer_acknowledges_nothing(site: Harness) -> None:
    connection = await _with(site, Queue("shard"), b"")
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=1)
    await inbox.receive()
    await consumer.close()
    await consumer.close()
    with pytest.raises(ConnectionLostError):
        await consumer.acknowledge(1)
    assert not connection.lost.done()


async def test_consuming_an_unknown_queue_loses_the_connection(site: Harness) -> None:
    connection = await site.connect()
    with pytest.raises(ConnectionLostError, match=r"NOT_FOUND.*nowhere"):
        await connection.consume("nowhere", Inbox(site), prefetch=1)
    assert "nowhere" in await wait_until_lost(connection)


async def test_the_end_of_its_queue_loses_the_connection(site: Harness) -> None:
    connection = await _with(site, Queue("shard"))
    await connection.consume("shard", Inbox(site), prefetch=1)
    await site.delete("shard")
    assert "cancelled" in await wait_until_lost(connection)


async def test_a_dead_connection_is_free_for_others_without_being_closed(site: Harness) -> None:
    connection = await _with(site, Queue("shard"), b"1")
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=1)
    await inbox.receive()
    with pytest.raises(ConnectionLostError):
        await connection.publish(Message("nowhere", "any", b""))  # kills another channel only
    other = await site.connect()
    await other.consume("shard", inbox, prefetch=1)
    assert await inbox.bodies(1) == [b"1"]


async def test_a_private_queue_serves_only_its_connection(site: Harness) -> None:
    mine, other = await site.connect(), await site.connect()
    await mine.declare(Topology(queues=(Queue("mine", kind="private"),)))
    with pytest.raises(ConnectionLostError, match="RESOURCE_LOCKED"):
        await other.consume("mine", Inbox(site), prefetch=1)
    assert await mine.publish(Message("", "mine", b"")) is PublishResult.CONFIRMED


async def test_a_private_queue_goes_with_its_last_consumer(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(Topology(queues=(Queue("mine", kind="private"),)))
    message = Message("", "mine", b"")
    assert await connection.publish(message) is PublishResult.CONFIRMED
    consumer = await connection.consume("mine", Inbox(site), prefetch=1)
    await consumer.close()

    async def returned() -> bool:
        return await connection.publish(message) is PublishResult.RETURNED

    await eventually(returned)


async def test_consume_cancelled_at_any_point_leaves_no_subscription(site: Harness) -> None:
    connection = await _with(site, Queue("shard", single_active=True), b"1")
    for exponent in range(12):
        call = asyncio.create_task(connection.consume("shard", Inbox(site), prefetch=1))
        for _ in range(2**exponent):
            await asyncio.sleep(0)
        if not call.cancel():
            await call.result().close()
            break
        with pytest.raises(asyncio.CancelledError):
            await call
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=1)
    assert await inbox.bodies(1) == [b"1"]


async def test_cancelled_close_still_releases_the_queue(site: Harness) -> None:
    bodies = [b"%d" % number for number in range(200)]
    connection = await _with(site, Queue("shard", single_active=True), *bodies)
    consumer = await connection.consume("shard", Inbox(site), prefetch=200)
    closing = asyncio.create_task(consumer.close())
    await asyncio.sleep(0)
    closing.cancel()
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=200)
    assert sorted(await inbox.bodies(200)) == sorted(bodies)
