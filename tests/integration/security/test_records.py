"""The console, with the broker user and the settings in `deploy/`."""

import asyncio
import json
from collections.abc import Iterator
from http.client import HTTPConnection
from typing import Any

import aio_pika
import pytest
from aiormq.exceptions import ChannelAccessRefused

from actors.admin.dead_letters import Filter, fetch_dead_letters
from actors.broker.node import LOCALHOST, Installation, free_ports
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import (
    AUDIT,
    DEAD_LETTER_EXCHANGE,
    DEAD_LETTERS,
    DECISIONS,
    ENGINE_EVENTS,
    Layout,
)
from actors.broker.transport import Message, QueueStats
from tests.support.cli import invoke
from tests.support.service import TIMEOUT_SECONDS, Service
from tests.system.deployment import files
from tests.system.deployment.broker import DeployedBroker, deploy

SETTINGS = {"SEATWARDEN_SHARDS": "1"}


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as broker:
        result = invoke("topology", "apply", "--amqp", broker.url("seatwarden"), **SETTINGS)
        assert result.exit_code == 0, result.output
        yield broker


def test_the_console_is_deployed_with_its_own_user() -> None:
    service = files.compose()["services"]["console"]
    assert service["environment"]["SEATWARDEN_AMQP_USER"] == "console"
    assert set(service["secrets"]) == {"console", "console_token", "archive_reader"}
    pod = files.manifest("Deployment", "seatwarden-console")["spec"]["template"]["spec"]
    settings = {item["name"]: item["value"] for item in pod["containers"][0]["env"]}
    assert settings["SEATWARDEN_AMQP_USER"] == "console"
    assert {item["key"] for item in pod["volumes"][0]["secret"]["items"]} == set(service["secrets"])


async def test_the_console_cannot_publish(deployed: DeployedBroker) -> None:
    attempts: list[tuple[str, dict[str, Any]]] = [
        *(
            ("basic_publish", {"body": b"", "exchange": exchange, "routing_key": AUDIT})
            for exchange in ("", ENGINE_EVENTS, DECISIONS, DEAD_LETTER_EXCHANGE, "amq.direct")
        ),
        ("queue_bind", {"queue": AUDIT, "exchange": ENGINE_EVENTS, "routing_key": "#"}),
        ("queue_delete", {"queue": AUDIT}),
        ("queue_purge", {"queue": Layout(1).queue(0)}),
    ]
    async with await aio_pika.connect(deployed.url("console")) as connection:
        for operation, arguments in attempts:
            channel = await (await connection.channel()).get_underlay_channel()
            with pytest.raises(ChannelAccessRefused):
                await getattr(channel, operation)(**arguments)


async def test_the_console_reads_dead_letters_without_using_up_their_deliveries(
    deployed: DeployedBroker,
) -> None:
    """A queue that was declared on RabbitMQ 3 has no argument that lifts 4's delivery limit."""
    async with await aio_pika.connect(deployed.url("seatwarden")) as connection:
        channel = await connection.channel()
        await channel.queue_delete(DEAD_LETTERS)
        await channel.declare_queue(
            DEAD_LETTERS, durable=True, arguments={"x-queue-type": "quorum"}
        )
        bodies = [b"1", b"2", b"3"]
        for body in bodies:
            await channel.default_exchange.publish(aio_pika.Message(body), DEAD_LETTERS)
        console = await RabbitTransport(deployed.url("console")).connect()
        for _ in range(25):
            async with asyncio.timeout(TIMEOUT_SECONDS):  # The broker's counts lag.
                while True:
                    if await console.queue_stats(DEAD_LETTERS) == QueueStats(len(bodies), 0):
                        break
                    await asyncio.sleep(0.05)
            letters, _ = await fetch_dead_letters(console, Filter())
            assert [letter.body for letter in letters] == bodies
        await console.close()
        await channel.queue_delete(DEAD_LETTERS)


async def test_the_console_reads_shards_and_dead_letters(deployed: DeployedBroker) -> None:
    (port,), token = free_ports(1), (deployed.folder / "console_token").read_text().strip()
    settings = {
        "SEATWARDEN_CONSOLE": f"{LOCALHOST}:{port}",
        "SEATWARDEN_CONSOLE_TOKEN": token,
        "SEATWARDEN_CONSOLE_USER_HEADER": "X-User",
        "SEATWARDEN_CONSOLE_VIEWERS": "ann, bob",
    }

    def request(path: str) -> Any:
        client = HTTPConnection(LOCALHOST, port, timeout=TIMEOUT_SECONDS)
        client.request("GET", path, headers={"Authorization": f"Bearer {token}", "X-User": "bob"})
        answer = json.load(client.getresponse())
        client.close()
        assert "error" not in answer, answer
        return answer

    async with (
        Service(deployed.url("seatwarden"), SETTINGS) as worker,
        Service(deployed.url("console"), settings, command="console") as console,
        asyncio.timeout(3 * TIMEOUT_SECONDS),
    ):
        await worker.wait_for("ready")
        await console.wait_for("console_listening")
        connection = await RabbitTransport(deployed.url("engine")).connect()
        await connection.publish(Message(ENGINE_EVENTS, "0", b"not JSON", user="engine"))
        await connection.close()
        while True:
            overview = await asyncio.to_thread(request, "/api/overview")
            groups = (await asyncio.to_thread(request, "/api/dead-letters"))["groups"]
            if groups and overview["shards"] and not overview["loading"]:
                break
        assert (overview["errors"], len(overview["shards"])) == ([], 1)
        assert [group["code"] for group in groups] == ["malformed"]
        assert (await console.wait_for("console_lookup"))["user"] == "bob"
        assert await worker.stop() == 0
