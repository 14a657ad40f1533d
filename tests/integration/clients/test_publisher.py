"""The client's publisher against RabbitMQ."""

import asyncio
import json
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from itertools import chain, repeat
from typing import Any
from unittest.mock import Mock, patch
from urllib.parse import urlsplit

import aio_pika
import pytest
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage, AbstractQueue

from actors.broker.topology import DECISIONS, ENGINE_EVENTS, EVENT_EXCHANGES, GATEWAY_EVENTS
from seatwarden_client import (
    BufferFullError,
    CardChosen,
    ClientClosedError,
    Engine,
    Gateway,
    HandEnded,
    SeatVacated,
    TableClosed,
    TablePaused,
    TableResumed,
    UnavailableError,
)
from seatwarden_client._clock import Clock, use_clock
from tests.conftest import Broker
from tests.support.clients import betting_turn, until, watch
from tests.support.rabbitmq.nodes import Node
from tests.support.rabbitmq.proxy import Proxy

EVENT = TableClosed(table_id="t1")
TABLES = ("t1", "t2", "t5")  # t1 and t5 share a slot group.


async def bound_queue(channel: AbstractChannel, key: str = "#") -> AbstractQueue:
    queue = await channel.declare_queue("events", durable=True)
    for exchange in EVENT_EXCHANGES:
        await queue.bind(exchange, key)
    return queue


@pytest.fixture
async def queue(channel: AbstractChannel) -> AbstractQueue:
    return await bound_queue(channel)


async def drain(queue: AbstractQueue) -> list[AbstractIncomingMessage]:
    messages = []
    while (message := await queue.get(no_ack=True, fail=False)) is not None:
        if message.correlation_id != "probe":
            messages.append(message)
    return messages


async def receive(queue: AbstractQueue, count: int) -> list[AbstractIncomingMessage]:
    messages: list[AbstractIncomingMessage] = []
    async with asyncio.timeout(30):
        while len(messages) < count:
            messages += await drain(queue)
    return messages


def bodies(messages: list[AbstractIncomingMessage]) -> list[bytes]:
    """Return each event's JSON, whether it was sent alone or in a batch."""
    parsed = [json.loads(message.body) for message in messages]
    batches = (body if isinstance(body, list) else [body] for body in parsed)
    return [json.dumps(event).encode() for batch in batches for event in batch]


def names(messages: list[AbstractIncomingMessage]) -> list[str]:
    return [json.loads(body)["type"].split(".")[2] for body in bodies(messages)]


def publish_rounds(publisher: Engine, rounds: int) -> list[asyncio.Future[str]]:
    return [publisher.publish(TableClosed(table_id=table)) for table in TABLES * rounds]


async def assert_complete_and_ordered(queue: AbstractQueue, ids: list[str]) -> None:
    # Deduplicating by body also checks that retries are byte-identical.
    events = [json.loads(body) for body in dict.fromkeys(bodies(await drain(queue)))]
    for index, table in enumerate(TABLES):
        received = [event["id"] for event in events if event["subject"] == table]
        assert received == ids[index :: len(TABLES)]


