"""Whether an event costs more where there are more seats: a shard and its journal in memory.

All shards are in one process, and take the same kind of events in turn.  What is written, and what
is written again of the seats that rest, is in it; the broker and its library are not.
"""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from time import process_time
from uuid import uuid4

from actors import policy as policies
from actors.bench.mix import SEATS as AT_A_TABLE
from actors.bench.mix import Mix, Said, said
from actors.broker.clock import SystemClock
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.transport import Queue, Topology
from actors.shard.shard import Shard
from actors.shard.snapshots import Picture
from actors.worker.journal import Journal, Record, begin
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.messages.events import decode
from tests.bench.rounds import no_collector
from tests.bench.tables import Table, table

GROUP = 64
FILLED = 4096
"""So many seats are written together before anything is measured."""
START = 1_767_225_600 * SECOND


@dataclass(frozen=True, slots=True)
class Size:
    """How much is measured."""

    seats: tuple[int, ...] = (1_000, 20_000, 200_000)
    rounds: int = 5
    turns: int = 1_000
    """In each round."""


class _Filled:
    """A shard with so many idle seats, and its journal."""

    def __init__(self, seats: int, size: Size) -> None:
        self.seats = seats
        self.tables = max(1, seats // AT_A_TABLE)
        seconds = 0.1 * size.rounds * size.turns
        mix = Mix(
            size.rounds * size.turns, seconds, table_seconds=seconds * self.tables / (
                size.rounds * size.turns
            ),
        )  # fmt: skip
        events = said(mix, START)
        each = len(events) // size.rounds
        self.rounds = [events[each * n : each * (n + 1)] for n in range(size.rounds)]
        self.shard = Shard(policies.bundled(), timelines=True)

    async def fill(self) -> None:
        """Have each seat know one session."""
        connection = await MemoryTransport(MemoryBroker(SystemClock())).connect()
        stream = f"journal-{self.seats}"
        await connection.declare(Topology(queues=(Queue(stream, "stream", max_bytes=1 << 30),)))
        await begin(connection, stream, Record(Picture({}, {})))
        self._journal = Journal(connection, stream, uuid4().hex)
        await self._journal.open(policies.bundled())
        for number, word in enumerate(self._words(), 1):
            self.shard.apply(decode(word), START)
            if number % FILLED == 0:
                await self._journal.commit(Record(self.shard.take_changes()))
        await self._journal.commit(Record(self.shard.take_changes()))

    def _words(self) -> Iterator[bytes]:
        prefix = f"table-{START // SECOND % 100_000}"
        for number in range(self.tables):
            for seat in range(1, AT_A_TABLE + 1):
                table_id = f"{prefix}-{number}"
                player = f"player-{table_id}-{seat}"
                yield json.dumps({
                    "specversion": "1.0", "id": player, "source": "/gateways/eu-1",
                    "type": "seatwarden.player.connected.v1", "time": to_rfc3339(START),
                    "subject": f"{table_id}/{seat}",
                    "data": {"player_id": player, "session_id": f"{player}-s0"},
                }).encode()  # fmt: skip

    async def take(self, events: Sequence[Said]) -> float:
        """Take events in groups, as a worker does; returns the processor time of one, in s."""
        with no_collector():
            began = process_time()
            for start in range(0, len(events), GROUP):
                group = events[start : start + GROUP]
                self.shard.fire(group[0].at)
                for event in group:
                    self.shard.apply(decode(event.body), event.at)
                self.shard.take_timelines()
                record = Record(self.shard.take_changes(), keep=1000)
                await self._journal.commit(self._journal.with_oldest(record, self.shard.entries))
            return (process_time() - began) / len(events)


async def _take(size: Size) -> list[list[float]]:
    shards = [_Filled(seats, size) for seats in size.seats]
    for one in shards:
        await one.fill()
    taken: list[list[float]] = [[] for _ in shards]
    for number in range(size.rounds):
        for one, its in zip(shards, taken, strict=True):
            its.append(await one.take(one.rounds[number]))
    return taken


def measure(size: Size) -> Table:
    """Measure in a process of its own."""
    asked = json.dumps([size.seats, size.rounds, size.turns])
    command = [sys.executable, "-m", "tests.bench.seats", asked]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True)
    taken: list[list[float]] = json.loads(done.stdout)
    rows = []
    for seats, its in zip(size.seats, taken, strict=True):
        ratios = sorted(one / least for one, least in zip(its, taken[0], strict=True))
        rows.append((
            f"{seats:,} seats", f"{sorted(its)[len(its) // 2] * 1e6:.1f}",
            f"{ratios[len(ratios) // 2]:.2f}", f"{ratios[0]:.2f}", f"{ratios[-1]:.2f}",
        ))  # fmt: skip
    return table(
        f"Seats: an event in a shard with so many, its journal in memory, {GROUP} events a record,"
        f" median of {size.rounds} rounds",
        ("", "us/event", "x floor", "least", "most"),
        rows,
    )


if __name__ == "__main__":
    seats, rounds, turns = json.loads(sys.argv[1])
    asked = Size(tuple(seats), rounds, turns)
    sys.stdout.write(json.dumps(asyncio.run(_take(asked))))
