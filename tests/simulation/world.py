"""The simulated system: a broker, worker processes and a game backend.

A tick is a timer message that a worker sends through a shard's queue. A probe is an empty message
with which a standby worker checks whether it is the active consumer.
"""

import asyncio
import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, cast

from structlog.typing import FilteringBoundLogger

from actors.broker.memory import MemoryConnection
from actors.broker.topology import PROBE_TYPE, Layout
from actors.broker.transport import ConnectionLostError, Delivery, Message
from actors.embedded import LoopClock
from actors.worker.lease import Lease
from actors.worker.readiness import WorkerAbortedError
from actors.worker.ticks import TICK_TYPE
from actors.worker.worker import Worker
from tests.simulation.loop import SimLoop, SimTask, process_context
from tests.simulation.network import SimBroker, SimConnection, SimTransport
from tests.simulation.plan import REPLACEMENT, START, Plan
from tests.simulation.recorder import Recording
from tests.support.clock import SkewedClock

BACKEND = "backend"
"""The queue that receives all outputs."""
STALE_TAKEOVER = "stale-takeover (shard not checked)"
"""A known limit: a worker took a shard over with a delivery that another had long since processed.

It has left the deduplication window, so the worker takes it for a rollback of the journal.
"""
REVOKED_DELIVERY = "revoked-delivery (applied again)"
"""A worker took a shard over with an event that the broker had meanwhile given to another worker.

The broker does not notify the first worker, whose copy is not marked as redelivered. That worker
applies it like a publisher's late duplicate, which the statechart recognizes.
"""
IDLE_TIMEOUT = 300.0
"""Seconds after the last fault within which all work must be finished.

With the longest latency and the smallest prefetch, a shard processes little more than its own ticks
and takes up to 240 s. Without `MAX_BUSY_TICKS`, seed 101899 takes 440 s.
"""
CONFIRM_TIMEOUT = 3.0
"""Seconds for which the backend waits for a confirm."""


class Log:
    """A logger that fails the run on any error, and prints every entry in verbose mode."""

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
        problem = f"{self._process}: {event} {values}"
        # A first owner that fails before its first commit leaves what a power cut would leave.
        is_empty_journal = event == "shard_data_lost" and values["since"] is None
        is_stalled = event == "outputs_stalled" and self._world.can_stall_outputs(self._process)
        is_expiring = event == "shard_failed" and "leases keep expiring" in values["reason"]
        is_lagging = is_expiring and self._world.long_stream_delays[self._process] >= 2
        is_expected = is_empty_journal or is_stalled or is_lagging
        if self._world.is_over or is_expected or event == "gateway_without_heartbeats":
            return
        if event == "shard_data_lost":
            self._world.data_losses.append((values["queue"], problem))
        else:
            self._world.problems.append(problem)

    def _write(self, level: str, event: str, values: dict[str, Any]) -> None:
        if self._verbose:
            self._world.log(f"{self._process} {level}: {event} {values or ''}")


@dataclass(slots=True)
class Process:
    """One worker's process."""

    name: str
    worker: Worker
    transport: SimTransport
    clock: SkewedClock
    stop: asyncio.Event
    is_dead: bool = False
    task: SimTask | None = None

    @property
    def connections(self) -> list[SimConnection]:
        """The connections that the broker has not closed."""
        return self.transport.connections


