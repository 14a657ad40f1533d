"""Overloading one worker, a process of the real command, and looking at it from outside."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any
from urllib.request import urlopen

from actors.bench.backlog import NotTaken
from actors.bench.draining import HEARD, WrongAnswers, hear
from actors.bench.feeding import READY_AFTER
from actors.bench.mix import Mix, Said, decisions
from actors.broker.clock import SystemClock
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS, FIVE_YEARS, Layout
from actors.broker.transport import Connection, Delivery, Message, Published
from actors.worker import layout
from statecharts.base.time import SECOND, from_rfc3339, from_seconds
from tests.bench.memory import resident_of
from tests.bench.overload.said import Kind, Order, Phase, played
from tests.bench.overload.saying import SHARDS, Account, Running, saying
from tests.bench.overload.watching import Decided, Look, Seen, Verdicts, judge
from tests.bench.rates import virtual_host
from tests.support.rabbitmq.nodes import Node
from tests.support.rabbitmq.ports import LOCALHOST, free_ports
from tests.support.service import Service

BEFORE, OVER, AFTER = 0.5, 1.5, 0.5
"""Shares of the highest rate, one phase after another."""
LOOK_EVERY = 1.0
PATIENCE = 30.0
"""Seconds in which nothing changes, after which no more is waited for."""
LONGEST = 900.0
"""Seconds for which there are watched turns."""
WATCHED = Mix(1, LONGEST, turn_seconds=10, decided=1, with_grace=False)
VERDICTS = ("applied", "ignored", "refused", "known")
"""What is delivered again is known, if its verdict was committed when a connection was lost."""
TAKEN = "seatwarden_events_total{"

See = Callable[[], Awaitable[Look]]


@dataclass(frozen=True, slots=True)
class Size:
    """How much is measured, in seconds."""

    over: Mapping[Kind, float]
    """How long the overload lasts, for each kind of flood."""
    before: float
    recovery: float
    """If the backlog is not gone by then, nothing more is said until it is."""
    every: float = 15.0
    """Of a row of the table."""
    watched_per_s: float = 25.0


@dataclass(frozen=True, slots=True)
class Run:
    """One overload."""

    seen: Seen
    said: int
    """Events."""
    verdicts: Verdicts
    counts: Mapping[str, Any]
    """What the worker itself has counted."""
    log_bytes: int
    over: tuple[float, float]
    """When it began and ended, by the loop's clock."""
    recovered: float | None
    """Seconds from its end until nothing waited; None if that was not while anything was said."""
    drained: float
    """The same, whatever was said."""

    @property
    def lost(self) -> int:
        """Events without a verdict of the worker."""
        judged: int = sum(self.counts.get(one, 0) for one in VERDICTS)
        return max(0, self.said - judged)

    @property
    def resident(self) -> tuple[int, int, int]:
        """The worker's memory when the overload began, at the worst, and at the end."""
        looks = self.seen.looks
        first = next(look for look in looks if look.at >= self.over[0])
        return first.resident, max(look.resident for look in looks), looks[-1].resident

    @property
    def said_per_s(self) -> float:
        """Events per second, while it lasted."""
        began, ended = self.over
        looks = self.seen.looks
        last = next(look for look in looks if look.at >= ended)
        # On a busy machine the first look may come after the beginning.
        since, before = next(
            ((look.at, sum(look.said)) for look in reversed(looks) if look.at <= began), (began, 0)
        )
        return (sum(last.said) - before) / (last.at - since)

    def check(self) -> None:
        """Raise WrongAnswers if an event was lost, or a turn decided wrongly, twice, or never.

        An interruption may give turns more time: so much that they are closed before.
        """
        verdicts, interrupted = self.verdicts, self.counts.get("interruptions", 0)
        is_wrong = verdicts.doubled or (not interrupted and (verdicts.missing or verdicts.other))
        if self.lost or is_wrong:
            raise WrongAnswers(
                f"of {self.said} events {self.lost} were lost; {verdicts};"
                f" the worker has counted {dict(self.counts)}"
            )


