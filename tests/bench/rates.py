"""Events per second of the service with everything on, beside floors, in several rounds.

All is durable.  A queue is filled first; then one candidate at a time drains it, in a process of
its own, beside the broker.  The rate is that from the first delivery to the last acknowledgement.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from statistics import median
from typing import NamedTuple

from actors.bench.draining import Fill, drain
from actors.bench.mix import Mix, Said, said
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.transport import Connection, Message, Queue, Topology
from actors.cli import loops
from tests.bench.floors import drained, selecting
from tests.bench.floors.drained import Order
from tests.bench.tables import Table, table
from tests.support.rabbitmq.nodes import Node

SOURCE, ANSWERS = "floor", "floor.answers"
IN_A_BATCH = 50
JSON = "application/json"
"""FastStream knows no other that is JSON."""
FLOOR = "floor: aio-pika, acknowledges only"
ALONE = "seatwarden, everything on"
STEADY = "the same, from its first commit on"
"""Its first moments go to reading the journals."""
OURS: dict[str, tuple[loops.Wanted, int]] = {
    ALONE: ("asyncio", 1),
    "seatwarden with uvloop": ("uvloop", 1),
    f"seatwarden, batches of up to {IN_A_BATCH}": ("asyncio", IN_A_BATCH),
}
"""Each with its loop, and how many events go together."""
SHARDS = 8


@dataclass(frozen=True, slots=True)
class Size:
    """How much is measured."""

    rounds: int = 5
    turns: int = 2_500
    slow: int = 700
    """So many events are enough for who is slow."""


class Candidate(NamedTuple):
    """A floor."""

    floor: str
    is_slow: bool = False
    loop: loops.Wanted = "asyncio"


FLOORS = {
    FLOOR: Candidate("aio-pika"),
    "floor: the same with uvloop": Candidate("aio-pika", loop="uvloop"),
    "pika, acknowledges only": Candidate("pika"),
    "aio-pika, answers each": Candidate("aio-pika answering", is_slow=True),
    "FastStream, a dict, answers each": Candidate("faststream", is_slow=True),
    "TTL and dead letters: turns": Candidate("timers", is_slow=True),
}


class Rates:
    """Of each candidate in each round."""

    def __init__(self) -> None:
        """Begin empty."""
        self.found: dict[str, list[float]] = defaultdict(list)
        self.processor: dict[str, list[float]] = defaultdict(list)
        """Seconds for each event."""
        self.told = ""

    @property
    def best(self) -> float:
        """The service's rate, as it is mostly run."""
        return median(self.found[ALONE])

    def note(self, name: str, events: int, seconds: float, processor: float) -> None:
        """Take note of one draining."""
        self.found[name].append(events / seconds)
        self.processor[name].append(processor / events)

    def table(self) -> Table:
        """Return what was found, each beside the floor of its round."""
        return table(
            f"Service: {self.told}",
            ("", "per second", "least", "most", "x floor", "least", "most", "us of CPU"),
            (
                (
                    name,
                    *(f"{one:,.0f}" for one in (median(rates), min(rates), max(rates))),
                    *(f"{one:.2f}" for one in _spread(rates, self.found[FLOOR])),
                    f"{median(its) * 1e6:,.0f}" if (its := self.processor[name]) else "",
                )
                for name, rates in self.found.items()
            ),
            "x floor: of the same round. FastStream and aio-pika publish an answer to each event,"
            " prefetch 100.\nThe broker and what drains share the processors.",
        )


def _spread(rates: Sequence[float], floors: Sequence[float]) -> tuple[float, float, float]:
    ratios = [rate / floor for rate, floor in zip(rates, floors, strict=True)]
    return median(ratios), min(ratios), max(ratios)


async def measure(node: Node, size: Size) -> Rates:
    """Drain with each candidate in each round; raises WrongAnswers where ours decides wrongly."""
    rates, events = Rates(), said(_mix(size), 0)
    for _ in range(size.rounds):
        for name, candidate in FLOORS.items():
            await _floor(node, rates, name, candidate, events, size)
        await _service(node, rates, size)
    return rates


async def ours(node: Node, size: Size) -> Rates:
    """Drain with the service alone, as it is mostly run."""
    rates = Rates()
    for _ in range(size.rounds):
        await _service(node, rates, size, (ALONE,))
    return rates


async def _service(node: Node, rates: Rates, size: Size, which: Iterable[str] = OURS) -> None:
    for name in which:
        loop, together = OURS[name]
        # For many to be of one slot there have to be few slots, or many tables.
        mix = _mix(size) if together == 1 else replace(_mix(size), seconds=10, slots=SHARDS)
        async with virtual_host(node) as (connection, url):
            done = await drain(
                connection, url, mix,
                shards=SHARDS, loop=loop, together=together, fill=filling(url),
            )  # fmt: skip
        rates.note(name, done.events, done.seconds, done.processor_seconds)
        if name == ALONE:
            rates.found[STEADY].append(done.steady_rate)
            rates.told = (
                f"{done.events:,} events, {done.decisions} decisions (all checked),"
                f" {SHARDS} shards, median of {size.rounds} rounds"
            )


def _mix(size: Size) -> Mix:
    return Mix(size.turns, seconds=60)


def filling(url: str) -> Fill:
    """Return the fastest way there is to fill queues of a virtual host."""

    async def fill(_: Connection, messages: Iterable[Message]) -> None:
        await asyncio.to_thread(selecting.Publisher(url, messages).run)

    return fill


async def _floor(
    node: Node, rates: Rates, name: str, one: Candidate, events: Sequence[Said], size: Size
) -> None:
    some = [event for event in events if one.floor != "timers" or b"turn.started" in event.body]
    some = some[: size.slow] if one.is_slow else some
    async with virtual_host(node) as (connection, url):
        await connection.declare(Topology(queues=(Queue(SOURCE), Queue(ANSWERS))))
        messages = (Message("", SOURCE, event.body, JSON) for event in some)
        await filling(url)(connection, messages)
        order = Order(one.floor, url, SOURCE, ANSWERS, len(some), one.loop)
        seconds, processor = await drained.drain(order)
    rates.note(name, len(some), seconds, processor)


@asynccontextmanager
async def virtual_host(node: Node) -> AsyncIterator[tuple[Connection, str]]:
    """Give a new virtual host, a connection to it and its address."""
    host = node.vhost()
    url = await asyncio.to_thread(host.__enter__)
    try:
        connection = await RabbitTransport(url, name="seatwarden bench").connect()
        try:
            yield connection, url
        finally:
            await connection.close()
    finally:
        await asyncio.to_thread(host.__exit__, None, None, None)
