"""The real service on a real broker: a trace through it, to a collector and to the backend."""

from __future__ import annotations

import asyncio
import json
from typing import Any

from actors.broker.clock import SystemClock
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import routing_key
from actors.broker.topology import DECISIONS, EVENTS
from actors.broker.transport import Binding, Delivery, Message, Published, Queue, Topology
from statecharts.base.time import to_rfc3339
from tests.conftest import Broker
from tests.support.service import Service
from tests.unit.worker.tracing.collector import collecting, spans_of

START = "00-" + "a" * 32 + "-" + "1" * 16 + "-01"
A_WHILE = 60


def start() -> bytes:
    data = {
        "hand_id": "h1", "turn_id": "u1", "player_id": "p1", "turn_seconds": 1, "format": "cash",
        "to_call": 0, "contributed": 50, "pots": [450], "big_blind": 100, "connected": False,
    }  # fmt: skip
    event = {
        "specversion": "1.0", "id": "1", "source": "/engine", "subject": "t1/1",
        "type": "seatwarden.turn.started.v1", "time": to_rfc3339(SystemClock().now()),
        "traceparent": START, "tracestate": "a=1", "data": data,
    }  # fmt: skip
    return json.dumps(event).encode()


async def test_a_decision_over_the_broker_names_the_span_that_the_collector_has(
    broker: Broker,
) -> None:
    with collecting() as received:
        async with Service(broker.url, {"SEATWARDEN_TRACES": "otlp"}) as service:
            await service.wait_for("ready", A_WHILE)
            connection = await RabbitTransport(broker.url).connect()
            decided: asyncio.Future[dict[str, Any]] = asyncio.get_running_loop().create_future()

            def hear(delivery: Delivery) -> None:
                if not decided.done():
                    decided.set_result(json.loads(delivery.body))

            binding = Binding("backend", DECISIONS, "decision.made.#")
            await connection.declare(Topology(queues=(Queue("backend"),), bindings=(binding,)))
            await connection.consume("backend", hear, prefetch=10)
            event = Message(EVENTS, routing_key("t1"), start())
            assert await connection.publish(event) is Published.CONFIRMED
            decision = await asyncio.wait_for(decided, A_WHILE)
            await connection.close()
            assert await service.stop() == 0
    spans = {span.name: span for span in spans_of(received)}
    due = spans["due deadline"]
    assert decision["traceparent"] == f"00-{due.trace_id.hex()}-{due.span_id.hex()}-01"
    assert decision["tracestate"] == "a=1"
    assert due.trace_id.hex() == "a" * 32
    assert due.parent_span_id == spans["step turn.started"].span_id
    assert spans["step turn.started"].parent_span_id.hex() == "1" * 16
