"""The commands `simulate` and `policy test`."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Annotated, BinaryIO

import typer

from actors import policy as policies
from actors.cli.common import EXIT_FAILURE, PolicyDirectoryOption, PolicyOption, exit_with_error
from actors.policy import PolicyError, scenarios
from actors.policy.scenarios import ScenarioError
from actors.policy.simulate import InputCounts, run
from actors.shard.shard import Shard
from statecharts.base.time import from_seconds


def simulate(
    file: Annotated[
        str, typer.Argument(help="CloudEvents, one per line; - is standard input.")
    ] = "-",
    policy: PolicyOption = None,
    folder: PolicyDirectoryOption = None,
    max_clock_lag: Annotated[
        float | None,
        typer.Option(
            min=0, max=600, help="Seconds that a start may reach back before its arrival, at most."
        ),
    ] = None,
) -> None:
    """Play events in virtual time: CloudEvents in, in order of arrival, CloudEvents out."""
    if sys.stdout is None:
        exit_with_error("standard output is closed")
    out = typer.get_binary_stream("stdout")
    try:
        known = policies.find(policies.DEFAULT if policy is None else policy, folder)
    except PolicyError as error:
        exit_with_error(f"policy: {error}")
    if max_clock_lag is not None and not max_clock_lag >= 0:  # not a number passes for any
        exit_with_error("--max-clock-lag: must be a number from 0 to 600")
    lag = None if max_clock_lag is None else from_seconds(max_clock_lag)
    try:
        lines = _opened(file)
    except OSError as error:
        exit_with_error(f"{file or 'the file of events'}: {error.strerror}")
    read = InputCounts()
    with lines:
        try:
            for line in run(lines, Shard(known, max_clock_lag=lag), read):
                out.write(line)
            out.flush()
        except BrokenPipeError:
            raise  # who reads has had enough, as `head` does: the command ends without a word
        except OSError as error:
            exit_with_error(f"cannot go on: {error.strerror}")
    if read.messages and read.messages == read.malformed:
        exit_with_error(
            f"{file}: none of its {read.messages} lines is an event; the output says why"
        )


def run_scenarios(
    files: Annotated[
        list[Path], typer.Argument(metavar="FILE...", help="Scenario files.", readable=False)
    ],
    folder: PolicyDirectoryOption = None,
) -> None:
    """Play scenario files in virtual time.  Exit 0 all pass, 1 one fails, 2 one is unreadable."""
    loaded = []
    for file in files:
        try:
            loaded.append((file, *scenarios.load(file, folder)))
        except (ScenarioError, PolicyError) as error:
            exit_with_error(str(error))
    passed = failed = 0
    for file, known, cases in loaded:
        for case in cases:
            differences = scenarios.run_scenario(case, known)
            if not differences:
                passed += 1
                continue
            failed += 1
            typer.echo(f"FAIL {file}: {case.name}")
            for difference in differences:
                if difference.expected != difference.actual:
                    typer.echo(f"  {difference.kind} expected: {difference.expected}")
                typer.echo(f"  {difference.kind} came:     {difference.actual}")
    typer.echo(f"{passed} passed, {failed} failed")
    if failed:
        raise typer.Exit(EXIT_FAILURE)


def _opened(file: str) -> BinaryIO:
    return sys.stdin.buffer if file == "-" else Path(file).open("rb")
