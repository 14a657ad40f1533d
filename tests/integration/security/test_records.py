"""The console and the audit trail, with the broker users and the settings in `deploy/`."""

import asyncio
import json
from collections.abc import Iterator
from http.client import HTTPConnection
from typing import Any

import aio_pika
import pytest
from aiormq.exceptions import ChannelAccessRefused

from actors.broker.node import LOCALHOST, Installation, free_ports
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import AUDIT, DEAD_LETTER_EXCHANGE, DECISIONS, EVENTS, Layout
from actors.broker.transport import Message
from actors.shard import audit_messages
from tests.support.cli import invoke
from tests.support.publishers import BUNDLED
from tests.support.service import TIMEOUT_SECONDS, Service
from tests.support.timelines import FOLDED, POLICIES, play
from tests.system.deployment import files
from tests.system.deployment.broker import DeployedBroker, deploy

SETTINGS = {"SEATWARDEN_SHARDS": "1", "SEATWARDEN_PUBLISHERS": BUNDLED}


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as broker:
        result = invoke("topology", "apply", "--amqp", broker.url("operator"), **SETTINGS)
        assert result.exit_code == 0, result.output
        yield broker


def test_the_console_is_deployed_with_its_own_user() -> None:
    service = files.compose()["services"]["console"]
    assert service["environment"]["SEATWARDEN_AMQP_URL"].startswith("amqp://console@")
    assert set(service["secrets"]) == {"console", "console_token", "archive_reader"}
    pod = files.manifest("Deployment", "seatwarden-console")["spec"]["template"]["spec"]
    settings = {item["name"]: item["value"] for item in pod["containers"][0]["env"]}
    assert settings["SEATWARDEN_AMQP_URL"].startswith("amqp://console@")
    assert [volume["secret"]["secretName"] for volume in pod["volumes"]] == ["seatwarden-console"]


async def test_the_console_cannot_write_to_the_audit_stream(deployed: DeployedBroker) -> None:
    attempts: list[tuple[str, dict[str, Any]]] = [
        *(
            ("basic_publish", {"body": b"", "exchange": exchange, "routing_key": AUDIT})
            for exchange in ("", DECISIONS, DEAD_LETTER_EXCHANGE, "amq.direct")
        ),
        ("queue_bind", {"queue": AUDIT, "exchange": EVENTS, "routing_key": "#"}),
        ("queue_delete", {"queue": AUDIT}),
        ("queue_purge", {"queue": Layout(1, 1).queue(0)}),
    ]
    async with await aio_pika.connect(deployed.url("console")) as connection:
        for operation, arguments in attempts:
            channel = await (await connection.channel()).get_underlay_channel()
            with pytest.raises(ChannelAccessRefused):
                await getattr(channel, operation)(**arguments)


async def test_operations_reach_the_archive(deployed: DeployedBroker, archive_url: str) -> None:
    (port,), token = free_ports(1), (deployed.folder / "console_token").read_text().strip()
    settings = {
        "SEATWARDEN_CONSOLE": f"{LOCALHOST}:{port}",
        "SEATWARDEN_CONSOLE_TOKEN": token,
        "SEATWARDEN_CONSOLE_USER_HEADER": "X-User",
        "SEATWARDEN_CONSOLE_REDRIVERS": "ann, bob",
    }
    headers = {
        "Authorization": f"Bearer {token}",
        "Origin": f"http://{LOCALHOST}:{port}",
        "X-Seatwarden-Console": "redrive",
        "X-User": "bob",
    }

    def request(path: str, body: object = None) -> Any:
        client = HTTPConnection(LOCALHOST, port, timeout=TIMEOUT_SECONDS)
        client.request("POST" if body else "GET", path, json.dumps(body) if body else None, headers)
        answer = json.load(client.getresponse())
        client.close()
        assert "error" not in answer, answer
        return answer

    async def run(*command: str) -> str:
        urls = {
            "SEATWARDEN_AMQP_URL": deployed.url("operator"),
            "SEATWARDEN_ARCHIVE_URL": archive_url,
        }
        result = await asyncio.to_thread(invoke, *command, stdin=None, **urls)
        assert result.exit_code == 0, result.output
        return result.stdout

    async def wait_for_dead_letter() -> None:
        while True:
            overview = await asyncio.to_thread(request, "/api/overview")
            count = json.loads(await run("dead-letters", "list", "--json"))["count"]
            if count and overview["shards"] and not overview["loading"]:
                break
        assert (overview["errors"], len(overview["shards"])) == ([], 1)

    async with (
        Service(deployed.url("seatwarden"), SETTINGS) as worker,
        Service(deployed.url("console"), settings, command="console") as console,
        asyncio.timeout(3 * TIMEOUT_SECONDS),
    ):
        await worker.wait_for("ready")
        await console.wait_for("console_listening")
        # The one exchange that the console can write to turns a forged record into a dead letter.
        [forged] = audit_messages.encode(play(*FOLDED).records, POLICIES.by_digest)
        connection = await RabbitTransport(deployed.url("console")).connect()
        await connection.publish(Message(EVENTS, "0.x", forged.body, kind=forged.kind))
        await connection.close()
        await wait_for_dead_letter()
        selection = {"code": "malformed", "reason": archive_url[:6]}
        assert (await asyncio.to_thread(request, "/api/dead-letters/redrive", selection))[
            "redriven"
        ]
        await wait_for_dead_letter()
        await run(
            "dead-letters", "drop", "--all", "--yes", "--user=cy", "--reason", archive_url[:6]
        )
        found: list[Any] = []
        while len(found) < 2:
            await run("archive", "run", "--once")
            lines = await run("archive", "export", "--kind=redrive", "--kind=drop", "--kind=turn")
            rows = [json.loads(line) for line in lines.splitlines()]
            found = [row for row in rows if row["body"]["data"]["reason"] == archive_url[:6]]
        assert (await console.wait_for("console_lookup"))["user"] == "bob"
        assert await worker.stop() == 0
    data = [row["body"]["data"] for row in found]
    assert [row["kind"] for row in found] == ["redrive", "drop"]
    assert [(item["user"], item["login"]) for item in data] == [
        ("bob", "console"),
        ("cy", "operator"),
    ]
    assert [letter["code"] for item in data for letter in item["dead_letters"]] == ["malformed"] * 2
    await run("archive", "verify")
