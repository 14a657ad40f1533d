"""Measure the service against baselines from the same run."""

import argparse
import json
import os
import platform
import re
import sys
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from rich.console import Console

from tests.bench import archive, baselines, latency, shard, throughput
from tests.bench.report import BenchmarkError, Result, summarize
from tests.support.rabbitmq.nodes import BrokerMissingError, Node, find
from tests.support.workload import DisconnectStorm, MixedWorkload

EXECUTABLE = Path(sys.executable).with_name("seatwarden")
OVERLOAD_FACTOR = 1.5


@dataclass(frozen=True)
class Size:
    """The amount of work in a run."""

    rounds: int
    backlog: MixedWorkload
    steady: MixedWorkload
    storm: DisconnectStorm
    """A workload in which many players disconnect at once."""
    overload_seconds: float
    seats: int
    archived_turns: tuple[int, int]


FULL = Size(
    rounds=3,
    backlog=MixedWorkload(turns=10_000, seconds=60),
    steady=MixedWorkload.at_rate(700, seconds=20),
    storm=DisconnectStorm(tables=5000),
    overload_seconds=15,
    seats=200_000,
    archived_turns=(10_000, 1_000_000),
)
QUICK = Size(
    rounds=1,
    backlog=MixedWorkload(turns=300, seconds=5, timeout_share=0.1),
    steady=MixedWorkload.at_rate(100, seconds=1),
    storm=DisconnectStorm(tables=20, seconds=0.5),
    overload_seconds=1,
    seats=2000,
    archived_turns=(2000, 4000),
)


@dataclass
class Benchmark:
    """The parts of the benchmark. Each method runs one round."""

    size: Size
    reference: Path | None
    cleanup: ExitStack

    @cached_property
    def node(self) -> Node:
        """A private broker, started on first use."""
        node = self.cleanup.enter_context(Node.running(find()))
        sys.stdout.write(f"RabbitMQ {node.version}\n")
        return node

    def throughput(self) -> list[Result]:
        mix = self.size.backlog
        consumers = baselines.consumer_rates(self.node, mix.events(shard.START))

        def measure(executable: Path) -> list[Result]:
            results = []
            # An older worker may not route this client's batches.
            for batch in (False, True) if executable == EXECUTABLE else (False,):
                rate, *costs = throughput.measure(self.node, executable, mix, batch=batch)
                results += [rate.relative_to(*consumers), *costs]
            return results

        return consumers + self._compare(measure)

    def latency(self) -> list[Result]:
        return self._real_time(self.size.steady)

    def storm(self) -> list[Result]:
        return self._real_time(self.size.storm)

    def heartbeats(self) -> list[Result]:
        without, including = (
            latency.measure(self.node, EXECUTABLE, workload)
            for workload in (self.size.steady, latency.WithHeartbeats(self.size.steady))
        )
        results = []
        for old, new in zip(without, including, strict=True):
            if old.name in {"worker CPU", "journal", "latency p99"}:
                name = f"{old.name} with {latency.GATEWAYS} gateways"
                results += [old, Result(name, new.value, new.unit).relative_to(old)]
        return results

    def overload(self) -> list[Result]:
        capacity, *_ = throughput.measure(self.node, EXECUTABLE, self.size.backlog)
        load = Result("offered load", OVERLOAD_FACTOR * capacity.value, "events/s")
        return [
            load,
            *self._real_time(MixedWorkload.at_rate(load.value, self.size.overload_seconds)),
        ]

    def cpu(self) -> list[Result]:
        return shard.cpu(self.size.backlog)

    def memory(self) -> list[Result]:
        return shard.memory(self.size.seats, self.size.backlog.turns)

    def archive(self) -> list[Result]:
        return list(archive.lookups(self.size.archived_turns))

    def archiver(self) -> list[Result]:
        return list(archive.rates(self.node, EXECUTABLE, self.size.backlog))

    def _real_time(self, workload: MixedWorkload | DisconnectStorm) -> list[Result]:
        return self._compare(lambda executable: latency.measure(self.node, executable, workload))

    def _compare(self, measure: Callable[[Path], list[Result]]) -> list[Result]:
        """Measure this checkout and, directly afterwards, the reference if there is one."""
        current = measure(EXECUTABLE)
        if self.reference is None:
            return current
        reference = [old._replace(name=f"reference {old.name}") for old in measure(self.reference)]
        return [
            *map(Result.relative_to, current, reference),
            *current[len(reference) :],
            *reference,
        ]


PARTS = {
    "throughput": Benchmark.throughput,
    "latency": Benchmark.latency,
    "storm": Benchmark.storm,
    "heartbeats": Benchmark.heartbeats,
    "overload": Benchmark.overload,
    "cpu": Benchmark.cpu,
    "memory": Benchmark.memory,
    "archive": Benchmark.archive,
    "archiver": Benchmark.archiver,
}
KEY_RESULTS = {
    "throughput": r"(single messages|client batches)(: journal)?",
    "latency": r"latency p99",
    "storm": r"latency max",
    "heartbeats": r".* gateways",
    "cpu": r"total",
    "memory": r".* seats?",
}
"""Patterns for the results that the final summary repeats, by part."""


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"any of {', '.join(PARTS)} (default: all)")
    parser.add_argument("--quick", action="store_true", help="use tiny sizes, as a smoke test")
    parser.add_argument("--rounds", type=int, help="repetitions of each part (default: 3)")
    parser.add_argument("--reference", type=Path, help="a seatwarden executable to compare with")
    parser.add_argument("--json", type=Path, default="bench.json", help="file for all results")
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - PARTS.keys():
        parser.error(f"unknown parts: {', '.join(sorted(unknown))}")
    if arguments.rounds is not None and arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    if arguments.reference and not arguments.reference.is_file():
        parser.error(f"--reference: {arguments.reference} is not a file")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    size = QUICK if arguments.quick else FULL
    console = Console(width=None if sys.stdout.isatty() else 150)
    console.print(f"Python {platform.python_version()}, {os.cpu_count()} CPUs")
    report, summary = {}, list[Result]()
    with ExitStack() as cleanup:
        benchmark = Benchmark(size, arguments.reference, cleanup)
        for part in arguments.parts or PARTS:
            rounds = range(arguments.rounds or size.rounds)
            results = [result for _ in rounds for result in PARTS[part](benchmark)]
            console.print(summarize(part, results), "")
            report[part] = [result._asdict() for result in results]
            arguments.json.write_text(json.dumps(report, indent=2) + "\n")
            summary += (
                result._replace(name=f"{part}: {result.name}")
                for result in results
                if re.fullmatch(KEY_RESULTS.get(part, ""), result.name.removeprefix("reference "))
            )
    if summary:
        console.print(summarize("summary", summary))


if __name__ == "__main__":
    try:
        main()
    except (BenchmarkError, BrokerMissingError, OSError) as error:
        sys.exit(f"benchmark failed: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
