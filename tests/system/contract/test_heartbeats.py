"""Every client sends one heartbeat at a time (duty 14), as seen from the broker."""

import asyncio
import json
import sys
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

import aio_pika
import pytest
from aio_pika.abc import AbstractIncomingMessage

from actors.broker.topology import GATEWAY_EVENTS
from seatwarden_client.testing import Seatwarden
from tests.support.clients import until
from tests.support.rabbitmq.proxy import Proxy
from tests.system.clients.drivers import install_node_driver

HEARTBEAT = "seatwarden.gateway.heartbeat.v1"
HOLD_SECONDS = 4
"""Several heartbeats fall due, but no client gives up its connection yet."""
PYTHON = """
import sys
from seatwarden_client.sync import Gateway
with Gateway(sys.argv[1]):
    sys.stdin.read()
"""


class Event(NamedTuple):
    type: str
    time: datetime


@pytest.fixture(params=["python", "node"])
def command(request: pytest.FixtureRequest, tmp_path: Path) -> list[str | Path]:
    """Provide a program that runs a gateway without players, so that no event delays it.

    `running` replaces each argument `URL`.
    """
    if request.param == "python":
        return [sys.executable, "-c", PYTHON, "URL"]
    return [*install_node_driver(tmp_path), "URL", "node", "0"]


@asynccontextmanager
async def running(command: list[str | Path], url: str) -> AsyncIterator[None]:
    arguments = [url if word == "URL" else word for word in command]
    process = await asyncio.create_subprocess_exec(*arguments, stdin=PIPE)
    try:
        yield
    finally:
        process.kill()
        await process.communicate()


@asynccontextmanager
async def recording(url: str) -> AsyncIterator[list[Event]]:
    """Provide a list that grows with each event of a gateway."""
    events: list[Event] = []

    async def record(message: AbstractIncomingMessage) -> None:
        if message.body:  # The workers' probes are empty.
            event = json.loads(message.body)
            events.append(Event(event["type"], datetime.fromisoformat(event["time"])))

    async with await aio_pika.connect(url) as connection:
        channel = await connection.channel()
        queue = await channel.declare_queue(exclusive=True)
        await queue.bind(GATEWAY_EVENTS, "*")
        await queue.consume(record, no_ack=True)
        yield events


async def wait_for_heartbeat(events: list[Event]) -> None:
    now = datetime.now(UTC)
    await until(lambda: any(event.type == HEARTBEAT and event.time > now for event in events))


async def test_heartbeat_waits_for_the_confirm_of_the_one_before(
    seatwarden: Seatwarden, command: list[str | Path]
) -> None:
    url = seatwarden.amqp_url
    port = urlsplit(url).port
    assert port is not None
    async with Proxy(port) as proxy:
        proxied_url = url.replace(f":{port}/", f":{proxy.port}/")
        async with recording(url) as events, running(command, proxied_url):
            await wait_for_heartbeat(events)
            await wait_for_heartbeat(events)  # The first may be part of the start-up.
            with proxy.stalled_replies():
                held_at = datetime.now(UTC)
                await asyncio.sleep(HOLD_SECONDS)
                released_at = datetime.now(UTC)
            await wait_for_heartbeat(events)

    while_held = (event for event in events if held_at < event.time < released_at)
    # If a slow machine prolongs the hold, a reset begins a new connection, which is not held.
    unconfirmed = list(takewhile(lambda event: event.type == HEARTBEAT, while_held))
    assert len(unconfirmed) <= 1
