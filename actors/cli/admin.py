"""The `topology`, `shards`, `reshard` and `doctor` commands."""

from __future__ import annotations

import asyncio
import json
import os
from collections import Counter
from collections.abc import Callable
from typing import Annotated

import typer
from rich.console import Console
from rich.table import Table

from actors import policy as policies
from actors.admin import owners, topology
from actors.admin.doctor import CheckContext, Finding, Level, run_checks
from actors.admin.resharding import Resharder, ReshardError
from actors.admin.topology import TopologySpec
from actors.broker.clock import SystemClock
from actors.broker.topology import Layout
from actors.broker.transport import Connection
from actors.cli.common import EXIT_FAILURE, EXIT_USAGE, exit_with_error
from actors.cli.connection import (
    AmqpOption,
    JsonOption,
    create_transport,
    require_policies,
    require_settings,
    run_on_broker,
    run_or_exit,
)
from actors.cli.settings import SettingsError, describe_unknown_variables, load_settings
from actors.policy import PolicyError
from actors.worker import layout
from actors.worker.telemetry.logs import create_logger
from statecharts.base.formatting import escape_unprintable
from statecharts.base.time import to_rfc3339

topology_app = typer.Typer(
    help="What the service needs on the broker: seen, made, checked.", no_args_is_help=True
)


@topology_app.command()
def show(amqp_url: AmqpOption = None) -> None:
    """Print what there has to be, by the layout in force; makes nothing."""
    settings = require_settings(amqp_url)
    found = run_on_broker(settings, layout.find)
    if found is None:
        typer.echo("not applied yet; `seatwarden topology apply`, or the first worker, would make:")
    for line in topology.describe(found or Layout(1, settings.shards), settings.audit):
        typer.echo(line)


