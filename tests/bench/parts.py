"""The parts of the benchmark. README.md defines what each of them measures."""

import asyncio
import gc
import math
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import product
from statistics import median
from typing import Any, NamedTuple, TypeVar

import uvloop

from tests.bench import archive, baselines
from tests.bench.backend import (
    EVENTS_PER_TURN,
    LONG_TURN_SECONDS,
    SEATS,
    TURNS_AHEAD,
    Backend,
    Table,
    open_backend,
)
from tests.bench.harness import (
    DEFAULT_SHARDS,
    STALL_SECONDS,
    Counters,
    Service,
    open_service,
    wait_for,
)
from tests.bench.report import BenchmarkError, Figure, Result, percentile
from tests.support.rabbitmq.nodes import Node, find

LATENCY_SHARE = 1 / 3
SHARE_PER_SHARD = 1 / 256
GATEWAYS_SHARE = 1 / 10
DISTURBED = "disturbed by"
QUIET_SECONDS = 5
"""The time between the start of a storm's last turn and its first deadline."""

T = TypeVar("T")
Results = Iterator[Result | Figure]


@dataclass(frozen=True)
class Size:
    """The amount of work in a run."""

    warm_up_seconds: float = 4
    seconds: float = 10
    latency_seconds: float = 30
    backlog_turns: int = 25_000
    storm_turns: int = 5000
    workers: tuple[int, ...] = (1, 2, 4)
    shards: tuple[int, ...] = (DEFAULT_SHARDS, 64)
    gateways: int = 200
    tables: int = 4000
    archived_turns: int = 3000


