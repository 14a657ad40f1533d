"""Attacks by backends on a broker and a worker that are configured as in `deploy/`."""

import asyncio
import json
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import aio_pika
import pytest
from aiormq.exceptions import ChannelAccessRefused

from actors.broker.node import Installation
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import HEARTBEAT_KEY, slot_of
from actors.broker.topology import EVENTS, HEARTBEATS
from actors.broker.transport import Delivery
from seatwarden_client import Engine, Gateway
from tests.support.cli import invoke
from tests.support.clients import betting_turn
from tests.support.publishers import BUNDLED, foreign_slot
from tests.support.service import Service
from tests.support.workers import TURN
from tests.system.deployment import files
from tests.system.deployment.broker import RABBITMQ, DeployedBroker, deploy

SHARDS = 2
SETTINGS = {"SEATWARDEN_SHARDS": str(SHARDS), "SEATWARDEN_PUBLISHERS": BUNDLED}
QUEUES = {
    "engine": "engine./engines/1",
    "gateway": "gateway./gateways/1",
    "engine-blue": "engine./engine-blue/1",
    "gateway-blue": "gateway./gateway-blue/1",
}


def add_backend(broker: DeployedBroker, *sources: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(RABBITMQ / "add_backend.py"), str(broker.folder), *sources]
    environment = broker.node.environment
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def topology(broker: DeployedBroker, command: str) -> int:
    url = broker.url("operator")
    return invoke("topology", *command.split(), "--amqp", url, **SETTINGS).exit_code


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as broker:
        for command in ("apply", "add-engine /engines/1", "add-gateway /gateways/1"):
            assert topology(broker, command) == 0
        result = add_backend(broker, "/engine-blue/1", "/gateway-blue/1")
        assert result.returncode == 0, result.stderr
        yield broker


@pytest.fixture
async def served(deployed: DeployedBroker) -> AsyncIterator[DeployedBroker]:
    async with Service(deployed.url("seatwarden"), SETTINGS) as worker:
        await worker.wait_for("ready")
        yield deployed
        assert await worker.stop() == 0


def test_every_deployment_authorizes_publishers() -> None:
    assert files.manifest("ConfigMap")["data"]["SEATWARDEN_PUBLISHERS"] == BUNDLED
    unit = (files.DEPLOY / "systemd" / "seatwarden.env").read_text()
    assert f"SEATWARDEN_PUBLISHERS={BUNDLED}" in unit.splitlines()
    for name in ("worker-1", "worker-2", "operator"):
        assert files.compose()["services"][name]["environment"]["SEATWARDEN_PUBLISHERS"] == BUNDLED


def test_added_queues_match_those_of_the_operator(deployed: DeployedBroker) -> None:
    assert topology(deployed, "add-engine /engine-blue/1") == 0
    assert topology(deployed, "add-gateway /gateway-blue/1") == 0


def test_source_without_a_suitable_owner_is_not_added(deployed: DeployedBroker) -> None:
    assert topology(deployed, "add-engine /gateways/2") == 2
    assert add_backend(deployed, "/operator/1").returncode == 2


def test_wrong_folder_does_not_replace_a_password(tmp_path: Path) -> None:
    command = [sys.executable, str(RABBITMQ / "add_backend.py"), str(tmp_path), "/engine-blue/2"]
    result = subprocess.run([*command, "--rabbitmqctl=echo 4.2"], capture_output=True, check=False)
    assert (result.returncode, [*tmp_path.iterdir()]) == (2, [])


@pytest.mark.parametrize("user", QUEUES)
async def test_backend_can_read_and_purge_only_its_own_queue(
    deployed: DeployedBroker, user: str
) -> None:
    async with await aio_pika.connect(deployed.url(user)) as connection:
        for owner, name in QUEUES.items():
            for operation in ("basic_get", "queue_purge"):
                channel = await (await connection.channel()).get_underlay_channel()
                if owner == user:
                    await getattr(channel, operation)(name)
                else:
                    with pytest.raises(ChannelAccessRefused):
                        await getattr(channel, operation)(name)


