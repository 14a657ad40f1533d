"""Reading streams: offsets, prefetch and retention."""

import asyncio

import pytest

from actors.broker.transport import (
    Binding,
    Connection,
    ConnectionLostError,
    Exchange,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from tests.integration.transport.harness import Harness, Inbox, eventually, wait_until_lost

JOURNAL = Queue("journal", kind="stream", max_bytes=100_000_000, max_days=1825)


async def _set_up_stream(harness: Harness, *bodies: bytes) -> Connection:
    connection = await harness.connect()
    await connection.declare(Topology(queues=(JOURNAL,)))
    await _write(connection, *bodies)
    return connection


async def _write(connection: Connection, *bodies: bytes) -> None:
    for body in bodies:
        assert await connection.publish(Message("", "journal", body)) is PublishResult.CONFIRMED


async def test_read_from_first(
    harness: Harness,
) -> None:
    connection = await _set_up_stream(harness, b"a", b"b", b"c")
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since="first", prefetch=10)
    received = await inbox.receive(3)
    assert [(delivery.offset, delivery.tag, delivery.body) for delivery in received] == [
        (0, 1, b"a"),
        (1, 2, b"b"),
        (2, 3, b"c"),
    ]
    await _write(connection, b"d")
    assert [(delivery.offset, delivery.tag) for delivery in await inbox.receive()] == [(3, 4)]


async def test_read_from_last(harness: Harness) -> None:
    connection = await _set_up_stream(harness, b"a", b"b", b"c")
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since="last", prefetch=10)
    assert [(delivery.offset, delivery.body) for delivery in await inbox.receive()] == [(2, b"c")]


async def test_stream_keeps_the_route_and_the_publisher(harness: Harness) -> None:
    connection = await _set_up_stream(harness, b"direct")
    await connection.declare(Topology((Exchange("events"),), (), (Binding("journal", "events"),)))
    forged = {"x-exchange": "", "x-routing-key": "journal"}
    await connection.publish(Message("events", "key", b"", headers=forged, user=connection.user))
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since="first", prefetch=10)
    routes = [(each.exchange, each.routing_key, each.user) for each in await inbox.receive(2)]
    assert routes == [("", "journal", None), ("events", "key", connection.user)]


async def test_reading_removes_nothing(harness: Harness) -> None:
    connection = await _set_up_stream(harness, b"a", b"b")
    for _ in range(2):
        inbox = Inbox(harness)
        reader = await connection.consume("journal", inbox, since="first", prefetch=10)
        received = await inbox.receive(2)
        assert [(delivery.offset, delivery.redelivered) for delivery in received] == [
            (0, False),
            (1, False),
        ]
        await reader.acknowledge(2, multiple=True)
        await reader.close()
        assert await inbox.stays_empty()


async def test_readers_are_independent(harness: Harness) -> None:
    connection, other = await _set_up_stream(harness, b"a", b"b"), await harness.connect()
    behind, ahead = Inbox(harness), Inbox(harness)
    await connection.consume("journal", behind, since="first", prefetch=1)
    await other.consume("journal", ahead, since="first", prefetch=10)
    assert await ahead.bodies(2) == [b"a", b"b"]
    await _write(connection, b"c")
    assert await ahead.bodies(1) == [b"c"]
    assert await behind.bodies(1) == [b"a"]
    assert await behind.stays_empty()


@pytest.mark.parametrize("since", [0, 77, 199])
async def test_read_from_an_offset(harness: Harness, since: int) -> None:
    connection = await _set_up_stream(harness)
    # Publish concurrently, so that RabbitMQ stores one chunk and the offset falls inside it.
    calls = [connection.publish(Message("", "journal", b"%d" % number)) for number in range(200)]
    assert set(await asyncio.gather(*calls)) == {PublishResult.CONFIRMED}
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since=since, prefetch=1_000)
    received = await inbox.receive(200 - since)
    assert [delivery.offset for delivery in received] == list(range(since, 200))
    assert [delivery.tag for delivery in received] == list(range(1, 201 - since))


async def test_read_from_a_future_offset_waits(harness: Harness) -> None:
    connection = await _set_up_stream(harness, b"0", b"1")
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since=4, prefetch=1)
    await _write(connection, b"2", b"3")
    assert await inbox.stays_empty()
    await _write(connection, b"4")
    assert [(delivery.offset, delivery.body) for delivery in await inbox.receive()] == [(4, b"4")]


async def test_read_from_next(harness: Harness) -> None:
    connection = await _set_up_stream(harness, b"0", b"1")
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since="next", prefetch=10)
    assert await inbox.stays_empty()
    await _write(connection, b"2")
    assert [(delivery.offset, delivery.body) for delivery in await inbox.receive()] == [(2, b"2")]


async def test_writer_reads_back_its_records(harness: Harness) -> None:
    connection = await _set_up_stream(harness)
    inbox = Inbox(harness)
    reader = await connection.consume("journal", inbox, since="next", prefetch=10)
    for number in range(20):
        await _write(connection, b"%d" % number)
        (received,) = await inbox.receive()
        assert (received.offset, received.body) == (number, b"%d" % number)
        await reader.acknowledge(received.tag)


async def test_prefetch_limit(harness: Harness) -> None:
    connection = await _set_up_stream(harness, *[b"%d" % number for number in range(8)])
    inbox = Inbox(harness)
    reader = await connection.consume("journal", inbox, since="first", prefetch=2)
    assert await inbox.bodies(2) == [b"0", b"1"]
    assert await inbox.stays_empty()
    await reader.acknowledge(1)
    assert await inbox.bodies(1) == [b"2"]
    assert await inbox.stays_empty()
    await reader.acknowledge(3, multiple=True)
    assert await inbox.bodies(2) == [b"3", b"4"]
    assert await inbox.stays_empty()


