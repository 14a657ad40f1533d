"""Everything there is in one run: a broker, workers in processes of their own, and a backend."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, cast

from structlog.typing import FilteringBoundLogger

from actors.broker.memory import MemoryConnection
from actors.broker.topology import Layout
from actors.broker.transport import ConnectionLostError, Message
from actors.shard.spans import Commit
from actors.shard.spans import SpanFactory as Making
from actors.worker.lease import Lease
from actors.worker.ticks import PROBE_TYPE, TICK_TYPE
from actors.worker.worker import Worker, WorkerAbortedError
from tests.simulation.loop import LoopClock, SimLoop, SimTask, context_of
from tests.simulation.network import SimBroker, SimConnection, SimTransport
from tests.simulation.plan import START, Plan
from tests.simulation.recorder import Traces

BACKEND = "backend"
"""The queue that receives all outputs."""
PATIENCE = 150.0
"""Seconds after the last fault within which everything must have come to rest."""
REPEAT_AFTER = 3.0
"""Seconds for which the backend waits for a confirm."""


class Log:
    """Keeps what is an error, and prints everything if asked to."""

    def __init__(self, world: World, process: str, *, verbose: bool) -> None:
        self._world = world
        self._process = process
        self._verbose = verbose

    def bind(self, **_: Any) -> Log:
        return self

    def debug(self, event: str, **values: Any) -> None:
        self._write("debug", event, values)

    def info(self, event: str, **values: Any) -> None:
        self._write("info", event, values)

    def warning(self, event: str, **values: Any) -> None:
        self._write("warning", event, values)

    def error(self, event: str, **values: Any) -> None:
        self._write("ERROR", event, values)
        told = f"{self._process}: {event} {values}"
        if not self._world.is_over:
            self._world.problems.append(told)

    def _write(self, level: str, event: str, values: dict[str, Any]) -> None:
        if self._verbose:
            self._world.say(f"{self._process} {level}: {event} {values or ''}")


class Exporting:
    """Makes all spans that a worker tells, and notes what cannot be."""

    def __init__(self, world: World) -> None:
        self._world = world

    def committed(self, spans: Sequence[Making], commit: Commit) -> None:
        problems = self._world.problems
        try:
            for span in [making() for making in spans]:
                if not (span.start <= span.end and commit.start <= commit.end and span.parent):
                    problems.append(f"a span that cannot be: {span}")
        except Exception as error:  # noqa: BLE001 - whatever it is, it is of interest
            problems.append(f"a span is not made: {error!r}")


@dataclass(slots=True)
class Process:
    """One worker's process."""

    name: str
    worker: Worker
    transport: SimTransport
    stop: asyncio.Event
    is_dead: bool = False
    task: SimTask | None = None

    @property
    def connection(self) -> SimConnection | None:
        """The connection that it has, or had last."""
        return self.transport.connection


