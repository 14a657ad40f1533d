"""How late decisions are, under shares of the highest rate and in a storm."""

from __future__ import annotations

import os
from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial
from statistics import median

from actors.bench.draining import hear
from actors.bench.feeding import feed
from actors.bench.lateness import LOADS, Late, at_rate, carried, lateness, percentile, round_trips
from actors.bench.mix import Storm
from actors.cli import loops
from tests.bench.rates import virtual_host
from tests.bench.tables import Table, table
from tests.support.rabbitmq.nodes import Node

SHARDS = 8
STORM = Storm(5_000)
FEED = partial(feed, by="tests.bench.floors.selecting")


@dataclass(frozen=True, slots=True)
class Size:
    """How much is measured."""

    seconds: float = 8.0
    turn_seconds: float = 3.0
    storm: Storm = STORM
    loads: tuple[float, ...] = LOADS
    loop: loops.Wanted = "asyncio"


async def measure(node: Node, size: Size, highest: float) -> Table:
    """Look under each load, and in the storm; `highest` is how fast a backlog is drained.

    A load is a share of what is carried while it is said, in events per second.
    """
    rows: list[tuple[str, Late]] = []
    async with virtual_host(node) as (connection, url):
        floor = await round_trips(connection)
        await hear(connection)
        most = await carried(
            connection, url, shards=SHARDS, loop=size.loop, rate=highest, feed=FEED
        )
        for load in size.loads:
            mix = at_rate(load * most, size.seconds, size.turn_seconds)
            late = await lateness(
                connection, url, shards=SHARDS, loop=size.loop, mix=mix, feed=FEED
            )
            rows.append((f"{load:.0%}: {load * most:,.0f} events/s", late))
        late = await lateness(
            connection, url, shards=SHARDS, loop=size.loop, mix=size.storm, feed=FEED
        )
        rows.append((f"storm: {size.storm.tables:,} tables", late))
    trip = median(floor)
    return table(
        f"Lateness: ms from when a decision was due until it was confirmed; {most:,.0f} of"
        f" {highest:,.0f} events/s are carried",
        (
            "", "decisions", "median", "99 %", "99.9 %", "most", "median x floor", "undecided",
            "feeder 99 %",
        ),
        (
            (
                f"floor: a confirm, nothing else going on, of {len(floor)}", "",
                *_told(floor), "1.0", "", "",
            ),
            *(
                (
                    name, f"{len(late.late_ms):,}", *_told(late.late_ms),
                    f"{late.percentile(0.5) / trip:.1f}" if late.late_ms else "",
                    f"{late.undecided}",
                    f"{percentile(late.fed.late_ms, 0.99):.1f}",
                )
                for name, late in rows
            ),
        ),
        f"Broker, worker and feeder share {os.cpu_count()} processors; only the right turns were"
        " decided.\nUndecided: closed before, as an interruption (overload) gave them more time."
        " Feeder: how late it was itself.\nStorm: all players on turn, one at each table, are lost"
        f" within a second; their times end one after the other, within {size.storm.opens:g} s.",
    )  # fmt: skip


def _told(values: Iterable[float]) -> list[str]:
    """Return cells; empty ones where nothing was decided, as by who is interrupted all the time."""
    known, shares = list(values), (0.5, 0.99, 0.999, 1)
    return [f"{percentile(known, share):.1f}" if known else "" for share in shares]