async def forge_turn(broker: DeployedBroker, user: str, key: str, headers: dict[str, Any]) -> None:
    data = {**TURN, "turn_id": "u1", "turn_seconds": 0.001, "contributed": 0, "connected": False}
    event = {
        "specversion": "1.0", "id": "forged", "type": "seatwarden.turn.started.v1",
        "source": f"/{user}/1", "subject": "t1/1", "time": datetime.now(UTC).isoformat(),
        "data": data,
    }  # fmt: skip
    message = aio_pika.Message(json.dumps(event).encode(), headers=headers, user_id=user)
    async with await aio_pika.connect(broker.url(user)) as connection:
        channel = await connection.channel(on_return_raises=True)
        await (await channel.get_exchange(EVENTS, ensure=False)).publish(message, key)


async def read_outputs(broker: DeployedBroker, refusals: int) -> list[dict[str, Any]]:
    """Return all outputs up to this number of refusals."""
    outputs: list[dict[str, Any]] = []
    async with await aio_pika.connect(broker.url("reader")) as connection, asyncio.timeout(60):
        queue = await (await connection.channel()).get_queue("reader.decisions")
        while sum("code" in output for output in outputs) < refusals:
            if message := await queue.get(no_ack=True, fail=False):
                outputs.append(json.loads(message.body)["data"])
            else:
                await asyncio.sleep(0.05)
    return outputs


async def test_forged_turn_on_another_shard_folds_nobody(served: DeployedBroker) -> None:
    async with Engine(served.url("engine"), "/engines/1") as engine:
        turn = engine.start_turn(betting_turn(turn_seconds=600))
        await engine.flush()
        for user, role in (("gateway", "gateway"), ("engine-blue", "engine")):
            right, wrong = f"{slot_of('t1')}.{role}", f"{foreign_slot('t1', SHARDS)}.{role}"
            headers = {"seatwarden-rerouted": 1, "seatwarden-publisher": "engine"}
            await forge_turn(served, user, wrong, headers)
            await forge_turn(served, user, right, {**headers, "BCC": [wrong]})
        outputs = await read_outputs(served, refusals=6)
        assert sorted(
            (item["code"], item["refused_user"]) for item in outputs if "code" in item
        ) == [
            ("forbidden-publisher", user) for user in ("engine-blue", "gateway") for _ in range(3)
        ]
        assert not any("action" in output for output in outputs)
        assert (await engine.query("t1")).seats[0].state == "acting"
        assert turn.act("call")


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


async def test_added_backends_play_without_restarting_a_worker(served: DeployedBroker) -> None:
    assert (await asyncio.to_thread(add_backend, served, "/engine-green/1")).returncode == 0
    async with (
        Engine(served.url("engine-green"), "/engine-green/1") as engine,
        Gateway(served.url("gateway-blue"), "/gateway-blue/1") as gateway,
    ):
        with gateway.session("p1") as session:
            session.join("t2", 1)
        await gateway.flush()
        outcome = await engine.start_turn(betting_turn(table_id="t2", turn_seconds=1, to_call=0))
    assert outcome.decision
    assert outcome.decision.rule == "check-available"


async def test_recovery_takes_over_another_users_table(deployed: DeployedBroker) -> None:
    granted = {"SEATWARDEN_PUBLISHERS": f"{BUNDLED},engine-blue:turns+takeovers"}
    start = betting_turn(table_id="t3", turn_seconds=600)
    async with Service(deployed.url("seatwarden"), SETTINGS | granted) as worker:
        await worker.wait_for("ready")
        async with Engine(deployed.url("engine"), "/engines/1") as engine:
            engine.start_turn(start)
            await engine.flush()
        async with Engine(deployed.url("engine-blue"), "/engine-blue/1") as other:
            await other.recover("t3", [start], down_since=datetime.now(UTC), paused=True)
            state = await other.query("t3")
        assert (state.paused, state.seats[0].engine) == (True, "/engine-blue/1")
        assert await worker.stop() == 0
