"""Measure the service against baselines from the same run."""

import argparse
import json
import logging
import os
import platform
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from rich.console import Console

from actors.cli.interrupt import die_if_interrupted
from seatwarden_client import ClientError
from tests.bench.command_inputs import Inputs
from tests.bench.fleet import Model
from tests.bench.parts import DISTURBED, PARTS, Benchmark, Results, Size
from tests.bench.peers import task_queues
from tests.bench.recovery import Plan
from tests.bench.report import (
    BenchmarkError,
    Figure,
    Result,
    show_progress,
    tabulate_figures,
    tabulate_results,
)
from tests.support.rabbitmq.nodes import BrokerMissingError, find

QUICK = Size(
    warm_up_seconds=2,
    seconds=1,
    latency_seconds=1,
    backlog_turns=2000,
    storm_turns=50,
    archived_turns=100,
    room_tables=6,
    room_turn_interval=0.2,
    room_growth=(1, 2),
    room_seconds=1,
    takeover_tables=2,
    takeover_age_seconds=1,
    sockets=20,
    model=Model(tables=200, workers=2, shards=2, calm_seconds=1),
    busy_room=Plan(turn_interval=0.2, most_tables=10, sample_seconds=0.5, calm_seconds=1),
    command_inputs=Inputs(turns=20, live_turns=2, dead_letters=2, hands=1, tiers=1, scenarios=1),
)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"any of {', '.join(PARTS)} (default: all)")
    parser.add_argument("--quick", action="store_true", help="use tiny sizes, as a smoke test")
    parser.add_argument("--rounds", type=int, default=3, help="rounds, whose median counts")
    parser.add_argument("--json", type=Path, default="bench.json", help="file for all results")
    parser.add_argument(
        "--profile",
        metavar="COMMAND",
        help="run during each measurement, and then interrupt; {pid} is the worker's process id"
        " and {name} is the measurement's name",
    )
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - PARTS.keys():
        parser.error(f"unknown parts: {', '.join(sorted(unknown))}")
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    return arguments


def run_rounds(benchmark: Benchmark, part: str, rounds: int) -> Results:
    for number in range(1, rounds + 1):
        show_progress(f"{part}: round {number} of {rounds}")
        yield from PARTS[part](benchmark)


def main() -> None:
    arguments = parse_arguments()
    # The clients would warn that no service answers them while the relay runs or a queue fills.
    logging.getLogger("seatwarden_client").setLevel(logging.ERROR)
    console = Console(width=None if sys.stdout.isatty() else 170, highlight=False)
    console.print(
        f"Python {platform.python_version()}, RabbitMQ {find()}, {os.cpu_count()} CPUs,"
        f" load average {os.getloadavg()[0]:.1f}\n"
    )
    if "storm" in (arguments.parts or PARTS) and not task_queues.are_installed():
        console.print(
            "Warning: the storm is not compared with Celery and Dramatiq, which are not installed."
            " `make bench` installs them.\n"
        )
    report, figures = {}, list[Figure]()
    with ExitStack() as cleanup:
        benchmark = Benchmark(QUICK if arguments.quick else Size(), arguments.profile, cleanup)
        for part in arguments.parts or PARTS:
            start = time.monotonic()
            items = [*run_rounds(benchmark, part, arguments.rounds)]
            title = f"{part} ({time.monotonic() - start:.0f} s)"
            console.print(tabulate_results(title, (r for r in items if isinstance(r, Result))), "")
            figures += (item for item in items if isinstance(item, Figure))
            report[part] = [item._asdict() for item in items]
            arguments.json.write_text(json.dumps(report, indent=2) + "\n")
    if figures:
        console.print(tabulate_figures(figures))
    for results in report.values():
        for name in {each["name"] for each in results if DISTURBED in each["name"]}:
            console.print(f"Warning: {name}. Repeat that part on an idle machine.")


if __name__ == "__main__":
    try:
        with die_if_interrupted():
            main()
    except (BenchmarkError, BrokerMissingError, ClientError, OSError) as error:
        sys.exit(f"benchmark failed: {error}")
