"""Attacks by backends on a broker and a worker that are configured as in `deploy/`."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from typing import Any
from urllib.parse import quote
from uuid import uuid4

import aio_pika
import pytest
from aiormq.abc import AbstractChannel
from aiormq.exceptions import AMQPError
from pamqp.commands import Basic
from pydantic_core import to_json

from actors.admin.dead_letters import DeadLetter, Filter, fetch_dead_letters
from actors.broker.clock import SystemClock
from actors.broker.node import Installation
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import HEARTBEAT_KEY, routing_key
from actors.broker.streams import find_end_offset, read_range
from actors.broker.topology import (
    DEAD_LETTER_EXCHANGE,
    DEAD_LETTERS,
    DECISIONS,
    ENGINE_EVENTS,
    GATEWAY_EVENTS,
    ROSTER,
    Layout,
)
from actors.contract import examples
from seatwarden_client import BettingTurn, Engine
from statecharts.messages.outputs import routing_token
from tests.integration.security import amqp10
from tests.integration.security.amqp10 import Symbol, described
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


async def test_heartbeat_that_the_broker_cannot_deliver_ends_no_lease(
    deployed: DeployedBroker,
) -> None:
    """RabbitMQ stores this header, and then closes the connection of each reader of the stream."""
    async with serve(deployed) as worker, open_channel(deployed, "gateway") as channel:
        async with asyncio.timeout(60):
            while not (worker.logged("heartbeats_interrupted") or worker.logged("connection_lost")):
                await publish(channel, GATEWAY_EVENTS, HEARTBEAT_KEY, b"{}", {"x-basic-type": 5})
                await asyncio.sleep(0.2)
            while not worker.logged("invalid_heartbeats_dropped"):  # It reads the stream again.
                await publish(channel, GATEWAY_EVENTS, HEARTBEAT_KEY, b"{}")
                await asyncio.sleep(0.2)
        assert not worker.logged("connection_lost")


# -- AMQP 1.0

DENIED = b"amqp:unauthorized-access"


async def test_amqp_1_0_is_off(deployed: DeployedBroker) -> None:
    """RabbitMQ 4 would queue this message, and close the connection of each worker that gets it."""
    if deployed.node.installation.version < (4, 0):
        pytest.skip("AMQP 1.0 is built in from RabbitMQ 4")
    address, not_binary = f"/exchanges/{GATEWAY_EVENTS}/{KEY}", described(amqp10.DATA, 5)
    with suppress(ConnectionError, asyncio.IncompleteReadError):  # A reset can overtake the answer.
        answer = await amqp10.send(deployed.url("gateway"), address, not_binary)
        assert answer[2] == amqp10.CLOSE, answer


@pytest.fixture
def gateway_url(deployed: DeployedBroker) -> Iterator[str]:
    """Turn AMQP 1.0 on, as it is on a broker without the bundled `advanced.config`."""
    if deployed.node.installation.version < (4, 0):
        pytest.skip("AMQP 1.0 is built in from RabbitMQ 4")
    setting = "rabbit, session_max_per_connection"
    shipped = deployed.node.eval(f"element(2, application:get_env({setting}))")
    deployed.node.eval(f"application:set_env({setting}, 64)")
    yield deployed.url("gateway")
    deployed.node.eval(f"application:set_env({setting}, {shipped})")


async def send_1_0(url: str, exchange: str, key: str, body: bytes) -> None:
    """Publish with the annotations in which RabbitMQ reports a message's route."""
    route = {Symbol("x-exchange"): ENGINE_EVENTS, Symbol("x-routing-key"): KEY}
    sections = described(amqp10.ANNOTATIONS, route), described(amqp10.DATA, body)
    answer = await amqp10.send(url, f"/exchanges/{exchange}/{quote(key, safe='')}", *sections)
    assert answer.endswith(b"\x00\x53\x24\x45"), answer  # The outcome `accepted`.


async def declare_alternate_1_0(url: str, target: str) -> str:
    """Return a new exchange that passes everything to `target`, without any permission for it."""
    name = f"gateway.{uuid4().hex}"
    flags = {"durable": False, "auto_delete": False, "internal": False}
    body: dict[str, object] = {"type": "fanout", "arguments": {"alternate-exchange": target}}
    if DENIED in await amqp10.manage(url, "PUT", f"/exchanges/{name}", body | flags):
        pytest.skip("unlike 4.2.5, this RabbitMQ checks an alternate exchange over AMQP 1.0")
    return name


