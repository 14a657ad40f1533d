"""The client's presence defaults against a running service."""

import asyncio

import pytest

from seatwarden_client import BettingTurn, Decision, Engine, Gateway
from tests.conftest import Broker
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import Service


@pytest.mark.slow
async def test_only_the_player_of_a_dead_gateway_gets_grace(
    broker: Broker, url: str, proxy: Proxy
) -> None:
    decisions = asyncio.Queue[Decision]()
    async with (
        Service(broker.url, {}),
        Engine(broker.url, "/engines/é.1", on_decision=decisions.put) as engine,
        Gateway(broker.url, "/gateways/live") as live,
        Gateway(url, "/gateways/dead", drain_seconds=0) as dead,
    ):
        for table_id, gateway in (("live", live), ("dead", dead)):
            gateway.connect(table_id, 1, "p1")
            await gateway.flush()
        await proxy.refuse()
        for table_id in ("dead", "live"):
            await engine.publish(
                BettingTurn(
                    table_id=table_id,
                    seat=1,
                    hand_id="h1",
                    turn_id="h1-1",
                    player_id="p1",
                    turn_seconds=4,
                    format="cash",
                    to_call=100,
                    contributed=100,
                    pots=[10_000],
                    big_blind=100,
                )
            )
        decision = await asyncio.wait_for(decisions.get(), 60)
        assert (decision.table_id, decision.connected) == ("live", True)
        (seat,) = (await live.query("dead")).seats
        assert (seat.state, seat.connected) == ("disconnection_grace", False)
