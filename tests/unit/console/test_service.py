"""The console of real workers on a real RabbitMQ, over real sockets."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Message, Published
from tests.conftest import Broker
from tests.support.rabbitmq.ports import LOCALHOST
from tests.support.service import Service
from tests.unit.console.asking import TOKEN

ENVIRONMENT = {
    "SEATWARDEN_CONSOLE": f"{LOCALHOST}:0",
    "SEATWARDEN_CONSOLE_TOKEN": TOKEN,
    "SEATWARDEN_SHARDS": "2",
}
A_WHILE = 60
"""Seconds, of which an idle machine needs a few: it waits for what comes."""
Told = dict[str, Any]


async def ask(port: int, path: str, host: str = "") -> Told:
    """Ask with the token; returns the status and the JSON."""
    reader, writer = await asyncio.open_connection(LOCALHOST, port)
    try:
        writer.write(
            f"GET {path} HTTP/1.1\r\nHost: {host or f'{LOCALHOST}:{port}'}\r\n"
            f"Authorization: Bearer {TOKEN}\r\nConnection: close\r\n\r\n".encode()
        )
        head, _, body = (await reader.read()).partition(b"\r\n\r\n")
    finally:
        writer.close()
    assert b"content-security-policy" in head
    return {"status": int(head.split()[1]), **json.loads(body)}


async def until(port: int, holds: Callable[[Told], bool], path: str = "/api/now") -> Told:
    """Ask until it is as it should be."""
    told: Told = {}
    try:
        async with asyncio.timeout(A_WHILE):
            while True:
                told = await ask(port, path)
                if holds(told):
                    return told
                await asyncio.sleep(0.2)
    except TimeoutError:
        raise AssertionError(f"it never is so: {told}") from None


@asynccontextmanager
async def live(port: int) -> AsyncIterator[asyncio.StreamReader]:
    """Follow the server-sent events."""
    reader, writer = await asyncio.open_connection(LOCALHOST, port)
    writer.write(
        f"GET /api/live?with=chart HTTP/1.1\r\nHost: {LOCALHOST}:{port}\r\n"
        f"Authorization: Bearer {TOKEN}\r\n\r\n".encode()
    )
    try:
        yield reader
    finally:
        writer.close()


async def publish(url: str, count: int) -> None:
    """Open turns of players who are away, at tables of all shards."""
    connection = await RabbitTransport(url).connect()
    for number in range(count):
        table = f"t{number}"
        data = {
            "hand_id": "h", "turn_id": f"u{number}", "player_id": f"p{number}", "turn_seconds": 1,
            "format": "cash", "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100,
            "connected": False,
        }  # fmt: skip
        event = {
            "specversion": "1.0", "id": f"e{number}", "source": "/engine",
            "type": "seatwarden.turn.started.v1", "subject": f"{table}/1", "data": data,
            "time": (datetime.now(UTC) - timedelta(seconds=0.1)).isoformat(),
        }  # fmt: skip
        message = Message(EVENTS, routing_key(table), json.dumps(event).encode())
        assert await connection.publish(message) is Published.CONFIRMED
    await connection.close()


@pytest.fixture
def working(tmp_path: Path) -> dict[str, str]:
    """The settings of workers: they have a policy that whoever looks on does not have."""
    file = tmp_path / "quick.yaml"
    file.write_text("name: quick\ngrace: [{seconds: 8}]\nbuffer_seconds: 0.5\n")
    return {**ENVIRONMENT, "SEATWARDEN_POLICY": str(file)}


async def test_each_workers_console_shows_all_and_when_one_is_killed_its_seats_go_on(
    broker: Broker, working: dict[str, str]
) -> None:
    async with (
        Service(broker.url, working) as first,
        Service(broker.url, ENVIRONMENT, command="console") as aside,
    ):
        await first.wait_for("ready")
        async with Service(broker.url, working) as second:
            await second.wait_for("ready")
            ports = [
                (await one.wait_for("shows the console"))["port"] for one in (first, second, aside)
            ]
            await until(ports[0], lambda now: len({s["owner"] for s in now["shards"]}) == 2)
            await publish(broker.url, 12)
            for port in ports:
                told = await until(port, lambda now: _in_grace(now) == 12)
                assert {one["shard"] for one in told["seats"]} == {0, 1}
                assert {one["next"]["rule"] for one in told["seats"]} == {"grace-expired"}
                assert (told["workers"], told["problems"]) == (2, [])
            foretold = {one["turn_id"]: one["next"]["at"] for one in told["seats"]}
            second.kill()
        told = await until(ports[2], lambda now: len({s["owner"] for s in now["shards"]}) == 1)
        assert _in_grace(told) == 12
        assert (await ask(ports[0], "/api/now", "evil.example"))["status"] == 421

        async with live(ports[0]) as events:
            head = await events.readuntil(b"\r\n\r\n")
            assert b"200 OK" in head
            assert b"text/event-stream" in head
            assert b"content-security-policy" in head
            seen = list[str]()
            async with asyncio.timeout(A_WHILE):
                while len(seen) < 4:
                    line = await events.readline()
                    if line.startswith(b"event: "):
                        name = line.split()[1].decode()
                        data = json.loads((await events.readline()).removeprefix(b"data: "))
                        seen.append(name)
                        assert data["states"]
            assert seen == ["now", "chart", "now", "chart"]

        told = await until(ports[0], lambda now: now["states"]["auto_action"] == 12)
        told = await until(ports[2], lambda now: now["decisions"]["total"] == 12)
        assert told["decisions"]["by_rule"] == {"grace-expired": 12}
        for turn, at in foretold.items():
            path = f"/api/turn?table=t{turn[1:]}&turn={turn}"
            told = await until(ports[2], lambda one: one["status"] == 200, path)
            # An interruption, while the killed one's shard had no owner, may give more time.
            assert told["rule"]["deadline"] >= at
        found = await ask(ports[2], "/api/turns?q=p3")
        assert [one["turn_id"] for one in found["turns"]] == ["u3"]
        assert found["turns"][0]["rule"] == "grace-expired"
        assert await aside.stop() == 0
        assert await first.stop() == 0
        for service in (first, aside):
            assert TOKEN not in service.log.read_text()
            errors = {one["event"] for one in service.log_lines() if one.get("level") == "error"}
            assert errors <= {"no queue takes our decisions: bind one to the exchange"}


def _in_grace(now: Told) -> int:
    return int(now["states"]["disconnection_grace"])
