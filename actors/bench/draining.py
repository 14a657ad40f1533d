"""How many events a second the service takes: a backlog, drained by workers, its answers checked.

A fast wrong answer is no result: what was decided must be what the same machine decides in virtual
time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from actors.bench.backlog import backlog, fill
from actors.bench.mix import Mix, answer, decisions, said
from actors.bench.observed import Mark
from actors.bench.process import Order, Report, Running, running
from actors.broker.clock import SystemClock
from actors.broker.topology import DECISIONS, FIVE_YEARS, common
from actors.broker.transport import Binding, Connection, Delivery, Message, Queue, Topology
from actors.cli import loops
from actors.worker import layout
from statecharts.base.time import from_seconds
from statecharts.messages.outputs import DecisionMade

Fill = Callable[[Connection, Iterable[Message]], Awaitable[None]]

HEARD = "seatwarden-bench.decisions"
"""A queue of the kind that a backend has for what is decided."""
PREFETCH = 1000
PATIENCE = 20.0
"""Seconds without an event taken, or without a decision, after which no more are waited for."""
MOMENT = 0.3
"""Seconds in which a decision would come that nobody expects."""


class WrongAnswers(Exception):
    """The service did not decide what it should; the message tells how many, and one of them."""


@dataclass(frozen=True, slots=True)
class Drained:
    """A backlog, drained."""

    events: int
    decisions: int
    reports: tuple[Report, ...]

    @property
    def seconds(self) -> float:
        """From the first delivery to the last acknowledgement, whoever had them."""
        marks = [report.marks for report in self.reports if report.marks]
        return max(one[-1].at for one in marks) - min(one[0].at for one in marks)

    @property
    def rate(self) -> float:
        """Events per second."""
        return self.events / self.seconds

    @property
    def steady_rate(self) -> float:
        """Events per second from the first commit on, when one worker has restored what it took.

        All events, if the first commit was the only one.
        """
        (report,) = self.reports
        first, last = report.marks[1], report.marks[-1]
        if first is last:
            return self.rate
        return (last.events - first.events) / (last.at - first.at)

    @property
    def processor_seconds(self) -> float:
        """Of all workers."""
        return sum(report.processor_seconds for report in self.reports)

    def rates(self, parts: int) -> list[float]:
        """Return the rate in each of so many equal parts of what one worker has drained."""
        (report,) = self.reports
        ends = [_when(report.marks, self.events * part // parts) for part in range(parts + 1)]
        each = self.events / parts
        return [each / (end - begin) for begin, end in pairwise(ends)]


async def drain(
    connection: Connection,
    url: str,
    mix: Mix,
    *,
    shards: int,
    loop: loops.Wanted,
    workers: int = 1,
    together: int = 1,
    fill: Fill = fill,
) -> Drained:
    """Fill the queues of a virtual host that has seen no service, and have workers drain them.

    `together`: so many events are a batch.  `fill` publishes in order, and returns when all is
    confirmed.  Raises WrongAnswers, WorkerFailed, NotTaken, TransportError, LayoutError.
    """
    ended = SystemClock().now()
    began = ended - from_seconds(mix.lasts)
    events = said(mix, began)
    await hear(connection)
    found = await layout.find_or_begin(connection, shards, FIVE_YEARS, began)
    await fill(connection, backlog(found, events, began, ended, together))
    async with AsyncExitStack() as stack:
        order = Order(url, shards, loop)
        made = [await stack.enter_async_context(running(order)) for _ in range(workers)]
        await _all_taken(made, len(events))
        reports = [await worker.report() for worker in made]
    wanted = decisions(events)
    check(await heard(connection, len(wanted)), wanted)
    return Drained(len(events), len(wanted), tuple(reports))


async def hear(connection: Connection) -> None:
    """Have all decisions kept from now on."""
    await connection.declare(
        Topology(
            common().exchanges,
            (Queue(HEARD),),
            (Binding(HEARD, DECISIONS, f"{DecisionMade.name}.#"),),
        )
    )


async def heard(connection: Connection, wanted: int) -> dict[str, Any]:
    """Take the decisions that were kept, by turn: all, and what comes a moment after them."""
    found: dict[str, Any] = {}
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    consumer = await connection.consume(HEARD, arrived.put_nowait, prefetch=PREFETCH)
    try:
        while True:
            try:
                async with asyncio.timeout(PATIENCE if len(found) < wanted else MOMENT):
                    delivery = await arrived.get()
            except TimeoutError:
                return found
            turn, told = answer(delivery.body)
            if found.setdefault(turn, told) != told:
                raise WrongAnswers(f"two different decisions of turn {turn}")
            await consumer.acknowledge(delivery.tag)
    finally:
        await consumer.close()


def check(found: dict[str, Any], wanted: dict[str, Any]) -> None:
    """Raise WrongAnswers unless these are the same."""
    for turn in sorted({*found, *wanted}):
        if found.get(turn) != wanted.get(turn):
            raise WrongAnswers(
                f"{len(found)} decisions, where {len(wanted)} were to be made; turn {turn} first:"
                f" decided was {found.get(turn)}, right is {wanted.get(turn)}"
            )


async def _all_taken(workers: Sequence[Running], events: int) -> None:
    loop = asyncio.get_running_loop()
    taken, since = 0, loop.time()
    while taken < events:
        await asyncio.gather(*(worker.moment() for worker in workers))
        now = sum(worker.taken for worker in workers)
        if now > taken:
            taken, since = now, loop.time()
        elif loop.time() - since > PATIENCE:
            raise WrongAnswers(f"of {events} events only {taken} were taken, and no more came")


def _when(marks: Sequence[Mark], events: int) -> float:
    """Return when so many were taken, between two marks by their proportion."""
    before = marks[0]
    for mark in marks:
        if mark.events >= events:
            share = (events - before.events) / max(1, mark.events - before.events)
            return before.at + share * (mark.at - before.at)
        before = mark
    return marks[-1].at
