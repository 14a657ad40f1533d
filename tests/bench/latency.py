"""Decision latency while events are published in real time: steady load, storm and overload.

A storm is many players disconnecting at once.
"""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from timeit import timeit

from actors.broker.slots import BROADCAST_KEY
from actors.broker.topology import EVENTS
from statecharts.base.time import SECOND, from_seconds, to_rfc3339
from tests.bench import baselines, harness
from tests.bench.report import BenchmarkError, Result, percentile
from tests.support.rabbitmq.nodes import Node
from tests.support.workload import DisconnectStorm, MixedWorkload, TimedEvent

MAX_PUBLISHER_LAG_SECONDS = 0.3
"""The workload's shortest margin between a player's action and the deadline."""
MIB = 1 << 20
GATEWAYS = 20


@dataclass(frozen=True)
class WithHeartbeats:
    """A workload during which each gateway sends one heartbeat a second, as the clients do."""

    workload: MixedWorkload

    def events(self, start: int) -> list[TimedEvent]:
        events = self.workload.events(start)
        for index, at in enumerate(range(start, events[-1].time, SECOND // GATEWAYS)):
            heartbeat = {
                "specversion": "1.0",
                "id": f"heartbeat-{index}",
                "source": f"/gateways/{index % GATEWAYS}",
                "type": "seatwarden.gateway.heartbeat.v1",
                "time": to_rfc3339(at),
                "data": {"ttl_seconds": 2.5},
            }
            events.append(TimedEvent(at, BROADCAST_KEY, json.dumps(heartbeat).encode()))
        return sorted(events)


Workload = MixedWorkload | DisconnectStorm | WithHeartbeats


def measure(node: Node, executable: Path, workload: Workload) -> list[Result]:
    """Publish a workload to one worker, and time each decision from deadline to receipt."""
    confirm = baselines.confirm_latency(node)
    with (
        harness.service_vhost(node, executable) as url,
        harness.running_worker(url, executable) as worker,
        harness.fresh_process() as process,
        ThreadPoolExecutor(1) as thread,
    ):
        first = next(sample for sample in worker.watch() if sample.ready)
        idle = Result("idle memory", harness.memory_bytes(worker.process.pid) / MIB, "MiB")
        listener = harness.DecisionListener(url)
        listening = thread.submit(listener.run)
        try:
            start, count, lag = process.submit(_publish_on_schedule, url, workload).result()
            published = time.monotonic()
            last = next(sample for sample in worker.watch() if sample.events >= count)
            finished = time.time()
        finally:
            listener.stopping = True
        listening.result()
        peak = harness.memory_bytes(worker.process.pid, peak=True) / MIB

    expected = harness.simulated_decisions(workload.events(start))
    wrong = harness.wrong_turns(listener.decisions, expected, ("action",))
    seconds = finished - start / SECOND
    outages = last.outages - first.outages
    # An outage moves deadlines, and a late publisher misses them. Both change the right answer.
    if wrong and not outages and lag < MAX_PUBLISHER_LAG_SECONDS:
        raise BenchmarkError(f"{len(wrong)} decisions differ from the simulation: {wrong[:3]}")
    if not listener.decisions:
        raise BenchmarkError("the worker made no decisions, so there is no latency to report")
    return [
        confirm,
        *(
            Result(name, percentile(listener.latencies_ms, fraction), "ms").relative_to(confirm)
            for name, fraction in (("latency p50", 0.5), ("latency p99", 0.99), ("latency max", 1))
        ),
        Result("catch-up after the last event", last.time - published, "s"),
        Result("worker CPU", (last.cpu_seconds - first.cpu_seconds) / seconds * 100, "% of a core"),
        Result("journal", (last.journal_bytes - first.journal_bytes) / seconds / 1000, "kB/s"),
        Result("peak memory", peak, "MiB").relative_to(idle),
        Result("publisher lag max", lag * 1000, "ms"),
        Result("outages", outages, ""),
        Result("decisions", len(listener.decisions), ""),
        Result("turns that differ from the simulation", len(wrong), ""),
    ]


def _publish_on_schedule(url: str, workload: Workload) -> tuple[int, int, float]:
    """Return the workload's start time, its number of deliveries and the worst lag in seconds."""
    with harness.open_channel(url) as channel:
        # Events contain their time, so the start must allow for generating them.
        lead = 0.5 + 2 * timeit(lambda: workload.events(0), number=1)
        start = from_seconds(time.time() + lead)
        events, lag = workload.events(start), 0.0
        for event in events:
            if (remaining := event.time / SECOND - time.time()) > 0:
                time.sleep(remaining)
            channel.basic_publish(EVENTS, event.routing_key, event.body, harness.PERSISTENT)
            lag = max(lag, time.time() - event.time / SECOND)
    copies = (
        harness.LAYOUT.shards if event.routing_key == BROADCAST_KEY else 1 for event in events
    )
    return start, sum(copies), lag