class World:
    """Everything there is in one run."""

    def __init__(self, plan: Plan, loop: SimLoop, traces: Traces, *, verbose: bool) -> None:
        self.plan = plan
        self.problems: list[str] = []
        self.faults: Counter[str] = Counter()
        self.is_over = False
        self.loop = loop
        self.traces = traces
        self._verbose = verbose
        self.chance = random.Random(f"world {plan.seed}")
        self.layout = Layout(1, plan.options.shards)
        self._clock = LoopClock(loop, START)
        self.broker = SimBroker(
            self._clock, timestamps=plan.options.trust_broker_timestamps, lag=self._random(plan.lag)
        )
        if plan.apart:
            self.broker.node = lambda: self.chance.choice((0, 0, -plan.apart))
        self.processes: dict[int, Process] = {}
        self._count = 0
        self._connecting: asyncio.Task[MemoryConnection] | None = None
        self._unconfirmed = len(plan.words)
        self.busy: set[asyncio.Task[None]] = set()

    def say(self, what: str) -> None:
        """Print a line with the time."""
        if self._verbose:
            print(f"{self.loop.time():10.6f} {what}")  # noqa: T201

    # -- Coming to rest

    async def rest(self) -> None:
        until = self.loop.time() + PATIENCE
        while left := self.unrest():
            if self.loop.time() > until:
                self.problems.append(f"never comes to rest: {left}")
                return
            await asyncio.sleep(0.25)

    def unrest(self) -> list[str]:
        left = [f"{self._unconfirmed} words unconfirmed"] if self._unconfirmed else []
        for shard in range(self.layout.shards):
            lease = self.owner(shard)
            if lease is None:
                left.append(f"shard {shard} without an owner")
                continue
            waiting = [
                message
                for message in self.broker.messages(self.layout.queue(shard))
                if message.kind not in {TICK_TYPE, PROBE_TYPE}
            ]
            outbox = lease._outbox
            if waiting:
                left.append(f"shard {shard}: {len(waiting)} messages in the queue")
            if lease._processor.shard.deadlines.next():
                left.append(f"shard {shard}: open deadlines")
            if outbox.sent_through != outbox._last:
                left.append(f"shard {shard}: unsent messages")
            if not lease._ticker.has_returned:
                left.append(f"shard {shard}: no tick has returned")
        return left

    def owner(self, shard: int) -> Lease | None:
        leases = self.traces.leases.get(self.layout.journal(shard), [])
        alive = {one.name: one for one in self.processes.values() if not one.is_dead}
        found = [
            (lease._journal.epoch or 0, lease)
            for lease, process in leases
            if process in alive and not lease._journal.lost.done()
            and lease._context.connection is alive[process].connection
            and not lease._context.connection.lost.done()
        ]  # fmt: skip
        return max(found, key=lambda one: one[0])[1] if found else None

    async def end_in_order(self) -> None:
        for process in self.processes.values():
            process.stop.set()
        tasks = [one.task for one in self.processes.values() if one.task]
        _, pending = await asyncio.wait(tasks, timeout=30)
        if pending:
            self.problems.append("a worker does not stop when told to")

    # -- Workers

    async def start(self, slot: int, after: float) -> None:
        await asyncio.sleep(after)
        before = self.processes.get(slot)
        if before is not None and not before.is_dead and not before.stop.is_set():
            return  # another fault has had it started already
        self._count += 1
        name = f"w{slot}.{self._count}"
        transport = SimTransport(self.broker, self._latency(), name)
        clock = LoopClock(self.loop, START, self.plan.ahead[slot])
        log = cast("FilteringBoundLogger", Log(self, name, verbose=self._verbose))
        context = context_of(name)
        worker = context.run(
            partial(Worker, exporter=Exporting(self)), transport, self.plan.policies, clock,
            self.plan.options, log, name,
        )  # fmt: skip
        process = Process(name, worker, transport, asyncio.Event())
        self.processes[slot] = process
        self.say(f"{name} starts")
        process.task = self.loop.create_task(self._work(process), context=context)

    async def _work(self, process: Process) -> None:
        try:
            await process.worker.run(process.stop)
        except Exception as error:  # noqa: BLE001 - whatever ends a worker is of interest
            # Who is told to stop while his broker goes away says that he has not handed over.
            is_left = process.stop.is_set() and isinstance(error, WorkerAbortedError)
            if not self.is_over and not is_left:
                self.problems.append(f"{process.name} has ended: {error!r}")

    def _latency(self) -> Callable[[], float] | None:
        return self._random(self.plan.latency)

    def _random(self, bounds: tuple[float, float]) -> Callable[[], float] | None:
        return (lambda: self.chance.uniform(*bounds)) if bounds[1] else None

    def kill(self, process: Process) -> None:
        if process.is_dead:
            return
        self.say(f"{process.name} is killed")
        process.is_dead = True
        self.loop.freeze(process.name)
        self.loop.at_step.pop(process.name, None)
        if process.connection is not None:
            process.connection.sever(deliver_sent=self.chance.random() < 0.5)

    async def bury(self, slot: int, process: Process) -> None:
        """Have the broker notice that a process is gone, and start another."""
        noticed, replaced = (self.chance.choice((0.0, 0.2, 2.0, 9.0)) for _ in range(2))
        await asyncio.sleep(min(noticed, replaced))
        if noticed <= replaced:
            self.cut(process, "the broker noticed that it is gone")
            await self.start(slot, replaced - noticed)
        else:
            await self.start(slot, 0)
            await asyncio.sleep(noticed - replaced)
            self.cut(process, "the broker noticed that it is gone")

    def cut(self, process: Process, reason: str, connection: SimConnection | None = None) -> None:
        connection = connection or process.connection
        if connection is not None:
            self.broker.cut(connection, reason)

    # -- The backend

    def later(self, coroutine: Any) -> None:
        task: asyncio.Task[None] = self.loop.create_task(coroutine)
        self.busy.add(task)
        task.add_done_callback(self.busy.discard)
        task.add_done_callback(self._raise)

    def _raise(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            self.problems.append(f"the simulation itself: {error!r}")

    async def backend(self) -> MemoryConnection:
        """Return the backend's connection, a new one if it is lost."""
        if self._connecting is not None and self._connecting.done():
            connecting = self._connecting
            if connecting.exception() or connecting.result().lost.done():
                self._connecting = None
        if self._connecting is None:
            transport = SimTransport(self.broker, self._latency(), "")
            self._connecting = self.loop.create_task(transport.connect())
        return await asyncio.shield(self._connecting)

    async def publish(self, at: float, message: Message) -> None:
        """Publish until it is confirmed."""
        await asyncio.sleep(at - self.loop.time())
        while True:
            try:
                connection = await self.backend()
                async with asyncio.timeout(REPEAT_AFTER):
                    await connection.publish(message)
            except (ConnectionLostError, TimeoutError):
                await asyncio.sleep(self.chance.uniform(0.05, 0.5))
            except Exception:  # noqa: BLE001 - it cannot connect
                await asyncio.sleep(0.5)
            else:
                self._unconfirmed -= 1
                return
