"""The parts of the benchmark. README.md defines what each of them measures."""

import asyncio
import gc
import math
import shutil
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import cached_property, partial
from statistics import median
from typing import Any, NamedTuple

import uvloop

from tests.bench import archive, baselines, commands, fleet, mixed_storm, pings, recovery, room
from tests.bench.backend import EVENTS_PER_TURN, TURNS_AHEAD, Table, open_backend
from tests.bench.command_inputs import Inputs
from tests.bench.harness import Counters, Service, open_service, wait_for
from tests.bench.peers import task_queues
from tests.bench.recovery import OpenBackend
from tests.bench.report import Arrival, BenchmarkError, Figure, Result, percentile, show_progress
from tests.support.rabbitmq.nodes import Node, find

LATENCY_SHARE = 1 / 3
DISTURBED = "disturbed by"
QUIET_SECONDS = 5
"""The time between the start of a storm's last turn and its first deadline."""

Results = Iterator[Result | Figure]


@dataclass(frozen=True)
class Size:
    """The amount of work in a run."""

    warm_up_seconds: float = 4
    seconds: float = 10
    latency_seconds: float = 30
    backlog_turns: int = 25_000
    storm_turns: int = 5000
    archived_turns: int = 3000
    room_tables: int = 1000
    room_growth: tuple[float, ...] = (0.5, 1, 1.5, 2, 2.5, 3, 3.5, 4, 5)
    """The multiples of `room_tables` to try in turn, until the worker falls behind."""
    room_seconds: float = 20
    room_turn_interval: float = room.TURN_INTERVAL
    takeover_tables: int = 240
    takeover_age_seconds: float = 300
    sockets: int = 1000
    model: fleet.Model = field(default_factory=fleet.Model)
    busy_room: recovery.Plan = field(default_factory=recovery.Plan)
    command_inputs: Inputs = field(default_factory=Inputs)


class Play(NamedTuple):
    """What a period of play used, and the lateness in milliseconds of its deadlines' decisions."""

    usage: Counters
    latencies: list[float]

    def rate(self, counter: str = "events") -> float:
        return self.usage[counter] / self.usage["seconds"]

    def cpu_percent(self, party: str) -> float:
        return self.rate(f"{party}_cpu") * 100

    def cpu_per_event(self, party: str) -> float:
        return self.usage[f"{party}_cpu"] / self.usage["events"] * 1e6

    def describe(self, name: str) -> Iterator[Result]:
        """Yield the load and its cost, from which a reader can tell whether a CPU was saturated."""
        yield Result(f"{name}: load", self.rate(), "events/s")
        for party in ("worker", "broker", "backend"):
            yield Result(f"{name}: {party} CPU", self.cpu_percent(party), "% of a core")
        yield from _disturbances(name, self.usage)