async def overload(node: Node, size: Size, kind: Kind, highest: float) -> Run:
    """Overload a worker that takes so many events per second at the most; see `Run.check`."""
    loop = asyncio.get_running_loop()
    (port,) = free_ports(1)
    health = f"{LOCALHOST}:{port}"
    async with virtual_host(node) as (connection, url), _worker(url, health) as service:
        await service.wait_for("ready")
        where = await layout.find_or_begin(connection, SHARDS, FIVE_YEARS, 0)
        await hear(connection)
        phases = (
            Phase(size.before, BEFORE * highest),
            Phase(size.over[kind], OVER * highest),
            Phase(0, AFTER * highest),
        )
        mix = replace(WATCHED, turns=round(LONGEST * size.watched_per_s))
        order = Order(
            url, SystemClock().now() + from_seconds(READY_AFTER), kind, phases, mix
        )  # fmt: skip
        began = loop.time() + READY_AFTER
        over = began + size.before, began + size.before + size.over[kind]
        seen = Seen()
        async with _playing(connection, seen) as answers, saying(order) as said:
            see = partial(_see, connection, where, service, health, said, seen)
            await asyncio.sleep(READY_AFTER)
            while (await see()).at < over[1]:
                pass
            recovered: float | None = None
            while recovered is None and seen.looks[-1].at < over[1] + size.recovery:
                look = await see()
                recovered = look.at - over[1] if look.is_clear else None
            account = await _meanwhile(said.end(), see)
            drained = await _drained(see, over[1], seen)
            watched = sorted((*account.watched, *answers))
            wanted = await asyncio.to_thread(decisions, watched)
            await _all_decided(seen, len(wanted), see)
            await _drained(see, over[1], seen)
        await service.stop()
        return Run(
            seen, sum(account.said) + len(answers), judge(seen.decided, wanted),
            service.log_lines()[-1], service.log.stat().st_size, over, recovered,
            drained if recovered is None else recovered,
        )  # fmt: skip


@asynccontextmanager
async def _playing(connection: Connection, seen: Seen) -> AsyncIterator[list[Said]]:
    """Be the engine of the watched turns: it plays a decision when it comes, and says so."""
    loop, clock = asyncio.get_running_loop(), SystemClock()
    arrived, answers = asyncio.Queue[Delivery](), list[Said]()

    def heard(delivery: Delivery) -> None:
        now = clock.now()
        told = json.loads(delivery.body)
        late, made = (now - from_rfc3339(told["time"])) / SECOND, told["data"]["late_ms"] / 1000
        seen.decided.append(Decided(loop.time(), late, made, delivery.body))
        arrived.put_nowait(delivery)

    consumer = await connection.consume(HEARD, heard, prefetch=1000)

    async def play() -> None:
        while True:
            delivery = await arrived.get()
            answers.append(one := played(delivery.body, clock.now()))
            message = Message(EVENTS, routing_key(one.table_id), one.body)
            if await connection.publish(message) is not Published.CONFIRMED:
                raise NotTaken("the broker does not take what the engine says")
            await consumer.acknowledge(delivery.tag)

    playing = asyncio.create_task(play())
    try:
        yield answers
        if playing.done():
            playing.result()
    finally:
        playing.cancel()
        await consumer.close()


async def _see(
    connection: Connection, where: Layout, service: Service, health: str, said: Running, seen: Seen
) -> Look:
    """Look, a moment after the last time; raises what `Running.check` does."""
    loop = asyncio.get_running_loop()
    if seen.looks:
        await asyncio.sleep(max(0.0, seen.looks[-1].at + LOOK_EVERY - loop.time()))
    said.check()
    counts = tuple(said.said)  # before the queues: what waits was said
    waiting = [await connection.survey(where.queue(shard)) for shard in range(where.shards)]
    found = tuple(one.messages if one else 0 for one in waiting)
    taken = await asyncio.to_thread(_taken, health)
    look = Look(loop.time(), counts, found, taken, resident_of(service.pid))
    seen.looks.append(look)
    return look


def _taken(health: str) -> int:
    """Return how many events a worker has taken, by its page for Prometheus."""
    with urlopen(f"http://{health}/metrics", timeout=PATIENCE) as page:
        lines = page.read().decode().splitlines()
    return sum(int(float(line.split()[-1])) for line in lines if line.startswith(TAKEN))


def _worker(url: str, health: str) -> Service:
    return Service(url, env={"SEATWARDEN_HEALTH": health})


async def _meanwhile(doing: Awaitable[Account], see: See) -> Account:
    """Go on looking until something is done."""
    task = asyncio.ensure_future(doing)
    while not task.done():
        await see()
    return await task


async def _drained(see: See, ended: float, seen: Seen) -> float:
    """Wait until nothing waits any more; returns the seconds since the overload's end."""
    least, since = sum(seen.looks[-1].waiting), seen.looks[-1].at
    while not (look := await see()).is_clear:
        if sum(look.waiting) < least:
            least, since = sum(look.waiting), look.at
        elif look.at - since > PATIENCE:
            raise WrongAnswers(f"{least} events wait, and none has been taken for {PATIENCE:g} s")
    return look.at - ended


async def _all_decided(seen: Seen, wanted: int, see: See) -> None:
    """Wait for the decisions, and for a moment after them."""
    known, since = len(seen.decided), seen.looks[-1].at
    while (look := await see()).at - since < (2 if known >= wanted else PATIENCE):
        if len(seen.decided) > known:
            known, since = len(seen.decided), look.at
