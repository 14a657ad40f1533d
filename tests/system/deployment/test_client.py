"""The Python client with the restricted broker users of the shipped deployment."""

from __future__ import annotations

import asyncio

import pytest

from seatwarden_client import (
    BettingTurn,
    Decision,
    DecisionConsumer,
    GatewayReset,
    PlayerConnected,
    PlayerDisconnected,
    Publisher,
    TableClosed,
)
from tests.support.service import Service
from tests.system.deployment.broker import Deployed
from tests.system.deployment.test_working import heard
from tests.unit.cli.test_commands import call

TURN = BettingTurn(
    table_id="kit",
    seat=1,
    hand_id="kit",
    turn_id="kit-1",
    player_id="p1",
    turn_seconds=1,
    format="cash",
    to_call=100,
    contributed=0,
    pots=(300,),
    big_blind=100,
)


async def test_an_engine_and_a_gateway_play_a_turn(deployed: Deployed) -> None:
    played: asyncio.Queue[Decision] = asyncio.Queue()
    ours = deployed.url("engine"), deployed.url("gateway")
    async with (
        Service(deployed.url("seatwarden")) as service,
        Publisher(ours[0], "/engines/1", role="engine") as engine,
        Publisher(ours[1], "/gateways/1", role="gateway") as gateway,
        asyncio.timeout(40),
    ):
        await service.wait_for("ready")
        decisions = DecisionConsumer(ours[0], "engine.decisions", played.put, declare=False)
        reading = asyncio.create_task(decisions.run())
        await decisions.ready.wait()
        up = PlayerConnected(table_id="kit", seat=1, player_id="p1", session_id="kit")
        await gateway.publish(up)
        await engine.publish(TURN)
        lost = PlayerDisconnected(table_id="kit", seat=1, player_id="p1", session_id="kit")
        await gateway.publish(lost)
        await gateway.publish(GatewayReset(gateway="/gateways/1"))
        decision = await played.get()
        while decision.turn_id != "kit-1":  # of another test
            decision = await played.get()
        assert decision.rule == "nothing-in-pot"
        await engine.publish(decision.applied())
        while (await heard(deployed, "reader", "seat.changed"))["data"]["to"] != "idle":
            pass  # nothing may be left in the queues to the tests that follow
        reading.cancel()
        await asyncio.gather(reading, return_exceptions=True)
        assert await service.stop() == 0


async def test_a_key_that_is_not_theirs_is_told_in_the_log(
    deployed: Deployed, caplog: pytest.LogCaptureFixture
) -> None:
    publisher = Publisher(deployed.url("engine"), "/engines/1", role="gateway")
    await publisher.__aenter__()
    publisher.publish(TableClosed(table_id="kit"))
    async with asyncio.timeout(60):
        while "ACCESS_REFUSED" not in caplog.text:  # noqa: ASYNC110 - the log has no event
            await asyncio.sleep(0.01)
    assert await publisher.close(0) == 1


def test_the_operator_may_watch(deployed: Deployed) -> None:
    done = call("conform", "both", "--amqp", deployed.url("operator"), "--for", "0.1")
    assert done.exit_code == 2
    assert "no events to check" in done.output
