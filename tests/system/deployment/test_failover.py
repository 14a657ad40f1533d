"""Recovery and takeover with the shipped broker users."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta

import aio_pika
import pytest

from actors.broker.topology import EVENTS
from seatwarden_client import (
    BettingTurn,
    ClientClosedError,
    Decision,
    Engine,
    Gateway,
    OutputEvent,
    TablePaused,
)
from tests.support.clients import betting_turn
from tests.support.service import Service
from tests.support.workers import encode_event
from tests.system.deployment.broker import DeployedBroker


@pytest.fixture(autouse=True)
async def worker(deployed: DeployedBroker) -> AsyncIterator[Service]:
    async with Service(deployed.url("seatwarden")) as service:
        await service.wait_for("ready")
        yield service
        assert await service.stop() == 0
        assert service.logged("connection_lost") == service.logged("event_refused") == []


def turn(seat: int, seconds: float, to_call: int = 0) -> BettingTurn:
    return betting_turn(
        seat=seat, turn_id=f"u{seat}", connected=False, turn_seconds=seconds, to_call=to_call
    )


async def test_countdown_after_a_reconnect(deployed: DeployedBroker) -> None:
    async with (
        Engine(deployed.url("engine"), "/engine/1") as engine,
        Gateway(deployed.url("gateway"), "/gateway/1") as gateway,
    ):
        engine.start_turn(turn(1, 0.1, to_call=100))
        await engine.flush()
        while (waiting := (await gateway.query("t1")).seats[0]).state == "acting":  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        gateway.session("p1").join("t1", 1)
        (seat,) = (await gateway.query("t1")).seats
        assert (seat.state, seat.connected) == ("returned", True)
        assert seat.until == seat.act_by == waiting.act_by


@pytest.mark.parametrize("source", ["/engine/1", "/engine/2"], ids=["restart", "takeover"])
async def test_recovery_after_a_crash(deployed: DeployedBroker, source: str) -> None:
    url, decisions = deployed.url("engine"), asyncio.Queue[Decision]()
    stored = [turn(1, 0.1), turn(2, 0.5), turn(3, 300), turn(5, 300)]

    def collect(event: OutputEvent) -> None:
        if isinstance(event, Decision):
            decisions.put_nowait(event)

    # In shadow mode, an engine leaves decisions unapplied as if it had crashed.
    async with Engine(url, "/engine/1", shadow=True, on_event=collect) as old:
        for event in (stored[0], stored[2], turn(4, 300)):
            old.start_turn(event)
        before_crash = await decisions.get()
        old.start_turn(stored[1])
        deadline = (await old.query("t1")).seats[2].until
        down_since = (await decisions.get()).deadline - timedelta(seconds=0.25)
    async with Engine(url, source) as new:
        downtime = datetime.now(UTC) - down_since
        decided, restarted, continued, unreported = await new.recover(
            "t1", stored, down_since=down_since
        )
        assert (await decided).decision == before_crash
        assert (await restarted).by == "decision"
        seats = (await new.query("t1")).seats
    assert restarted.event.turn_id != "u2"
    assert [seat.turn_id for seat in seats] == [None, None, "u3", None, unreported.event.turn_id]
    assert (continued.event, seats[2].engine) == (stored[2], source)
    assert deadline is not None
    assert seats[2].until is not None
    assert seats[2].until >= deadline + downtime


async def test_takeover_after_a_planned_stop(deployed: DeployedBroker) -> None:
    url = deployed.url("engine")
    async with Engine(url, "/engine/1") as old:
        abandoned = old.start_turn(turn(1, 2))
        old.publish(TablePaused(table_id="t1"))
        down_since = datetime.now(UTC)
    with pytest.raises(ClientClosedError):
        await abandoned
    await asyncio.sleep(2.5)
    async with Engine(url, "/engine/2") as new:
        assert (await new.query("t1")).paused
        (continued,) = await new.recover("t1", [abandoned.event], down_since=down_since)
        decision = (await continued).decision
    assert decision is not None
    assert decision.turn_id == "u1"
    assert decision.deadline > down_since + timedelta(seconds=2.5)


async def test_forged_reply_address_does_not_end_a_lease(deployed: DeployedBroker) -> None:
    body = encode_event("table.query", "q", {}, "t1", source="/gateway/1")
    forged = aio_pika.Message(body, user_id="gateway", reply_to="amq.rabbitmq.reply-to.x.y")
    async with await aio_pika.connect(deployed.url("gateway")) as connection:
        exchange = await (await connection.channel()).get_exchange(EVENTS, ensure=False)
        await exchange.publish(forged, "55.gateway")
    async with Gateway(deployed.url("gateway"), "/gateway/1") as gateway:
        assert (await gateway.query("t1")).seats == []
