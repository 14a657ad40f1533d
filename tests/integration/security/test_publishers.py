"""Attacks by backends on a broker and a worker that are configured as in `deploy/`."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Any
from uuid import uuid4

import aio_pika
import pytest
from aiormq.abc import AbstractChannel
from pamqp.commands import Basic

from actors.broker.clock import SystemClock
from actors.broker.node import Installation
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import HEARTBEAT_KEY, routing_key
from actors.broker.streams import find_end_offset, read_range
from actors.broker.topology import EVENTS, HEARTBEATS
from actors.broker.transport import Delivery
from tests.support.cli import invoke
from tests.support.publishers import foreign_slot
from tests.support.service import Service
from tests.support.workers import TURN, encode_event
from tests.system.deployment.broker import DeployedBroker, deploy

SHARDS = 2
SETTINGS = {"SEATWARDEN_SHARDS": str(SHARDS)}
FORBIDDEN = "forbidden-publisher"
ENGINE_KEY = routing_key("t1")


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as broker:
        result = invoke("topology", "apply", "--amqp", broker.url("seatwarden"), **SETTINGS)
        assert result.exit_code == 0, result.output
        yield broker


@pytest.fixture
async def served(deployed: DeployedBroker) -> AsyncIterator[DeployedBroker]:
    async with Service(deployed.url("seatwarden"), SETTINGS) as worker:
        await worker.wait_for("ready")
        yield deployed
        assert await worker.stop() == 0


@asynccontextmanager
async def open_channel(broker: DeployedBroker, user: str) -> AsyncIterator[AbstractChannel]:
    async with await aio_pika.connect(broker.url(user)) as connection:
        yield await (await connection.channel(on_return_raises=True)).get_underlay_channel()


def forged_turn(id_: str) -> bytes:
    """Return the start of a turn that would be folded at once."""
    data = {**TURN, "turn_id": id_, "turn_seconds": 0.001, "contributed": 0, "connected": False}
    return encode_event("turn.started", id_, data, "t1/1", SystemClock().now())


async def publish(
    channel: AbstractChannel, exchange: str, key: str, body: bytes, headers: Any = None
) -> None:
    properties = Basic.Properties(headers=headers)
    await channel.basic_publish(
        body, exchange=exchange, routing_key=key, properties=properties, mandatory=True
    )


async def assert_refused(broker: DeployedBroker, id_: str, count: int = 1) -> None:
    """Wait for an event's refusals, and check that no engine got one and no turn started."""
    async with await aio_pika.connect(broker.url("reader")) as connection, asyncio.timeout(60):
        queue = await (await connection.channel()).get_queue("reader.decisions")
        while count:
            if (message := await queue.get(no_ack=True, fail=False)) is None:
                await asyncio.sleep(0.05)
                continue
            data = json.loads(message.body)["data"]
            assert "code" in data, data
            if data["refused_id"] == id_:
                assert (data["code"], str(message.routing_key)[-2:]) == (FORBIDDEN, ".%")
                count -= 1


async def test_forged_headers_give_a_gateway_no_right(served: DeployedBroker) -> None:
    right, wrong = routing_key("t1", "gateway"), f"{foreign_slot('t1', SHARDS)}.gateway"
    headers = {"seatwarden-rerouted": 1, "seatwarden-publisher": "engine"}
    body = forged_turn("headers")
    async with open_channel(served, "gateway") as channel:
        await publish(channel, EVENTS, wrong, body, headers)
        await publish(channel, EVENTS, right, body, {**headers, "BCC": [wrong]})
        await publish(channel, EVENTS, f"{right}\n", body)
        # A stream stores the routing key in an annotation of this name.
        await publish(channel, EVENTS, HEARTBEAT_KEY, body, {"x-routing-key": ENGINE_KEY})
    await assert_refused(served, "headers", count=5)


async def bind_exchange(channel: AbstractChannel, name: str) -> None:
    await channel.exchange_declare(name, exchange_type="fanout")
    await channel.exchange_bind(EVENTS, name)


async def use_alternate_exchange(channel: AbstractChannel, name: str) -> None:
    await channel.exchange_declare(name, arguments={"alternate-exchange": EVENTS})


async def dead_letter(channel: AbstractChannel, name: str, kind: str) -> None:
    arguments: Any = {"x-queue-type": kind, "x-message-ttl": 1, "x-dead-letter-exchange": EVENTS}
    await channel.exchange_declare(name, exchange_type="fanout")
    await channel.queue_declare(name, durable=True, arguments=arguments)
    await channel.queue_bind(name, name)


ROUTES: dict[str, Callable[[AbstractChannel, str], Awaitable[None]]] = {
    "exchange binding": bind_exchange,
    "alternate exchange": use_alternate_exchange,
    "classic dead-lettering": partial(dead_letter, kind="classic"),
    "quorum dead-lettering": partial(dead_letter, kind="quorum"),
}


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("user", ["gateway", "engine"])
async def test_route_past_the_topic_permissions_is_refused(
    served: DeployedBroker, user: str, route: str
) -> None:
    """A CC header also sends a copy through the heartbeat stream, which stores other headers."""
    id_ = uuid4().hex
    key, copy, body = ENGINE_KEY, HEARTBEAT_KEY, forged_turn(id_)
    if user == "engine":
        key, copy, now = HEARTBEAT_KEY, ENGINE_KEY, SystemClock().now()
        body = encode_event("gateway.heartbeat", id_, {"ttl_seconds": 1}, "", now)
    async with open_channel(served, user) as channel:
        await ROUTES[route](channel, f"{user}.{id_}")
        await publish(channel, f"{user}.{id_}", key, body, {"CC": [copy]})
    # RabbitMQ 3.10 drops a message that is dead-lettered to a stream.
    is_stored = "dead-lettering" not in route or served.node.installation.version > (3, 10)
    await assert_refused(served, id_, count=1 + is_stored)
    connection = await RabbitTransport(served.url("seatwarden")).connect()
    end = await find_end_offset(connection, HEARTBEATS)
    async with read_range(connection, HEARTBEATS, "first", end) as deliveries:
        assert (body in [delivery.body async for delivery in deliveries]) == is_stored
    await connection.close()


async def test_gateway_cannot_pose_as_a_worker_in_the_heartbeat_stream(
    deployed: DeployedBroker,
) -> None:
    """A stream stores the exchange, by which workers recognize each other, as an annotation."""
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    reader = await RabbitTransport(deployed.url("seatwarden")).connect()
    await reader.consume(HEARTBEATS, arrived.put_nowait, since="first", prefetch=1000)
    headers: dict[str, Any] = {"x-exchange": "", "x-routing-key": HEARTBEATS}
    message = aio_pika.Message(b"forged", headers=headers, user_id="gateway")
    async with await aio_pika.connect(deployed.url("gateway")) as connection, asyncio.timeout(60):
        exchange = await (await connection.channel()).get_exchange(EVENTS, ensure=False)
        await exchange.publish(message, HEARTBEAT_KEY)
        while (delivery := await arrived.get()).body != message.body:
            continue
    await reader.close()
    assert (delivery.exchange, delivery.user) == (EVENTS, "gateway")