@topology_app.command()
def apply(
    amqp_url: AmqpOption = None,
    *,
    recreate_journals: Annotated[
        bool,
        typer.Option(
            help="Make lost journals again; it tells which open turns that gives up, and asks."
        ),
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask.")] = False,
) -> None:
    """Make what is missing; nothing is deleted or changed.  Twice is once."""
    settings = require_settings(amqp_url)
    spec, known = TopologySpec(settings.shards, settings.audit), require_policies(settings)
    now = SystemClock().now()
    lost = None
    if recreate_journals:
        lost = run_on_broker(settings, lambda one: topology.preview_loss(one, known, now))
    if lost is not None:
        _confirm_loss(lost, asks=not yes)
    done, problems = run_on_broker(
        settings,
        lambda one: topology.apply(one, spec, known, now, recreate_journals=recreate_journals),
    )
    for line in done or (["all is there"] if not problems else []):
        typer.echo(line)
    for line in problems:
        typer.echo(f"not done: {line}", err=True)
    if lost is not None and not problems:
        typer.echo(
            "now have the gateways tell all their sessions again, and the engines publish"
            " turn.started again, with `connected`, for the turns that are open at these tables"
            f" (slots {', '.join(lost.slots)}); not for one of which they have a decision",
            err=True,
        )
    if problems:
        raise typer.Exit(EXIT_FAILURE)


def _confirm_loss(lost: topology.DataLoss, *, asks: bool) -> None:
    """Show the turns that would be abandoned, and exit unless the operator agrees."""
    for line in topology.describe_loss(lost):
        typer.echo(line, err=True)
    if not asks:
        return
    try:
        confirmed = typer.confirm("Give them up and begin anew?", err=True)
    except typer.Abort:
        typer.echo(err=True)
        exit_with_error(
            "nothing was changed: nobody answered; add --yes to begin anew unasked", EXIT_FAILURE
        )
    if not confirmed:
        exit_with_error("nothing was changed", EXIT_FAILURE)


@topology_app.command()
def check(amqp_url: AmqpOption = None) -> None:
    """Tell what is missing or differs; makes nothing.  Exit 0 if all is as it should be."""
    settings = require_settings(amqp_url)
    spec, known = TopologySpec(settings.shards, settings.audit), require_policies(settings)
    differences = run_on_broker(settings, lambda one: topology.check(one, spec, known))
    for line in differences:
        typer.echo(line)
    if differences:
        raise typer.Exit(EXIT_FAILURE)
    typer.echo("all is as it should be")


def shards(amqp_url: AmqpOption = None, *, as_json: JsonOption = False) -> None:
    """Tell who owns which shard, since when, with backlog and lag."""
    settings = require_settings(amqp_url)
    found = run_on_broker(settings, _holders)
    now = SystemClock().now()
    rows = [
        {
            "shard": one.shard,
            "slots": one.slots,
            "owner": one.owner.worker if one.owner else None,
            "since": to_rfc3339(one.owner.since) if one.owner and one.owner.since else None,
            "backlog": one.backlog,
            "lag_seconds": one.lag(now),
        }
        for one in found.shards
    ]
    if as_json:
        typer.echo(json.dumps({"workers": found.workers, "shards": rows}))
        return
    table = Table(*rows[0], title=f"{found.workers} workers", title_justify="left")
    for row in rows:
        table.add_row(*("-" if value is None else str(value) for value in row.values()))
    Console(highlight=False, markup=False).print(table)


def reshard(
    shards: Annotated[int, typer.Argument(min=1, max=256, help="How many there are to be.")],
    amqp_url: AmqpOption = None,
) -> None:
    """Change the number of shards, while workers and publishers are stopped; nothing is lost."""
    settings = require_settings(amqp_url)
    known, log = require_policies(settings), create_logger(settings.log_format, settings.log_level)
    transport = create_transport(settings)
    change = Resharder(transport, known, SystemClock(), settings.options, log)
    new = run_or_exit(change.run(shards), expected_errors=(ReshardError,))
    typer.echo(
        f"generation {new.generation} with {new.shards} shards is in force;"
        f" set SEATWARDEN_SHARDS={new.shards} and start the workers"
    )


async def _holders(connection: Connection) -> owners.Ownership:
    return await owners.read_ownership(connection, await layout.require(connection))


def doctor(amqp_url: AmqpOption = None, *, as_json: JsonOption = False) -> None:
    """Examine settings, broker and workers: what is wrong, and what to do about it.

    It changes nothing, but for messages without meaning that it sends to itself and to streams.
    Exit 0 no fault, 1 a fault, 2 settings or policies that cannot be used.
    """
    found: list[Finding] = []

    def report(finding: Finding) -> None:
        found.append(finding)
        if not as_json:
            typer.echo(_format_finding(finding))

    status = _run_checks(amqp_url, report)
    levels = Counter(finding.level for finding in found)
    if as_json:
        findings = [finding._asdict() for finding in found]
        counts = {"faults": levels[Level.ERROR], "warnings": levels[Level.WARNING]}
        typer.echo(json.dumps({**counts, "findings": findings}))
    else:
        typer.echo(f"faults: {levels[Level.ERROR]}, warnings: {levels[Level.WARNING]}")
    if status or levels[Level.ERROR]:
        raise typer.Exit(status or EXIT_FAILURE)


def _format_finding(finding: Finding) -> str:
    text = f"{finding.level:<8} {finding.check:<13} {finding.message}"
    if finding.remedy:
        text += f". To do: {finding.remedy}"
    return "; ".join(escape_unprintable(part) for part in text.splitlines())


def _run_checks(amqp_url: str | None, report: Callable[[Finding], None]) -> int:
    """Report every finding. Return `UNUSABLE` for invalid settings or policies, otherwise 0."""
    try:
        settings = load_settings(amqp_url=amqp_url)
    except SettingsError as error:
        report(Finding("settings", Level.ERROR, str(error), "put them right; `seatwarden config`"))
        return EXIT_USAGE
    strays = describe_unknown_variables(os.environ)
    for stray in strays:
        report(Finding("settings", Level.WARNING, stray, "it has no effect: rename or remove it"))
    if not strays:
        report(Finding("settings", Level.OK, "can be used"))
    status = 0
    try:
        known = policies.load_for_service(settings.policy, settings.policies)
        report(Finding("policies", Level.OK, f"can be used; {known.default.name} is the default"))
    except PolicyError as error:
        report(Finding("policies", Level.ERROR, str(error), "`seatwarden policy check FILE|DIR`"))
        known, status = policies.load_bundled(), EXIT_USAGE  # journals contain their own policies
    context = CheckContext(settings.options, known, SystemClock())

    async def check_broker() -> None:
        async for finding in run_checks(create_transport(settings), context):
            report(finding)

    asyncio.run(check_broker())
    return status
