"""The pages before the real thing: a RabbitMQ, two workers, and one of them killed.

What is seen is what players get: the seats of the worker that dies stay on the page, and go on.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from playwright.async_api import Page, expect

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Connection, Message, Published
from tests.conftest import Broker
from tests.support.console import HOSTILE
from tests.support.rabbitmq.ports import LOCALHOST
from tests.support.service import Service
from tests.system.browser.conftest import Visit
from tests.system.browser.test_looks import looks_well_everywhere
from tests.system.browser.visiting import Visitor

POLICY = """\
name: night
buffer_seconds: 1
grace: [{seconds: 20}]
"""
SHARDS = 4
TABLES = [f"ring-{number}" for number in range(1, 13)]
RETURNS, STAYS_AWAY = TABLES[0], TABLES[1:]
PLAYER = HOSTILE[0]
TOKEN = "night-watch-0123456789"  # noqa: S105 - no secret of anybody's
A_WHILE = 60_000  # milliseconds, of which an idle machine needs a few seconds


class Tables:
    """A game engine and a gateway in one."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._count = 0

    async def say(self, name: str, table: str, **data: Any) -> None:
        """Publish an event about a table's seat 1."""
        self._count += 1
        event = {
            "specversion": "1.0",
            "id": f"e{self._count}",
            "source": "/engines/ring",
            "type": f"seatwarden.{name}.v1",
            "time": datetime.now(UTC).isoformat().replace("+00:00", "Z"),
            "subject": f"{table}/1",
            "data": data,
        }
        message = Message(EVENTS, routing_key(table), json.dumps(event).encode())
        assert await self._connection.publish(message) is Published.CONFIRMED

    async def start(self, table: str, player: str) -> None:
        """Begin a turn of a second for a player who is away, with his money in the pot."""
        await self.say(
            "turn.started", table, hand_id=f"h-{table}", turn_id=f"t-{table}", player_id=player,
            turn_seconds=1, format="cash", to_call=100, contributed=50, pots=[450],
            big_blind=100, connected=False,
        )  # fmt: skip


@asynccontextmanager
async def tables(url: str) -> AsyncIterator[Tables]:
    connection = await RabbitTransport(url).connect()
    try:
        yield Tables(connection)
    finally:
        await connection.close()


@pytest.fixture
def environment(tmp_path: Path) -> dict[str, str]:
    policy = tmp_path / "night.yaml"
    policy.write_text(POLICY)
    return {"SEATWARDEN_POLICY": str(policy), "SEATWARDEN_SHARDS": str(SHARDS)}


