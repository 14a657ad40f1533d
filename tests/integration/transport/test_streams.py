"""What a reader of a stream may rely on."""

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
from tests.integration.transport.site import Harness, Inbox, eventually, wait_until_lost

JOURNAL = Queue("journal", kind="stream", max_bytes=100_000_000, max_days=1825)


async def _with(site: Harness, *bodies: bytes) -> Connection:
    connection = await site.connect()
    await connection.declare(Topology(queues=(JOURNAL,)))
    await _write(connection, *bodies)
    return connection


async def _write(connection: Connection, *bodies: bytes) -> None:
    for body in bodies:
        assert await connection.publish(Message("", "journal", body)) is PublishResult.CONFIRMED


async def test_all_that_was_written_can_be_read_in_order_with_offsets_from_zero(
    site: Harness,
) -> None:
    connection = await _with(site, b"a", b"b", b"c")
    inbox = Inbox(site)
    await connection.read("journal", inbox, since="first", prefetch=10)
    read = await inbox.receive(3)
    assert [(one.offset, one.tag, one.body) for one in read] == [
        (0, 1, b"a"),
        (1, 2, b"b"),
        (2, 3, b"c"),
    ]
    await _write(connection, b"d")
    assert [(one.offset, one.tag) for one in await inbox.receive()] == [(3, 4)]


async def test_reading_removes_nothing(site: Harness) -> None:
    connection = await _with(site, b"a", b"b")
    for _ in range(2):
        inbox = Inbox(site)
        reader = await connection.read("journal", inbox, since="first", prefetch=10)
        read = await inbox.receive(2)
        assert [(one.offset, one.redelivered) for one in read] == [(0, False), (1, False)]
        await reader.acknowledge(2, multiple=True)
        await reader.close()
        assert await inbox.stays_empty()


async def test_each_reader_reads_for_itself(site: Harness) -> None:
    connection, other = await _with(site, b"a", b"b"), await site.connect()
    behind, ahead = Inbox(site), Inbox(site)
    await connection.read("journal", behind, since="first", prefetch=1)
    await other.read("journal", ahead, since="first", prefetch=10)
    assert await ahead.bodies(2) == [b"a", b"b"]
    await _write(connection, b"c")
    assert await ahead.bodies(1) == [b"c"]
    assert await behind.bodies(1) == [b"a"]
    assert await behind.stays_empty()


@pytest.mark.parametrize("since", [0, 77, 199])
async def test_reading_from_an_offset_begins_exactly_there(site: Harness, since: int) -> None:
    connection = await _with(site)
    # Published in one go: RabbitMQ stores such messages, and sends them, in one piece.
    calls = [connection.publish(Message("", "journal", b"%d" % number)) for number in range(200)]
    assert set(await asyncio.gather(*calls)) == {PublishResult.CONFIRMED}
    inbox = Inbox(site)
    await connection.read("journal", inbox, since=since, prefetch=1_000)
    read = await inbox.receive(200 - since)
    assert [one.offset for one in read] == list(range(since, 200))
    assert [one.tag for one in read] == list(range(1, 201 - since))


async def test_reading_from_an_offset_to_come_waits_for_it(site: Harness) -> None:
    connection = await _with(site, b"0", b"1")
    inbox = Inbox(site)
    await connection.read("journal", inbox, since=4, prefetch=1)
    await _write(connection, b"2", b"3")
    assert await inbox.stays_empty()
    await _write(connection, b"4")
    assert [(one.offset, one.body) for one in await inbox.receive()] == [(4, b"4")]


async def test_reading_what_comes_next_begins_with_that(site: Harness) -> None:
    connection = await _with(site, b"0", b"1")
    inbox = Inbox(site)
    await connection.read("journal", inbox, since="next", prefetch=10)
    assert await inbox.stays_empty()
    await _write(connection, b"2")
    assert [(one.offset, one.body) for one in await inbox.receive()] == [(2, b"2")]


async def test_a_writer_reads_its_own_record_back(site: Harness) -> None:
    connection = await _with(site)
    inbox = Inbox(site)
    reader = await connection.read("journal", inbox, since="next", prefetch=10)
    for number in range(20):
        await _write(connection, b"%d" % number)
        (read,) = await inbox.receive()
        assert (read.offset, read.body) == (number, b"%d" % number)
        await reader.acknowledge(read.tag)


async def test_no_more_than_the_prefetch_is_outstanding(site: Harness) -> None:
    connection = await _with(site, *[b"%d" % number for number in range(8)])
    inbox = Inbox(site)
    reader = await connection.read("journal", inbox, since="first", prefetch=2)
    assert await inbox.bodies(2) == [b"0", b"1"]
    assert await inbox.stays_empty()
    await reader.acknowledge(1)
    assert await inbox.bodies(1) == [b"2"]
    assert await inbox.stays_empty()
    await reader.acknowledge(3, multiple=True)
    assert await inbox.bodies(2) == [b"3", b"4"]
    assert await inbox.stays_empty()


