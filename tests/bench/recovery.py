"""A room that nearly fills the machine, through short stalls and a restart of the broker.

It is judged from the backend. The workers can look healthy while every turn falls back.
"""

import asyncio
import json
import signal
import subprocess
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path
from statistics import median
from typing import NamedTuple, Protocol

from seatwarden_client import OutputEvent
from tests.bench.harness import Service, Worker, install_node_program, wait_for
from tests.bench.report import BenchmarkError, Result, show_progress
from tests.bench.room import TURN_INTERVAL, Room, Timing, open_room

WORKERS = 2
STALL_SECONDS = 3
TARGET_IDLE = 0.14
"""The room grows until the machine is at most this idle, which leaves it at 10 to 15%."""
FRESH_SECONDS = 1
RECOVERY_SECONDS = 240


class Plan(NamedTuple):
    """How the room is loaded and watched."""

    turn_interval: float = TURN_INTERVAL
    most_tables: int = 5000
    sample_seconds: float = 8
    """The period over which the machine's idle time is measured."""
    calm_seconds: float = 10
    """How long the outputs must stay fresh."""


class Status(NamedTuple):
    """What a backend's engine has seen."""

    timeouts: int
    fallbacks: int
    overdue: int
    """The turns that are still open although they would normally have been decided."""
    output_age: float | None
    """The median age in seconds of the outputs since the last status, if there were any."""


class Backend(Protocol):
    """An engine and a gateway in one process, which play ring games."""

    async def grow(self, tables: int) -> None: ...

    async def stall(self) -> None: ...

    async def status(self) -> Status: ...


class PythonBackend:
    """The room of the other parts, in this process."""

    def __init__(self, room: Room, ages: list[float]) -> None:
        self._room = room
        self._ages = ages

    async def grow(self, tables: int) -> None:
        await self._room.grow(tables, self._room.play_ring_game)

    async def stall(self) -> None:
        time.sleep(STALL_SECONDS)  # noqa: ASYNC251 - blocking is the fault

    async def status(self) -> Status:
        age = median(self._ages) if self._ages else None
        self._ages.clear()
        room = self._room
        return Status(len(room.arrivals), room.fallbacks, room.count_overdue(), age)


class NodeBackend:
    """`room.mjs`, which answers each number of tables with its status once it has opened them."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process

    async def grow(self, tables: int) -> None:
        await self._ask(tables)

    async def stall(self) -> None:
        self._process.send_signal(signal.SIGSTOP)
        await asyncio.sleep(STALL_SECONDS)
        self._process.send_signal(signal.SIGCONT)

    async def status(self) -> Status:
        return await self._ask(0)

    async def _ask(self, tables: int) -> Status:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(b"%d\n" % tables)
        line = await self._process.stdout.readline()
        if not line:
            raise BenchmarkError("the Node.js backend has exited")
        return Status(**json.loads(line))


@asynccontextmanager
async def open_python_backend(service: Service, plan: Plan) -> AsyncIterator[Backend]:
    ages: list[float] = []

    def record_age(output: OutputEvent) -> None:
        ages.append(time.time() - output.time.timestamp())

    async with open_room(service, Timing(0, 0, plan.turn_interval), record_age) as room:
        yield PythonBackend(room, ages)


@asynccontextmanager
async def open_node_backend(service: Service, plan: Plan) -> AsyncIterator[Backend]:
    with tempfile.TemporaryDirectory() as directory:
        program = install_node_program(Path(__file__).with_name("room.mjs"), Path(directory))
        command = "node", str(program), service.url, str(plan.turn_interval)
        process = await asyncio.create_subprocess_exec(
            *command, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        try:
            yield NodeBackend(process)
        finally:
            if process.returncode is None:
                process.kill()
            await process.wait()


OpenBackend = Callable[[Service, Plan], AbstractAsyncContextManager[Backend]]


async def play(service: Service, plan: Plan, name: str, open_backend: OpenBackend) -> list[Result]:
    """Fill the machine with one backend's tables, and play through each fault in turn."""

    async def stall_broker() -> None:
        service.node.freeze()
        await asyncio.sleep(STALL_SECONDS)
        service.node.thaw()

    async def restart_broker() -> None:
        await asyncio.to_thread(service.node.restart)

    workers = [service.launch_worker() for _ in range(WORKERS)]
    share = service.shards // WORKERS
    await wait_for(
        lambda: all(each.metrics("shards")["live_shards"] == share for each in workers),
        "the workers to share the shards",
    )
    async with open_backend(service, plan) as backend:
        results = []
        tables = 0
        faults: dict[str, Callable[[], Awaitable[None]]] = {
            "broker stalls": stall_broker,
            "backend stalls": backend.stall,
            "broker restarts": restart_broker,
        }
        for fault, cause in faults.items():
            title = f"{name}, {fault}"
            tables, idle = await _fill_machine(backend, plan, tables)
            show_progress(f"  {title}, with {tables:,} tables and {idle:.0%} idle")
            resets = await _count_resets(workers)
            before = await backend.status()
            await cause()
            seconds, after = await _wait_for_recovery(backend, plan)
            resets = await _count_resets(workers) - resets
            results += [
                Result(f"{title}: room", tables, "tables"),
                Result(f"{title}: idle before", 100 * idle, "%"),
                Result(f"{title}: resets", resets / service.shards),
                Result(f"{title}: timeouts", after.timeouts - before.timeouts),
                Result(f"{title}: fallbacks", after.fallbacks - before.fallbacks),
                Result(f"{title}: outputs under {FRESH_SECONDS} s old after", seconds, "s"),
            ]
    return results


async def _fill_machine(backend: Backend, plan: Plan, tables: int) -> tuple[int, float]:
    """Open more tables until the machine is nearly full. Return their number and its idle share."""
    idle = await _measure_idle(plan.sample_seconds)
    # Even a machine that is already full needs some tables, or no output would show the recovery.
    while tables == 0 or (idle > TARGET_IDLE and tables < plan.most_tables):
        step = max(100, round(1000 * (idle - TARGET_IDLE)))
        tables = min(tables + step, plan.most_tables)
        await backend.grow(tables)
        idle = await _measure_idle(plan.sample_seconds)
    return tables, idle


async def _wait_for_recovery(backend: Backend, plan: Plan) -> tuple[float, Status]:
    """Return the seconds until the outputs stayed fresh, and the status once no turn is overdue."""
    start = time.monotonic()
    fresh_since = None
    await backend.status()  # Its outputs are from before the fault.
    while time.monotonic() < start + RECOVERY_SECONDS:
        await asyncio.sleep(1)
        status = await backend.status()
        now = time.monotonic()
        if status.output_age is None:
            continue
        if status.output_age >= FRESH_SECONDS:
            fresh_since = None
        elif fresh_since is None:
            fresh_since = now
        elif now >= fresh_since + plan.calm_seconds and not status.overdue:
            return fresh_since - start, status
    raise BenchmarkError(f"the room had not recovered after {RECOVERY_SECONDS} s: {status}")


async def _count_resets(workers: list[Worker]) -> float:
    """Return the resets that the workers have applied, once for each shard."""
    metrics = [await asyncio.to_thread(worker.metrics, "events") for worker in workers]
    return sum(each["resets"] for each in metrics)


async def _measure_idle(seconds: float) -> float:
    """Return the share of all cores' time that was idle in the next few seconds."""
    idle_before, total_before = _read_cpu_ticks()
    await asyncio.sleep(seconds)
    idle, total = _read_cpu_ticks()
    return (idle - idle_before) / (total - total_before)


def _read_cpu_ticks() -> tuple[int, int]:
    ticks = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[3], sum(ticks)