@dataclass
class Benchmark:
    """The parts, which share a broker and a measurement of capacity. Each call runs one round."""

    size: Size
    profiler: str | None
    cleanup: ExitStack
    capacities: list[float] = field(default_factory=list)

    @cached_property
    def node(self) -> Node:
        """A private broker, started on first use."""
        return self.cleanup.enter_context(Node.running(find()))

    @property
    def load(self) -> float:
        """The events per second at which latency is measured, from the median capacity."""
        if not self.capacities:
            self._play_at_capacity()
        return LATENCY_SHARE * median(self.capacities)

    def capacity(self) -> Results:
        yield from self._play_at_capacity().describe("capacity")

    def _play_at_capacity(self) -> Play:
        play = self._measure(partial(self._play, name="capacity", rate=None))
        self.capacities.append(play.rate())
        return play

    def latency(self) -> Results:
        rate = self.load
        play = partial(self._play, name="latency", rate=rate, seconds=self.size.latency_seconds)
        service, relay = self._measure(play), self._measure(partial(play, use_relay=True))
        for name, each in (("service", service), ("relay", relay)):
            yield from each.describe(name)
            yield Result(f"{name}: decisions", len(each.latencies))
            for label, fraction in (("p50", 0.5), ("p99", 0.99), ("max", 1)):
                yield Result(f"{name}: latency {label}", percentile(each.latencies, fraction), "ms")
        usage = service.usage
        for party in ("worker", "broker"):
            yield Result(f"{party} CPU", service.cpu_per_event(party), "µs/event")
        yield Result("journal", usage["journal_bytes_total"] / usage["events"], "bytes/event")
        yield from _work_per_turn(usage)
        yield Figure(
            "Latency p99 at a third of capacity ÷ the relay's",
            Result("service", percentile(service.latencies, 0.99), "ms"),
            Result("relay", percentile(relay.latencies, 0.99), "ms"),
        )

    def storm(self) -> Results:
        turns = self.size.storm_turns
        schedule = partial(_storm_deadlines, turns, self.load)
        seconds = median(asyncio.run(baselines.publish_seconds(self.node, turns)) for _ in range(3))
        arrivals, usage = self._measure(partial(self._storm, deadlines=schedule()))
        service = _worst_latency("service", arrivals)
        yield service
        yield Result("latency p50", percentile((each.lateness_ms for each in arrivals), 0.5), "ms")
        for party in ("worker", "broker", "backend"):
            yield Result(f"{party} CPU", usage[f"{party}_cpu"] / turns * 1e6, "µs/turn")
        yield Result("queries for overdue turns, and probes", usage["queries"])
        yield from _work_per_turn(usage)
        yield from _disturbances("storm", usage)
        if task_queues.are_installed():
            designs = defaultdict[str, list[Result]](list)
            for peer in task_queues.PEERS:
                show_progress(f"  comparing with {peer.name}")
                arrivals = _run(task_queues.run_storm(self.node, peer, schedule(), turns))
                designs[peer.design].append(_worst_latency(peer.name, arrivals))
            for design, results in designs.items():
                yield from results
                fastest = min(results, key=lambda result: result.value)
                yield Figure(f"Storm ÷ {design}", service, fastest)
        name = f"Storm ÷ aio-pika publishing {turns:,} confirmed messages"
        yield Figure(name, service, Result("aio-pika", seconds * 1000, "ms"))

    def mixed(self) -> Results:
        deadlines = _storm_deadlines(self.size.storm_turns, self.load)
        results, usage = self._measure(partial(mixed_storm.play, deadlines=deadlines))
        yield from results
        yield from _disturbances("mixed storm", usage)

    def room(self) -> Results:
        size = self.size
        timing = room.Timing(size.warm_up_seconds, size.room_seconds, size.room_turn_interval)
        steps = [round(size.room_tables * factor) for factor in size.room_growth]
        yield from self._measure(partial(room.play_ring_games, steps=steps, timing=timing))
        players = size.room_tables
        yield from self._measure(partial(room.play_fast_fold, players=players, timing=timing))
        turn_interval = size.room_turn_interval / room.TAKEOVER_PACE
        aging = room.Timing(size.takeover_age_seconds, size.room_seconds, turn_interval)
        tables = size.takeover_tables
        yield from self._measure(partial(room.play_through_takeovers, tables=tables, timing=aging))

    def fleet(self) -> Results:
        model = self.size.model
        with open_service(self.node, self.profiler, model.shards) as service:
            yield from _run(fleet.play(service, model))

    def recovery(self) -> Results:
        yield from self._recover("Python", recovery.open_python_backend)
        if shutil.which("npm"):
            yield from self._recover("Node.js", recovery.open_node_backend)
        else:
            show_progress("  skipping Node.js, which is not installed; run `tests/setup.sh node`")

    def _recover(self, name: str, open_backend: OpenBackend) -> list[Result]:
        """Unlike the other parts, leave the garbage collector on: its pauses can cause faults."""
        with open_service(self.node, self.profiler) as service:
            return uvloop.run(recovery.play(service, self.size.busy_room, name, open_backend))

    def pings(self) -> Results:
        yield from self._measure(
            partial(pings.measure, sockets=self.size.sockets, seconds=self.size.seconds)
        )

    def throughput(self) -> Results:
        bare = asyncio.run(baselines.consume_rate(self.node, self.size.backlog_turns))
        usage = self._measure(self._drain)
        events = usage["play_events"]
        yield Result("backlog", events, "events")
        yield Result("throughput", events / usage["seconds"], "events/s")
        yield Result("worker CPU", usage["process_cpu_seconds_total"] / events * 1e6, "µs/event")
        yield Result("journal", usage["journal_bytes_total"] / events, "bytes/event")
        yield Result("commits", usage["journal_commit_seconds_count"])
        yield Figure(
            "Time per event with client batching ÷ a bare aio-pika consumer's",
            Result("service", usage["seconds"] / events * 1e6, "µs/event"),
            Result("aio-pika", 1e6 / bare, "µs/message"),
        )

    def archive(self) -> Results:
        with open_service(self.node, self.profiler) as service:
            yield from archive.sizes(service, self.size.archived_turns)

    def commands(self) -> Results:
        new_service = partial(open_service, self.node, self.profiler)
        yield from commands.measure(new_service, self.size.command_inputs)

    def _measure[T](self, measure: Callable[[Service], Coroutine[Any, Any, T]]) -> T:
        """Run a measurement on a new service."""
        with open_service(self.node, self.profiler) as service:
            return _run(measure(service))

    async def _play(
        self,
        service: Service,
        *,
        name: str,
        rate: float | None,
        seconds: float | None = None,
        use_relay: bool = False,
    ) -> Play:
        """Play at `rate` events per second, or else flat out."""
        await (service.start_relay() if use_relay else service.start_worker())
        async with open_backend(service) as backend:
            if rate:  # A turn takes less than a second on average.
                await backend.seat_players(math.ceil(1.5 * rate / EVENTS_PER_TURN))
                await backend.catch_up(service)
            load = backend.spawn(backend.play_at(rate) if rate else backend.play_flat_out())
            await asyncio.sleep(self.size.warm_up_seconds)
            async with service.measuring(name, backend.counts) as usage:
                # However slow the machine, the period must have a rate and a latency.
                start, turns = time.time(), backend.turns + (1 if rate else 2 * TURNS_AHEAD)
                await asyncio.sleep(seconds or self.size.seconds)
                await wait_for(
                    lambda: backend.turns >= turns and backend.decided_since(start), "a decision"
                )
                end = time.time()
            load.cancel()
        due = (arrival for arrival in backend.arrivals if start <= arrival.deadline <= end)
        return Play(usage, [arrival.lateness_ms for arrival in due])

    async def _storm(
        self, service: Service, deadlines: AsyncIterator[float]
    ) -> tuple[list[Arrival], Counters]:
        """Start a disconnected player's turn as each deadline is yielded."""
        await service.start_worker()
        async with open_backend(service) as backend:
            first = math.inf
            async for deadline in deadlines:
                first, table = min(first, deadline), Table(f"table-{backend.turns}")
                seconds = deadline - time.time()
                turn = backend.start_turn(table, seconds, expires=True, connected=False)
                # A worker that fell behind and postponed a deadline must not appear punctual.
                backend.spawn(backend.await_decision(turn, due=deadline))
            await asyncio.sleep(first - time.time() - 0.5)
            async with service.measuring("storm", backend.counts) as usage:
                await backend.finish()
                await backend.catch_up(service)
        usage["turns"] = backend.turns
        return backend.arrivals, usage

    async def _drain(self, service: Service) -> Counters:
        """Fill the queues, start a worker, and return the increase of its metrics as it drains."""
        async with open_backend(service) as backend:
            while backend.turns < self.size.backlog_turns:
                for _ in range(200):
                    backend.play(may_expire=False)
                await backend.flush()
                await asyncio.sleep(0.1)
            await backend.finish()
            # A turn that starts late needs a countdown, which live traffic would not.
            worker, samples = service.launch_worker(SEATWARDEN_MAX_CLOCK_LAG="600"), []

            def is_drained() -> bool:
                samples.append(worker.metrics())
                samples[-1]["seconds"] = time.monotonic()
                return samples[-1]["play_events"] >= backend.events

            with service.profiling("throughput"):
                await wait_for(is_drained, "the worker to drain the backlog")
        # Events are counted only once they are committed, so start before the worker has a shard.
        starting = (s for s in reversed(samples) if not s["acquiring_shards"] + s["live_shards"])
        first = next(starting, samples[0])
        return Counters(float, {key: value - first[key] for key, value in samples[-1].items()})


