"""A standby worker takes over an open turn when its owner is killed, frozen or cut off."""

import asyncio
import json
from datetime import UTC, datetime
from typing import Any

import aio_pika
import pytest
from aio_pika.abc import AbstractChannel, AbstractQueueIterator

from actors.broker.slots import routing_key
from actors.broker.topology import DECISIONS
from actors.cli.settings import Settings
from tests.conftest import Broker
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import Service
from tests.support.workers import exchange_for

SETTINGS = {"SEATWARDEN_SHARDS": "1", "SEATWARDEN_ALL_CHANGES": "true"}
TURN = {
    "hand_id": "h1",
    "turn_id": "h1-1",
    "player_id": "p1",
    "turn_seconds": 3,
    "format": "cash",
    "to_call": 100,
    "contributed": 0,
    "pots": [300],
    "big_blind": 100,
}


async def publish(channel: AbstractChannel, name: str, data: dict[str, Any]) -> None:
    event = {
        "specversion": "1.0",
        "id": name,
        "source": "/tests",
        "type": f"seatwarden.{name}.v1",
        "time": datetime.now(UTC).isoformat(),
        "subject": "t1/1",
        "data": data,
    }
    exchange = await channel.get_exchange(exchange_for(name))
    await exchange.publish(aio_pika.Message(json.dumps(event).encode()), routing_key("t1"))


async def read_until(outputs: AbstractQueueIterator, **fields: str) -> list[dict[str, Any]]:
    """Return the outputs up to and including the first whose data has these fields."""
    events = []
    while True:
        events.append(json.loads((await anext(outputs)).body))
        if fields.items() <= events[-1]["data"].items():
            return events


@pytest.mark.parametrize(
    "fault", ["kill", *(pytest.param(name, marks=pytest.mark.slow) for name in ("freeze", "cut"))]
)
async def test_standby_decides_a_turn_that_the_owner_opened(broker: Broker, fault: str) -> None:
    proxy = Proxy(broker.node.port)
    url = broker.url.replace(f":{broker.node.port}", f":{proxy.port}")
    default = {"SEATWARDEN_HEARTBEAT_SECONDS": str(Settings.model_construct().heartbeat_seconds)}
    async with proxy, Service(url, SETTINGS if fault == "kill" else SETTINGS | default) as owner:
        await owner.wait_for("shard_acquired")
        if fault != "kill":  # RabbitMQ waits for up to three of these timeouts.
            listed = await asyncio.to_thread(
                broker.node.ctl, "list_connections", "vhost", "timeout"
            )
            assert f"{url.rpartition('/')[2]}\t2" in listed.splitlines()
        async with (
            Service(broker.url, SETTINGS) as standby,
            await aio_pika.connect(broker.url) as connection,
        ):
            await standby.wait_for("ready")
            channel = await connection.channel()
            queue = await channel.declare_queue(exclusive=True)
            await queue.bind(DECISIONS, "#")
            async with asyncio.timeout(60), queue.iterator(no_ack=True) as outputs:
                session = {"player_id": "p1", "session_id": "s1"}
                await publish(channel, "player.disconnected", session)
                await publish(channel, "turn.started", TURN)
                # An output proves that the turn is in the journal.
                events = await read_until(outputs, turn_id="h1-1")
                assert not standby.logged("shard_acquired")

                {"kill": owner.kill, "freeze": owner.freeze, "cut": proxy.blackhole}[fault]()

                events += await read_until(outputs, action="fold")
                acted = {"hand_id": "h1", "turn_id": "h1-1", "action": "fold", "by": "decision"}
                await publish(channel, "turn.acted", acted)
                events += await read_until(outputs, to="idle", turn_id="h1-1")
            await standby.wait_for("decision")

    (decision,) = [event for event in events if event["type"] == "seatwarden.decision.made.v1"]
    # This rule applies only to a disconnected player, so presence was restored as well.
    assert decision["data"]["rule"] == "nothing-in-pot"
