"""`make bench`: what it costs, in ratios to a floor that is measured in the same run.

A ratio holds on another machine too; times are this one's, of the processor where nothing else is
said, so that what else runs counts for less.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import sys
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from actors.bench.mix import Storm
from tests.bench import (
    costs,
    decoding,
    figures,
    late,
    machine,
    memory,
    rates,
    seats,
    simulation,
    steps,
    times,
)
from tests.bench.overload import part as overload
from tests.bench.tables import Table
from tests.support.rabbitmq.installation import FLAVOURS, find
from tests.support.rabbitmq.nodes import Node, running


@dataclass
class Bench:
    """What the parts share."""

    quick: bool
    whole: bool
    """Whether all parts are measured, in ten minutes."""
    flavour: str
    stack: ExitStack
    started: Node | None = None
    highest: float | None = field(default=None)
    """Events per second, when that has been measured."""

    @property
    def node(self) -> Node:
        """A broker of one's own, started when it is first needed."""
        if self.started is None:
            self.started = self.stack.enter_context(running(find(self.flavour)))
        return self.started


def _service(bench: Bench) -> Iterable[Table]:
    size = rates.Size(rounds=1, turns=2_000, slow=1_000) if bench.quick else rates.Size()
    found = asyncio.run(rates.measure(bench.node, size))
    bench.highest = found.best
    yield found.table()


def _highest(bench: Bench) -> float:
    if bench.highest is None:
        few = rates.Size(rounds=1)
        bench.highest = asyncio.run(rates.ours(bench.node, few)).best
    return bench.highest


def _lateness(bench: Bench) -> Iterable[Table]:
    size = late.Size(seconds=4, storm=Storm(500)) if bench.quick else late.Size()
    yield asyncio.run(late.measure(bench.node, size, _highest(bench)))


def _overload(bench: Bench) -> Iterable[Table]:
    size = overload.BRIEF if bench.whole or bench.quick else overload.FULL
    return asyncio.run(overload.measure(bench.node, size, _highest(bench)))


def _costs(bench: Bench) -> Iterable[Table]:
    size = costs.Size(rounds=1, turns=1_000) if bench.quick else costs.Size()
    yield asyncio.run(costs.measure(bench.node, size))


def _times(bench: Bench) -> Iterable[Table]:
    size = times.Size(rounds=1, seats=5_000) if bench.quick else times.Size()
    yield asyncio.run(times.measure(bench.node, size))


def _seats(bench: Bench) -> Iterable[Table]:
    yield seats.measure(seats.Size((1_000, 20_000), rounds=3) if bench.quick else seats.Size())


PARTS: Mapping[str, Callable[[Bench], Iterable[Table]]] = {
    "steps": lambda _: steps.measure(),
    "decoding": lambda _: decoding.measure(),
    "figures": lambda _: figures.measure(),
    "memory": lambda bench: memory.measure(memory.SEATS[:1] if bench.quick else memory.SEATS),
    "seats": _seats,
    "simulation": lambda _: simulation.measure(),
    "service": _service,
    "lateness": _lateness,
    "overload": _overload,
    "costs": _costs,
    "times": _times,
}


def main() -> None:
    """Measure what is asked for, print it, and write it to a file."""
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"of {', '.join(PARTS)}; all")
    parser.add_argument("--quick", action="store_true", help="little of each: does it work?")
    parser.add_argument("--on", choices=FLAVOURS, default=FLAVOURS[0], help="that RabbitMQ")
    parser.add_argument("--json", type=Path, default=Path("bench.json"), metavar="FILE")
    asked = parser.parse_args()
    if strange := [part for part in asked.parts if part not in PARTS]:
        parser.error(f"there is no part {strange[0]!r}; there are: {', '.join(PARTS)}")
    if not asked.json.parent.is_dir():
        parser.error(f"--json: {asked.json.parent} is no folder")
    told: list[dict[str, Any]] = []
    with ExitStack() as stack:
        bench = Bench(asked.quick, not asked.parts, asked.on, stack)
        for name in asked.parts or PARTS:
            since = time.monotonic()
            found = [*PARTS[name](bench)]
            for one in found:
                sys.stdout.write(f"{one}\n")
                sys.stdout.flush()
            told.append({
                "part": name, "seconds": round(time.monotonic() - since, 1),
                "tables": [one.told() for one in found],
            })  # fmt: skip
            # After each part: who has had enough keeps what there is.
            described = machine.described(bench.started.version if bench.started else None)
            found_so_far = {"machine": described, "parts": told}
            asked.json.write_text(json.dumps(found_so_far, indent=1) + "\n")
    sys.stdout.write(f"{machine.line(described)}\n{_seconds(told)}\n")


def _seconds(told: Iterable[Mapping[str, Any]]) -> str:
    """Return one line with how long each part has taken, and all of them.

    >>> _seconds([{"part": "steps", "seconds": 9.6}, {"part": "costs", "seconds": 20.5}])
    'Seconds: steps 10, costs 20; in all 30'
    """
    parts = ", ".join(f"{one['part']} {one['seconds']:.0f}" for one in told)
    return f"Seconds: {parts}; in all {sum(one['seconds'] for one in told):.0f}"


if __name__ == "__main__":
    main()
