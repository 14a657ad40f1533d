"""A worker as a process of its own, with everything on, that tells at its end what it has done.

`python -m actors.bench.process` reads an order, one line (an address may have a password, which is
no argument), and works until its input ends; meanwhile it prints `ready` when it is, and how many
events it has taken, and then its report as the last line.
"""

from __future__ import annotations

import asyncio
import json
import sys
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass
from typing import Any

from actors import policy as policies
from actors.bench.observed import Mark, Observed, Seen
from actors.broker.clock import SystemClock
from actors.cli import loops
from actors.worker.options import GATHER_SECONDS, STANDSTILL_SECONDS, Options
from actors.worker.telemetry.logs import make_log
from actors.worker.telemetry.metrics import Total
from actors.worker.worker import Worker

TELL_EVERY = 0.1
READY = "ready"
MAX_LINE = 1 << 26
LAST_WORDS = 2000


class WorkerFailed(Exception):
    """The worker under measurement ended before its time; the message has its last words."""


@dataclass(frozen=True, slots=True)
class Order:
    """What a worker is to do."""

    url: str
    shards: int
    loop: loops.Wanted = "auto"


@dataclass(frozen=True, slots=True)
class Report:
    """What a worker has done."""

    marks: tuple[Mark, ...]
    late_ms: tuple[float, ...]
    counts: dict[str, int]
    """Deliveries by what became of them, and decisions."""
    interruptions: int = 0
    """Since it was ready: before that nobody was there, which is no fault of its load."""

    @property
    def processor_seconds(self) -> float:
        """Processor time from the first delivery to the last acknowledgement."""
        return self.marks[-1].processor - self.marks[0].processor if self.marks else 0.0


async def _work(order: Order) -> Report:
    from actors.broker.rabbitmq import RabbitTransport  # noqa: PLC0415 - AMQP is needed here alone

    loop, ended = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(sys.stdin.fileno(), ended.set)
    clock, log = SystemClock(), make_log("json", "info")
    seen = Seen(clock, lambda: sum(worker.figures.events.values()))
    transport = Observed(RabbitTransport(order.url, name="seatwarden bench"), seen)
    options = Options(
        shards=order.shards, gather_seconds=GATHER_SECONDS, standstill_seconds=STANDSTILL_SECONDS
    )
    worker = Worker(transport, policies.bundled(), clock, options, log, "bench")
    telling = asyncio.create_task(_tell(worker, seen))
    starting = asyncio.create_task(_interruptions_at_start(worker))
    try:
        await worker.run(ended)
    finally:
        telling.cancel()
        starting.cancel()
        loop.remove_reader(sys.stdin.fileno())
    interruptions = worker.figures.totals[Total.INTERRUPTIONS]
    if starting.done():
        interruptions -= starting.result()
    return Report(tuple(seen.marks), tuple(seen.late_ms), dict(worker.counts), interruptions)


async def _interruptions_at_start(worker: Worker) -> int:
    await worker.ready.wait()
    return worker.figures.totals[Total.INTERRUPTIONS]


async def _tell(worker: Worker, seen: Seen) -> None:
    told = list[str]()
    while True:
        now = [*([READY] if worker.ready.is_set() else []), str(seen.events)]
        if now != told:
            told = now
            sys.stdout.write("".join(f"{word}\n" for word in now))
            sys.stdout.flush()
        await asyncio.sleep(TELL_EVERY)


class Running:
    """The process, as who has started it sees it."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        """Listen to it."""
        self.taken = 0
        """How many events it has taken, as of a moment ago."""
        self.is_ready = False
        self._process = process
        self._report = ""
        self._listening = asyncio.create_task(self._listen())

    async def ready(self) -> None:
        """Wait until it is ready; raises WorkerFailed."""
        while not self.is_ready:
            await self.moment()

    async def moment(self) -> None:
        """Wait a moment; raises WorkerFailed if it has ended."""
        await asyncio.wait({self._listening}, timeout=TELL_EVERY)
        if self._listening.done():
            raise WorkerFailed

    async def report(self) -> Report:
        """Have it stop in good order, and return its report; raises WorkerFailed."""
        assert self._process.stdin is not None  # noqa: S101 - it is a pipe
        self._process.stdin.close()
        await self._listening
        if await self._process.wait() or not self._report:
            raise WorkerFailed
        told: dict[str, Any] = json.loads(self._report)
        marks = tuple(Mark(*mark) for mark in told["marks"])
        return Report(marks, tuple(told["late_ms"]), told["counts"], told["interruptions"])

    async def _listen(self) -> None:
        assert self._process.stdout is not None  # noqa: S101 - it is a pipe
        async for line in self._process.stdout:
            word = line.decode().strip()
            if word == READY:
                self.is_ready = True
            elif word.isdecimal():
                self.taken = int(word)
            else:
                self._report = word


@asynccontextmanager
async def running(order: Order) -> AsyncIterator[Running]:
    """Start one, to be ended at the end if it still runs; raises WorkerFailed with its log."""
    argv, pipe = ("-m", "actors.bench.process"), asyncio.subprocess.PIPE
    with tempfile.TemporaryFile(prefix="seatwarden-bench-") as log:
        process = await asyncio.create_subprocess_exec(
            sys.executable, *argv, stdin=pipe, stdout=pipe, stderr=log, limit=MAX_LINE
        )
        try:
            assert process.stdin is not None  # noqa: S101 - it is a pipe
            process.stdin.write(json.dumps(asdict(order)).encode() + b"\n")
            yield Running(process)
        except WorkerFailed:
            log.seek(0)
            words = log.read().decode(errors="replace")[-LAST_WORDS:]
            raise WorkerFailed(f"a worker ended too soon; its log ends:\n{words}") from None
        finally:
            if process.returncode is None:
                process.kill()
            await process.wait()


def _main() -> None:
    order = Order(**json.loads(sys.stdin.buffer.readline()))
    report = loops.run(_work(order), order.loop)
    sys.stdout.write(json.dumps(asdict(report)) + "\n")


if __name__ == "__main__":
    _main()
