"""Behaviour of the RabbitMQ adapter that the in-memory broker does not model."""

import asyncio
import subprocess
import sys
from contextlib import suppress
from dataclasses import replace

import aio_pika
import aiormq
import pytest
from pamqp import encode

from actors.broker.pamqp_patch import patch_pamqp
from actors.broker.rabbitmq import RabbitTransport, session
from actors.broker.transport import (
    AuthenticationError,
    Binding,
    ConnectError,
    ConnectionLostError,
    Delivery,
    Exchange,
    Message,
    NoReplicaError,
    PublishResult,
    Queue,
    Topology,
    TopologyConflictError,
    TransportError,
    UnavailableError,
    VhostAccessError,
)
from tests.conftest import Broker
from tests.integration.transport.harness import (
    TIMEOUT_SECONDS,
    Inbox,
    RabbitHarness,
    eventually,
    wait_until_lost,
)
from tests.support.rabbitmq.nodes import Node
from tests.support.rabbitmq.proxy import Proxy

SHARD = Topology((Exchange("events"),), (Queue("shard"),), (Binding("shard", "events"),))
TICK = Message("", "shard", b"tick")


async def test_wrong_password(broker: Broker) -> None:
    with pytest.raises(AuthenticationError) as caught:
        await RabbitTransport(broker.url.replace(":guest@", ":secret@")).connect()
    assert "secret" not in f"{caught.value} {caught.value.__cause__!r}"


async def test_unknown_virtual_host(broker: Broker) -> None:
    with pytest.raises(VhostAccessError):
        await RabbitTransport(broker.url + "-unknown").connect()


async def test_unencodable_message_fails_only_its_own_call(rabbit: RabbitHarness) -> None:
    connection = await rabbit.connect()
    await connection.declare(SHARD)
    for key in ("k" * 256, "é" * 128):
        with pytest.raises(ValueError, match="255 bytes"):
            await connection.publish(replace(TICK, routing_key=key))
        assert await connection.publish(TICK) is PublishResult.CONFIRMED


async def test_no_delivery_follows_a_failed_callback(rabbit: RabbitHarness) -> None:
    connection = await rabbit.connect()
    await connection.declare(SHARD)
    tags = []

    def fail(delivery: Delivery) -> None:
        tags.append(delivery.tag)
        raise KeyError

    await connection.consume("shard", fail, prefetch=10)
    await asyncio.gather(*(connection.publish(TICK) for _ in range(10)), return_exceptions=True)
    assert "KeyError" in await wait_until_lost(connection)
    await connection.close()
    assert tags == [1]


