"""`seatwarden run` as a subprocess: signals, reconnection and policy reloads."""

import asyncio
import json
from collections import defaultdict
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from actors import policy as policies
from actors.broker.clock import SystemClock
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import routing_key
from actors.broker.topology import DECISIONS, ENGINE_EVENTS, shared_topology
from actors.broker.transport import (
    Binding,
    Connection,
    Delivery,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from tests.conftest import Broker
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import Service
from tests.support.workers import TURN, encode_event

ONE_SHARD = {"SEATWARDEN_SHARDS": "1"}
OLD_POLICY = "name: house\ngrace: [{seconds: 20}]\n"
NEW_POLICY = "name: house\ngrace: [{seconds: 30}]\n"
OTHER_POLICY = "name: other\ngrace: []\n"


class Engine:
    """Plays short turns and collects their outcomes."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._outcomes: dict[str, asyncio.Queue[dict[str, Any]]] = defaultdict(asyncio.Queue)

    async def play(self, turn: str, policy: str) -> dict[str, Any]:
        """Start a turn and return its decision or refusal."""
        data = {**TURN, "turn_id": turn, "turn_seconds": 1, "to_call": 0, "policy": policy}
        body = encode_event("turn.started", turn, data, "t1/1", SystemClock().now())
        message = Message(ENGINE_EVENTS, routing_key("t1"), body)
        assert await self._connection.publish(message) is PublishResult.CONFIRMED
        return await asyncio.wait_for(self._outcomes[turn].get(), 60)

    def receive(self, delivery: Delivery) -> None:
        if delivery.routing_key.startswith(("decision.made", "event.refused")):
            event = json.loads(delivery.body)
            self._outcomes[event["data"]["turn_id"]].put_nowait(event)


@pytest.fixture
async def engine(broker: Broker) -> AsyncIterator[Engine]:
    connection = await RabbitTransport(broker.url).connect()
    engine = Engine(connection)
    binding = Binding("engine", DECISIONS)
    await connection.declare(Topology(shared_topology().exchanges, (Queue("engine"),), (binding,)))
    await connection.consume("engine", engine.receive, prefetch=1000)
    yield engine
    await connection.close()


async def test_reconnects_and_handles_signals(broker: Broker) -> None:
    port = urlsplit(broker.url).port or 0
    async with Proxy(port) as proxy:
        url = broker.url.replace(f":{port}", f":{proxy.port}")
        async with Service(url, ONE_SHARD) as service:
            assert (await service.wait_for("connected"))["broker"] == broker.node.version
            await service.wait_for("ready")

            await proxy.refuse()
            await service.wait_for("connection_lost")
            await service.wait_for("connect_failed")
            seen = len(service.log_lines())
            await proxy.restore()
            await service.wait_for("ready", after=seen)

            service.reload()
            await service.wait_for("policies_reloaded")
            assert await service.stop() == 0
            assert service.log_lines()[-1]["event"] == "stopped"


async def test_exits_with_one_line_if_the_broker_is_unreachable() -> None:
    settings = {"SEATWARDEN_RECONNECT_TIMEOUT_SECONDS": "0"}
    async with Service("amqp://127.0.0.1:1/", settings, ["--log-level", "error"]) as service:
        assert await service.wait_for_exit() == 1
        [line] = service.log_lines()
        assert "cannot connect" in line["text"]


async def test_sighup_reloads_policies_only_if_all_are_valid(
    broker: Broker, engine: Engine, tmp_path: Path
) -> None:
    old, new, other = (
        policies.parse(text, "").digest for text in (OLD_POLICY, NEW_POLICY, OTHER_POLICY)
    )
    file = tmp_path / "house.yaml"
    file.write_text(OLD_POLICY)
    async with Service(broker.url, {**ONE_SHARD, "SEATWARDEN_POLICIES": str(tmp_path)}) as service:
        assert (await service.wait_for("starting"))["custom_policies"] == {"house": old}
        await service.wait_for("ready")

        file.write_text(f"{NEW_POLICY}colour: red\n")
        (tmp_path / "other.yaml").write_text(OTHER_POLICY)
        service.reload()
        error = await service.wait_for("policy_invalid")
        assert (error["file"], error["line"], error["key"]) == (str(file), 3, "colour")
        await service.wait_for("policy_reload_failed")
        assert (await engine.play("u1", "house"))["data"]["policy"]["digest"] == old
        assert (await engine.play("u2", "other"))["data"]["code"] == "invalid"

        file.write_text(NEW_POLICY)
        service.reload()
        reloaded = await service.wait_for("policies_reloaded")
        assert reloaded["added"] == {"other": other}
        assert reloaded["changed"] == {"house": f"{old} -> {new}"}
        assert reloaded["removed"] == {}
        assert (await engine.play("u3", "house"))["data"]["policy"]["digest"] == new
        assert (await engine.play("u4", "other"))["data"]["policy"]["digest"] == other
