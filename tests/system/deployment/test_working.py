"""A worker, an engine, a gateway, a reader and an operator at work, each with his own user."""

from __future__ import annotations

import asyncio
import json
from datetime import UTC, datetime
from typing import Any

import aio_pika
from aio_pika.abc import AbstractChannel

from actors.broker.slots import slot_of
from actors.broker.topology import EVENTS
from tests.support.service import Service
from tests.system.deployment.broker import VHOST, Deployed
from tests.unit.cli.test_commands import call

TABLE = "t1"
TURN = {
    "hand_id": "h1", "turn_id": "h1-1", "player_id": "p1", "turn_seconds": 1, "format": "cash",
    "to_call": 100, "contributed": 0, "pots": [300], "big_blind": 100,
}  # fmt: skip


def event(source: str, name: str, data: dict[str, Any]) -> bytes:
    return json.dumps(
        {
            "specversion": "1.0",
            "id": name,
            "source": source,
            "type": f"seatwarden.{name}.v1",
            "time": datetime.now(UTC).isoformat(),
            "subject": f"{TABLE}/1",
            "data": data,
        }
    ).encode()


async def publish(deployed: Deployed, role: str, name: str, data: dict[str, Any]) -> None:
    """Publish as the contract says: persistent, mandatory, with confirms."""

    async def act(channel: AbstractChannel) -> None:
        events = await channel.get_exchange(EVENTS, ensure=False)
        message = aio_pika.Message(
            event(f"/{role}s/1", name, data), delivery_mode=aio_pika.DeliveryMode.PERSISTENT
        )
        await events.publish(message, f"{slot_of(TABLE)}.{role}.{TABLE}", mandatory=True)

    async with deployed.as_user(role) as user:
        await user.attempt(act)


async def heard(
    deployed: Deployed, user: str, kind: str, turn_id: str | None = None
) -> dict[str, Any]:
    """Take messages from a user's own queue, made by the definitions, until one of that kind.

    Who asks for a decision names the turn: one of another test may come once more.
    """
    async with await aio_pika.connect(deployed.url(user)) as connection:
        channel = await connection.channel()
        queue = await channel.declare_queue(f"{user}.decisions", passive=True)
        async with asyncio.timeout(60), queue.iterator() as messages:
            async for message in messages:
                await message.ack()
                found: dict[str, Any] = json.loads(message.body)
                is_meant = turn_id is None or found["data"]["turn_id"] == turn_id
                if found["type"] == f"seatwarden.{kind}.v1" and is_meant:
                    return found
    raise AssertionError("the queue has ended")


async def operating(deployed: Deployed, *command: str, **environment: str) -> str:
    """Run a command as the operator; it must be content."""
    url = deployed.url("operator")
    done = await asyncio.to_thread(call, *command, SEATWARDEN_AMQP_URL=url, **environment)
    assert done.exit_code == 0, done.output
    return done.output


async def test_all_can_do_what_they_must(deployed: Deployed) -> None:
    stamps = deployed.node.version.startswith("4.")
    settings = {"SEATWARDEN_SHARDS": "2", "SEATWARDEN_BROKER_STAMPS": str(stamps)}
    # As in the compose file: the address without, and the password in a file.
    address = f"amqp://seatwarden@127.0.0.1:{deployed.node.port}/{VHOST}"
    before = datetime.now(UTC).isoformat()
    secret = {"SEATWARDEN_AMQP_PASSWORD_FILE": str(deployed.folder / "seatwarden")}
    async with Service(address, {**settings, **secret}) as worker:
        await worker.wait_for("ready")
        await publish(deployed, "engine", "turn.started", TURN)
        await publish(
            deployed, "gateway", "player.disconnected", {"player_id": "p1", "session_id": "s1"}
        )
        for user in ("engine", "reader"):
            decision = await heard(deployed, user, "decision.made", "h1-1")
            assert decision["data"]["action"] == "fold"
        closing = {"hand_id": "h1", "turn_id": "h1-1", "action": "fold", "by": "decision"}
        await publish(deployed, "engine", "turn.acted", closing)
        assert (await heard(deployed, "reader", "seat.changed"))["data"]["to"]
        told = await operating(deployed, "explain", "--turn", "h1-1")
        assert "DECISION: fold" in told
        listed = await operating(deployed, "explain", "--since", before)
        assert "turn h1-1 of hand h1, player p1, policy adda52; made " in listed
        assert "; played, said at " in listed
        examined = await operating(deployed, "doctor", **settings)
        assert ("the broker stamps each message, and is believed" in examined) == stamps
        assert "worker" in await operating(deployed, "shards")
        assert "as it should be" in await operating(deployed, "topology", "check", **settings)
        assert await worker.stop() == 0