async def test_a_long_stream_is_read_to_its_end(site: Harness) -> None:
    connection = await _with(site)
    calls = [connection.publish(Message("", "journal", b"%d" % n)) for n in range(500)]
    assert set(await asyncio.gather(*calls)) == {PublishResult.CONFIRMED}
    inbox = Inbox(site)
    reader = await connection.read("journal", inbox, since="first", prefetch=50)
    for number in range(500):
        (read,) = await inbox.receive()
        assert (read.offset, read.body) == (number, b"%d" % number)
        if number % 10 == 9:
            await reader.acknowledge(read.tag, multiple=True)


async def test_a_message_keeps_what_it_was_sent_with(site: Harness) -> None:
    connection = await site.connect()
    topology = Topology((Exchange("events"),), (JOURNAL,), (Binding("journal", "events", "4.#"),))
    await connection.declare(topology)
    headers: dict[str, str | int] = {"code": "stale", "number": -3}
    message = Message("events", "4.t1", b"{}", kind="record.v1", headers=headers)
    assert await connection.publish(message) is PublishResult.CONFIRMED
    inbox = Inbox(site)
    await connection.read("journal", inbox, since="first", prefetch=10)
    (read,) = await inbox.receive()
    assert (read.exchange, read.routing_key, read.kind) == ("events", "4.t1", "record.v1")
    assert {name: read.headers[name] for name in headers} == headers
    assert "x-stream-offset" not in read.headers


async def test_what_comes_from_a_queue_has_no_offset(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(Topology(queues=(Queue("shard"),)))
    await connection.publish(Message("", "shard", b""))
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=1)
    (delivery,) = await inbox.receive()
    assert delivery.offset is None


async def test_beyond_its_size_a_stream_loses_the_oldest(site: Harness) -> None:
    connection = await site.connect()
    small = Queue("journal", kind="stream", max_bytes=10_000, segment_bytes=2_000)
    await connection.declare(Topology(queues=(small,)))
    await _write(connection, *[b"x" * 1_000] * 40)

    async def forgotten() -> bool:
        inbox = Inbox(site)
        reader = await connection.read("journal", inbox, since=0, prefetch=100)
        (oldest,) = await inbox.receive()
        await reader.close()
        return (oldest.offset or 0) > 10

    await eventually(forgotten)
    inbox = Inbox(site)
    await connection.read("journal", inbox, since="next", prefetch=1)
    await _write(connection, b"newest")
    assert await inbox.bodies(1) == [b"newest"]


async def test_offsets_rise_but_a_stream_takes_some_for_itself(site: Harness) -> None:
    connection = await site.connect()
    segmented = Queue("journal", kind="stream", segment_bytes=20_000)
    await connection.declare(Topology(queues=(segmented,)))
    bodies = [b"%1000d" % number for number in range(100)]
    await _write(connection, *bodies)
    inbox = Inbox(site)
    await connection.read("journal", inbox, since=0, prefetch=1_000)
    read = await inbox.receive(100)
    assert [one.body for one in read] == bodies
    offsets = [one.offset or 0 for one in read]
    assert offsets == sorted(set(offsets))
    assert (offsets[0], offsets[-1] > 99) == (0, True)
    for since in offsets[15:25]:
        await connection.read("journal", inbox, since=since, prefetch=1)
        assert [one.offset for one in await inbox.receive()] == [since]


async def test_a_stream_outlives_its_connections(site: Harness) -> None:
    site.cut(await _with(site, b"0", b"1"))
    other = await site.connect()
    await other.declare(Topology(queues=(JOURNAL,)))
    await _write(other, b"2")
    inbox = Inbox(site)
    await other.read("journal", inbox, since=1, prefetch=10)
    assert await inbox.bodies(2) == [b"1", b"2"]


async def test_acknowledging_what_was_not_read_loses_the_connection(site: Harness) -> None:
    connection = await _with(site, b"0")
    inbox = Inbox(site)
    reader = await connection.read("journal", inbox, since="first", prefetch=1)
    await inbox.receive()
    await reader.acknowledge(7)
    assert "unknown delivery tag 7" in await wait_until_lost(connection)


async def test_the_end_of_its_stream_loses_the_reader_s_connection(site: Harness) -> None:
    connection, other = await _with(site, b"0"), await site.connect()
    await connection.read("journal", Inbox(site), since="first", prefetch=1)
    await site.delete("journal")
    assert "cancelled" in await wait_until_lost(connection)
    assert await other.publish(Message("", "journal", b"1")) is PublishResult.RETURNED


@pytest.mark.parametrize(
    ("name", "prefetch", "why"),
    [
        ("nowhere", 1, "NOT_FOUND.*nowhere"),
        ("shard", 1, "PRECONDITION_FAILED.*x-stream-offset.*shard"),
        ("journal", 0, "PRECONDITION_FAILED.*prefetch count is not set.*journal"),
    ],
)
async def test_reading_what_cannot_be_read_loses_the_connection(
    site: Harness, name: str, prefetch: int, why: str
) -> None:
    connection = await _with(site)
    await connection.declare(Topology(queues=(Queue("shard"),)))
    with pytest.raises(ConnectionLostError, match=why):
        await connection.read(name, Inbox(site), since="first", prefetch=prefetch)
    assert name in await wait_until_lost(connection)
