"""Attacks by backends on a broker and a worker that are configured as in `deploy/`."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from typing import Any
from uuid import uuid4

import aio_pika
import pytest
from aiormq.abc import AbstractChannel
from aiormq.exceptions import AMQPError
from pamqp.commands import Basic

from actors.broker.clock import SystemClock
from actors.broker.node import Installation
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import HEARTBEAT_KEY, routing_key
from actors.broker.streams import find_end_offset, read_range
from actors.broker.topology import DECISIONS, ENGINE_EVENTS, GATEWAY_EVENTS, ROSTER
from tests.support.cli import invoke
from tests.support.publishers import foreign_slot
from tests.support.service import Service
from tests.support.workers import TURN, encode_event
from tests.system.deployment.broker import DeployedBroker, deploy

SHARDS = 2
SETTINGS = {"SEATWARDEN_SHARDS": str(SHARDS)}
FORBIDDEN = "forbidden-publisher"
KEY = routing_key("t1")
TIMESTAMP = datetime(2026, 1, 1, tzinfo=UTC)
WORKERS_USER = bytearray(b"\x00\x53\x73\xc0\x0e\x02\x40\xa0\x0aseatwarden")
"""An AMQP 1.0 properties section with that `user-id`."""


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as broker:
        result = invoke("topology", "apply", "--amqp", broker.url("seatwarden"), **SETTINGS)
        assert result.exit_code == 0, result.output
        yield broker


@asynccontextmanager
async def serve(broker: DeployedBroker) -> AsyncIterator[Service]:
    async with Service(broker.url("seatwarden"), SETTINGS) as worker:
        await worker.wait_for("ready")
        yield worker
        assert await worker.stop() == 0


@pytest.fixture
async def served(deployed: DeployedBroker) -> AsyncIterator[DeployedBroker]:
    async with serve(deployed):
        yield deployed


@asynccontextmanager
async def open_channel(broker: DeployedBroker, user: str) -> AsyncIterator[AbstractChannel]:
    async with await aio_pika.connect(broker.url(user)) as connection:
        yield await (await connection.channel(on_return_raises=True)).get_underlay_channel()


def forged_turn(id_: str) -> bytes:
    """Return the start of a turn that would be folded at once."""
    data = {**TURN, "turn_id": id_, "turn_seconds": 0.001, "contributed": 0, "connected": False}
    return encode_event("turn.started", id_, data, "t1/1", SystemClock().now())


class HostileProperties(Basic.Properties):
    """Encodes what pamqp would not: a repeated header, and a timestamp that it cannot decode."""

    def marshal(self) -> bytes:
        encoded = super().marshal().replace(b"X-", b"x-")
        return encoded.replace(int(TIMESTAMP.timestamp()).to_bytes(8), (2**50).to_bytes(8))


def twice(name: str, value: str) -> dict[str, str]:
    """Return a header that `HostileProperties` repeats."""
    return {name: value, name.capitalize(): value}


POSING_AS_ENGINE = twice("x-exchange", ENGINE_EVENTS) | twice("x-routing-key", KEY)


async def publish(
    channel: AbstractChannel, exchange: str, key: str, body: bytes, headers: Any = None
) -> None:
    properties = HostileProperties(headers=headers)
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
    wrong = str(foreign_slot("t1", SHARDS))
    headers = {"seatwarden-rerouted": 1, "seatwarden-publisher": "engine", **POSING_AS_ENGINE}
    body = forged_turn("headers")
    async with open_channel(served, "gateway") as channel:
        await publish(channel, GATEWAY_EVENTS, wrong, body, headers)
        await publish(channel, GATEWAY_EVENTS, KEY, body, {**headers, "BCC": [wrong]})
    await assert_refused(served, "headers", count=3)


async def bind_exchange(channel: AbstractChannel, name: str, target: str) -> None:
    await channel.exchange_declare(name, exchange_type="fanout")
    await channel.exchange_bind(target, name)


async def use_alternate_exchange(channel: AbstractChannel, name: str, target: str) -> None:
    await channel.exchange_declare(name, arguments={"alternate-exchange": target})


async def dead_letter(channel: AbstractChannel, name: str, target: str, kind: str) -> None:
    arguments: Any = {"x-queue-type": kind, "x-message-ttl": 1, "x-dead-letter-exchange": target}
    await channel.exchange_declare(name, exchange_type="fanout")
    await channel.queue_declare(name, durable=True, arguments=arguments)
    await channel.queue_bind(name, name)


ROUTES: dict[str, Callable[[AbstractChannel, str, str], Awaitable[None]]] = {
    "exchange binding": bind_exchange,
    "alternate exchange": use_alternate_exchange,
    "classic dead-lettering": partial(dead_letter, kind="classic"),
    "quorum dead-lettering": partial(dead_letter, kind="quorum"),
}


@pytest.mark.parametrize("route", ROUTES)
async def test_broker_refuses_every_route_to_another_exchange(
    deployed: DeployedBroker, route: str
) -> None:
    for user, other in (("gateway", ENGINE_EVENTS), ("engine", GATEWAY_EVENTS)):
        for target in (other, DECISIONS, ""):
            with pytest.raises(AMQPError, match="ACCESS_REFUSED"):
                async with open_channel(deployed, user) as channel:
                    await ROUTES[route](channel, f"{user}.{uuid4().hex}", target)


async def test_no_route_to_its_own_exchange_makes_a_gateway_an_engine(
    served: DeployedBroker,
) -> None:
    """A worker receives no headers, not even `x-death`, if it cannot decode one of them."""
    for declare in ROUTES.values():
        id_ = uuid4().hex
        async with open_channel(served, "gateway") as channel:
            await declare(channel, f"gateway.{id_}", GATEWAY_EVENTS)
            for headers in (POSING_AS_ENGINE, {"undecodable": TIMESTAMP}):
                await publish(channel, f"gateway.{id_}", KEY, forged_turn(id_), headers)
        await assert_refused(served, id_, count=2)


async def test_heartbeat_stream_carries_nothing_else(deployed: DeployedBroker) -> None:
    """On RabbitMQ 4, these headers set the exchange, routing key and user that a stream reports."""
    as_worker = {**twice("x-exchange", ""), "x-amqp-1.0-properties": WORKERS_USER}
    report = b'{"worker": "forged", "live": {"0": 1}}'
    async with serve(deployed) as worker, open_channel(deployed, "gateway") as channel:
        async with asyncio.timeout(60):
            while not worker.logged("invalid_heartbeats_dropped"):  # It may not be reading yet.
                for body, headers in ((report, as_worker), (forged_turn("u"), POSING_AS_ENGINE)):
                    await publish(channel, GATEWAY_EVENTS, HEARTBEAT_KEY, body, headers)
                await asyncio.sleep(0.2)
        await publish(channel, GATEWAY_EVENTS, KEY, forged_turn("later"))
        await assert_refused(deployed, "later")
    connection = await RabbitTransport(deployed.url("seatwarden")).connect()
    end = await find_end_offset(connection, ROSTER)
    async with read_range(connection, ROSTER, "first", end) as deliveries:
        assert report not in [delivery.body async for delivery in deliveries]
    await connection.close()