async def test_malformed_properties_keep_the_connection(
    rabbit: RabbitHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    patch_pamqp()
    connection = await rabbit.connect()
    await connection.declare(SHARD)
    short_string = encode.short_string

    def corrupt(text: str) -> bytes:
        return short_string(text).replace(b"@@", b"\xff\xfe")

    monkeypatch.setattr(encode, "short_string", corrupt)
    monkeypatch.setitem(encode.METHODS, "shortstr", corrupt)
    for message in (
        replace(TICK, exchange="events", routing_key="55.@@"),
        replace(TICK, kind="@@", content_type="@@", id="@@"),
        replace(TICK, headers={"@@": "x"}),
    ):
        assert await connection.publish(message) is PublishResult.CONFIRMED
    inbox = Inbox(rabbit)
    await connection.consume("shard", inbox, prefetch=10)
    bad_key, bad_type, bad_header = await inbox.receive(3)
    assert bad_key.routing_key == "55.\ufffd\ufffd"
    assert bad_type.kind == "\ufffd\ufffd"
    assert (bad_header.headers, bad_header.body) == ({}, TICK.body)


async def test_close_with_a_full_socket_leaves_no_tasks(
    broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(session, "CLOSE_TIMEOUT_SECONDS", 0.2)
    tasks_before = asyncio.all_tasks()
    connection = await RabbitTransport(broker.url, heartbeat=TIMEOUT_SECONDS).connect()
    await connection.declare(SHARD)
    await connection.publish(TICK)
    inbox: asyncio.Queue[Delivery] = asyncio.Queue()
    consumer = await connection.consume("shard", inbox.put_nowait, prefetch=1)
    delivery = await inbox.get()
    large = replace(TICK, body=b"x" * 1_000_000)
    with broker.node.alarm():
        sent = asyncio.gather(*map(connection.publish, [large] * 30), return_exceptions=True)
        await asyncio.sleep(0.2)
        # The ack waits for the socket to drain, and the rest fill the library's write queue.
        queued = asyncio.gather(
            consumer.acknowledge(delivery.tag),
            *map(connection.publish, [TICK] * 30),
            *map(connection.queue_stats, ["shard"] * 15),
            return_exceptions=True,
        )
        await asyncio.sleep(0.2)
        async with asyncio.timeout(TIMEOUT_SECONDS):
            await connection.close()
            assert {type(error) for error in [*await sent, *(await queued)[1:]]} == {
                ConnectionLostError
            }

    async def finished() -> bool:
        return asyncio.all_tasks() <= tasks_before

    await eventually(finished)


async def test_pending_requests_end_with_the_connection(rabbit: RabbitHarness) -> None:
    connection = await rabbit.connect()
    await connection.declare(SHARD)
    consumer = await connection.consume("shard", Inbox(rabbit), prefetch=1)
    rabbit.mute(connection)
    calls = asyncio.gather(
        connection.declare(SHARD),
        connection.consume("shard", Inbox(rabbit), prefetch=1),
        consumer.close(),
        return_exceptions=True,
    )
    await asyncio.sleep(rabbit.quiet_seconds)
    rabbit.cut(connection)
    declared, consumed, closed = await asyncio.wait_for(calls, TIMEOUT_SECONDS)
    assert (type(declared), type(consumed), closed) == (
        ConnectionLostError,
        ConnectionLostError,
        None,
    )


@pytest.mark.slow
async def test_missed_heartbeats_close_both_sides(rabbit: RabbitHarness) -> None:
    muted, standby = await rabbit.connect(heartbeat=1), await rabbit.connect()
    await muted.declare(SHARD)
    await muted.publish(TICK)
    inbox = Inbox(rabbit)
    await muted.consume("shard", inbox, prefetch=1)
    await inbox.receive()
    await standby.consume("shard", inbox, prefetch=1)
    rabbit.mute(muted)
    with pytest.raises(ConnectionLostError, match="missed heartbeats"):
        await muted.publish(TICK)
    (delivery,) = await inbox.receive()
    assert delivery.redelivered


@pytest.mark.slow
async def test_slow_channel_close_keeps_the_connection(broker: Broker) -> None:
    async with Proxy(broker.node.port) as proxy:
        url = broker.url.replace(f":{broker.node.port}", f":{proxy.port}")
        connection = await RabbitTransport(url, heartbeat=4).connect()
        await connection.declare(SHARD)
        consumer = await connection.consume("shard", lambda _: None, prefetch=1)
        proxy.delay(2.2)  # In each direction, so the reply takes longer than the heartbeat timeout.
        await consumer.close()
        proxy.delay(0)
        assert await connection.publish(TICK) is PublishResult.CONFIRMED
        await connection.close()


async def test_forced_close_reports_its_reason(broker: Broker) -> None:
    connection = await RabbitTransport(broker.url).connect()
    connections = "rabbit_networking:connections()"
    broker.node.eval(f'[rabbit_networking:close_connection(C, "upgrade") || C <- {connections}]')
    assert await wait_until_lost(connection) == "CONNECTION_FORCED - upgrade"
    await connection.close()


async def test_connection_survives_the_broker_closing_the_one_that_binds(broker: Broker) -> None:
    """RabbitMQ closes a connection whose binding the metadata store cannot commit in time."""
    bound = Topology((Exchange("x"),), (Queue("q"),), (Binding("q", "x"),))
    connection = await RabbitTransport(broker.url).connect()
    await connection.declare(bound)
    broker.node.eval(
        "[_, Last] = [C || {_, C} <- lists:sort([{rabbit_reader:info(C, [connected_at]), C}"
        " || C <- rabbit_networking:connections()])],"
        ' rabbit_networking:close_connection(Last, "timeout")'
    )
    with suppress(UnavailableError):  # The first attempt may be the one that notices.
        await connection.declare(bound)
    await connection.declare(bound)
    assert await connection.publish(Message("x", "key", b"")) is PublishResult.CONFIRMED
    await connection.close()


async def test_connection_name_is_visible_to_operators(broker: Broker) -> None:
    connection = await RabbitTransport(broker.url, name="worker on table-7").connect()
    listed = await asyncio.to_thread(broker.node.ctl, "list_connections", "client_properties")
    assert "worker on table-7" in listed
    await connection.close()


async def test_confirmed_message_survives_a_broker_crash(own_node: Node) -> None:
    connection = await RabbitTransport(own_node.url).connect()
    await connection.declare(SHARD)
    assert await connection.publish(TICK) is PublishResult.CONFIRMED
    held: list[Delivery] = []
    await connection.consume("shard", held.append, prefetch=0)
    # RabbitMQ takes about a second to persist a new quorum queue.
    await asyncio.sleep(2)
    own_node.kill()
    assert await wait_until_lost(connection)
    with pytest.raises(ConnectionLostError):
        await connection.publish(TICK)
    await connection.close()
    with pytest.raises(ConnectError, match="refused"):
        await RabbitTransport(own_node.url).connect()
    await asyncio.to_thread(own_node.start)
    connection = await RabbitTransport(own_node.url).connect()
    received: list[Delivery] = []
    await connection.consume("shard", received.append, prefetch=0)

    async def redelivered() -> bool:
        return [delivery.body for delivery in received] == [b"tick"]

    await eventually(redelivered)
    await connection.close()


async def test_stream_is_not_reported_missing_during_start_up(own_node: Node) -> None:
    journal = Topology(queues=(Queue("journal", kind="stream"),))
    connection = await RabbitTransport(own_node.url).connect()
    await connection.declare(journal)
    record = Message("", "journal", b"record")
    assert await connection.publish(record) is PublishResult.CONFIRMED
    await connection.close()
    await asyncio.to_thread(own_node.restart)
    connection = await RabbitTransport(own_node.url).connect()

    async def is_available() -> bool:
        try:
            assert await connection.queue_stats("journal")
        except TransportError as error:
            assert "down or inaccessible" in str(error)  # noqa: PT017 - the error is optional
            return False
        return True

    await eventually(is_available)
    assert await connection.differences(journal) == []
    read: list[Delivery] = []

    async def is_readable() -> bool:
        """Subscribe. Until the stream has started, RabbitMQ may refuse in either of two ways."""
        nonlocal connection
        try:
            await connection.consume("journal", read.append, since="first", prefetch=1)
        except NoReplicaError:
            return False
        except ConnectionLostError as error:
            reason = str(error)
            assert "INTERNAL_ERROR" in reason
            await connection.close()
            connection = await RabbitTransport(own_node.url).connect()
            return False
        return True

    await eventually(is_readable)

    async def read_back() -> bool:
        return [delivery.body for delivery in read] == [b"record"]

    await eventually(read_back)
    await connection.close()


async def test_exchange_of_another_type_is_a_conflict(rabbit: RabbitHarness) -> None:
    async with await aio_pika.connect(rabbit.url) as other, other.channel() as channel:
        await channel.declare_exchange("events", "fanout", durable=True)
    connection, topology = await rabbit.connect(), Topology(SHARD.exchanges)
    [difference] = await connection.differences(topology)
    assert difference.startswith("exchange 'events': inequivalent arg 'type'")
    with pytest.raises(TopologyConflictError):
        await connection.declare(topology)
    assert not connection.lost.done()


def test_process_can_exit_at_any_point_while_a_connection_closes(broker: Broker) -> None:
    program = """
import asyncio, sys
from actors.broker.rabbitmq import RabbitTransport, session

async def exit_while_closing(passes):
    connection = await RabbitTransport(sys.argv[1]).connect()
    closing = asyncio.create_task(connection.close())
    for _ in range(passes):
        await asyncio.sleep(0)

session.CLOSE_TIMEOUT_SECONDS = 0.05
for passes in range(40):
    asyncio.run(exit_while_closing(passes))
"""
    subprocess.run([sys.executable, "-c", program, broker.url], check=True, timeout=60)


def test_interrupting_a_close_prints_nothing(broker: Broker) -> None:
    """A signal cancels a command's main task, and the process exits as soon as that has ended."""
    program = """
import asyncio, contextlib, sys
from actors.broker.rabbitmq import RabbitTransport

async def interrupt_closing(passes):
    connection = await RabbitTransport(sys.argv[1]).connect()
    closing = asyncio.create_task(connection.close())
    for _ in range(passes):
        await asyncio.sleep(0)
    closing.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await closing

for passes in range(1, 40):
    asyncio.run(interrupt_closing(passes))
"""
    command = [sys.executable, "-c", program, broker.url]
    result = subprocess.run(command, capture_output=True, text=True, check=True, timeout=120)
    assert not result.stderr, result.stderr


async def test_long_bcc_header_is_divided_among_messages(broker, monkeypatch) -> None:
    sizes = []
    basic_publish = aiormq.Channel.basic_publish

    async def measure(channel, body, *, properties, **options):
        sizes.append(len(properties.headers["BCC"]))
        return await basic_publish(channel, body, properties=properties, **options)

    keys = tuple(f"gateway-{number}" for number in range(177))
    connection = await RabbitTransport(broker.url).connect()
    try:
        await connection.declare(Topology(queues=tuple(Queue(key, "private") for key in keys)))
        monkeypatch.setattr(aiormq.Channel, "basic_publish", measure)
        message = Message("", keys[0], b"change", id="1", bcc=keys[1:])
        assert await connection.publish(message) is PublishResult.CONFIRMED
        assert sizes == [64, 64, 46]
        assert {(await connection.queue_stats(key)).messages for key in keys} == {1}
    finally:
        await connection.close()
