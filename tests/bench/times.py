"""How long a worker takes to start, and to restore what a shard's journal says."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from statistics import median
from time import monotonic

from tests.bench.rates import virtual_host
from tests.bench.tables import Table, table
from tests.support.rabbitmq.nodes import Node
from tests.support.service import Service
from tests.system.chaos import restoring

FIRST = "the first on a broker, which makes what is missing"
NEXT = "any other"


@dataclass(frozen=True, slots=True)
class Size:
    """How much is measured."""

    rounds: int = 3
    seats: int = 20_000


async def measure(node: Node, size: Size) -> Table:
    """Start the command until it says that it is ready; restore one journal."""
    taken: dict[str, list[float]] = defaultdict(list)
    for _ in range(size.rounds):
        async with virtual_host(node) as (_, url):
            for name in (FIRST, NEXT):
                began = monotonic()
                async with Service(url) as service:
                    await service.wait_for("ready")
                    taken[name].append(monotonic() - began)
                    await service.stop()
    restored = await restoring.measure(node, size.seats, profile=False)
    return table(
        f"Starting: seconds until `seatwarden run` is ready, median of {size.rounds} rounds",
        ("", "s", "least", "most"),
        (
            (name, *(f"{one:.2f}" for one in (median(its), min(its), max(its))))
            for name, its in taken.items()
        ),
        f"Restoring: RabbitMQ {restored.strip()}\nWith 100,000 seats: `python -m tests.system.chaos"
        " restore`; from a worker's death until another decides: `python -m tests.system.chaos takeover`.",
    )