def _run[T](measurement: Coroutine[Any, Any, T]) -> T:
    gc.disable()  # A collection in the backend would count as latency.
    try:
        return uvloop.run(measurement)
    finally:
        gc.enable()
        gc.collect()


async def _storm_deadlines(count: int, rate: float) -> AsyncIterator[float]:
    """Yield `rate` deadlines a second, which all fall within one later second."""
    start = time.time()
    first = start + count / rate + QUIET_SECONDS
    for number in range(count):
        if (remaining := start + number / rate - time.time()) > 0:
            await asyncio.sleep(remaining)
        if time.time() >= first:
            raise BenchmarkError("the machine was too busy to start the storm's turns")
        yield first + number / count


def _worst_latency(name: str, arrivals: list[Arrival]) -> Result:
    return Result(f"{name}: worst latency", max(each.lateness_ms for each in arrivals), "ms")


def _work_per_turn(usage: Counters) -> Iterator[Result]:
    for name, counter in (
        ("messages published", "published"),
        ("messages delivered", "delivered"),
        ("commits", "journal_commit_seconds_count"),
    ):
        yield Result(name, usage[counter] / usage["turns"], "per turn")


def _disturbances(name: str, usage: Counters) -> Iterator[Result]:
    """Yield what should not have happened, and makes the other results less meaningful."""
    for counter in ("outages", "leases_lost", "gateway_expiries", "redeliveries"):
        if count := usage[f"{counter}_total"]:
            yield Result(f"{name}: {DISTURBED} {counter.replace('_', ' ')}", count)


PARTS = {
    part.__name__: part
    for part in (
        Benchmark.capacity,
        Benchmark.storm,
        Benchmark.mixed,
        Benchmark.latency,
        Benchmark.throughput,
        Benchmark.room,
        Benchmark.fleet,
        Benchmark.recovery,
        Benchmark.pings,
        Benchmark.archive,
        Benchmark.commands,
    )
}