async def owned_by_two(workers: list[Service]) -> None:
    """Wait until each of the workers owns half of the shards."""
    async with asyncio.timeout(A_WHILE / 1000):
        while True:
            lines = [worker.log_lines() for worker in workers]
            owned = [
                {line["shard"] for line in one if line["event"] == "owns the shard"}
                - {line["shard"] for line in one if line["event"] == "handed over"}
                for one in lines
            ]
            if [len(one) for one in owned] == [SHARDS // 2] * 2:
                return
            await asyncio.sleep(0.1)


async def sign_in(visitor: Visitor) -> Page:
    page = await visitor.open("/now")
    await page.get_by_label("Token").fill(TOKEN)
    await page.get_by_role("button", name="Sign in").click()
    await visitor.sees("h1", "Now")
    return page


async def test_one_of_two_workers_is_killed(
    visit: Visit, broker: Broker, environment: dict[str, str]
) -> None:
    showing = {
        **environment,
        "SEATWARDEN_CONSOLE": f"{LOCALHOST}:0",
        "SEATWARDEN_CONSOLE_TOKEN": TOKEN,
    }
    async with (
        Service(broker.url, showing) as shows,
        Service(broker.url, environment) as dies,
        tables(broker.url) as engine,
    ):
        port = (await shows.wait_for("shows the console"))["port"]
        await owned_by_two([shows, dies])
        visitor = await visit(f"http://{LOCALHOST}:{port}")
        page = await sign_in(visitor)
        summary, rows = page.locator("#summary"), page.locator(".seats tbody tr")
        await expect(summary).to_contain_text("2 workers", timeout=A_WHILE)
        await expect(summary).to_contain_text("All is well. Nobody waits.", timeout=A_WHILE)
        await expect(page.locator("#shards")).to_contain_text("4 shards with 2 workers")

        for table in TABLES:
            await engine.start(table, PLAYER)
        in_grace = rows.filter(has=page.locator(".state-disconnection_grace"))
        await expect(in_grace).to_have_count(len(TABLES), timeout=A_WHILE)
        await expect(rows.first).to_contain_text(PLAYER)
        await looks_well_everywhere(visitor, "real-now")

        dies.kill()
        # All of its seats go on, with the same deadlines: the other has them within seconds.
        await expect(page.locator("#shards")).to_contain_text(
            "4 shards with 1 worker", timeout=A_WHILE
        )
        await expect(page.locator("#shards")).to_contain_text("all at work", timeout=A_WHILE)
        await expect(rows).to_have_count(len(TABLES))
        await engine.say("player.connected", RETURNS, player_id=PLAYER, session_id="s2")
        returned = rows.filter(has=page.get_by_role("link", name=RETURNS, exact=True))
        await expect(returned).to_contain_text("returned", timeout=A_WHILE)
        await engine.say(
            "turn.acted", RETURNS, hand_id=f"h-{RETURNS}", turn_id=f"t-{RETURNS}", action="call"
        )
        await expect(rows).to_have_count(len(STAYS_AWAY), timeout=A_WHILE)
        await visitor.shoot("real-now-one-killed")
        await expect(rows).to_have_count(0, timeout=A_WHILE)
        decided = page.locator("#decisions .legend")
        await expect(decided).to_contain_text(f"grace-expired {len(STAYS_AWAY)}", timeout=A_WHILE)

        await chart_lists_what_is_decided(visitor)
        await answers(visitor)
        await tries(visitor)
        await redrives(visitor, engine)
        assert await page.evaluate("window.hit") is None
        # Before its server stops: a page that finds it gone has met a fault.
        await page.context.close()


async def chart_lists_what_is_decided(visitor: Visitor) -> None:
    page = await visitor.open("/chart")
    state = page.locator('[data-state="auto_action"][aria-label]')
    await expect(state).to_have_attribute(
        "aria-label", f"auto action: {len(STAYS_AWAY)} seats, list them", timeout=A_WHILE
    )
    await state.click()
    await expect(page.locator(".seats tbody tr")).to_have_count(len(STAYS_AWAY))
    await looks_well_everywhere(visitor, "real-chart")


async def answers(visitor: Visitor) -> None:
    """Each player who was folded is answered, whoever decided for him."""
    page = await visitor.open("/turn")
    await page.get_by_role("searchbox").fill(PLAYER)
    await page.keyboard.press("Enter")
    links = page.locator("#results a")
    await expect(links).to_have_count(len(TABLES), timeout=A_WHILE)
    await page.get_by_role("link", name=f"t-{STAYS_AWAY[0]}", exact=True).click()
    await expect(page.locator(".answer")).to_contain_text("the grace was over", timeout=A_WHILE)
    await page.locator(".badge-step").first.wait_for()
    await looks_well_everywhere(visitor, "real-turn")


async def tries(visitor: Visitor) -> None:
    page = await visitor.open("/try")
    await page.locator("#policy option").first.wait_for(state="attached")
    await page.get_by_label("Policy", exact=True).select_option("adda52")
    await page.get_by_role("button", name="Play this turn").click()
    await expect(page.locator(".answer")).to_contain_text("the grace was over", timeout=A_WHILE)
    scenario = await page.get_by_label("Save it as a file").input_value()
    assert "grace-expired" in scenario
    await page.get_by_text("Or play a scenario file").click()
    await page.get_by_label("The text of a file").fill(scenario)
    await page.get_by_role("button", name="Play the scenarios").click()
    await visitor.sees("#came", "Passed: all came as the scenario expects.")
    await looks_well_everywhere(visitor, "real-try")


async def redrives(visitor: Visitor, engine: Tables) -> None:
    page = await visitor.open("/letters")
    await visitor.sees("#summary", "No dead letters")
    await engine.say("turn.started", "ring-99", hand_id="h", turn_id=PLAYER)
    async with asyncio.timeout(A_WHILE / 1000):
        while "1 dead letter of 1 code" not in await page.locator("#summary").inner_text():
            await page.get_by_role("button", name="Look again").click()
            await asyncio.sleep(0.5)
    await looks_well_everywhere(visitor, "real-letters")
    await page.get_by_role("button", name="Redrive it all the same ...").click()
    await page.get_by_role("button", name="Yes, redrive").click()
    await visitor.sees("#done", "1 redriven")
