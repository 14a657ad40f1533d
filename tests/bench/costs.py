"""Processor time of workers on a real broker: of an event, of a decision, by shards and workers."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, replace
from operator import truediv
from statistics import median
from typing import NamedTuple

from actors.bench.draining import Drained, drain
from actors.bench.mix import Mix
from tests.bench.rates import filling, virtual_host
from tests.bench.tables import Table, table
from tests.support.rabbitmq.nodes import Node

FLOOR = "no decisions, 8 shards"
DECIDING = "each turn to a decision"


@dataclass(frozen=True, slots=True)
class Size:
    """How much is measured."""

    rounds: int = 2
    turns: int = 1_500


class Case(NamedTuple):
    """One draining."""

    mix: Mix
    shards: int = 8
    workers: int = 1


def cases(turns: int) -> dict[str, Case]:
    """Return what is compared."""
    mix = Mix(turns, seconds=60)
    return {
        FLOOR: Case(replace(mix, decided=0)),
        "1 % to a decision, 1 shard": Case(mix, shards=1),
        "1 % to a decision, 8 shards": Case(mix),
        "1 % to a decision, 32 shards": Case(mix, shards=32),
        "1 % to a decision, 8 shards, 2 workers": Case(mix, workers=2),
        DECIDING: Case(replace(mix, decided=1)),
    }


async def measure(node: Node, size: Size, which: Iterable[str] | None = None) -> Table:
    """Drain each case in each round; `which`: those alone, of which the first and last must be."""
    compared = {name: cases(size.turns)[name] for name in which or cases(size.turns)}
    found: dict[str, list[Drained]] = defaultdict(list)
    for _ in range(size.rounds):
        for name, (mix, shards, workers) in compared.items():
            async with virtual_host(node) as (connection, url):
                done = await drain(
                    connection, url, mix,
                    shards=shards, loop="asyncio", workers=workers, fill=filling(url),
                )  # fmt: skip
                found[name].append(done)
    floors = [_of_event(one) for one in found[FLOOR]]
    decisions = [
        (one.processor_seconds - one.events * floor) / one.decisions
        for one, floor in zip(found[DECIDING], floors, strict=True)
    ]
    return table(
        f"Costs: processor time of workers, of their first moments too; {size.turns:,} turns,"
        f" median of {size.rounds} rounds",
        ("", "us/event", "x floor", "events/s"),
        (
            (
                name,
                f"{median(map(_of_event, drained)) * 1e6:,.0f}",
                f"{median(map(truediv, map(_of_event, drained), floors)):.2f}",
                f"{median(one.rate for one in drained):,.0f}",
            )
            for name, drained in found.items()
        ),
        f"A decision costs {median(decisions) * 1e6:,.0f} us more than its events, publishing and"
        " confirm included.\nTwo workers and the broker share the processors; in so short a"
        " time the shards are hardly divided.",
    )


def _of_event(done: Drained) -> float:
    return done.processor_seconds / done.events
