"""A scale model of a room that needs several workers, through deploys and failures.

The workers, clients and broker are real, and the tables play at their real pace. But there are
`SCALE` times fewer tables, and each worker's capacity and batches are that much smaller.
"""

import asyncio
import math
import sys
import time
from collections.abc import Callable, Coroutine, Iterator
from itertools import cycle
from typing import Any, NamedTuple
from unittest import mock
from uuid import uuid4

from actors.broker.topology import Layout
from tests.bench.harness import Counters, Service, Worker, wait_for
from tests.bench.report import BenchmarkError, Result, show_progress
from tests.bench.room import TURN_INTERVAL, Room, Timing, open_room
from tests.support.shards import shard_of

SCALE = 40
EVENTS_PER_SECOND = 3800 * 0.51 / SCALE
"""A worker's capacity, if it can handle 3,800 tables on a core of its own."""
BATCH_EVENTS = 256 // SCALE
TABLES_OPENED_PER_SECOND = 12
NORMAL_BACKLOG = 8
"""The most waiting messages per shard, on average, in a room that has caught up."""
RECOVERY_SECONDS = 240
METRICS = ("shards", "backlog_messages", "restore_seconds_count")


class Model(NamedTuple):
    """The room at its full size."""

    tables: int = 10_000
    workers: int = 6
    shards: int = 16
    calm_seconds: float = 10
    """How long a room must stay normal, or a new worker ready (`minReadySeconds` on Kubernetes)."""


class Fleet:
    """The workers, and what can happen to them."""

    def __init__(self, service: Service, model: Model) -> None:
        self._service = service
        self._model = model
        self._workers: list[Worker] = []
        self._restores: dict[int, float] = {}
        """The last count of restores of each worker that has run, by process id."""
        self._scraping = asyncio.Lock()
        """Keeps a worker from being ended while its metrics are read."""

    async def deploy(self) -> None:
        """Replace each worker in turn, in the order of the shipped Kubernetes rollout."""
        for old in list(self._workers):
            await self._add_ready_worker()
            await asyncio.sleep(self._model.calm_seconds)
            async with self._scraping:
                self._workers.remove(old)
                old.process.terminate()

    async def crash(self) -> None:
        """Kill the worker with the most shards, and start another a little later."""
        counts = [_count_owned(metrics) for metrics in await self._scrape()]
        async with self._scraping:
            busiest = self._workers.pop(counts.index(max(counts)))
            busiest.process.kill()
        await asyncio.sleep(self._model.calm_seconds)
        await self._add_ready_worker()

    async def restart_broker(self) -> None:
        await asyncio.to_thread(self._service.node.restart)

    async def replace_all(self) -> None:
        async with self._scraping:
            for worker in self._workers:
                worker.process.kill()
            self._workers = [self._launch() for _ in range(self._model.workers)]

    async def measure(
        self, name: str, room: Room, disturb: Callable[[], Coroutine[Any, Any, None]]
    ) -> list[Result]:
        """Disturb the room, and watch it until it is normal again."""
        show_progress(f"  {name}")
        restores = sum(self._restores.values())
        fallbacks = room.fallbacks
        earlier = len(room.arrivals)
        excess = 0
        async with asyncio.TaskGroup() as tasks:
            disturbance = tasks.create_task(disturb())
            while not disturbance.done():
                excess = max(excess, self._count_excess(await self._scrape()))
                await asyncio.wait([disturbance], timeout=1)
        seconds, later_excess = await self.wait_until_normal()
        latencies = [arrival.lateness_ms for arrival in room.arrivals[earlier:]]
        return [
            Result(f"{name}: normal after", seconds, "s"),
            Result(f"{name}: most shards above a worker's share", max(excess, later_excess)),
            Result(f"{name}: restores", sum(self._restores.values()) - restores),
            Result(f"{name}: timeouts", len(latencies)),
            Result(f"{name}: fallbacks", room.fallbacks - fallbacks),
            Result(f"{name}: worst latency", max(latencies, default=0), "ms"),
        ]

    async def wait_until_normal(self) -> tuple[float, int]:
        """Return the seconds that it took, and the most shards above a worker's share meanwhile."""
        start = time.monotonic()
        normal_since = start
        excess = 0
        while time.monotonic() < normal_since + self._model.calm_seconds:
            if normal_since > start + RECOVERY_SECONDS:
                raise BenchmarkError(f"the room was not normal after {RECOVERY_SECONDS} s")
            metrics = await self._scrape()
            excess = max(excess, self._count_excess(metrics))
            await asyncio.sleep(1)
            if not self._is_normal(metrics):
                normal_since = time.monotonic()
        return normal_since - start, excess

    def _is_normal(self, metrics: list[Counters]) -> bool:
        live = [each["live_shards"] for each in metrics]
        is_balanced = sum(live) == self._model.shards and max(live) - min(live) <= 1
        backlog = sum(each["backlog_messages"] for each in metrics)
        return is_balanced and backlog <= NORMAL_BACKLOG * self._model.shards

    def _count_excess(self, metrics: list[Counters]) -> int:
        share = math.ceil(self._model.shards / self._model.workers)
        return max(_count_owned(each) for each in metrics) - share

    async def _scrape(self) -> list[Counters]:
        scraped = []
        async with self._scraping:
            for worker in self._workers:
                metrics = await asyncio.to_thread(worker.metrics, *METRICS)
                self._restores[worker.process.pid] = metrics["restore_seconds_count"]
                scraped.append(metrics)
        return scraped

    async def _add_ready_worker(self) -> None:
        worker = self._launch()
        await wait_for(lambda: worker.metrics("ready")["ready"] == 1, "a new worker to be ready")
        self._workers.append(worker)

    def _launch(self) -> Worker:
        program = sys.executable, "-m", "tests.bench.scaled_worker", str(EVENTS_PER_SECOND)
        return self._service.launch_worker(program, SEATWARDEN_COMMIT_BATCH_SIZE=str(BATCH_EVENTS))


async def play(service: Service, model: Model) -> list[Result]:
    """Play through each disturbance in turn. The service must have the model's shards."""
    title = f"scale model (1 to {SCALE}) of {model.workers} workers, {model.shards} shards and"
    results = [Result(title, model.tables, "tables")]
    fleet = Fleet(service, model)
    await fleet.replace_all()
    await fleet.wait_until_normal()
    table_ids = _spread_table_ids(Layout(model.shards))
    with mock.patch("seatwarden_client._publisher.MAX_BATCH_EVENTS", BATCH_EVENTS):
        async with open_room(service, Timing(0, 0, TURN_INTERVAL)) as room:
            await room.grow(
                model.tables // SCALE,
                lambda: room.play_ring_game(next(table_ids)),
                TABLES_OPENED_PER_SECOND,
            )
            await fleet.wait_until_normal()
            results += await fleet.measure("rolling deploy", room, fleet.deploy)
            results += await fleet.measure("crash", room, fleet.crash)
            results += await fleet.measure("broker restart", room, fleet.restart_broker)
            results += await fleet.measure("all workers replaced", room, fleet.replace_all)
    return results


def _count_owned(metrics: Counters) -> int:
    return int(metrics["live_shards"] + metrics["acquiring_shards"] + metrics["stalled_shards"])


def _spread_table_ids(layout: Layout) -> Iterator[str]:
    """Yield an id for each shard in turn. So few random ones would load the shards unevenly."""
    for shard in cycle(range(layout.shards)):
        table_id = uuid4().hex
        while shard_of(layout, table_id) != shard:
            table_id = uuid4().hex
        yield table_id
