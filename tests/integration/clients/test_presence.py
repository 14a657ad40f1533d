"""The client's presence defaults against a running service."""

import asyncio
from urllib.parse import urlsplit

import pytest

from seatwarden_client import BettingTurn, Decision, Engine, Gateway
from seatwarden_client.testing import Seatwarden
from tests.support.rabbitmq.proxy import Proxy


@pytest.mark.slow
@pytest.mark.seatwarden(time_scale=1)
async def test_only_the_player_of_a_dead_gateway_gets_grace(seatwarden: Seatwarden) -> None:
    decisions = asyncio.Queue[Decision]()
    url = seatwarden.amqp_url
    port = urlsplit(url).port or 0
    async with (
        Proxy(port) as proxy,
        Engine(url, "/engines/é.1", on_decision=decisions.put) as engine,
        Gateway(url, "/gateways/live") as live,
        Gateway(
            url.replace(f":{port}", f":{proxy.port}"), "/gateways/dead", drain_seconds=0
        ) as dead,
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
