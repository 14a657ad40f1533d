"""The users of a deployment, each held to what he may say by the worker itself."""

from __future__ import annotations

from typing import Any

import aio_pika
from aio_pika.abc import AbstractChannel

from actors.broker.slots import slot_of
from actors.broker.topology import EVENTS
from tests.support.service import Service
from tests.system.deployment.broker import VHOST, Deployed
from tests.system.deployment.test_working import TURN, event, heard, operating

LIST = {"SEATWARDEN_PUBLISHERS": "engine:turns,gateway:sessions,operator:relays"}


async def say(
    deployed: Deployed, user: str, name: str, data: dict[str, Any], *, signed: bool = True
) -> None:
    """Publish as a user, with the key that he may use, in his own name if `signed`."""

    async def act(channel: AbstractChannel) -> None:
        events = await channel.get_exchange(EVENTS, ensure=False)
        message = aio_pika.Message(
            event(f"/{user}s/1", name, data),
            delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
            user_id=user if signed else None,
        )
        await events.publish(message, f"{slot_of('t1')}.{user}", mandatory=True)

    async with deployed.as_user(user) as known:
        await known.attempt(act)


async def refusal(deployed: Deployed) -> dict[str, Any]:
    """Wait for the next refusal, and return what it says."""
    told: dict[str, Any] = (await heard(deployed, "reader", "event.refused"))["data"]
    return told


async def test_a_gateway_opens_no_turn_however_often_an_operator_redrives_it(
    deployed: Deployed,
) -> None:
    turn = {**TURN, "turn_id": "h1-7"}
    address = f"amqp://seatwarden@127.0.0.1:{deployed.node.port}/{VHOST}"
    secret = {"SEATWARDEN_AMQP_PASSWORD_FILE": str(deployed.folder / "seatwarden")}
    async with Service(address, {"SEATWARDEN_SHARDS": "2", **LIST, **secret}) as worker:
        await worker.wait_for("ready")
        await say(deployed, "gateway", "turn.started", turn)
        refused = await refusal(deployed)
        while refused["code"] == "malformed":  # what those have left who tried their permissions
            refused = await refusal(deployed)
        assert refused["code"] == "forbidden-publisher"
        assert "user 'gateway' is for sessions alone" in refused["detail"]
        await say(deployed, "engine", "player.disconnected", {"player_id": "p1", "session_id": "s"})
        assert "user 'engine' is for turns alone" in (await refusal(deployed))["detail"]
        await say(deployed, "engine", "turn.started", turn, signed=False)
        assert "no user_id" in (await refusal(deployed))["detail"]

        chosen = ("dead-letters", "redrive", "--code", "forbidden-publisher", "--again")
        for _ in range(2):
            assert "3 redriven" in await operating(deployed, *chosen, **LIST)
            details = [await refusal(deployed) for _ in range(3)]
            assert {one["code"] for one in details} == {"forbidden-publisher"}
        shown = await operating(deployed, "dead-letters", "show", "--code", "forbidden-publisher")
        assert "from      broker user gateway" in shown

        await say(deployed, "engine", "turn.started", turn)
        await say(
            deployed, "gateway", "player.disconnected", {"player_id": "p1", "session_id": "s"}
        )
        assert await heard(deployed, "engine", "decision.made", "h1-7")
        assert await worker.stop() == 0
    dropped = ("dead-letters", "drop", "--code", "forbidden-publisher", "--yes")
    assert "3 dropped" in await operating(deployed, *dropped)
