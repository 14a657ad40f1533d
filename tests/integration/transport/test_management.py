"""Inspecting, unbinding and deleting queues."""

import asyncio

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
from tests.integration.transport.harness import Harness, Inbox, eventually

SHARD = Topology(
    exchanges=(Exchange("events"), Exchange("all")),
    queues=(Queue("shard", single_active=True), Queue("journal", kind="stream", max_days=9)),
    bindings=(Binding("shard", "events", "4.#"), Binding("shard", "events", "5.#")),
)


async def _wait_for_stats(
    connection: Connection, queue: str, messages: int, consumers: int
) -> None:
    async def matches() -> bool:
        return await connection.queue_stats(queue) == QueueStats(messages, consumers)

    await eventually(matches)


async def test_stats_count_ready_messages(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(Topology(queues=(Queue("shard"),)))
    await _wait_for_stats(connection, "shard", 0, 0)
    for _ in range(3):
        await connection.publish(Message("", "shard", b""))
    await _wait_for_stats(connection, "shard", 3, 0)
    inbox = Inbox(harness)
    consumer = await connection.consume("shard", inbox, prefetch=2)
    await inbox.receive(2)
    await _wait_for_stats(connection, "shard", 1, 1)
    await consumer.close()
    await _wait_for_stats(connection, "shard", 3, 0)


@pytest.mark.parametrize(("single_active", "consumers"), [(True, 1), (False, 3)])
async def test_stats_count_active_consumers(
    harness: Harness, single_active: bool, consumers: int
) -> None:
    connection, other = await harness.connect(), await harness.connect()
    await connection.declare(Topology(queues=(Queue("workers", single_active=single_active),)))
    for client in (connection, other, other):
        await client.consume("workers", Inbox(harness), prefetch=1)
    await _wait_for_stats(connection, "workers", 0, consumers)
    await other.close()
    await _wait_for_stats(connection, "workers", 0, 1)


async def test_stats_omit_stream_readers(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    await connection.consume("journal", Inbox(harness), since="next", prefetch=1)
    assert await connection.queue_stats("journal") == QueueStats(messages=0, consumers=0)


async def test_missing_queue_has_no_stats(harness: Harness) -> None:
    connection = await harness.connect()
    assert await connection.queue_stats("missing") is None
    await connection.declare(SHARD)
    assert await connection.publish(Message("", "shard", b"")) is PublishResult.CONFIRMED


async def test_private_queue_is_locked_to_other_connections(harness: Harness) -> None:
    owner, other = await harness.connect(), await harness.connect()
    private = Topology(queues=(Queue("exclusive", kind="private"),))
    await owner.declare(private)
    assert await owner.queue_stats("exclusive") == QueueStats(messages=0, consumers=0)
    with pytest.raises(TopologyConflictError, match="RESOURCE_LOCKED"):
        await other.queue_stats("exclusive")
    with pytest.raises(TopologyConflictError, match="RESOURCE_LOCKED"):
        await other.delete("exclusive")
    (difference,) = await other.differences(private)
    assert "RESOURCE_LOCKED" in difference
    assert await other.queue_stats("missing") is None


async def test_delete_removes_an_unused_queue(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    await connection.delete("shard")
    assert await connection.queue_stats("shard") is None
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.RETURNED
    await connection.delete("shard")


async def test_owner_can_delete_a_private_queue(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(Topology(queues=(Queue("exclusive", kind="private"),)))
    await connection.delete("exclusive")
    assert await connection.queue_stats("exclusive") is None


@pytest.mark.parametrize("name", ["shard", "journal"])
async def test_delete_discards_messages_and_consumers(harness: Harness, name: str) -> None:
    connection, reader = await harness.connect(), await harness.connect()
    await connection.declare(SHARD)
    await connection.publish(Message("", name, b"lost"))
    await reader.consume(name, Inbox(harness), prefetch=1)
    await connection.delete(name)
    await asyncio.wait_for(reader.lost, 30)
    assert await connection.queue_stats(name) is None


async def test_no_differences_after_declare(harness: Harness) -> None:
    connection, other = await harness.connect(), await harness.connect()
    await connection.declare(SHARD)
    assert await other.differences(SHARD) == []


async def test_differences_reports_missing_entities_without_creating_them(harness: Harness) -> None:
    connection = await harness.connect()
    for _ in range(2):
        assert await connection.differences(SHARD) == [
            "exchange 'events': missing",
            "exchange 'all': missing",
            "queue 'shard': missing",
            "queue 'journal': missing",
        ]


async def test_differences_reports_mismatches_without_changing_them(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    changed = Topology(
        exchanges=(Exchange("events"), Exchange("all")),
        queues=(Queue("shard"), Queue("journal", kind="stream", max_days=10)),
    )
    shard, journal = await connection.differences(changed)
    assert shard.startswith("queue 'shard': inequivalent arg")
    assert "single" in shard
    assert journal.startswith("queue 'journal': inequivalent arg")
    assert await connection.differences(SHARD) == []
    assert await connection.publish(Message("events", "4.t", b"")) is PublishResult.CONFIRMED
