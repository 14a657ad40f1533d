"""Measure the sizing figures in `deploy/README.md`: `python -m tests.system.deployment.sizing`.

A private RabbitMQ 4 with the configuration of `deploy/`, one worker, on the machine that this runs
on.  A quarter of the players are lost on their turn and back in time; each turn is four messages at
the most.  First the queues are filled, and a worker empties them: that is the most it can do.
"""

from __future__ import annotations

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

from actors.broker.slots import slot_of
from actors.broker.topology import EVENTS
from tests.support.cli import invoke
from tests.support.rabbitmq.nodes import find
from tests.support.rabbitmq.ports import LOCALHOST, free_ports
from tests.support.service import Service
from tests.system.deployment.broker import Deployed, deploy

AT_ONCE = 500
WAIT_SECONDS = 300
MIB = 1 << 20


def turn(number: int, tables: int) -> list[tuple[str, bytes]]:
    """Return a turn's messages with their routing keys: begun, lost and back for some, acted."""
    table, seat = f"t{number % tables}", 1 + number // tables % 6
    ids = {"hand_id": f"h{number // 24}", "turn_id": f"u{number}"}
    who = {"player_id": f"p{seat}", "session_id": f"s{number}"}
    begun = {
        **ids, "player_id": who["player_id"], "turn_seconds": 600, "format": "cash",
        "to_call": 100, "contributed": 50, "pots": [450, 120], "big_blind": 100, "stack": 10_000,
    }  # fmt: skip
    told: list[tuple[str, str, Mapping[str, object]]] = [("engine", "turn.started", begun)]
    if number % 4 == 0:
        told += [("gateway", "player.disconnected", who), ("gateway", "player.connected", who)]
    told.append(("engine", "turn.acted", {**ids, "action": "call"}))
    made = []
    for order, (role, name, data) in enumerate(told):
        event = {
            "specversion": "1.0",
            "id": f"{number}-{order}",
            "source": f"/{role}s/1",
            "type": f"seatwarden.{name}.v1",
            "time": datetime.now(UTC).isoformat(),
            "subject": f"{table}/{seat}",
            "data": data,
        }
        made.append((f"{slot_of(table)}.{role}.{table}", json.dumps(event).encode()))
    return made


async def published(deployed: Deployed, turns: int, tables: int) -> int:
    """Publish that many turns; returns how many messages they were."""
    connection = await aio_pika.connect(deployed.url("operator"))
    async with connection:
        channel = await connection.channel(publisher_confirms=True)
        events = await channel.get_exchange(EVENTS, ensure=False)
        messages = [one for number in range(turns) for one in turn(number, tables)]
        for start in range(0, len(messages), AT_ONCE):
            await asyncio.gather(
                *(
                    events.publish(
                        aio_pika.Message(body, delivery_mode=aio_pika.DeliveryMode.PERSISTENT), key
                    )
                    for key, body in messages[start : start + AT_ONCE]
                )
            )
    return len(messages)


def figures(port: int) -> dict[str, float]:
    """Return the worker's metrics, those with labels summed up."""
    with urlopen(f"http://{LOCALHOST}:{port}/metrics") as answer:
        text = answer.read().decode()
    found = {"seatwarden_events_total": 0.0}
    for name, value in re.findall(r"^(\w+)(?:\{.*\})? (\S+)$", text, re.MULTILINE):
        found[name] = found.get(name, 0.0) + float(value)
    return found


async def until(port: int, met: Callable[[dict[str, float]], bool]) -> dict[str, float]:
    """Ask a worker for its metrics until a condition is met; returns them."""
    deadline = time.monotonic() + WAIT_SECONDS
    while not met(found := figures(port)):
        assert time.monotonic() < deadline, found
        await asyncio.sleep(0.05)
    return found


class Sample(NamedTuple):
    """How far a worker is, when (seconds), and what it has used of the processor (seconds)."""

    messages: float
    at: float
    cpu: float


async def sample(port: int, at_least: float) -> Sample:
    """Wait until a worker has taken so many messages; returns how far it is."""
    found = await until(port, lambda found: found["seatwarden_events_total"] >= at_least)
    cpu = found["process_cpu_seconds_total"]
    return Sample(found["seatwarden_events_total"], time.monotonic(), cpu)


def streams(deployed: Deployed, which: str) -> int:
    """Return how many bytes the streams of that name have on the broker's disk."""
    data = deployed.folder.parent
    return sum(
        file.stat().st_size
        for file in data.rglob("*.segment")
        if which in str(file.relative_to(data))
    )


async def measure(deployed: Deployed, turns: int, tables: int) -> list[str]:
    """Fill the queues, have a worker empty them; returns what there is to say."""
    before = {which: streams(deployed, which) for which in ("audit", "journal")}
    sent = await published(deployed, turns, tables)
    (port,) = free_ports(1)
    settings = {
        "SEATWARDEN_HEALTH": f"{LOCALHOST}:{port}",
        "SEATWARDEN_TRUST_BROKER_TIMESTAMPS": "true",
    }
    async with Service(deployed.url("seatwarden"), settings) as worker:
        await worker.wait_for("health_listening")
        first = last = await sample(port, 1)
        while last.messages < sent:
            last = await sample(port, last.messages + 1)
        found = await until(port, lambda found: not found["seatwarden_unconfirmed_messages"])
        assert await worker.stop() == 0
    done, took, cpu = (end - start for start, end in zip(first, last, strict=True))
    after = {which: streams(deployed, which) for which in before}
    return [
        f"{turns} turns at {tables} tables, {sent} messages ({sent / turns:.1f} a turn)",
        f"{done / took:.0f} messages a second, {cpu / done * 1e6:.0f} us of the processor each",
        f"{found['process_resident_memory_bytes'] / MIB:.0f} MiB resident",
        f"audit {(after['audit'] - before['audit']) / turns:.0f} bytes a turn on disk",
        f"journals {(after['journal'] - before['journal']) / turns:.0f} bytes a turn on disk",
    ]


def main() -> None:
    """Print what was measured."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--turns", type=int, default=20_000)
    parser.add_argument("--tables", type=int, default=1_000)
    options = parser.parse_args()
    with deploy(find()) as deployed:
        applied = invoke("topology", "apply", "--amqp", deployed.url("operator"))
        assert applied.exit_code == 0, applied.output
        for line in asyncio.run(measure(deployed, options.turns, options.tables)):
            sys.stdout.write(f"{line}\n")


if __name__ == "__main__":
    main()
