"""Runs a worker as an ordinary process, observed only through the broker and its metrics."""

import json
import os
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from datetime import datetime
from multiprocessing import get_context
from pathlib import Path
from typing import Any, NamedTuple
from urllib.request import ProxyHandler, build_opener

import pika
from prometheus_client.parser import text_string_to_metric_families

from actors.broker.node import free_ports
from actors.broker.topology import DECISIONS, Layout
from actors.policy import load_bundled, simulate
from actors.shard.shard import Shard
from tests.bench.report import BenchmarkError
from tests.support.rabbitmq.nodes import Node
from tests.support.workload import TimedEvent

LAYOUT = Layout(generation=1, shards=8)
QUORUM = {"x-queue-type": "quorum"}
PERSISTENT = pika.BasicProperties(content_type="application/json", delivery_mode=2)
DECISION_QUEUE = "bench.decisions"
STALL_SECONDS = 60
POLL_SECONDS = 0.2

Decisions = dict[str, dict[str, Any]]
"""The payloads of decisions by turn id."""


class Sample(NamedTuple):
    """A worker's metrics at one moment of the monotonic clock."""

    time: float
    ready: bool
    events: float
    cpu_seconds: float
    journal_bytes: float
    outages: float


class Worker:
    """A running `seatwarden run`."""

    def __init__(self, process: subprocess.Popen[bytes], address: str) -> None:
        self.process = process
        self._address = address
        self._http = build_opener(ProxyHandler({}))

    def sample(self) -> Sample:
        """Read the metrics, waiting for the endpoint if the worker is still starting."""
        totals = defaultdict[str, float](float)
        for family in text_string_to_metric_families(self._scrape()):
            for metric in family.samples:
                totals[metric.name] += metric.value
        # The event counter is absent until the first event. Any other absence is an error.
        events, metrics = totals["seatwarden_events_total"], dict(totals)
        return Sample(
            time=time.monotonic(),
            ready=bool(metrics["seatwarden_ready"]),
            events=events,
            cpu_seconds=metrics["process_cpu_seconds_total"],
            journal_bytes=metrics["seatwarden_journal_bytes_total"],
            outages=metrics["seatwarden_outages_total"],
        )

    def watch(self) -> Iterator[Sample]:
        """Yield samples indefinitely, or raise `BenchmarkError` if the event count stalls."""
        progress = sample = self.sample()
        while sample.time - progress.time < STALL_SECONDS:
            yield sample
            time.sleep(POLL_SECONDS)
            sample = self.sample()
            if sample.events > progress.events:
                progress = sample
        raise BenchmarkError(f"the worker stalled after {sample.events:.0f} events")

    def _scrape(self) -> str:
        deadline = time.monotonic() + STALL_SECONDS
        while True:
            try:
                with self._http.open(f"http://{self._address}/metrics", timeout=10) as response:
                    return str(response.read(), "utf-8")
            except OSError as error:
                if self.process.poll() is not None or time.monotonic() > deadline:
                    raise BenchmarkError(f"cannot read the worker's metrics: {error}") from error
                time.sleep(0.01)


@contextmanager
def open_channel(url: str) -> Iterator[Any]:
    """Open a blocking pika channel, without heartbeats because it may sit idle."""
    with pika.BlockingConnection(pika.URLParameters(f"{url}?heartbeat=0")) as connection:
        yield connection.channel()


@contextmanager
def service_vhost(node: Node, executable: Path) -> Iterator[str]:
    """Create a virtual host with the service's topology and a queue for decisions."""
    with node.vhost() as url:
        command = [str(executable), "topology", "apply", "--amqp", url]
        result = subprocess.run(
            command, env=_environment(), capture_output=True, text=True, check=False
        )
        if result.returncode:
            raise BenchmarkError(f"cannot create the topology: {result.stderr}")
        with open_channel(url) as channel:
            channel.queue_declare(DECISION_QUEUE, durable=True, arguments=QUORUM)
            channel.queue_bind(DECISION_QUEUE, DECISIONS, "decision.made.#")
        yield url


@contextmanager
def running_worker(url: str, executable: Path, **settings: str) -> Iterator[Worker]:
    """Run a worker. A `BenchmarkError` in the block is extended with the end of its log."""
    address = f"127.0.0.1:{free_ports(1)[0]}"
    command = [str(executable), "run", "--amqp", url]
    environment = {**_environment(), **settings, "SEATWARDEN_HEALTH": address}
    with (
        tempfile.TemporaryFile("w+") as log,
        subprocess.Popen(command, env=environment, stdout=log, stderr=log) as process,
    ):
        try:
            yield Worker(process, address)
        except BenchmarkError as error:
            log.seek(0)
            raise BenchmarkError(f"{error}\nWorker log:\n{log.read()[-2000:]}") from error
        finally:
            process.kill()


def _environment() -> dict[str, str]:
    excluded = ("SEATWARDEN_", "PYTHONPATH")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(excluded)}
    return {**inherited, "SEATWARDEN_SHARDS": str(LAYOUT.shards)}


def fresh_process() -> ProcessPoolExecutor:
    """Return an executor with one new interpreter, which has its own heap and GIL."""
    return ProcessPoolExecutor(1, mp_context=get_context("spawn"))


def memory_bytes(pid: int, *, peak: bool = False) -> int:
    """Return the current or peak resident memory of a Linux process."""
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("VmHWM:" if peak else "VmRSS:")[2].split()[0]) * 1024


class DecisionListener:
    """Collects decisions, and the time from each deadline until the decision was received."""

    def __init__(self, url: str) -> None:
        self.decisions: Decisions = {}
        self.latencies_ms: list[float] = []
        self.stopping = False
        self._url = url

    def run(self) -> None:
        """Consume until `stopping` is set and the queue has been idle for two seconds."""
        with open_channel(self._url) as channel:
            for _, _, body in channel.consume(DECISION_QUEUE, auto_ack=True, inactivity_timeout=2):
                if body is not None:
                    self._record(json.loads(body)["data"])
                elif self.stopping:
                    return

    def _record(self, decision: dict[str, Any]) -> None:
        first = self.decisions.setdefault(decision["turn_id"], decision)
        if first is decision:
            deadline = datetime.fromisoformat(decision["deadline"]).timestamp()
            self.latencies_ms.append((time.time() - deadline) * 1000)
        elif first != decision:
            raise BenchmarkError(f"turn {decision['turn_id']} has two different decisions")


def simulated_decisions(events: Iterable[TimedEvent]) -> Decisions:
    """Return the decisions that the events lead to in virtual time."""
    outputs = simulate.run_outputs((event.body for event in events), Shard(load_bundled()))
    payloads = (json.loads(out.encode())["data"] for out in outputs if out.name == "decision.made")
    return {payload["turn_id"]: payload for payload in payloads}


def wrong_turns(actual: Decisions, expected: Decisions, fields: Sequence[str]) -> list[str]:
    """Return the turns whose decision is missing, unexpected or different in one of `fields`."""
    different = {
        turn
        for turn in actual.keys() & expected.keys()
        if any(actual[turn][field] != expected[turn][field] for field in fields)
    }
    return sorted(different | (actual.keys() ^ expected.keys()))
