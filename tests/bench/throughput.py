"""How fast one worker drains a backlog.

The worker's ticks wait behind the backlog, so no deadline fires within it, and the workload has no
timeouts. Its turns start at their own dates, as in normal play. The latency parts cover decisions.
"""

import asyncio
import json
import time
from bisect import bisect_left
from collections.abc import Awaitable, Sequence
from dataclasses import replace
from datetime import datetime
from pathlib import Path

import seatwarden_client as client
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import EVENTS
from actors.broker.transport import Message
from seatwarden_client.client import Client
from seatwarden_client.events import PlayerConnected, PlayerDisconnected
from statecharts.base.time import SECOND, from_seconds
from tests.bench import harness
from tests.bench.report import BenchmarkError, Result
from tests.support.clients import open_engine
from tests.support.rabbitmq.nodes import Node
from tests.support.workload import MixedWorkload, TimedEvent

CLIENT_MODELS: dict[str, type[client.InputEvent]] = {
    "seatwarden.turn.started.v1": client.BettingTurn,
    "seatwarden.turn.acted.v1": client.TurnActed,
    "seatwarden.player.connected.v1": PlayerConnected,
    "seatwarden.player.disconnected.v1": PlayerDisconnected,
}


def measure(
    node: Node, executable: Path, mix: MixedWorkload, *, batch: bool = False
) -> list[Result]:
    """Return the drain rate, followed by the CPU time and journal size per event."""
    with harness.service_vhost(node, executable) as url:
        first, last = drain(url, executable, mix, batch=batch)

    name = "client batches" if batch else "single messages"
    count = last.events - first.events
    return [
        Result(name, count / (last.time - first.time), "events/s"),
        Result(f"{name}: CPU", (last.cpu_seconds - first.cpu_seconds) / count * 1e6, "µs/event"),
        Result(f"{name}: journal", last.journal_bytes / last.events, "bytes/event"),
    ]


def drain(
    url: str, executable: Path, mix: MixedWorkload, *, batch: bool, **settings: str
) -> tuple[harness.Sample, harness.Sample]:
    """Publish a backlog, let a worker process it, and return its first and last samples."""
    end = from_seconds(time.time())
    start = end - from_seconds(mix.duration)
    events = replace(mix, timeout_share=0).events(start)
    asyncio.run(_fill(url, events, range(start + SECOND, end, SECOND), batch=batch))
    settings |= {"SEATWARDEN_MAX_CLOCK_LAG": "600"}
    with harness.running_worker(url, executable, **settings) as worker:
        samples = _watch_drain(worker, len(events))
        _check_no_decisions(url)
    return samples


async def _fill(url: str, events: Sequence[TimedEvent], seconds: range, *, batch: bool) -> None:
    connection = await RabbitTransport(url).connect()
    try:
        async with open_engine(url) as publisher:

            def publish(event: TimedEvent) -> Awaitable[object]:
                if batch:
                    return _publish_with_client(publisher, event)
                return connection.publish(Message(EVENTS, event.routing_key, event.body))

            sent = 0
            for second in seconds:
                due = bisect_left(events, second, key=lambda event: event.time)
                await asyncio.gather(*map(publish, events[sent:due]))
                sent = due
    finally:
        await connection.close()


def _publish_with_client(publisher: client.Engine, event: TimedEvent) -> Awaitable[str]:
    envelope = json.loads(event.body)
    table_id, seat = envelope["subject"].split("/")
    fields = {**envelope["data"], "table_id": table_id, "seat": int(seat)}
    # A recorded workload has its own timing, so this bypasses the engine's timeouts.
    return Client.publish(
        publisher,
        CLIENT_MODELS[envelope["type"]].model_validate(fields),
        time=datetime.fromisoformat(envelope["time"]),
        event_id=envelope["id"],
    )


def _watch_drain(worker: harness.Worker, count: int) -> tuple[harness.Sample, harness.Sample]:
    """Return the samples just before the worker's first commit and just after its last."""
    samples = worker.watch()
    first = last = next(samples)
    if first.events >= count:
        raise BenchmarkError("the backlog is too small to measure")
    while last.events < count:
        if not last.events:
            first = last
        last = next(samples)
    return first, last


def _check_no_decisions(url: str) -> None:
    listener = harness.DecisionListener(url)
    listener.stopping = True
    listener.run()
    if decided := sorted(listener.decisions):
        raise BenchmarkError(f"{len(decided)} players acted in time but timed out: {decided[:3]}")