class Play(NamedTuple):
    """What a period of play used, and the lateness in milliseconds of its deadlines' decisions."""

    usage: Counters
    latencies: list[float]

    def rate(self, counter: str = "events") -> float:
        return self.usage[counter] / self.usage["seconds"]

    def cpu_percent(self, party: str) -> float:
        return self.rate(f"{party}_cpu") * 100

    def cpu_per_event(self, *parties: str) -> float:
        return sum(self.usage[f"{party}_cpu"] for party in parties) / self.usage["events"] * 1e6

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

    @cached_property
    def node(self) -> Node:
        """A private broker, started on first use."""
        return self.cleanup.enter_context(Node.running(find()))

    @cached_property
    def full_load(self) -> Play:
        """Play at capacity, measured on first use."""
        return self._run(partial(self._play, name="capacity", rate=None))

    def capacity(self) -> Results:
        yield from self.full_load.describe("capacity")

    def latency(self) -> Results:
        rate = LATENCY_SHARE * self.full_load.rate()
        play = partial(self._play, name="latency", rate=rate, seconds=self.size.latency_seconds)
        service, relay = self._run(play), self._run(partial(play, workers=0))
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
        yield _ratio(
            "Decision latency p99 at a third of capacity",
            Result("service", percentile(service.latencies, 0.99), "ms"),
            Result("relay", percentile(relay.latencies, 0.99), "ms"),
            at_most=3,
        )

    def storm(self) -> Results:
        turns = self.size.storm_turns
        seconds = median(asyncio.run(baselines.publish_seconds(self.node, turns)) for _ in range(3))
        backend, usage = self._run(partial(self._storm, rate=LATENCY_SHARE * self.full_load.rate()))
        deadlines = sorted(arrival.deadline for arrival in backend.arrivals)
        latencies = [arrival.lateness_ms for arrival in backend.arrivals]
        last = max(arrival.time for arrival in backend.arrivals)
        yield Result("first to last deadline", (deadlines[-1] - deadlines[0]) * 1000, "ms")
        yield Result("first deadline to last decision", (last - deadlines[0]) * 1000, "ms")
        yield Result("latency p50", percentile(latencies, 0.5), "ms")
        for party in ("worker", "broker", "backend"):
            yield Result(f"{party} CPU", usage[f"{party}_cpu"] / turns * 1e6, "µs/turn")
        yield Result("queries for overdue turns, and probes", usage["queries"])
        yield from _work_per_turn(usage)
        yield from _disturbances("storm", usage)
        yield _ratio(
            f"Latest of {turns:,} decisions that are due in one second",
            Result("service", max(latencies), "ms"),
            Result(f"{turns:,} confirmed publishes", seconds * 1000, "ms"),
            at_most=2.5,
        )

    def throughput(self) -> Results:
        bare = asyncio.run(baselines.consume_rate(self.node, self.size.backlog_turns))
        late = self._run(self._drain)
        yield Result("after an outage", late["play_events"] / late["seconds"], "events/s")
        # A turn that starts late needs a countdown, which live traffic would not.
        usage = self._run(partial(self._drain, SEATWARDEN_MAX_CLOCK_LAG="600"))
        events = usage["play_events"]
        yield Result("backlog", events, "events")
        yield Result("worker CPU", usage["process_cpu_seconds_total"] / events * 1e6, "µs/event")
        yield Result("journal", usage["journal_bytes_total"] / events, "bytes/event")
        yield Result("commits", usage["journal_commit_seconds_count"])
        rate = events / usage["seconds"]
        measured, baseline = (
            Result("service", rate, "events/s"),
            Result("bare aio-pika consumer", bare, "messages/s"),
        )
        name = "Throughput with client batching"
        yield Figure(name, rate / bare, "at least", 1.3, measured, baseline)

    def scale(self) -> Results:
        totals = []
        for shards, workers in product(self.size.shards, self.size.workers):
            name = f"{workers} worker{'s' * (workers > 1)}, {shards} shards"
            rate = SHARE_PER_SHARD * shards * self.full_load.rate()
            label = f"scale-{workers}-{shards}"
            play = self._run(partial(self._play, name=label, rate=rate, workers=workers), shards)
            yield Result(f"{name}: load", play.rate(), "events/s")
            for party in ("worker", "broker"):
                yield Result(f"{name}: {party} CPU", play.cpu_per_event(party), "µs/event")
            yield from _disturbances(name, play.usage)
            totals.append(Result(name, play.cpu_per_event("worker", "broker"), "µs/event"))
        name = f"Worker and broker CPU per event, {totals[-1].name}"
        yield _ratio(name, totals[-1], totals[0], at_most=1.25)

    def gateways(self) -> Results:
        count, rate = self.size.gateways, GATEWAYS_SHARE * self.full_load.rate()
        one, many = (
            self._run(partial(self._play, name=f"gateways-{each}", rate=rate, gateways=each))
            for each in (1, count)
        )
        for name, play in (("1 gateway", one), (f"{count} gateways", many)):
            yield from play.describe(name)
            yield Result(f"{name}: published", play.rate("published"), "messages/s")
            yield Result(f"{name}: delivered", play.rate("delivered"), "messages/s")
            yield Result(f"{name}: countdowns received", play.rate("countdowns"), "messages/s")
        added = many.cpu_percent("broker") - one.cpu_percent("broker")
        yield Result("broker CPU added", added, "% of a core")
        measured, baseline = (
            Result(name, play.cpu_percent("worker"), "% of a core")
            for name, play in ((f"{count} gateways", many), ("1 gateway", one))
        )
        name = f"Worker CPU added by {count} gateways, % of a core"
        yield Figure(name, measured.value - baseline.value, "under", 10, measured, baseline)

    def memory(self) -> Results:
        empty, idle, acting = self._run(self._fill_seats)
        seats = SEATS * self.size.tables
        yield Result("worker without seats", empty / (1 << 20), "MiB")
        yield Result("idle seat", (idle - empty) / seats, "bytes")
        yield Result("seat in its first turn", (acting - empty) / seats, "bytes")

    def archive(self) -> Results:
        yield from archive.sizes(self.size.archived_turns)

    def _run(
        self, measure: Callable[[Service], Coroutine[Any, Any, T]], shards: int = DEFAULT_SHARDS
    ) -> T:
        """Run a measurement on a new service."""
        gc.disable()  # A collection in the backend would count as the service's latency.
        try:
            with open_service(self.node, shards, self.profiler) as service:
                return uvloop.run(measure(service))
        finally:
            gc.enable()
            gc.collect()

    async def _play(
        self,
        service: Service,
        *,
        name: str,
        rate: float | None,
        seconds: float | None = None,
        workers: int = 1,
        gateways: int = 1,
    ) -> Play:
        """Play at `rate` events per second, or else flat out. Without workers, use the relay."""
        await (service.start_workers(workers) if workers else service.start_relay())
        async with open_backend(service, gateways) as backend:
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

    async def _storm(self, service: Service, rate: float) -> tuple[Backend, Counters]:
        """Start disconnected players' turns at `rate`, so that they expire within one second."""
        turns = self.size.storm_turns
        await service.start_workers(1)
        async with open_backend(service, gateways=0) as backend:
            start = time.time()
            first_deadline = start + turns / rate + QUIET_SECONDS
            for number in range(turns):
                if (remaining := start + number / rate - time.time()) > 0:
                    await asyncio.sleep(remaining)
                if (seconds := first_deadline + number / turns - time.time()) <= 0:
                    raise BenchmarkError("the machine was too busy to start the storm's turns")
                table = Table(f"table-{number}")
                turn = backend.start_turn(table, seconds, expires=True, connected=False)
                backend.spawn(backend.await_decision(turn))
            await asyncio.sleep(first_deadline - time.time() - 0.5)
            async with service.measuring("storm", backend.counts) as usage:
                await backend.finish()
                await backend.catch_up(service)
        usage["turns"] = turns
        return backend, usage

    async def _drain(self, service: Service, **settings: str) -> Counters:
        """Fill the queues, start a worker, and return the increase of its metrics as it drains."""
        async with open_backend(service) as backend:
            while backend.turns < self.size.backlog_turns:
                for _ in range(200):
                    backend.play(may_expire=False)
                await backend.flush()
                await asyncio.sleep(0.1)
            await backend.finish()
            worker, samples = service.start_worker(**settings), []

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

    async def _fill_seats(self, service: Service) -> list[float]:
        """Return the worker's memory without seats, with idle seats, and with a turn at each."""

        async def resident_bytes() -> float:
            await backend.flush()
            await backend.catch_up(service)
            return (await asyncio.to_thread(service.metrics))["process_resident_memory_bytes"]

        async def pace(number: int, table: Table) -> None:
            if number % 50 == 0:  # A backlog would count as the seats' memory.
                await backend.flush()
                await backend.engine.query(table.id, timeout_seconds=STALL_SECONDS)

        await service.start_workers(1)
        async with open_backend(service) as backend:
            sizes, tables = [await resident_bytes()], []
            for number in range(self.size.tables):
                tables.append(backend.open_table())
                await pace(number, tables[-1])
            sizes.append(await resident_bytes())
            for number, table in enumerate(tables):
                for _ in range(SEATS):
                    backend.start_turn(table, LONG_TURN_SECONDS)
                await pace(number, table)
            return [*sizes, await resident_bytes()]


def _ratio(name: str, measured: Result, baseline: Result, *, at_most: float) -> Figure:
    return Figure(name, measured.value / baseline.value, "at most", at_most, measured, baseline)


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
        Benchmark.latency,
        Benchmark.storm,
        Benchmark.throughput,
        Benchmark.scale,
        Benchmark.gateways,
        Benchmark.memory,
        Benchmark.archive,
    )
}
