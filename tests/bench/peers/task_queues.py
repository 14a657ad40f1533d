"""Run the storm on a task queue: each timer is a delayed task that publishes a message.

A scheduler reads one line for each task: its deadline in seconds since the epoch, its turn's id,
then padding. The task publishes that line to a quorum queue and waits for the confirm. Scheduling
is not measured, so it does without confirms. tests/bench/README.md explains the settings.
"""

import asyncio
import itertools
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import IO, NamedTuple

import psycopg
from aio_pika.abc import AbstractIncomingMessage

from tests.bench.baselines import ACK_EVERY, BODY, PREFETCH, quorum_queue
from tests.bench.harness import wait_for
from tests.bench.report import Arrival, BenchmarkError
from tests.support.postgres import Postgres, find_postgres
from tests.support.rabbitmq.nodes import Node

ROOT = Path(__file__).parents[3]
ENVIRONMENT = Path(sys.prefix, "bench")
"""The virtual environment in which `make bench` installs the task queues."""
CORES = os.cpu_count() or 1
WARM_UP_TASKS = 200
"""Enough for the threads to open their connections before the storm."""
SETTINGS = {"dramatiq_worker_timeout": "50"}
"""By default, an idle Dramatiq worker looks for due tasks only every 1,000 ms."""


class Peer(NamedTuple):
    """A task queue with one choice of concurrency. `arguments` follow `python -m <package>`."""

    package: str
    concurrency: str
    arguments: str
    closes_turn: bool = False
    """Whether the task first closes its turn in PostgreSQL."""

    @property
    def design(self) -> str:
        return self.package.title() + (" with one UPDATE" if self.closes_turn else "")

    @property
    def name(self) -> str:
        return f"{self.design}, {self.concurrency}"

    @property
    def module(self) -> str:
        return f"tests.bench.peers.{self.package}_app"


_CELERY = "--app {module} worker --without-gossip --without-mingle --without-heartbeat"
_PROCESSES = min(4 * CORES, 96)  # PostgreSQL accepts 100 connections.
_CELERY_PEERS = (
    Peer("celery", f"{_PROCESSES} processes", f"{_CELERY} --concurrency {_PROCESSES}"),
    Peer("celery", "16 threads", f"{_CELERY} --pool threads --concurrency 16"),
)
PEERS = (
    *(peer._replace(closes_turn=True) for peer in _CELERY_PEERS),
    *_CELERY_PEERS,
    *(
        Peer("dramatiq", f"{count} processes of 8 threads", f"{{module}} --processes {count}")
        for count in (CORES, 2 * CORES)
    ),
)


def are_installed() -> bool:
    return (ENVIRONMENT / "ready").exists()


async def run_storm(
    node: Node, peer: Peer, deadlines: AsyncIterator[float], turns: int
) -> list[Arrival]:
    """Schedule a task as each of the `turns` deadlines is yielded, and return the arrivals.

    Raises:
        BenchmarkError: If a process exits, scheduling is too slow, or the messages are not exactly
            those that were scheduled.
    """
    arrivals: list[Arrival] = []

    async def receive(message: AbstractIncomingMessage) -> None:
        arrivals.append(Arrival(float(message.body.split()[0]), time.time()))
        if (message.delivery_tag or 0) % ACK_EVERY == 0:
            await message.ack(multiple=True)

    async def wait_for_messages(count: int, *processes: subprocess.Popen[str]) -> None:
        def have_arrived() -> bool:
            if any(process.poll() is not None for process in processes):
                raise BenchmarkError("a process exited")
            return len(arrivals) >= count

        await wait_for(have_arrived, "the tasks' messages")

    ids = itertools.count(1)
    database: AbstractContextManager[dict[str, str]] = (
        _open_turns(WARM_UP_TASKS + turns) if peer.closes_turn else nullcontext({})
    )
    with database as variables, node.vhost() as url, _log(peer) as log:
        environment = os.environ | SETTINGS | variables | {"BENCH_URL": url}
        arguments = peer.arguments.format(module=peer.module).split()
        async with quorum_queue(url) as queue:
            environment["BENCH_QUEUE"] = queue.name
            await queue.channel.set_qos(prefetch_count=PREFETCH)
            await queue.consume(receive)
            with (
                _process([peer.package, *arguments], environment, log) as worker,
                _process([peer.module], environment, log) as scheduler,
            ):
                for _ in range(WARM_UP_TASKS):
                    await _schedule(scheduler, time.time(), next(ids))
                await wait_for_messages(WARM_UP_TASKS, worker, scheduler)
                arrivals.clear()
                scheduled = [
                    await _schedule(scheduler, each, next(ids)) async for each in deadlines
                ]
                await asyncio.to_thread(scheduler.communicate)
                if scheduler.returncode or time.time() > scheduled[0]:
                    raise BenchmarkError("the tasks were not scheduled before the first was due")
                await wait_for_messages(len(scheduled), worker)
        if sorted(arrival.deadline for arrival in arrivals) != scheduled:
            raise BenchmarkError("a task's message is missing or repeated")
    return arrivals


async def _schedule(scheduler: subprocess.Popen[str], deadline: float, turn: int) -> float:
    line = f"{deadline!r} {turn} {BODY.decode()}"
    await asyncio.to_thread(print, line, file=scheduler.stdin, flush=True)
    return deadline


@contextmanager
def _open_turns(count: int) -> Iterator[dict[str, str]]:
    """Yield the variable that names a database of open turns, which the block must all close."""
    if (programs := find_postgres()) is None:
        raise BenchmarkError("PostgreSQL is not installed; run `tests/setup.sh postgresql`")
    with Postgres.running(programs) as server, psycopg.connect(server.url(), autocommit=True) as db:
        db.execute("CREATE TABLE turns (id integer PRIMARY KEY, is_open boolean DEFAULT true)")
        db.execute("INSERT INTO turns SELECT generate_series(1, %s)", [count])
        db.execute("ANALYZE turns")
        yield {"BENCH_DATABASE": server.url()}
        if db.execute("SELECT FROM turns WHERE is_open").rowcount:
            raise BenchmarkError("a task did not close its turn")


@contextmanager
def _process(
    arguments: list[str], environment: dict[str, str], log: IO[str]
) -> Iterator[subprocess.Popen[str]]:
    """Run a module, and afterwards kill it and its children."""
    command = [str(ENVIRONMENT / "bin" / "python"), "-m", *arguments]
    with subprocess.Popen(
        command, env=environment, stdin=subprocess.PIPE, stdout=log, stderr=log, text=True,
        cwd=ROOT, start_new_session=True,
    ) as process:  # fmt: skip
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):  # It has finished.
                os.killpg(process.pid, signal.SIGKILL)


@contextmanager
def _log(peer: Peer) -> Iterator[IO[str]]:
    """Yield a file for the processes' output. An error is extended with the end of it."""
    with tempfile.TemporaryFile("a+") as log:
        try:
            yield log
        except (BenchmarkError, BrokenPipeError) as error:
            log.seek(0)
            raise BenchmarkError(f"{peer.name}: {error}\nLog:\n{log.read()[-2000:]}") from error
