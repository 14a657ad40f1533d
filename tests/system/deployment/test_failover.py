"""Run the recipes in the failover guide with the shipped broker users."""

import asyncio
import re
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import aio_pika
import pytest

from actors.broker.topology import EVENTS
from seatwarden_client import BettingTurn, Decision, Engine, Gateway, TablePaused
from tests.support.service import Service
from tests.support.workers import TURN, encode_event
from tests.system.deployment.broker import DeployedBroker

GUIDE = Path(__file__).parents[3] / "deploy" / "clients" / "failover.md"
RECIPES: dict[str, Any] = {}
exec("".join(re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)), RECIPES)  # noqa: S102


@pytest.fixture(autouse=True)
async def worker(deployed: DeployedBroker) -> AsyncIterator[Service]:
    settings = {"SEATWARDEN_PUBLISHERS": "engine:turns,gateway:sessions"}
    async with Service(deployed.url("seatwarden"), settings) as service:
        await service.wait_for("ready")
        yield service
        assert await service.stop() == 0
        assert service.logged("connection_lost") == service.logged("event_rejected") == []


def turn(seat: int, seconds: float, to_call: int = 0) -> BettingTurn:
    fields: dict[str, Any] = {**TURN, "turn_seconds": seconds, "to_call": to_call}
    return BettingTurn(table_id="t1", seat=seat, turn_id=f"u{seat}", connected=False, **fields)


async def test_countdown_after_a_reconnect(deployed: DeployedBroker) -> None:
    decisions = asyncio.Queue[Decision]()
    async with (
        Engine(deployed.url("engine"), "/engine/1", on_decision=decisions.put) as engine,
        Gateway(deployed.url("gateway"), "/gateway/1") as gateway,
    ):
        await engine.publish(turn(1, 0.1, to_call=100))
        while (waiting := (await gateway.query("t1")).seats[0]).state == "acting":  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        _, seat = await RECIPES["reconnect"](gateway, "t1", 1, "p1")
        assert (seat.state, seat.connected) == ("returned", True)
        assert seat.until == seat.act_by == waiting.act_by


@pytest.mark.parametrize("source", ["/engine/1", "/engine/2"], ids=["restart", "takeover"])
async def test_recovery_after_a_crash(deployed: DeployedBroker, source: str) -> None:
    url, decisions = deployed.url("engine"), asyncio.Queue[Decision]()
    turns = {1: turn(1, 0.1), 2: turn(2, 0.5), 3: turn(3, 300)}
    async with Engine(url, "/engine/1", on_decision=decisions.put) as old:
        for event in (turns[1], turns[3], turn(4, 300)):
            await old.publish(event)
        before_crash = await decisions.get()
        await old.publish(turns[2])
        deadline = (await old.query("t1")).seats[2].until
        down_since = (await decisions.get()).deadline - timedelta(seconds=0.25)
    async with Engine(url, source, on_decision=decisions.put) as new:
        downtime = datetime.now(UTC) - down_since
        assert await RECIPES["recover"](new, "t1", turns, down_since) == [before_crash]
        _, restarted, undecided, closed = (await new.query("t1")).seats
    assert restarted.turn_id == turns[2].turn_id != "u2"
    assert (undecided.turn_id, undecided.engine, closed.state) == ("u3", source, "idle")
    assert deadline is not None
    assert undecided.until is not None
    assert undecided.until >= deadline + downtime


async def test_takeover_after_a_planned_stop(deployed: DeployedBroker) -> None:
    url, decisions = deployed.url("engine"), asyncio.Queue[Decision]()
    turns = {1: turn(1, 2)}
    async with Engine(url, "/engine/1", on_decision=decisions.put) as old:
        await asyncio.gather(old.publish(turns[1]), old.publish(TablePaused(table_id="t1")))
        down_since = datetime.now(UTC)
    await asyncio.sleep(2.5)
    async with Engine(url, "/engine/2", on_decision=decisions.put) as new:
        assert (await new.query("t1")).paused
        assert await RECIPES["recover"](new, "t1", turns, down_since) == []
        decision = await decisions.get()
    assert decision.turn_id == "u1"
    assert decision.deadline > down_since + timedelta(seconds=2.5)


async def test_forged_reply_address_does_not_end_a_lease(deployed: DeployedBroker) -> None:
    body = encode_event("table.query", "q", {}, "t1")
    forged = aio_pika.Message(body, user_id="gateway", reply_to="amq.rabbitmq.reply-to.x.y")
    async with await aio_pika.connect(deployed.url("gateway")) as connection:
        exchange = await (await connection.channel()).get_exchange(EVENTS, ensure=False)
        await exchange.publish(forged, "55.gateway")
    async with Gateway(deployed.url("gateway"), "/gateway/1") as gateway:
        assert (await gateway.query("t1")).seats == []