async def test_broker_refuses_the_routes_over_amqp_1_0(
    deployed: DeployedBroker, gateway_url: str
) -> None:
    body = described(amqp10.DATA, b"{}")
    for address in (f"/exchanges/{ENGINE_EVENTS}/{KEY}", f"/queues/{Layout(SHARDS).queue(0)}"):
        assert DENIED in await amqp10.send(gateway_url, address, body)
        to = described(amqp10.PROPERTIES, [None, None, address])
        assert DENIED in await amqp10.send(gateway_url, None, to, body)
    binding = {"binding_key": "#", "arguments": {}}
    requests: list[tuple[str, str, dict[str, Any]]] = [
        ("PUT", "/queues/gateway.x", {"arguments": {"x-dead-letter-exchange": ENGINE_EVENTS}}),
        (
            "POST",
            "/bindings",
            {"source": "gateway.x", "destination_exchange": ENGINE_EVENTS, **binding},
        ),
        ("POST", "/bindings", {"source": DECISIONS, "destination_queue": "gateway.x", **binding}),
    ]
    for request in requests:
        assert DENIED in await amqp10.manage(gateway_url, *request)
    exclusive: dict[str, object] = {"exclusive": True}
    console = deployed.url("console")
    assert DENIED in await amqp10.manage(console, "PUT", f"/queues/{DEAD_LETTERS}", exclusive)


async def test_no_route_over_amqp_1_0_makes_a_gateway_an_engine(
    gateway_url: str, served: DeployedBroker
) -> None:
    id_, exchanges = uuid4().hex, [GATEWAY_EVENTS]
    async with open_channel(served, "gateway") as channel:
        for number, declare in enumerate(ROUTES.values()):
            exchanges.append(f"gateway.{id_}.{number}")
            await declare(channel, exchanges[-1], GATEWAY_EVENTS)
    await send_1_0(gateway_url, GATEWAY_EVENTS, HEARTBEAT_KEY, forged_turn(id_))
    for exchange in exchanges:
        await send_1_0(gateway_url, exchange, KEY, forged_turn(id_))
    await assert_refused(served, id_, count=len(exchanges))
    alternate = await declare_alternate_1_0(gateway_url, ENGINE_EVENTS)
    await send_1_0(gateway_url, alternate, KEY, forged_turn("alternate"))
    await assert_refused(served, "alternate")


async def test_gateway_cannot_forge_a_dead_letters_publisher(
    deployed: DeployedBroker, gateway_url: str
) -> None:
    alternate = await declare_alternate_1_0(gateway_url, DEAD_LETTER_EXCHANGE)
    async with open_channel(deployed, "gateway") as channel:
        await publish(channel, alternate, "x", b"", {"code": "forged", "publisher": "engine"})
    connection = await RabbitTransport(deployed.url("seatwarden")).connect()
    letters: Sequence[DeadLetter] = ()
    async with asyncio.timeout(60):
        while not letters:  # The broker's count lags.
            letters, _ = await fetch_dead_letters(connection, Filter(codes=("forged",)))
    await connection.close()
    assert [letter.publisher for letter in letters] == [""]


async def test_engine_ignores_a_decision_from_a_gateway(
    gateway_url: str, served: DeployedBroker
) -> None:
    alternate = await declare_alternate_1_0(gateway_url, DECISIONS)
    async with Engine(served.url("engine")) as engine:
        turn = engine.start_turn(
            BettingTurn.model_validate(
                {
                    **TURN,
                    "table_id": "t2",
                    "seat": 1,
                    "turn_id": "u1",
                    "turn_seconds": 3,
                    "to_call": 0,
                    "connected": True,
                }
            )
        )
        forged = examples.OUTPUT_EXAMPLES["decision.made"][0].cloudevent()
        forged["data"] |= {
            "table_id": "t2",
            "seat": 1,
            "hand_id": "h1",
            "turn_id": "u1",
            "action": "fold",
        }
        key = f"decision.made.t2.1.{routing_token(engine.source)}"
        await send_1_0(gateway_url, alternate, key, to_json(forged))
        assert (await turn).action == "check"
    async with open_channel(served, "reader") as channel:  # Other tests expect only refusals.
        await channel.queue_purge("reader.decisions")
