"""A worker as an ordinary process, observed only through its metrics and the broker."""

import asyncio
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

from prometheus_client.parser import text_string_to_metric_families

from actors.broker.node import free_ports
from tests.bench.report import BenchmarkError
from tests.support.clients import CLIENTS
from tests.support.rabbitmq.nodes import Node

EXECUTABLE = str(Path(sys.executable).with_name("seatwarden"))
SHARDS = 8
STALL_SECONDS = 300
POLL_SECONDS = 0.1

Counters = defaultdict[str, float]
"""Metrics by name, summed over their labels. A counter is absent until its first increment."""


async def wait_for(condition: Callable[[], bool], description: str) -> None:
    """Poll in a thread until `condition` holds, or raise `BenchmarkError`."""
    deadline = time.monotonic() + STALL_SECONDS
    while not await asyncio.to_thread(condition):
        if time.monotonic() > deadline:
            raise BenchmarkError(f"timed out waiting for {description}")
        await asyncio.sleep(POLL_SECONDS)


def cpu_seconds(pid: int, *, with_exited_children: bool = False) -> float:
    """Return the CPU time of all threads of a Linux process."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    ticks = fields[11:15] if with_exited_children else fields[11:13]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def peak_memory(pid: int) -> int:
    """Return the most resident memory that a Linux process has had, in bytes."""
    status = Path(f"/proc/{pid}/status").read_text()
    kib, *_ = status.partition("VmHWM:")[2].split()
    return int(kib) << 10


def install_node_program(program: Path, directory: Path) -> Path:
    """Copy a program to where it can import the Node.js client, and return its new path."""
    package = directory / "node"
    shutil.copytree(CLIENTS / "node", package, ignore=shutil.ignore_patterns("node_modules"))
    command = ["npm", "ci", "--no-audit", "--no-fund", "--prefer-offline"]
    installed = subprocess.run(command, cwd=package, capture_output=True, text=True, check=False)
    if installed.returncode:
        raise BenchmarkError(f"cannot install the Node.js client: {installed.stderr}")
    return Path(shutil.copy(program, package))


@dataclass
class Worker:
    """A running `seatwarden run`."""

    process: subprocess.Popen[bytes]
    address: str

    def metrics(self, *prefixes: str) -> Counters:
        """Read all metrics, or those with these prefixes, which takes far less of the clients' CPU.

        `<state>_shards`, `play_events`, `queries` and `resets` select by label.
        """
        lines = self._scrape().splitlines()
        if prefixes:
            lines = [
                each for each in lines if each.removeprefix("seatwarden_").startswith(prefixes)
            ]
        totals = Counters(float)
        for family in text_string_to_metric_families("\n".join(lines)):
            for name, labels, value, *_ in family.samples:
                totals[name.removeprefix("seatwarden_")] += value
                if name == "seatwarden_shards":
                    totals[f"{labels['state']}_shards"] += value
                elif name == "seatwarden_events_total":
                    if labels["type"].startswith(("turn.", "player.")):
                        totals["play_events"] += value
                    elif labels["type"] == "table.query":
                        totals["queries"] += value
                    elif (labels["type"], labels["verdict"]) == ("gateway.reset", "applied"):
                        totals["resets"] += value
        return totals

    def _scrape(self) -> str:
        deadline = time.monotonic() + STALL_SECONDS
        while True:
            try:
                url = f"http://{self.address}/metrics"
                with build_opener(ProxyHandler({})).open(url, timeout=STALL_SECONDS) as response:
                    return str(response.read(), "utf-8")
            except OSError as error:  # The worker may still be starting.
                if self.process.poll() is not None or time.monotonic() > deadline:
                    raise BenchmarkError(f"cannot read the worker's metrics: {error}") from error
                time.sleep(0.01)


@dataclass
class Service:
    """A virtual host with the service's topology, and the worker or relay that consumes it."""

    node: Node
    url: str
    profiler: str | None
    shards: int
    _cleanup: ExitStack
    _log: int
    worker: Worker | None = None
    _pid: int | None = None

    def launch_worker(self, program: Sequence[str] = (EXECUTABLE,), /, **settings: str) -> Worker:
        """Start the worker without waiting for it. `settings` are environment variables."""
        address = f"127.0.0.1:{free_ports(1)[0]}"
        command = *program, "run", "--amqp", self.url
        process = self._spawn(*command, SEATWARDEN_HEALTH=address, **settings)
        self.worker = Worker(process, address)
        return self.worker

    async def start_worker(self) -> None:
        """Start the worker, and wait until it has every shard."""
        worker = self.launch_worker()
        await wait_for(
            lambda: worker.metrics()["live_shards"] == self.shards, "the worker to start"
        )

    async def start_relay(self) -> None:
        """Start the relay in place of a worker."""
        with tempfile.TemporaryDirectory() as directory:
            ready = Path(directory, "ready")
            self._spawn(sys.executable, "-m", "tests.bench.relay", self.url, str(ready))
            await wait_for(ready.exists, "the relay to start")

    def metrics(self) -> Counters:
        """Return the worker's metrics. The relay has none."""
        return self.worker.metrics() if self.worker else Counters(float)

    def close_worker_connections(self) -> None:
        """Have the broker close every connection that is not a client's."""
        # Closing one makes the worker close others, so a connection may have gone by its turn.
        self.node.eval(
            '[catch rabbit_networking:close_connection(C, "benchmark")'
            " || C <- [C || C <- rabbit_networking:connections(),"
            " [{client_properties, P}] <- [catch rabbit_networking:connection_info("
            "C, [client_properties])],"
            ' {<<"connection_name">>, _, Name} <- P,'
            ' string:prefix(Name, "seatwarden client") =:= nomatch]], ok'
        )

    def audit_bytes(self) -> int:
        """Return the size of the audit stream on the broker's disk, which its retention limits."""
        vhost = self.url.rpartition("/")[2]
        segments = self.node.directory.rglob(f"{vhost}*audit*/*.segment")
        return sum(file.stat().st_size for file in segments)

    def usage(self) -> Counters:
        """Return `metrics`, with the broker's message counts and the CPU time of each party."""
        totals = self.metrics()
        reply = self.node.eval(
            "All = maps:values(rabbit_global_counters:overview()),"
            " Sum = fun(Key) -> lists:sum([maps:get(Key, Each, 0) || Each <- All]) end,"
            " {list_to_integer(os:getpid()),"
            " Sum(messages_received_total), Sum(messages_delivered_total)}"
        )
        broker, totals["published"], totals["delivered"] = map(int, reply.strip("{}").split(","))
        totals["worker_cpu"] = cpu_seconds(self._pid) if self._pid else 0
        totals["broker_cpu"] = cpu_seconds(int(broker))
        totals["backend_cpu"] = time.process_time()
        totals["seconds"] = time.monotonic()
        return totals

    @asynccontextmanager
    async def measuring(
        self, name: str, counts: Callable[[], dict[str, int]]
    ) -> AsyncIterator[Counters]:
        """Yield counters that, after the block, hold the increase of `usage` and `counts`."""
        increase = Counters(float)
        with self.profiling(name):
            before = await asyncio.to_thread(self.usage)
            before.update(counts())
            yield increase
            after = await asyncio.to_thread(self.usage)
            after.update(counts())
        increase.update({key: value - before[key] for key, value in after.items()})

    @contextmanager
    def profiling(self, name: str) -> Iterator[None]:
        """Attach the profiler, if there is one, to the worker."""
        if not (self.profiler and self.worker):
            yield
            return
        command = self.profiler.format(pid=self.worker.process.pid, name=name)
        with subprocess.Popen(shlex.split(command)) as profiler:
            try:
                yield
            finally:
                profiler.send_signal(signal.SIGINT)

    def _spawn(self, *command: str, **settings: str) -> subprocess.Popen[bytes]:
        variables = environment(self.shards) | settings
        process = subprocess.Popen(command, env=variables, stdout=self._log, stderr=self._log)
        self._cleanup.enter_context(process)
        self._cleanup.callback(process.kill)
        self._pid = process.pid
        return process


@contextmanager
def open_service(node: Node, profiler: str | None, shards: int = SHARDS) -> Iterator[Service]:
    """Create a service without a worker. A `BenchmarkError` is extended with the end of its log."""
    with node.vhost() as url, tempfile.TemporaryFile("a+") as log, ExitStack() as cleanup:
        command = [EXECUTABLE, "topology", "apply", "--amqp", url]
        applied = subprocess.run(
            command, env=environment(shards), capture_output=True, text=True, check=False
        )
        if applied.returncode:
            raise BenchmarkError(f"cannot create the topology: {applied.stderr}")
        try:
            yield Service(node, url, profiler, shards, cleanup, log.fileno())
        except BenchmarkError as error:
            log.seek(0)
            raise BenchmarkError(f"{error}\nWorker log:\n{log.read()[-2000:]}") from error


def environment(shards: int) -> dict[str, str]:
    """Return the environment of a program that must not inherit the user's settings."""
    excluded = ("SEATWARDEN_", "PYTHONPATH")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(excluded)}
    return {**inherited, "SEATWARDEN_SHARDS": str(shards)}
