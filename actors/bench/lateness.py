"""How late decisions are: from when one was due until the broker had confirmed it."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from time import perf_counter

from actors.bench import feeding
from actors.bench.backlog import NotTaken
from actors.bench.draining import PATIENCE, WrongAnswers, heard
from actors.bench.feeding import READY_AFTER, Fed, feed
from actors.bench.mix import Mix, Storm, decisions
from actors.bench.process import Order, running
from actors.broker.clock import SystemClock
from actors.broker.transport import Connection, Message, Published, Queue, Topology
from actors.cli import loops
from statecharts.base.time import from_seconds

Feed = Callable[[feeding.Order], Awaitable[Fed]]

FLOOR = "seatwarden-bench.floor"
ROUND_TRIPS = 300
CARRIED_SECONDS = 8.0
PROBED = 20
"""Of so many equal parts one is prepared first, to see how long all will take."""
LOADS = (0.25, 0.5, 0.8)
"""Shares of what a worker carries (`carried`)."""


def at_rate(rate: float, seconds: float, turn_seconds: float = 3.0) -> Mix:
    """Return a mix of about so many events a second, with many decisions, all of short turns."""
    shares = Mix(1, 1, decided=0.1)
    return Mix(
        max(1, round(rate * seconds / shares.events)), seconds,
        turn_seconds=turn_seconds, decided=shares.decided, with_grace=False, table_seconds=6,
    )  # fmt: skip


@dataclass(frozen=True, slots=True)
class Late:
    """What was seen under one load."""

    fed: Fed
    late_ms: tuple[float, ...]
    """Of each decision."""
    interruptions: int
    """So often, in all shards, was no time seen to pass for 3 s: the machine was overloaded."""
    undecided: int
    """So many turns were closed before, as interruptions gave them more time."""

    def percentile(self, share: float) -> float:
        """Return the lateness that so many of all decisions do not exceed, in milliseconds."""
        return percentile(self.late_ms, share)


async def lateness(
    connection: Connection,
    url: str,
    *,
    shards: int,
    loop: loops.Wanted,
    mix: Mix | Storm,
    feed: Feed = feed,
) -> Late:
    """Have a mix or a storm said to a worker, and look how late it decides.

    Exactly the turns that should be decided must be, unless there were interruptions.  `feed` has
    it said by a process of its own.  Raises WrongAnswers, WorkerFailed, NotTaken.
    """
    async with running(Order(url, shards, loop)) as worker:
        await worker.ready()
        began = SystemClock().now() + from_seconds(READY_AFTER + _preparing(mix))
        order = feeding.Order(url, began, mix)
        events = order.events
        wanted = decisions(events)
        fed = await feed(order)
        clock = asyncio.get_running_loop()
        until = clock.time() + PATIENCE
        while worker.taken < fed.events and clock.time() < until:
            await worker.moment()
        found = await heard(connection, len(wanted))
        report = await worker.report()
    interrupted = report.interruptions
    strange = found.keys() - wanted.keys()
    if strange or (len(found) < len(wanted) and not interrupted):
        raise WrongAnswers(
            f"{len(found)} turns were decided, where {len(wanted)} should be, after"
            f" {fed.events} events: {report.counts}; the feeder was late by"
            f" {max(fed.late_ms):,.0f} ms at the most"
        )
    return Late(fed, report.late_ms, interrupted, len(wanted) - len(found))


async def carried(
    connection: Connection,
    url: str,
    *,
    shards: int,
    loop: loops.Wanted,
    rate: float,
    feed: Feed = feed,
) -> float:
    """Return how many events a second a worker takes while they are said, if `rate` are.

    That is less than it drains where broker, worker and who feeds share the processors, and what a
    load is a share of.  Raises WrongAnswers unless all are taken at last; WorkerFailed, NotTaken.
    """
    mix = at_rate(rate, CARRIED_SECONDS)
    async with running(Order(url, shards, loop)) as worker:
        await worker.ready()
        clock = asyncio.get_running_loop()
        lead = READY_AFTER + _preparing(mix)
        began = clock.time() + lead
        order = feeding.Order(url, SystemClock().now() + from_seconds(lead), mix)
        said = asyncio.ensure_future(feed(order))
        await asyncio.sleep(began + mix.turn_seconds - clock.time())
        before, since = worker.taken, clock.time()
        await asyncio.sleep(began + mix.seconds - clock.time())
        found = (worker.taken - before) / (clock.time() - since)
        fed, until = await said, clock.time() + PATIENCE
        while worker.taken < fed.events:
            if clock.time() > until:
                raise WrongAnswers(f"of {fed.events} events only {worker.taken} were taken")
            await worker.moment()
        await worker.report()
    await heard(connection, 0)
    return min(rate, found)


def _preparing(mix: Mix | Storm) -> float:
    """Return about how many seconds it takes us, and then the feeder, to know what is to be said.

    Who were not ready when the first event is due would say all that is overdue at once, and
    measure that.
    """
    part = 1 / PROBED
    if isinstance(mix, Mix):
        probe: Mix | Storm = replace(
            mix, turns=max(1, mix.turns // PROBED), seconds=mix.seconds * part
        )
    else:
        probe = replace(mix, tables=max(1, mix.tables // PROBED))
    began = perf_counter()
    decisions(feeding.Order("", SystemClock().now(), probe).events)
    return 2 * PROBED * (perf_counter() - began)


async def round_trips(connection: Connection, many: int = ROUND_TRIPS) -> list[float]:
    """Return what a confirm takes of a quorum queue when nothing else is asked of it, in ms."""
    await connection.declare(Topology(queues=(Queue(FLOOR),)))
    message, taken = Message("", FLOOR, b"x" * 300), list[float]()
    for _ in range(many):
        began = perf_counter()
        if await connection.publish(message) is not Published.CONFIRMED:
            raise NotTaken(f"the queue {FLOOR} takes no messages")
        taken.append((perf_counter() - began) * 1000)
    return taken


def percentile(values: Iterable[float], share: float) -> float:
    """Return the smallest of the values that so large a share of them does not exceed.

    >>> percentile([4, 1, 3, 2], 0.5), percentile([4, 1, 3, 2], 0.99)
    (2, 4)
    """
    ordered: Sequence[float] = sorted(values)
    return ordered[max(0, -int(-share * len(ordered) // 1) - 1)]
