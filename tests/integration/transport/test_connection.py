"""Closing, losing and blocking a connection."""

import asyncio
import re

import pytest

from actors.broker.transport import (
    ConnectionLostError,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from tests.integration.transport.harness import Harness, Inbox, eventually, wait_until_lost

SHARD = Topology(queues=(Queue("shard"),))
TICK = Message("", "shard", b"tick")


async def test_close_resolves_lost(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.close()
    assert await wait_until_lost(connection) == "closed by this client"


@pytest.mark.parametrize("end", ["closed", "cut"])
async def test_calls_fail_after_loss(harness: Harness, end: str) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    consumer = await connection.consume("shard", Inbox(harness), prefetch=1)
    if end == "closed":
        await connection.close()
    else:
        harness.cut(connection)
    reason = await wait_until_lost(connection)
    with pytest.raises(ConnectionLostError, match=re.escape(reason)):
        await connection.publish(TICK)
    with pytest.raises(ConnectionLostError, match=re.escape(reason)):
        await connection.declare(SHARD)
    with pytest.raises(ConnectionLostError, match=re.escape(reason)):
        await connection.consume("shard", Inbox(harness), prefetch=1)
    with pytest.raises(ConnectionLostError, match=re.escape(reason)):
        await consumer.acknowledge(1)
    await consumer.close()
    await connection.close()


@pytest.mark.parametrize("end", ["closed", "cut"])
async def test_pending_publishes_fail_on_loss(harness: Harness, end: str) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    harness.mute(connection)
    calls = [asyncio.create_task(connection.publish(TICK)) for _ in range(30)]
    await asyncio.sleep(harness.quiet_seconds)
    assert not any(call.done() for call in calls)
    if end == "closed":
        await connection.close()
    else:
        harness.cut(connection)
    results = await asyncio.gather(*calls, return_exceptions=True)
    assert {type(result) for result in results} == {ConnectionLostError}


async def test_loss_does_not_cancel_callers(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    harness.mute(connection)

    async def publish() -> int:
        task = asyncio.current_task()
        assert task
        with pytest.raises(ConnectionLostError):
            await connection.publish(TICK)
        await asyncio.sleep(0)
        return task.cancelling()

    publishing = [asyncio.create_task(publish()) for _ in range(3)]
    await asyncio.sleep(harness.quiet_seconds)
    publishing[0].cancel()
    harness.cut(connection)
    results = await asyncio.gather(*publishing, return_exceptions=True)
    assert isinstance(results[0], asyncio.CancelledError)
    assert results[1:] == [0, 0]


async def test_close_is_idempotent(harness: Harness) -> None:
    connection = await harness.connect()
    await asyncio.gather(connection.close(), connection.close())
    await connection.close()


async def test_cancelling_a_wait_for_loss_keeps_the_connection(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    waiting = asyncio.create_task(wait_until_lost(connection))
    await asyncio.sleep(0)
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
    assert await connection.publish(TICK) is PublishResult.CONFIRMED
    await connection.close()
    with pytest.raises(ConnectionLostError):
        await connection.publish(TICK)


async def test_confirmed_messages_survive_loss(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    await asyncio.gather(*(connection.publish(TICK) for _ in range(100)))
    harness.cut(connection)
    other = await harness.connect()
    inbox = Inbox(harness)
    await other.consume("shard", inbox, prefetch=0)
    received = await inbox.receive(100)
    assert not any(delivery.redelivered for delivery in received)


async def test_broker_version(harness: Harness) -> None:
    connection = await harness.connect()
    assert connection.broker_version == "memory" or connection.broker_version[:2] in {"3.", "4."}


async def test_management_calls_fail_after_loss(harness: Harness) -> None:
    connection = await harness.connect()
    harness.cut(connection)
    await wait_until_lost(connection)
    for call in (
        connection.queue_stats("shard"),
        connection.delete("shard"),
        connection.differences(SHARD),
        connection.consume("journal", Inbox(harness), since="first", prefetch=1),
    ):
        with pytest.raises(ConnectionLostError):
            await call


async def test_alarm_blocks_publishers_and_keeps_their_order(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)
    assert not connection.is_blocked

    async def blocked() -> bool:
        return connection.is_blocked

    async def unblocked() -> bool:
        return not connection.is_blocked

    with harness.alarm():
        bodies = [b"%d" % number for number in range(5)]
        calls = [
            asyncio.create_task(connection.publish(Message("", "shard", body))) for body in bodies
        ]
        await eventually(blocked)
        await asyncio.sleep(harness.quiet_seconds)
        assert not any(call.done() for call in calls)
    assert set(await asyncio.gather(*calls)) == {PublishResult.CONFIRMED}
    await eventually(unblocked)
    inbox = Inbox(harness)
    await connection.consume("shard", inbox, prefetch=0)
    assert await inbox.bodies(5) == bodies


async def test_closed_connection_is_not_blocked(harness: Harness) -> None:
    connection = await harness.connect()
    await connection.declare(SHARD)

    async def blocked() -> bool:
        return connection.is_blocked

    with harness.alarm():
        # RabbitMQ does not block on a message with an empty body.
        call = asyncio.create_task(connection.publish(Message("", "shard", b"tick")))
        await eventually(blocked)
        await connection.close()
        with pytest.raises(ConnectionLostError):
            await call
    assert not connection.is_blocked
