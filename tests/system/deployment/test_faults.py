"""Deleted topology, oversized messages and full queues, with the shipped broker configuration."""

import asyncio
import json
import random
import time
from collections.abc import AsyncIterator

import aio_pika
import pytest
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage

from actors.broker import streams, topology
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import AUDIT, DEAD_LETTERS, ENGINE_EVENTS, Layout
from actors.timeline import audit_messages
from statecharts.messages.batches import MAX_BYTES
from statecharts.messages.payloads import Role
from tests.conftest import Broker
from tests.support.cli import invoke
from tests.support.clients import until
from tests.support.publishers import declare_queue
from tests.support.service import Service
from tests.support.workers import TURN, encode_event, exchange_for
from tests.system.deployment.broker import RABBITMQ, VHOST, DeployedBroker

pytestmark = pytest.mark.slow

LAYOUT = Layout(2)
KEY = "55"


@pytest.fixture
async def service(deployed: DeployedBroker) -> AsyncIterator[Service]:
    async with Service(deployed.url("seatwarden")) as service:
        await service.wait_for("ready")
        yield service


@pytest.fixture
async def channel(deployed: DeployedBroker) -> AsyncIterator[AbstractChannel]:
    """Provide an administrator's channel, without widening the rights of the workers' user."""
    permit(deployed, "reader", ".*")
    async with await aio_pika.connect(deployed.url("reader")) as connection:
        yield await connection.channel(on_return_raises=True)


def permit(deployed: DeployedBroker, user: str, configure: str) -> None:
    arguments = ", ".join(f'<<"{text}">>' for text in (user, VHOST, configure, ".*", ".*", "tests"))
    deployed.node.eval(f"rabbit_auth_backend_internal:set_permissions({arguments})")


async def publish(channel: AbstractChannel, body: bytes, to: str = ENGINE_EVENTS) -> None:
    """Publish for the table t1 as soon as its slot is bound."""
    exchange = await channel.get_exchange(to)
    async with asyncio.timeout(60):
        while True:
            try:
                await exchange.publish(aio_pika.Message(body), KEY)
            except aio_pika.exceptions.PublishError:
                await asyncio.sleep(0.2)
            else:
                return


async def read(channel: AbstractChannel, name: str, count: int) -> list[AbstractIncomingMessage]:
    received: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()
    await channel.set_qos(count)
    queue = await channel.get_queue(name)
    await queue.consume(received.put, arguments={"x-stream-offset": 0} if name == AUDIT else None)
    return [await asyncio.wait_for(received.get(), 30) for _ in range(count)]


async def test_idle_worker_restores_the_topology(
    deployed: DeployedBroker, service: Service, channel: AbstractChannel
) -> None:
    def has_restored() -> bool:
        # A deletion in the middle of a check makes the worker reconnect and declare everything.
        return any(service.logged(event, after=mark) for event in ("topology_restored", "ready"))

    for delete, names in (
        (
            channel.exchange_delete,
            (ENGINE_EVENTS, topology.DECISIONS, topology.DEAD_LETTER_EXCHANGE),
        ),
        (channel.queue_delete, (AUDIT, DEAD_LETTERS, topology.LAYOUT)),
    ):
        for name in names:
            mark = len(service.log_lines())
            await delete(name)
            await until(has_restored)
    await (await channel.get_queue(LAYOUT.queue(0))).unbind(ENGINE_EVENTS, KEY)
    await publish(channel, b"{")
    await read(channel, DEAD_LETTERS, 1)
    command = ("topology", "check", "--amqp", deployed.url("seatwarden"))
    assert (await asyncio.to_thread(invoke, *command, SEATWARDEN_SHARDS="2")).exit_code == 0


async def test_heartbeat_stream_can_be_deleted(service: Service, channel: AbstractChannel) -> None:
    mark = len(service.log_lines())
    await channel.queue_delete(topology.HEARTBEATS)
    await service.wait_for("topology_restored", after=mark)
    await read(channel, topology.HEARTBEATS, 1)


async def test_worker_is_unready_and_keeps_messages_until_it_can_restore(
    deployed: DeployedBroker, service: Service, channel: AbstractChannel
) -> None:
    await publish(channel, b"before")
    await read(channel, DEAD_LETTERS, 1)  # If it were still unsent, the worker would keep it too.
    permit(deployed, "seatwarden", "^seatwarden.(?!audit|dead-letters)")
    for name in (AUDIT, DEAD_LETTERS):
        await channel.queue_delete(name)
    await service.wait_for("not_ready", 20)
    mark = len(service.log_lines())
    await publish(channel, b"after")
    await service.wait_for("publish_failed", after=mark)
    permit(deployed, "seatwarden", ".*")
    await service.wait_for("ready", after=mark)
    assert (await read(channel, DEAD_LETTERS, 1))[0].body == b"after"
    assert audit_messages.decode((await read(channel, AUDIT, 1))[0].body)