class World:
    """The state of one simulation run."""

    def __init__(self, plan: Plan, loop: SimLoop, recording: Recording, *, verbose: bool) -> None:
        self.plan = plan
        self.problems: list[str] = []
        self.data_losses: list[tuple[str, str]] = []
        """The queue and the log line of each reported loss of data."""
        self.stale_queues: set[str] = set()
        """The queues of the shards that have had a `STALE_TAKEOVER`."""
        self.repeated_bodies: set[bytes] = set()
        """The bodies of the messages that have been a `REVOKED_DELIVERY`."""
        self.long_stream_delays: Counter[str] = Counter()
        """How often each process's streams have been delayed for longer than a lease lasts."""
        self.faults: Counter[str] = Counter()
        self.is_over = False
        self.loop = loop
        self.recording = recording
        recording.on_rollback.append(self._count_stale_takeover)
        recording.on_restore.append(self._count_revoked_deliveries)
        self._verbose = verbose
        self.rng = random.Random(f"world {plan.seed}")
        self.layout = Layout(plan.options.shards)
        self._clock = LoopClock(loop, START)
        self.broker = SimBroker(self._clock, lag=self._random(plan.lag))
        self.processes: dict[int, Process] = {}
        self._count = 0
        self._connecting: asyncio.Task[MemoryConnection] | None = None
        self._unconfirmed = len(plan.messages)
        self.tasks: set[asyncio.Task[None]] = set()

    def log(self, line: str) -> None:
        """Print a timestamped line in verbose mode."""
        if self._verbose:
            print(f"{self.loop.time():10.6f} {line}")  # noqa: T201

    def can_stall_outputs(self, name: str) -> bool:
        """Return whether a fault lets a process's tick be confirmed while an output is overdue."""
        if self.faults["leaderless-backend"]:
            return True
        # The end of a partition resumes only the connections that were open at its start. If
        # partitions overlap, the connection for outputs can therefore stay stalled alone.
        for process in self.processes.values():
            stalled = [each for each in process.connections if each.is_stalled]
            if process.name == name and 0 < len(stalled) < len(process.connections):
                return True
        # Held confirms leave together, but on two connections, so a tick's can arrive first.
        _, max_latency = self.plan.latency
        return self.loop.time() - self.broker.confirms_released_at < max_latency

    # -- Finishing a run

    async def wait_until_idle(self) -> None:
        until = self.loop.time() + IDLE_TIMEOUT
        while pending := self.pending_work():
            if self.loop.time() > until:
                self.problems.append(f"work was not finished: {pending}")
                return
            await asyncio.sleep(0.25)

    def pending_work(self) -> list[str]:
        pending = [f"{self._unconfirmed} backend messages unconfirmed"] if self._unconfirmed else []
        for shard in range(self.layout.shards):
            lease = self.owner(shard)
            if lease is None:
                pending.append(f"shard {shard} without an owner")
                continue
            waiting = [
                message
                for message in self.broker.messages(self.layout.queue(shard))
                if message.kind not in {TICK_TYPE, PROBE_TYPE}
            ]
            outbox = lease._outbox
            if waiting:
                pending.append(f"shard {shard}: {len(waiting)} messages in the queue")
            state = lease._processor.shard
            expired = state.gateways.silent | state.gateways.stopped
            running = {gateway.source for gateway in state.gateways.snapshot()} - expired
            if state.deadlines.next() or running - {REPLACEMENT}:
                pending.append(f"shard {shard}: open deadlines")
            if outbox.sent_through != outbox._last:
                pending.append(f"shard {shard}: unsent messages")
            if not lease._ticker.returned:
                pending.append(f"shard {shard}: no tick has returned")
        return pending

    def _count_stale_takeover(self, queue: str, deliveries: list[Delivery]) -> None:
        acknowledged = {message.body for message in self.broker.acknowledged[queue]}
        first = next(each for each in deliveries if each.kind != PROBE_TYPE)
        if first.body in acknowledged:
            self.faults[STALE_TAKEOVER] += 1
            self.stale_queues.add(queue)

    def _count_revoked_deliveries(self, lease: Lease) -> None:
        revoked = self.broker._revoked_tags[lease._consumer._channel]
        for delivery in lease._mailbox:
            is_processed = lease._processor.deduplicator.has_processed(delivery)
            is_event = delivery.kind not in {TICK_TYPE, PROBE_TYPE}
            if is_event and is_processed and delivery.tag in revoked and not delivery.redelivered:
                self.faults[REVOKED_DELIVERY] += 1
                self.repeated_bodies.add(delivery.body)

    def owner(self, shard: int) -> Lease | None:
        leases = self.recording.leases.get(self.layout.journal(shard), [])
        alive = {
            process.name: process for process in self.processes.values() if not process.is_dead
        }
        # A released lease stops reading its journal, so it never learns that it was replaced.
        newest = max((lease._journal.epoch or 0 for lease, _ in leases), default=0)
        candidates = [
            lease
            for lease, process in leases
            if lease._journal.epoch == newest
            and process in alive and not lease._journal.lost.done()
            and lease._context.connection in alive[process].connections
            and not lease._context.connection.lost.done()
        ]  # fmt: skip
        return candidates[0] if candidates else None

    async def stop_workers(self) -> None:
        for process in self.processes.values():
            process.stop.set()
        tasks = [process.task for process in self.processes.values() if process.task]
        _, pending = await asyncio.wait(tasks, timeout=30)
        if pending:
            self.problems.append("a worker did not shut down")

    # -- Workers

    async def start(self, index: int, after: float) -> None:
        await asyncio.sleep(after)
        previous = self.processes.get(index)
        if previous is not None and not previous.is_dead and not previous.stop.is_set():
            return  # Another fault has already restarted it.
        self._count += 1
        name = f"w{index}.{self._count}"
        transport = SimTransport(self.broker, self._latency(), name)
        clock = SkewedClock(self._clock, self.plan.clock_offsets[index])
        log = cast("FilteringBoundLogger", Log(self, name, verbose=self._verbose))
        context = process_context(name)
        worker = context.run(
            Worker, transport, self.plan.policies, clock, self.plan.options, log, name
        )
        process = Process(name, worker, transport, clock, asyncio.Event())
        self.processes[index] = process
        self.log(f"{name} starts")
        process.task = self.loop.create_task(self._run_worker(process), context=context)

    async def _run_worker(self, process: Process) -> None:
        try:
            await process.worker.run(process.stop)
        except Exception as error:  # noqa: BLE001 - reported as a failure
            # A graceful shutdown is expected to fail if the broker is unavailable.
            is_expected = process.stop.is_set() and isinstance(error, WorkerAbortedError)
            if not self.is_over and not is_expected:
                self.problems.append(f"{process.name} crashed: {error!r}")

    def _latency(self) -> Callable[[], float] | None:
        return self._random(self.plan.latency)

    def _random(self, bounds: tuple[float, float]) -> Callable[[], float] | None:
        return (lambda: self.rng.uniform(*bounds)) if bounds[1] else None

    def kill(self, process: Process) -> None:
        if process.is_dead:
            return
        self.log(f"{process.name} is killed")
        process.is_dead = True
        self.loop.freeze(process.name)
        self.loop.at_step.pop(process.name, None)
        for connection in process.connections:
            connection.sever(deliver_sent=self.rng.random() < 0.5)

    async def replace_process(self, index: int, process: Process) -> None:
        """Close a killed process's connection and start a replacement, in random order."""
        close_delay, restart_delay = (self.rng.choice((0.0, 0.2, 2.0, 9.0)) for _ in range(2))
        await asyncio.sleep(min(close_delay, restart_delay))
        if close_delay <= restart_delay:
            self.cut(process, "the peer is dead")
            await self.start(index, restart_delay - close_delay)
        else:
            await self.start(index, 0)
            await asyncio.sleep(close_delay - restart_delay)
            self.cut(process, "the peer is dead")

    def cut(self, process: Process, reason: str, only: list[SimConnection] | None = None) -> None:
        for connection in process.connections if only is None else only:
            self.broker.cut(connection, reason)

    # -- The backend

    def spawn(self, coroutine: Any) -> None:
        task: asyncio.Task[None] = self.loop.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        task.add_done_callback(self._report_error)

    def _report_error(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            self.problems.append(f"error in the simulation: {error!r}")

    async def backend(self) -> MemoryConnection:
        """Return the backend's connection, reconnecting if necessary."""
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
                async with asyncio.timeout(CONFIRM_TIMEOUT):
                    await connection.publish(message)
            except ConnectionLostError, TimeoutError:
                await asyncio.sleep(self.rng.uniform(0.05, 0.5))
            except Exception:  # noqa: BLE001 - retry after any connection failure
                await asyncio.sleep(0.5)
            else:
                self._unconfirmed -= 1
                return
