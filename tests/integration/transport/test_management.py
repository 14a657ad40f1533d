"""Inspecting, unbinding and deleting queues."""

import pytest

from actors.broker.transport import (
    Binding,
    Connection,
    Exchange,
    Message,
    PublishResult,
    Queue,
    QueueStats,
    Topology,
    TopologyConflictError,
)
from tests.integration.transport.site import Harness, Inbox, eventually

SHARD = Topology(
    exchanges=(Exchange("events"), Exchange("all", "fanout")),
    queues=(Queue("shard", single_active=True), Queue("journal", kind="stream", max_days=9)),
    bindings=(Binding("shard", "events", "4.#"), Binding("shard", "events", "5.#")),
)


async def _shows(connection: Connection, queue: str, messages: int, consumers: int) -> None:
    async def is_so() -> bool:
        return await connection.queue_stats(queue) == QueueStats(messages, consumers)

    await eventually(is_so)


async def test_a_survey_shows_the_messages_that_wait(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(Topology(queues=(Queue("shard"),)))
    await _shows(connection, "shard", 0, 0)
    for _ in range(3):
        await connection.publish(Message("", "shard", b""))
    await _shows(connection, "shard", 3, 0)
    inbox = Inbox(site)
    consumer = await connection.consume("shard", inbox, prefetch=2)
    await inbox.receive(2)
    await _shows(connection, "shard", 1, 1)
    await consumer.close()
    await _shows(connection, "shard", 3, 0)


@pytest.mark.parametrize(("single_active", "consumers"), [(True, 1), (False, 3)])
async def test_a_survey_shows_the_consumers_or_the_active_one(
    site: Harness, single_active: bool, consumers: int
) -> None:
    connection, other = await site.connect(), await site.connect()
    await connection.declare(Topology(queues=(Queue("workers", single_active=single_active),)))
    for one in (connection, other, other):
        await one.consume("workers", Inbox(site), prefetch=1)
    await _shows(connection, "workers", 0, consumers)
    await other.close()
    await _shows(connection, "workers", 0, 1)


async def test_a_survey_of_a_stream_shows_no_reader(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(SHARD)
    await connection.read("journal", Inbox(site), since="next", prefetch=1)
    assert await connection.queue_stats("journal") == QueueStats(messages=0, consumers=0)


async def test_there_is_no_survey_of_what_does_not_exist(site: Harness) -> None:
    connection = await site.connect()
    assert await connection.queue_stats("nowhere") is None
    await connection.declare(SHARD)
    assert await connection.publish(Message("", "shard", b"")) is PublishResult.CONFIRMED


async def test_nobody_looks_into_another_s_private_queue(site: Harness) -> None:
    mine, other = await site.connect(), await site.connect()
    private = Topology(queues=(Queue("mine", kind="private"),))
    await mine.declare(private)
    assert await mine.queue_stats("mine") == QueueStats(messages=0, consumers=0)
    with pytest.raises(TopologyConflictError, match="RESOURCE_LOCKED"):
        await other.queue_stats("mine")
    with pytest.raises(TopologyConflictError, match="RESOURCE_LOCKED"):
        await other.delete("mine")
    (difference,) = await other.differences(private)
    assert "RESOURCE_LOCKED" in difference
    assert await other.queue_stats("nowhere") is None


async def test_what_is_unbound_gets_nothing_more(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(SHARD)
    await connection.unbind([Binding("shard", "events", "4.#")])
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.RETURNED
    assert await connection.publish(Message("events", "5.t", b"")) is PublishResult.CONFIRMED
    await connection.declare(SHARD)
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.CONFIRMED


async def test_of_two_bindings_to_a_fanout_one_is_enough(site: Harness) -> None:
    connection = await site.connect()
    first, second = Binding("shard", "all", "first"), Binding("shard", "all", "second")
    await connection.declare(SHARD)
    await connection.declare(Topology(bindings=(first, second)))
    await connection.unbind([first])
    assert await connection.publish(Message("all", "any", b"")) is PublishResult.CONFIRMED
    await connection.unbind([second])
    assert await connection.publish(Message("all", "any", b"")) is PublishResult.RETURNED


async def test_what_is_not_bound_is_unbound_already(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(SHARD)
    missing = [("nowhere", "events"), ("shard", "nowhere"), ("shard", "all"), ("journal", "events")]
    await connection.unbind([Binding(queue, exchange, "4.#") for queue, exchange in missing])
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.CONFIRMED


async def test_an_empty_queue_without_consumers_can_be_deleted(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(SHARD)
    assert await connection.delete("shard")
    assert await connection.queue_stats("shard") is None
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.RETURNED
    assert await connection.delete("shard")


async def test_a_private_queue_can_be_deleted_by_its_owner(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(Topology(queues=(Queue("mine", kind="private"),)))
    assert await connection.delete("mine")
    assert await connection.queue_stats("mine") is None


async def test_a_queue_with_messages_is_left(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(SHARD)
    await connection.publish(Message("", "shard", b"kept"))
    await _shows(connection, "shard", 1, 0)
    assert not await connection.delete("shard")
    inbox = Inbox(site)
    await connection.consume("shard", inbox, prefetch=1)
    assert await inbox.bodies(1) == [b"kept"]


async def test_a_queue_with_a_consumer_is_left(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(SHARD)
    await connection.consume("shard", Inbox(site), prefetch=1)
    await _shows(connection, "shard", 0, 1)
    assert not await connection.delete("shard")
    assert not connection.lost.done()


async def test_a_stream_is_left(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(SHARD)
    await connection.publish(Message("", "journal", b"kept"))
    assert not await connection.delete("journal")
    inbox = Inbox(site)
    await connection.read("journal", inbox, since="first", prefetch=1)
    assert await inbox.bodies(1) == [b"kept"]


async def test_nothing_differs_from_what_was_declared(site: Harness) -> None:
    connection, other = await site.connect(), await site.connect()
    await connection.declare(SHARD)
    assert await other.differences(SHARD) == []


async def test_what_is_missing_is_called_that_and_not_made(site: Harness) -> None:
    connection = await site.connect()
    for _ in range(2):
        assert await connection.differences(SHARD) == [
            "exchange 'events': missing",
            "exchange 'all': missing",
            "queue 'shard': missing",
            "queue 'journal': missing",
        ]


async def test_what_is_otherwise_is_named_and_not_changed(site: Harness) -> None:
    connection = await site.connect()
    await connection.declare(SHARD)
    wanted = Topology(
        exchanges=(Exchange("events", "fanout"), Exchange("all", "fanout")),
        queues=(Queue("shard"), Queue("journal", kind="stream", max_days=10)),
    )
    exchange, shard, journal = await connection.differences(wanted)
    assert exchange.startswith("exchange 'events': inequivalent arg 'type'")
    assert shard.startswith("queue 'shard': inequivalent arg")
    assert "single" in shard
    assert journal.startswith("queue 'journal': inequivalent arg")
    assert await connection.differences(SHARD) == []
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.CONFIRMED