@pytest.mark.parametrize("failure", ["reconnect", "gap"])
async def test_gateway_restates_its_sessions(
    url: str, proxy: Proxy, queue: AbstractQueue, monkeypatch: pytest.MonkeyPatch, failure: str
) -> None:
    async def read_until_heartbeat_for_all() -> list[dict[str, Any]]:
        messages = await receive(queue, 1)
        while ("heartbeat", "all") not in [(*names([m]), m.routing_key) for m in messages]:
            messages += await receive(queue, 1)
        events = map(json.loads, dict.fromkeys(bodies(messages)))
        return [event for event in events if "heartbeat" not in event["type"]]

    async with Gateway(url, time_scale=5) as gateway:
        sessions = {name: watch(gateway, name) for name in ("alive", "closed", "left")}
        sessions["lost"] = gateway.watch("lost", lambda: None)
        for seat, session in enumerate(sessions.values()):
            session.join("t1", seat, sole=True)
        sessions["closed"].close()
        sessions["left"].leave("t1")
        await until(lambda: not sessions["lost"].is_alive)
        await gateway.flush()
        before = await read_until_heartbeat_for_all()
        if failure == "reconnect":
            proxy.cut()
        else:
            monkeypatch.setattr("seatwarden_client.gateway.GAP_SECONDS", 0.7)
            await queue.unbind(GATEWAY_EVENTS, "#")
            await asyncio.sleep(1)
            await queue.bind(GATEWAY_EVENTS, "#")
        after = await read_until_heartbeat_for_all()
    reset = next(event for event in after if "reset" in event["type"])
    last = {event["data"].get("player_id"): event for event in before}
    restated = {event["data"].get("player_id"): event for event in after}
    assert restated.keys() == {None, "alive", "closed", "lost"}
    assert {e["type"] for e in after if e["data"].get("player_id") == "alive"} == {
        "seatwarden.player.connected.v1"
    }
    assert restated["alive"]["time"] > reset["time"]
    assert restated["alive"]["data"].keys() == {"player_id", "session_id"}
    for name in ("closed", "lost"):
        assert {**restated[name], "id": ""} == {**last[name], "id": ""}


