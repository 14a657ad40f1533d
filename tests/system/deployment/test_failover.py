"""Recovery and takeover with the shipped broker users."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import timedelta

import aio_pika
import pytest

from actors.broker.topology import GATEWAY_EVENTS
from seatwarden_client import (
    BettingTurn,
    ClientClosedError,
    Decision,
    Engine,
    Gateway,
    OutputEvent,
    TablePaused,
    TableResumed,
)
from tests.support.clients import betting_turn, watch
from tests.support.service import Service
from tests.support.workers import encode_event
from tests.system.deployment.broker import DeployedBroker

pytestmark = pytest.mark.slow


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
        Engine(deployed.url("engine")) as engine,
        Gateway(deployed.url("gateway")) as gateway,
    ):
        engine.start_turn(turn(1, 0.1, to_call=100))
        await engine.flush()
        while (waiting := (await gateway.query("t1")).seats[0]).state == "acting":  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        watch(gateway, "p1").join("t1", 1)
        (seat,) = (await gateway.query("t1")).seats
        assert (seat.state, seat.connected) == ("returned", True)
        assert seat.until == seat.act_by == waiting.act_by


@pytest.mark.smoke
async def test_recovery_after_a_crash(deployed: DeployedBroker) -> None:
    """The old engine leaves one turn decided and one running, and the new one starts a third."""
    url, decisions = deployed.url("engine"), asyncio.Queue[OutputEvent]()
    # In shadow mode, an engine leaves decisions unapplied as if it had crashed.
    async with Engine(url, shadow=True, on_event=decisions.put) as old, Engine(url) as new:
        old.start_turn(turn(1, 0.1))
        old.start_turn(turn(2, 300))
        while not isinstance(await decisions.get(), Decision):
            pass
        new.start_turn(turn(3, 300))
        await new.open_table("t1")
        await wait_for_turns(new, None, None, "u3")
        restarted = new.start_turn(turn(2, 400).validated(turn_id="again"))
        until = (await new.query("t1")).seats[1].until
        assert until is not None
        assert restarted.deadline is not None
        assert until >= restarted.deadline - timedelta(seconds=1)


async def test_planned_stop_needs_no_pause(deployed: DeployedBroker) -> None:
    async with Engine(deployed.url("engine")) as old:
        abandoned = old.start_turn(turn(1, 300))
    with pytest.raises(ClientClosedError):
        await abandoned
    async with Engine(deployed.url("engine")) as new:
        table = await new.query("t1")
    assert (table.paused, table.seats[0].state) == (False, "idle")


async def test_opening_without_find_paused_adopts_a_pause(deployed: DeployedBroker) -> None:
    async with Engine(deployed.url("engine")) as old:
        old.publish(TablePaused(table_id="t1"))
    async with Engine(deployed.url("engine")) as new:
        await new.open_table("t1")
        waiting = new.start_turn(turn(1, 0.5))
        assert (await new.query("t1")).paused
        assert waiting.deadline is None
        new.publish(TableResumed(table_id="t1"))
        async with asyncio.timeout(60):
            assert (await waiting).by == "decision"


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_interrupted_recovery_finishes_in_the_background(
    deployed: DeployedBroker, worker: Service, monkeypatch: pytest.MonkeyPatch, is_cancelled: bool
) -> None:
    monkeypatch.setattr("seatwarden_client.engine.RECOVER_SECONDS", 60 if is_cancelled else 0.1)
    async with Engine(deployed.url("engine")) as old, Engine(deployed.url("engine")) as new:
        old.start_turn(turn(1, 300))
        await old.query("t1")
        worker.freeze()
        with suppress(TimeoutError):
            await asyncio.wait_for(new.open_table("t1"), 0.2)
        new.start_turn(turn(2, 300))
        worker.thaw()
        await wait_for_turns(new, None, "u2")
        assert not (await new.query("t1")).paused


async def wait_for_turns(engine: Engine, *turn_ids: str | None) -> None:
    async with asyncio.timeout(60):
        while tuple(seat.turn_id for seat in (await engine.query("t1")).seats) != turn_ids:  # noqa: ASYNC110
            await asyncio.sleep(0.05)


async def test_forged_reply_address_does_not_end_a_lease(deployed: DeployedBroker) -> None:
    body = encode_event("table.query", "q", {}, "t1", source="/gateway/1")
    forged = aio_pika.Message(body, user_id="gateway", reply_to="amq.rabbitmq.reply-to.x.y")
    async with await aio_pika.connect(deployed.url("gateway")) as connection:
        exchange = await (await connection.channel()).get_exchange(GATEWAY_EVENTS, ensure=False)
        await exchange.publish(forged, "55")
    async with Gateway(deployed.url("gateway")) as gateway:
        assert (await gateway.query("t1")).seats == []