@pytest.mark.parametrize("is_running", [True, False])
@pytest.mark.smoke
async def test_recreated_shard_queue_is_data_loss_and_an_outage(
    deployed: DeployedBroker, channel: AbstractChannel, is_running: bool
) -> None:
    url = deployed.url("seatwarden")
    async with Service(url, {"SEATWARDEN_OUTAGE_THRESHOLD_SECONDS": "60"}) as service:
        await service.wait_for("ready")
        if not is_running:
            await service.stop()
        mark = len(service.log_lines())
        await channel.queue_delete(LAYOUT.queue(1))
        if not is_running:
            await asyncio.to_thread(invoke, "topology", "apply", "--amqp", url)
            service.start()
        await service.wait_for("ready", after=mark)
        for event in ("shard_data_lost", "outage_detected"):
            assert [line["shard"] for line in service.logged(event)] == [1]


async def test_broker_crash_is_not_data_loss(deployed: DeployedBroker, service: Service) -> None:
    # RabbitMQ 3.10 corrupts a stream if it is killed while writing the first message, which the
    # worker sends just now, and loses what was declared in the last second.
    connection = await RabbitTransport(deployed.url("seatwarden")).connect()
    await streams.find_end_offset(connection, topology.HEARTBEATS)
    await connection.close()
    deployed.node.eval("[dets:sync(Table) || Table <- dets:all()]")
    mark = len(service.log_lines())
    deployed.node.kill()
    deployed.node.start()
    await service.wait_for("ready", after=mark)
    assert not service.logged("shard_data_lost")


async def test_broker_rejects_only_oversized_messages(
    service: Service, channel: AbstractChannel
) -> None:
    body = b"[" + random.Random(0).randbytes(MAX_BYTES - 1)
    await publish(channel, body)
    assert (await read(channel, DEAD_LETTERS, 1))[0].body == body
    assert not service.logged("connection_lost")
    with pytest.raises(aio_pika.exceptions.ChannelPreconditionFailed):
        await publish(channel, body + b" ")


async def test_oversized_body_is_truncated_if_the_broker_accepts_it(broker: Broker) -> None:
    body = json.dumps({"data": "x" * 9000, "source": "/e"}).encode().ljust(15 << 20)
    async with (
        Service(broker.url, {"SEATWARDEN_SHARDS": "1"}) as service,
        await aio_pika.connect(broker.url) as connection,
    ):
        await service.wait_for("ready")
        async with connection.channel() as channel:
            refusals = await channel.declare_queue(exclusive=True)
            await refusals.bind(topology.DECISIONS, "event.refused.*.*./e")
            await publish(channel, body)
            await read(channel, refusals.name, 1)
            [letter] = await read(channel, DEAD_LETTERS, 1)
        assert (len(letter.body), letter.headers["seatwarden-truncated"]) == (4096, len(body))
        command = "dead-letters", "show", "--code=too-large", "--amqp", broker.url
        assert "truncated" in (await asyncio.to_thread(invoke, *command)).output
        assert len(service.logged("event_refused")) == 1


async def test_full_engine_queue_affects_nobody_else(
    deployed: DeployedBroker, service: Service, channel: AbstractChannel
) -> None:
    policy = json.loads((RABBITMQ / "definitions.json").read_text())["policies"][0]
    policy["definition"]["max-length-bytes"] = 1
    policy |= {"name": "small", "pattern": "^engine./engine/1$", "priority": 1}
    (deployed.folder / "small.json").write_text(json.dumps({"policies": [policy]}))
    assert deployed.import_definitions("small.json") == "ok"
    for source in ("/engine/1", "/engine/2", "/gateway/1"):
        await declare_queue(deployed.url("backend"), Role(source.split("/")[1]), source)
    for seat, engine in enumerate("1112"):
        data = {**TURN, "turn_id": f"u{seat}", "to_call": 0, "turn_seconds": 1}
        now, mark = time.time_ns() // 1000, len(service.log_lines())
        opponent = {"player_id": "p2", "session_id": "s2"}
        for name, payload, subject, source in (
            ("player.connected", opponent, f"t{seat}/2", "/gateway/1"),
            ("turn.started", data, f"t{seat}/1", f"/engine/{engine}"),
        ):
            await publish(
                channel,
                encode_event(name, str(seat), payload, subject, now, source=source),
                exchange_for(name),
            )
        await service.wait_for("decision", after=mark)
    for queue, count in (
        ("reader.decisions", 8),
        ("gateway./gateway/1", 4),
        ("engine./engine/2", 2),
    ):
        assert len({message.body for message in await read(channel, queue, count)}) == count
    assert not service.logged("publish_failed")