async def test_gateway_lifecycle(
    url: str, queue: AbstractQueue, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("seatwarden_client.gateway.INTERVAL_SECONDS", 100)
    async with Gateway(url, max_pending=2) as gateway:
        sessions = [watch(gateway, "p1") for _ in range(3)]
        for session in sessions:
            session.join("t1", 1)  # The third is dropped, so it needs no disconnect.
        sessions[2].close()
        with use_clock(Clock(monotonic=Mock(side_effect=chain([0], repeat(3600))))):
            sessions[0].pong()
            sessions[0].close("")  # Although the buffer is full.
            sessions[0].close()
        await gateway.flush()
    messages = await drain(queue)
    # The second session is still open at the end, and only the reset ends it.
    sessions_events = ["connected", "connected", "disconnected"]
    assert names(messages) == ["reset", "heartbeat", *sessions_events, "reset"]
    assert len({json.loads(body)["data"]["session_id"] for body in bodies(messages)[2:4]}) == 2
    assert {message.routing_key for message in messages} == {"55", "32-63", "all"}
    age = datetime.now(UTC) - datetime.fromisoformat(json.loads(bodies(messages)[4])["time"])
    assert age // timedelta(hours=1) == 1
    first = messages[0]
    assert first.delivery_mode == aio_pika.DeliveryMode.PERSISTENT
    assert first.content_type == "application/cloudevents+json"
    assert first.user_id == urlsplit(url).username


@pytest.mark.extended
async def test_heartbeats_wait_for_a_stuck_disconnect(url: str, channel: AbstractChannel) -> None:
    queue = await bound_queue(channel, "all")
    await queue.bind(GATEWAY_EVENTS, "heartbeat")
    async with Gateway(url, time_scale=100) as gateway:
        with watch(gateway, "p1") as session:
            session.join("t1", 1)
        await asyncio.sleep(0.2)
        assert set(names(await drain(queue))) <= {"reset", "heartbeat"}
        repaired = datetime.now(UTC)
        await queue.bind(GATEWAY_EVENTS, "#")
        # Draining the queue would never end while heartbeats come as fast as it is read.
        messages: list[AbstractIncomingMessage] = []
        async with asyncio.timeout(30):
            while len(messages) < 3:
                message = await queue.get(no_ack=True, fail=False)
                if message and message.correlation_id != "probe":
                    messages.append(message)
    assert names(messages) == ["connected", "disconnected", "heartbeat"]
    assert messages[2].routing_key == "heartbeat"
    assert datetime.fromisoformat(json.loads(messages[2].body)["time"]) > repaired


async def test_heartbeats_are_not_replayed(url: str, proxy: Proxy, queue: AbstractQueue) -> None:
    async with Gateway(url, time_scale=100):
        await proxy.refuse()
        time = refused = datetime.now(UTC)
        await asyncio.sleep(0.2)
        restored = datetime.now(UTC)
        await proxy.restore()
        async with queue.iterator(no_ack=True) as incoming:
            while time <= refused:
                time = datetime.fromisoformat(json.loads((await anext(incoming)).body)["time"])
    assert time > restored


@pytest.mark.slow
@pytest.mark.parametrize("idle", [False, True])
async def test_missing_confirms_cause_failover(
    url: str, broker: Broker, proxy: Proxy, queue: AbstractQueue, idle: bool
) -> None:
    async with Engine([f"{url}?heartbeat=600", broker.url], confirm_seconds=1) as engine:
        proxy.blackhole()
        if idle:
            await until(lambda: "no confirm" in str(engine.last_error))
        ids = await asyncio.wait_for(asyncio.gather(*publish_rounds(engine, 5)), 60)
    await assert_complete_and_ordered(queue, ids)


@pytest.mark.usefixtures("queue")
async def test_query_times_out_without_a_worker(url: str) -> None:
    async with Engine(url) as engine:
        with pytest.raises(UnavailableError):
            await engine.query("t1", timeout_seconds=0.05)
        assert not engine.is_answering


async def test_client_that_starts_without_a_broker_keeps_trying(
    url: str, proxy: Proxy, queue: AbstractQueue
) -> None:
    await proxy.refuse()
    async with Gateway(url) as gateway:
        watch(gateway, "p1").join("t1", 1)
        await proxy.restore()
        await until(lambda: gateway.last_error is None)
        await gateway.flush()
    events = [json.loads(body) for body in bodies(await drain(queue))]
    connects = [event for event in events if ".connected" in event["type"]]
    reset = next(event for event in events if event["data"].get("gateway") == gateway.source)
    assert connects[-1]["time"] > reset["time"]


async def test_order_survives_connection_loss(url: str, proxy: Proxy, queue: AbstractQueue) -> None:
    async with Engine(url) as publisher:
        confirmations = publish_rounds(publisher, 600)
        for index in (0, 300, 900):
            await confirmations[index]
            proxy.cut()
        ids = await asyncio.gather(*confirmations)
    await assert_complete_and_ordered(queue, ids)


@pytest.mark.slow
async def test_heartbeats_detect_a_dead_link(url: str, proxy: Proxy, queue: AbstractQueue) -> None:
    async with Engine(f"{url}?heartbeat=1", confirm_seconds=600) as publisher:
        confirmations = publish_rounds(publisher, 5)
        await confirmations[0]
        proxy.blackhole()
        await proxy.restore()
        ids = await asyncio.wait_for(asyncio.gather(*confirmations), 60)
    await assert_complete_and_ordered(queue, ids)


@pytest.mark.usefixtures("queue")
async def test_broker_alarm_does_not_block_close(url: str, shared_node: Node) -> None:
    with ExitStack() as stack:
        async with Engine(url, drain_seconds=0.2) as publisher:
            stack.enter_context(shared_node.alarm())
            confirmations = publish_rounds(publisher, 100)
    assert isinstance(confirmations[-1].exception(), ClientClosedError)


async def test_order_survives_a_broker_crash(own_node: Node) -> None:
    async with await aio_pika.connect(own_node.url) as connection:
        channel = await connection.channel()
        await channel.declare_exchange(ENGINE_EVENTS, "topic", durable=True)
        await channel.declare_exchange(DECISIONS, "topic", durable=True)
        queue = await channel.declare_queue(
            "events", durable=True, arguments={"x-queue-type": "quorum"}
        )
        await queue.bind(ENGINE_EVENTS, "#")
    async with Engine(own_node.url) as publisher:
        await asyncio.to_thread(own_node.restart)  # Flushes the topology to disk on RabbitMQ 3.
        confirmations = publish_rounds(publisher, 20)
        await confirmations[0]
        own_node.kill()
        confirmations += publish_rounds(publisher, 20)
        await asyncio.to_thread(own_node.start)
        ids = await asyncio.gather(*confirmations)
    async with await aio_pika.connect(own_node.url) as connection:
        channel = await connection.channel()
        await assert_complete_and_ordered(await channel.get_queue("events"), ids)


async def test_returned_batch_restarts_with_one_event(url: str, channel: AbstractChannel) -> None:
    queue = await bound_queue(channel, "55")
    async with Engine(url) as publisher:
        ids = await asyncio.gather(*(publisher.publish(EVENT) for _ in range(3)))
    assert [json.loads(message.body)["id"] for message in await drain(queue)] == ids


async def test_unroutable_event_blocks_only_its_slot_group(
    url: str, channel: AbstractChannel, caplog: pytest.LogCaptureFixture
) -> None:
    queue = await bound_queue(channel, "4")
    async with Engine(url) as publisher:
        blocked = [publisher.publish(EVENT) for _ in range(2)]
        await until(lambda: "unroutable" in caplog.text)
        other_id = await publisher.publish(TableClosed(table_id="table-7"))
        assert publisher.pending == 2
        await queue.bind(ENGINE_EVENTS, "#")
        ids = await asyncio.gather(*blocked)
    assert [json.loads(message.body)["id"] for message in await drain(queue)] == [other_id, *ids]


async def test_nack_is_retried(
    url: str, channel: AbstractChannel, caplog: pytest.LogCaptureFixture
) -> None:
    queue = await channel.declare_queue(
        exclusive=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"}
    )
    await queue.bind(ENGINE_EVENTS, "55")
    async with Engine(url) as publisher:
        await publisher.publish(EVENT)
        confirmation = publisher.publish(EVENT)
        await until(lambda: "rejected" in caplog.text)
        await queue.purge()
    (message,) = await drain(queue)
    assert json.loads(message.body)["id"] == await confirmation


async def test_waits_for_the_broker_and_the_exchange(
    url: str, proxy: Proxy, channel: AbstractChannel
) -> None:
    await channel.exchange_delete(ENGINE_EVENTS)
    await proxy.refuse()
    async with Engine(url) as publisher:
        confirmation = publisher.publish(EVENT)
        await proxy.restore()
        await until(lambda: "NOT_FOUND" in str(publisher.last_error))
        await channel.declare_exchange(ENGINE_EVENTS, "topic", durable=True)
        await bound_queue(channel)
        await confirmation
        assert publisher.last_error is None


@pytest.mark.usefixtures("queue")
async def test_unresponsive_broker_fills_the_buffer_and_does_not_block_close(
    url: str, proxy: Proxy
) -> None:
    async with Engine(url, max_pending=3, drain_seconds=0.05) as publisher:
        await publisher.publish(EVENT)
        proxy.blackhole()
        confirmations = publish_rounds(publisher, 1)
        with pytest.raises(BufferFullError):
            await publisher.publish(EVENT)
        # The table keeps playing, although its turn cannot be reported.
        assert publisher.start_turn(betting_turn()).act("call")
        assert publisher.pending == 3
    with pytest.raises(ClientClosedError):
        await confirmations[0]
    with pytest.raises(ClientClosedError):
        publisher.publish(EVENT)


async def test_release_withdraws_only_what_could_disturb_the_next_engine(
    url: str, proxy: Proxy, queue: AbstractQueue, caplog: pytest.LogCaptureFixture
) -> None:
    async with Engine(url, confirm_seconds=600) as engine:
        await engine.publish(EVENT)
        await receive(queue, 1)
        with proxy.stalled_replies(), patch("seatwarden_client.engine.RELEASE_SECONDS", 0):
            withdrawn = [engine.publish(TablePaused(table_id="t1"))]
            await receive(queue, 1)  # Its late confirm must not count for another event.
            withdrawn.append(engine.publish(TableResumed(table_id="t1")))
            kept = [
                engine.publish(TablePaused(table_id="t5")),
                engine.publish(HandEnded(table_id="t1", hand_id="h0")),
            ]
            withdrawn += [
                engine.publish(SeatVacated(table_id="t1", seat=1, player_id="p1")),
                engine.publish(TableClosed(table_id="t1")),
                engine.publish(CardChosen(table_id="t1", seat=1, hand_id="h1", card="As")),
            ]
            turn = engine.start_turn(betting_turn())
            await engine.release_table("t1")

        for result in (turn.wait(), *withdrawn):
            with pytest.raises(ClientClosedError):
                await result
        await asyncio.gather(*kept, engine.flush())
        assert engine.pending == 0
    assert names(await drain(queue)) == ["paused", "ended", "cancelled"]
    assert "1 table.paused" in caplog.text


async def test_release_fails_if_the_engine_closes_while_its_link_is_stalled(
    url: str, proxy: Proxy, queue: AbstractQueue
) -> None:
    async with Engine(url, confirm_seconds=600, drain_seconds=0.05) as engine:
        await engine.publish(EVENT)
        await receive(queue, 1)
        with proxy.stalled_replies(), patch("seatwarden_client.engine.RELEASE_SECONDS", 600):
            pause = engine.publish(TablePaused(table_id="t1"))
            release = asyncio.create_task(engine.release_table("t1"))
            await receive(queue, 1)  # The pause has arrived, but the engine cannot know that.
            await engine.close()
            with pytest.raises(ClientClosedError, match="seconds before another engine opens"):
                await release
    with pytest.raises(ClientClosedError):
        await pause


async def test_turn_carries_its_traceparent_and_repeats_a_pause(
    url: str, queue: AbstractQueue
) -> None:
    traceparent = f"00-{'a' * 32}-{'b' * 16}-01"
    async with Engine(url) as engine:
        engine.publish(TablePaused(table_id="t1"))
        engine.start_turn(betting_turn(), traceparent=traceparent)
    messages = await drain(queue)
    assert names(messages) == ["paused", "paused", "started", "cancelled"]
    assert json.loads(bodies(messages)[2])["traceparent"] == traceparent


async def test_cancelling_does_not_withdraw_the_event(url: str, queue: AbstractQueue) -> None:
    async with Engine(url) as publisher:
        publisher.publish(EVENT).cancel()
    assert len(await drain(queue)) == 1


@pytest.mark.parametrize(("count", "players"), [(300, 0), (6, 80)])
async def test_batches_respect_the_service_limits(
    url: str, queue: AbstractQueue, count: int, players: int
) -> None:
    event = HandEnded(table_id="t1", hand_id="h1", players=["p" * 256] * players)
    async with Engine(url) as publisher:
        ids = await asyncio.gather(*(publisher.publish(event) for _ in range(count)))
    single, full, _ = messages = await drain(queue)
    assert (single.routing_key, full.routing_key) == ("55", "32-63")
    assert full.content_type == "application/cloudevents-batch+json"
    assert len(bodies([full])) <= 256
    assert len(full.body) <= 64 * 1024
    assert [json.loads(body)["id"] for body in bodies(messages)] == ids


@pytest.mark.parametrize(("step", "expected"), [(0, 1e-6), (-0.5, 1e-6), (-3600, -3600)])
async def test_time_follows_only_large_backward_steps(
    url: str, queue: AbstractQueue, step: float, expected: float
) -> None:
    async with Engine(url) as publisher:
        now = datetime.now(UTC) + timedelta(seconds=1)
        with use_clock(Clock(utc_now=Mock(side_effect=[now, now + timedelta(seconds=step)]))):
            publisher.publish(EVENT)
            publisher.publish(EVENT)
    first, second = (json.loads(message.body)["time"] for message in await drain(queue))
    assert now == datetime.fromisoformat(first)
    assert datetime.fromisoformat(second) == now + timedelta(seconds=expected)
