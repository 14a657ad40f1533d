"""Measure a worker's resource usage: `python -m tests.system.deployment.sizing`.

One worker drains a backlog on a private node configured from `deploy/rabbitmq`. In a quarter of the
turns, the player disconnects and reconnects before acting.
"""

import argparse
import asyncio
import json
import re
import sys
import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import NamedTuple
from urllib.request import urlopen

import aio_pika

from actors.broker.node import LOCALHOST, free_ports
from actors.broker.slots import routing_key
from tests.support.cli import invoke
from tests.support.rabbitmq.nodes import find
from tests.support.service import Service
from tests.system.deployment.broker import DeployedBroker, deploy

MAX_IN_FLIGHT = 500
WAIT_SECONDS = 300
MIB = 1 << 20


def turn_messages(number: int, tables: int) -> list[tuple[str, str, bytes]]:
    """Return the routing key and body of each event in a turn."""
    table, seat = f"t{number % tables}", 1 + number // tables % 6
    ids = {"hand_id": f"h{number // 24}", "turn_id": f"u{number}"}
    session = {"player_id": f"p{seat}", "session_id": f"s{number}"}
    started = {
        **ids, "player_id": session["player_id"], "turn_seconds": 600, "format": "cash",
        "to_call": 100, "contributed": 50, "pots": [450, 120], "big_blind": 100, "stack": 10_000,
    }  # fmt: skip
    events: list[tuple[str, str, Mapping[str, object]]] = [("engine", "turn.started", started)]
    if number % 4 == 0:
        events += [
            ("gateway", "player.disconnected", session),
            ("gateway", "player.connected", session),
        ]
    events.append(("engine", "turn.acted", {**ids, "action": "call"}))
    messages = []
    for order, (role, name, data) in enumerate(events):
        event = {
            "specversion": "1.0",
            "id": f"{number}-{order}",
            "source": f"/{role}s/1",
            "type": f"seatwarden.{name}.v1",
            "time": datetime.now(UTC).isoformat(),
            "subject": f"{table}/{seat}",
            "data": data,
        }
        messages.append((role, routing_key(table), json.dumps(event).encode()))
    return messages


async def publish_turns(deployed: DeployedBroker, turns: int, tables: int) -> int:
    """Publish turns and return the number of messages."""
    connection = await aio_pika.connect(deployed.url("seatwarden"))
    async with connection:
        channel = await connection.channel(publisher_confirms=True)
        exchanges = {
            role: await channel.get_exchange(f"seatwarden.events.{role}", ensure=False)
            for role in ("engine", "gateway")
        }
        messages = [message for number in range(turns) for message in turn_messages(number, tables)]
        for start in range(0, len(messages), MAX_IN_FLIGHT):
            await asyncio.gather(
                *(
                    exchanges[role].publish(
                        aio_pika.Message(body, delivery_mode=aio_pika.DeliveryMode.PERSISTENT), key
                    )
                    for role, key, body in messages[start : start + MAX_IN_FLIGHT]
                )
            )
    return len(messages)


def scrape(port: int) -> dict[str, float]:
    """Return the worker's metrics, summed over their labels."""
    with urlopen(f"http://{LOCALHOST}:{port}/metrics") as response:
        text = response.read().decode()
    metrics = {"seatwarden_events_total": 0.0}
    for name, value in re.findall(r"^(\w+)(?:\{.*\})? (\S+)$", text, re.MULTILINE):
        metrics[name] = metrics.get(name, 0.0) + float(value)
    return metrics


async def until(port: int, condition: Callable[[dict[str, float]], bool]) -> dict[str, float]:
    """Poll the metrics until they satisfy the condition, and return them."""
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition(metrics := scrape(port)):
        assert time.monotonic() < deadline, metrics
        await asyncio.sleep(0.05)
    return metrics


class Sample(NamedTuple):
    """A count of processed messages, with the monotonic time and CPU time in seconds."""

    messages: float
    at: float
    cpu: float


async def sample(port: int, at_least: float) -> Sample:
    """Return a sample once the worker has processed `at_least` messages."""
    metrics = await until(port, lambda metrics: metrics["seatwarden_events_total"] >= at_least)
    cpu = metrics["process_cpu_seconds_total"]
    return Sample(metrics["seatwarden_events_total"], time.monotonic(), cpu)


def stream_bytes(deployed: DeployedBroker, name: str) -> int:
    """Return the size on disk of the streams whose path contains `name`."""
    data = deployed.folder.parent
    return sum(
        file.stat().st_size
        for file in data.rglob("*.segment")
        if name in str(file.relative_to(data))
    )


async def measure(deployed: DeployedBroker, turns: int, tables: int) -> list[str]:
    """Fill the queues, let a worker drain them, and return the lines of the report."""
    before = {name: stream_bytes(deployed, name) for name in ("audit", "journal")}
    sent = await publish_turns(deployed, turns, tables)
    (port,) = free_ports(1)
    settings = {
        "SEATWARDEN_HEALTH": f"{LOCALHOST}:{port}",
    }
    async with Service(deployed.url("seatwarden"), settings) as worker:
        await worker.wait_for("health_listening")
        first = last = await sample(port, 1)
        while last.messages < sent:
            last = await sample(port, last.messages + 1)
        metrics = await until(port, lambda metrics: not metrics["seatwarden_unconfirmed_messages"])
        assert await worker.stop() == 0
    processed, elapsed, cpu = (end - start for start, end in zip(first, last, strict=True))
    after = {name: stream_bytes(deployed, name) for name in before}
    return [
        f"{turns} turns at {tables} tables, {sent} messages ({sent / turns:.1f} per turn)",
        f"{processed / elapsed:.0f} messages/s, {cpu / processed * 1e6:.0f} us of CPU time each",
        f"{metrics['process_resident_memory_bytes'] / MIB:.0f} MiB resident",
        f"audit {(after['audit'] - before['audit']) / turns:.0f} bytes per turn on disk",
        f"journals {(after['journal'] - before['journal']) / turns:.0f} bytes per turn on disk",
    ]


def main() -> None:
    """Print the measurements."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--turns", type=int, default=20_000)
    parser.add_argument("--tables", type=int, default=1_000)
    options = parser.parse_args()
    with deploy(find()) as deployed:
        applied = invoke("topology", "apply", "--amqp", deployed.url("seatwarden"))
        assert applied.exit_code == 0, applied.output
        for line in asyncio.run(measure(deployed, options.turns, options.tables)):
            sys.stdout.write(f"{line}\n")


if __name__ == "__main__":
    main()
