"""What a publisher may rely on."""

import asyncio
from dataclasses import replace

import pytest

from actors.broker.transport import (
    ORIGINAL_PUBLISHER_HEADER,
    Binding,
    Connection,
    ConnectionLostError,
    Exchange,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from tests.integration.transport.site import Harness, Inbox, eventually, wait_until_lost

EVENTS = Topology(
    exchanges=(Exchange("events"),),
    queues=(Queue("shard"),),
    bindings=(Binding("shard", "events", "4.#"),),
)
EVENT = Message("events", "4.table-7", b"{}")


async def _nacks(connection: Connection, message: Message) -> bool:
    return await connection.publish(message) is PublishResult.NACKED


async def test_a_message_that_no_queue_takes_is_returned(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    assert await connection.publish(replace(EVENT, routing_key="5.t1")) is PublishResult.RETURNED
    assert await connection.publish(Message("", "nobody", b"{}")) is PublishResult.RETURNED
    assert await connection.publish(EVENT) is PublishResult.CONFIRMED


async def test_a_full_queue_nacks_until_there_is_room_again(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(Topology(queues=(Queue("narrow", max_length=10),)))
    message = Message("", "narrow", b"{}")
    # A quorum queue tells its publishers a little late, and forgives them below four fifths.
    await eventually(lambda: _nacks(connection, message))
    inbox = Inbox(site)
    consumer = await connection.consume("narrow", inbox, prefetch=0)
    *_, last = await inbox.receive(10)
    await consumer.acknowledge(last.tag, multiple=True)

    async def takes() -> bool:
        return not await _nacks(connection, message)

    await eventually(takes)


async def test_a_full_queue_nacks_what_others_take_all_the_same(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(
        Topology(
            exchanges=(Exchange("decisions", "fanout"),),
            queues=(Queue("narrow", kind="private", max_length=1), Queue("wide")),
            bindings=(Binding("narrow", "decisions"), Binding("wide", "decisions")),
        )
    )
    message = Message("decisions", "any", b"{}")
    published = [await connection.publish(message) for _ in range(3)]
    assert published == [PublishResult.CONFIRMED, PublishResult.NACKED, PublishResult.NACKED]
    inbox = Inbox(site)
    await connection.consume("wide", inbox, prefetch=0)
    assert len(await inbox.receive(3)) == 3


async def test_publishing_to_an_unknown_exchange_loses_the_connection(site: Harness) -> None:
    connection = await site.connect()
    with pytest.raises(ConnectionLostError, match=r"NOT_FOUND.*nowhere"):
        await connection.publish(Message("nowhere", "any", b"{}"))
    assert "nowhere" in await wait_until_lost(connection)


async def test_a_message_arrives_as_it_was_sent(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    headers: dict[str, str | int] = {
        "code": "stale",
        "received": 1_700_000_000_000_000,
        "below": -3,
        "none": 0,
    }
    await connection.publish(replace(EVENT, kind="seatwarden.seat.v1", headers=headers))
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=1)
    (delivery,) = await inbox.receive()
    assert (delivery.tag, delivery.redelivered) == (1, False)
    assert (delivery.exchange, delivery.routing_key) == ("events", "4.table-7")
    assert (delivery.body, delivery.kind) == (b"{}", "seatwarden.seat.v1")
    assert {name: delivery.headers[name] for name in headers} == headers


async def test_size_does_not_matter(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    bodies = [b"", b"x" * 131_072, b"y" * 1_000_000, b"z"]
    await asyncio.gather(*(connection.publish(replace(EVENT, body=body)) for body in bodies))
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(4) == bodies


async def test_a_message_expires_in_the_queue(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    await connection.publish(replace(EVENT, body=b"short", expires=0.1))
    await connection.publish(replace(EVENT, body=b"long", expires=600))
    await connection.publish(replace(EVENT, body=b"kept"))
    await asyncio.sleep(0.5)
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(2) == [b"long", b"kept"]
    assert await inbox.stays_empty()


async def test_a_message_does_not_expire_once_it_was_given_out(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=1)
    await connection.publish(replace(EVENT, body=b"held", expires=0.2))
    assert await inbox.bodies(1) == [b"held"]
    await asyncio.sleep(0.5)
    await consumer.acknowledge(1)
    await connection.publish(replace(EVENT, body=b"next"))
    assert await inbox.bodies(1) == [b"next"]
    assert not connection.lost.done()


async def test_a_message_that_comes_back_too_late_is_dropped(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=1)
    await connection.publish(replace(EVENT, body=b"held", expires=0.2))
    await connection.publish(replace(EVENT, body=b"next"))
    assert await inbox.bodies(1) == [b"held"]
    await asyncio.sleep(0.5)
    await consumer.close()
    await connection.consume("shard", inbox, prefetch=1)
    assert await inbox.bodies(1) == [b"next"]


async def test_a_message_says_who_published_it_if_he_says_so(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=0)
    sent = [
        EVENT,
        replace(EVENT, user="guest"),
        replace(EVENT, user="guest", kind="any", headers={"a": 1}, id="m1", body=b""),
        replace(EVENT, headers={ORIGINAL_PUBLISHER_HEADER: "engine"}),
    ]
    for message in sent:
        assert await connection.publish(message) is PublishResult.CONFIRMED
    heard = await inbox.receive(len(sent))
    assert [one.user for one in heard] == [None, "guest", "guest", "guest"]
    assert [one.kind for one in heard] == [None, None, "any", None]
    assert heard[-1].headers[ORIGINAL_PUBLISHER_HEADER] == "engine"


async def test_nobody_publishes_in_the_name_of_another(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    publishing = asyncio.ensure_future(connection.publish(replace(EVENT, user="engine")))
    told = "user_id property set to 'engine' but authenticated user was 'guest'"
    assert told in await wait_until_lost(connection)
    with pytest.raises(ConnectionLostError):
        await publishing


async def test_content_type_and_id_reach_the_queue(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    message = replace(EVENT, content_type="text/plain", id="m1")
    await asyncio.gather(connection.publish(message), connection.publish(message))
    assert await site.properties("shard") == [("text/plain", "m1")] * 2


def _mixed(count: int, message_id: str | None) -> tuple[list[Message], list[PublishResult]]:
    """Return alternately routable and unroutable messages, and their expected outcomes."""
    messages = [Message("events", f"{4 + n % 2}.t", b"%d" % n, id=message_id) for n in range(count)]
    return messages, [PublishResult.CONFIRMED, PublishResult.RETURNED] * (count // 2)


@pytest.mark.parametrize("message_id", [None, "m1", "é" * 128], ids=["none", "same", "oversized"])
async def test_concurrent_publishes_keep_order_and_outcomes(
    site: Harness, message_id: str | None
) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    messages, expected = _mixed(40, message_id)
    messages.append(EVENT)
    outcomes = await asyncio.gather(*map(connection.publish, messages))
    assert outcomes == [*expected, PublishResult.CONFIRMED]
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(21) == [message.body for message in messages[::2]]


async def test_cancelled_publishes_leave_no_gap_and_do_not_affect_others(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    messages, expected = _mixed(60, None)
    calls = [asyncio.create_task(connection.publish(message)) for message in messages]
    for call in calls[::3]:
        await asyncio.sleep(0)
        call.cancel()
    del calls[::3], expected[::3]
    assert await asyncio.gather(*calls) == expected
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(30) == [message.body for message in messages[::2]]


async def test_rejected_requests_during_a_publish_burst_keep_the_connection(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(EVENTS)
    for _ in range(10):
        burst = asyncio.gather(*(connection.publish(EVENT) for _ in range(100)))
        while not burst.done():
            assert await connection.queue_stats("missing") is None
        assert set(await burst) == {PublishResult.CONFIRMED}
