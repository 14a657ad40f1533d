"""The `seatwarden simulate` and `seatwarden policy test` commands."""

import json
import sys
from pathlib import Path
from typing import Annotated, BinaryIO

import typer

from actors import policy as policies
from actors.cli.common import (
    EXIT_FAILURE,
    PolicyDirectoryOption,
    PolicyOption,
    exit_with_error,
    print_line,
)
from actors.files import FileError, read_lines
from actors.policy import scenarios
from actors.policy.simulate import run_outputs
from actors.shard.shard import Shard
from statecharts.base.formatting import pluralize
from statecharts.base.time import SECOND, from_seconds
from statecharts.messages.outputs import EventRefused
from statecharts.model.context import MAX_CLOCK_LAG


def simulate(
    file: Annotated[
        str, typer.Argument(metavar="FILE", help="CloudEvents, one per line; - is standard input.")
    ] = "-",
    policy: PolicyOption = None,
    folder: PolicyDirectoryOption = None,
    max_clock_lag: Annotated[
        float,
        typer.Option(
            min=0,
            max=600,
            metavar="SECONDS",
            help="Start a turn's timer at most this many seconds before the event arrives.",
        ),
    ] = MAX_CLOCK_LAG / SECOND,
) -> None:
    """Run events in virtual time and print the output events.

    Each event arrives at its `time`, but never before the event on the previous line. To simulate a
    delay, give it an attribute `arrival` with a later time. All remaining timers then run out.

    Each line that is refused is named on standard error, and the exit status is then 2. A line may
    have up to 1 MiB.
    """
    stdout = typer.get_binary_stream("stdout")
    available = policies.find(policies.DEFAULT if policy is None else policy, folder)
    shard = Shard(available, max_clock_lag=from_seconds(max_clock_lag))
    name = "standard input" if file == "-" else file or "input file"
    is_terminal = stdout.isatty()
    refused = 0

    def report(line: int, refusal: EventRefused) -> None:
        nonlocal refused
        refused += 1
        print_line(f"{name}:{line}: refused as {refusal.code}: {refusal.detail}", err=True)

    try:
        with _open_input(file) as stream:
            for output in run_outputs(read_lines(stream), shard, report):
                line = output.encode()
                if is_terminal:  # Escape the control characters that UTF-8 JSON may contain.
                    line = json.dumps(json.loads(line), separators=(",", ":")).encode()
                stdout.write(line + b"\n")
    except OSError as error:
        exit_with_error(f"{name}: {error.strerror}")
    except FileError as error:
        exit_with_error(f"{name}: {error}")
    stdout.flush()
    if refused:
        exit_with_error(f"{name}: {pluralize(refused, 'event')} refused")


def _open_input(file: str) -> BinaryIO:
    if file == "-":
        return sys.stdin.buffer
    return Path(file).open("rb")


def run_scenarios(
    files: Annotated[
        list[Path], typer.Argument(metavar="FILE", help="Scenario files.", readable=False)
    ],
    folder: PolicyDirectoryOption = None,
) -> None:
    """Run scenario files in virtual time.

    The exit status is 1 if a scenario fails and 2 if a file is invalid.
    """
    loaded = [(file, *scenarios.load(file, folder)) for file in files]
    passed = 0
    failed = 0
    for file, available, cases in loaded:
        for case in cases:
            mismatches = scenarios.run_scenario(case, available)
            if not mismatches:
                passed += 1
                continue
            failed += 1
            print_line(f"FAIL {file}: {case.name}")
            for mismatch in mismatches:
                if mismatch.expected != mismatch.actual:
                    expected = scenarios.format_entries(mismatch.expected)
                    print_line(f"  {mismatch.kind} expected: {expected}")
                actual = scenarios.format_entries(mismatch.actual)
                print_line(f"  {mismatch.kind} actual:   {actual}")
    typer.echo(f"{passed} passed, {failed} failed")
    if failed:
        raise typer.Exit(EXIT_FAILURE)
