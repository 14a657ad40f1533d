"""`seatwarden conform` on RabbitMQ."""

from __future__ import annotations

import asyncio
import json
import sys
from asyncio.subprocess import PIPE
from collections.abc import Iterator
from uuid import uuid4

import aio_pika
import pytest
from typer.testing import CliRunner
from yarl import URL

from actors.broker.topology import DECISIONS, EVENTS
from tests.conftest import Broker
from tests.support.cli import app

QUEUES = r"^seatwarden\.conform\..*$"
READABLE = r"^(seatwarden\.conform\..*|seatwarden\.(events|decisions))$"
AUTH = "rabbit_auth_backend_internal"


@pytest.fixture
def user_url(broker: Broker, permissions: tuple[str, str, str]) -> Iterator[str]:
    """Create a user with the given configure, write and read permissions."""
    name, url = f"conform-{uuid4()}", URL(broker.url)
    user = f'<<"{name}">>'
    arguments = ", ".join(f"<<{json.dumps(text)}>>" for text in (url.path[1:], *permissions))
    broker.node.eval(
        f'ok = {AUTH}:add_user({user}, {user}, <<"tests">>),'
        f' ok = {AUTH}:set_permissions({user}, {arguments}, <<"tests">>)'
    )
    yield str(url.with_user(name).with_password(name))
    broker.node.eval(f'{AUTH}:delete_user({user}, <<"tests">>)')


@pytest.mark.parametrize("permissions", [(QUEUES, QUEUES, READABLE)])
async def test_reports_findings_with_documented_permissions(broker: Broker, user_url: str) -> None:
    async with await aio_pika.connect(broker.url) as connection:
        channel = await connection.channel()
        await channel.declare_exchange(DECISIONS, "topic")
        events = await channel.declare_exchange(EVENTS, "topic")
        command = ["-m", "actors", "conform", "both", "--amqp", user_url, "--json", "--for", "60"]
        process = await asyncio.create_subprocess_exec(
            sys.executable, *command, stdout=PIPE, stderr=PIPE
        )
        assert process.stderr is not None
        assert b"listening" in await process.stderr.readline()
        await events.publish(aio_pika.Message(b"{}"), "55.t1")
    process.terminate()
    stdout, stderr = await process.communicate()
    assert process.returncode == 1, stderr
    findings = json.loads(stdout)["findings"]
    assert [finding["rule"] for finding in findings] == ["malformed", "not-persistent"]


@pytest.mark.parametrize(
    ("permissions", "hint"),
    [((QUEUES, QUEUES, QUEUES), READABLE), ((QUEUES, QUEUES, READABLE), "Start the service")],
    ids=["no permission", "no exchanges"],
)
def test_explains_why_it_cannot_watch(user_url: str, hint: str) -> None:
    result = CliRunner().invoke(app, ["conform", "both", "--amqp", user_url, "--for", "0.1"])
    assert result.exit_code == 2
    assert hint in result.stderr