async def test_stream_longer_than_prefetch(harness: Harness) -> None:
    connection = await _set_up_stream(harness)
    calls = [connection.publish(Message("", "journal", b"%d" % n)) for n in range(500)]
    assert set(await asyncio.gather(*calls)) == {PublishResult.CONFIRMED}
    inbox = Inbox(harness)
    reader = await connection.consume("journal", inbox, since="first", prefetch=50)
    for number in range(500):
        (received,) = await inbox.receive()
        assert (received.offset, received.body) == (number, b"%d" % number)
        if number % 10 == 9:
            await reader.acknowledge(received.tag, multiple=True)


async def test_properties_are_preserved(harness: Harness) -> None:
    connection = await harness.connect()
    topology = Topology((Exchange("events"),), (JOURNAL,), (Binding("journal", "events", "4.#"),))
    await connection.declare(topology)
    headers: dict[str, str | int] = {"code": "stale", "number": -3}
    message = Message("events", "4.t1", b"{}", kind="record.v1", headers=headers)
    assert await connection.publish(message) is PublishResult.CONFIRMED
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since="first", prefetch=10)
    (received,) = await inbox.receive()
    assert (received.exchange, received.routing_key, received.kind) == (
        "events",
        "4.t1",
        "record.v1",
    )
    assert {name: received.headers[name] for name in headers} == headers
    assert "x-stream-offset" not in received.headers


async def test_queue_delivery_has_no_offset(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(Topology(queues=(Queue("shard"),)))
    await connection.publish(Message("", "shard", b""))
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=1)
    (delivery,) = await inbox.receive()
    assert delivery.offset is None


async def test_size_limit_drops_the_oldest_messages(harness: Harness) -> None:
    connection = await harness.connect()
    small = Queue("journal", kind="stream", max_bytes=10_000, segment_bytes=2_000)
    await connection.declare(Topology(queues=(small,)))
    await _write(connection, *[b"x" * 1_000] * 40)

    async def is_truncated() -> bool:
        inbox = Inbox(harness)
        reader = await connection.consume("journal", inbox, since=0, prefetch=100)
        (oldest,) = await inbox.receive()
        await reader.close()
        return (oldest.offset or 0) > 10

    await eventually(is_truncated)
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since="next", prefetch=1)
    await _write(connection, b"newest")
    assert await inbox.bodies(1) == [b"newest"]


async def test_offsets_increase_with_gaps(harness: Harness) -> None:
    connection = await harness.connect()
    segmented = Queue("journal", kind="stream", segment_bytes=20_000)
    await connection.declare(Topology(queues=(segmented,)))
    bodies = [b"%1000d" % number for number in range(100)]
    await _write(connection, *bodies)
    inbox = Inbox(harness)
    await connection.consume("journal", inbox, since=0, prefetch=1_000)
    received = await inbox.receive(100)
    assert [delivery.body for delivery in received] == bodies
    offsets = [delivery.offset or 0 for delivery in received]
    assert offsets == sorted(set(offsets))
    assert (offsets[0], offsets[-1] > 99) == (0, True)
    for since in offsets[15:25]:
        await connection.consume("journal", inbox, since=since, prefetch=1)
        assert [delivery.offset for delivery in await inbox.receive()] == [since]


async def test_stream_survives_connection_loss(harness: Harness) -> None:
    harness.cut(await _set_up_stream(harness, b"0", b"1"))
    other = await harness.connect()
    await other.declare(Topology(queues=(JOURNAL,)))
    await _write(other, b"2")
    inbox = Inbox(harness)
    await other.consume("journal", inbox, since=1, prefetch=10)
    assert await inbox.bodies(2) == [b"1", b"2"]


async def test_unknown_tag_closes_the_connection(harness: Harness) -> None:
    connection = await _set_up_stream(harness, b"0")
    inbox = Inbox(harness)
    reader = await connection.consume("journal", inbox, since="first", prefetch=1)
    await inbox.receive()
    await reader.acknowledge(7)
    assert "unknown delivery tag 7" in await wait_until_lost(connection)


async def test_stream_deletion_closes_the_connection(harness: Harness) -> None:
    connection, other = await _set_up_stream(harness, b"0"), await harness.connect()
    await connection.consume("journal", Inbox(harness), since="first", prefetch=1)
    await harness.delete("journal")
    assert "cancelled" in await wait_until_lost(connection)
    assert await other.publish(Message("", "journal", b"1")) is PublishResult.RETURNED


@pytest.mark.parametrize(
    ("name", "prefetch", "error"),
    [
        ("missing", 1, "NOT_FOUND.*missing"),
        ("shard", 1, "PRECONDITION_FAILED.*x-stream-offset.*shard"),
        ("journal", 0, "PRECONDITION_FAILED.*prefetch count is not set.*journal"),
    ],
)
async def test_invalid_subscription_closes_the_connection(
    harness: Harness, name: str, prefetch: int, error: str
) -> None:
    connection = await _set_up_stream(harness)
    await connection.declare(Topology(queues=(Queue("shard"),)))
    with pytest.raises(ConnectionLostError, match=error):
        await connection.consume(name, Inbox(harness), since="first", prefetch=prefetch)
    assert name in await wait_until_lost(connection)
