"""The client kit while a real broker is away."""

from __future__ import annotations

import asyncio
import json

from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import DECISIONS, EVENTS
from actors.broker.transport import Binding, Delivery, Exchange, Message, Queue, Topology
from seatwarden.client import Decision, Decisions, HandEnded, Publisher
from tests.support.rabbitmq.nodes import Node

TABLES, EACH = 5, 60
TOPOLOGY = Topology(
    exchanges=(Exchange(EVENTS), Exchange(DECISIONS)),
    queues=(Queue("all"), Queue("mine")),
    bindings=(Binding("all", EVENTS), Binding("mine", DECISIONS)),
)


async def test_nothing_is_lost_or_turned_round_when_the_broker_is_killed(own_node: Node) -> None:
    connection = await RabbitTransport(own_node.url).connect()
    await connection.declare(TOPOLOGY)
    await connection.close()
    loop = asyncio.get_running_loop()
    async with Publisher(own_node.url, "/engines/1") as publisher:

        def say(number: int) -> list[asyncio.Future[str]]:
            hand = HandEnded(hand_id=str(number))
            return [publisher.hand_ended(f"t{table}", hand) for table in range(TABLES)]

        said = [one for number in range(EACH // 3) for one in say(number)]
        await said[0]
        kill = loop.run_in_executor(None, own_node.kill)
        said += [one for number in range(EACH // 3, 2 * EACH // 3) for one in say(number)]
        await kill
        said += [one for number in range(2 * EACH // 3, EACH) for one in say(number)]
        assert publisher.waiting
        await loop.run_in_executor(None, own_node.start)
        async with asyncio.timeout(60):
            ids = await asyncio.gather(*said)
        assert publisher.waiting == 0

    came: list[tuple[str, str]] = []
    missing, whole = set(ids), asyncio.Event()

    def put(delivery: Delivery) -> None:
        event = json.loads(delivery.body)
        came.append((event["subject"], event["id"]))
        missing.discard(event["id"])
        if not missing:
            whole.set()

    connection = await RabbitTransport(own_node.url).connect()
    await connection.consume("all", put, prefetch=10_000)
    async with asyncio.timeout(60):
        await whole.wait()
    await connection.close()
    for table in range(TABLES):
        of_table = [event_id for subject, event_id in came if subject == f"t{table}"]
        assert list(dict.fromkeys(of_table)) == ids[table::TABLES]


async def test_decisions_are_played_once_over_a_restart_of_the_broker(own_node: Node) -> None:
    connection = await RabbitTransport(own_node.url).connect()
    await connection.declare(TOPOLOGY)
    played: list[str] = []
    begun, goes_on, done = asyncio.Event(), asyncio.Event(), asyncio.Event()

    async def play(decision: Decision) -> None:
        begun.set()
        await goes_on.wait()
        played.append(decision.turn_id)
        if len(played) == EACH:
            done.set()

    for number in range(EACH):
        data = {
            "table_id": "t1", "seat": 1, "hand_id": "h", "turn_id": str(number), "player_id": "p",
            "action": "fold", "rule": "r", "connected": False, "late_ms": 1,
            "deadline": "2026-03-01T20:15:48Z",
        }  # fmt: skip
        decision = {
            "id": f"d{number}",
            "type": "seatwarden.decision.made.v1",
            "time": "",
            "data": data,
        }
        body = json.dumps(decision).encode()
        await connection.publish(Message(DECISIONS, "decision.made.t1.1", body))
    await connection.close()

    decisions = Decisions(own_node.url, "mine", play, declare=False, prefetch=10)
    reading = asyncio.create_task(decisions.run())
    async with asyncio.timeout(90):
        await begun.wait()
        await asyncio.get_running_loop().run_in_executor(None, own_node.restart)
        goes_on.set()
        await decisions.ready.wait()
        await done.wait()
    reading.cancel()
    await asyncio.gather(reading, return_exceptions=True)
    assert played == [str(number) for number in range(EACH)]
