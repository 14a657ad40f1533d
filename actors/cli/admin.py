"""The `topology`, `shards` and `doctor` commands."""

import asyncio
import json
import os
from collections import Counter
from collections.abc import Callable
from typing import Annotated, Any

import typer
from rich.console import Console
from rich.table import Table

from actors import policy as policies
from actors.admin import owners, topology
from actors.admin.doctor import check_journals, check_topology, run_checks
from actors.admin.findings import TIMEOUT_SECONDS, CheckContext, Finding, Level
from actors.broker.clock import SystemClock
from actors.broker.slots import SLOTS
from actors.broker.topology import Layout
from actors.cli.common import (
    EXIT_FAILURE,
    EXIT_USAGE,
    exit_with_error,
    flag,
    format_cell,
    warn_of_skipped_policies,
)
from actors.cli.connection import (
    AmqpOption,
    JsonOption,
    create_node_transports,
    require_policies,
    run_on_broker,
)
from actors.cli.settings import Settings, SettingsError, describe_unknown_variables, load_settings
from actors.policy import PolicyError
from actors.policy.registry import find_skipped
from actors.worker import layout
from statecharts.base.formatting import escape_unprintable, pluralize
from statecharts.base.time import to_rfc3339
from statecharts.policies.policy import Policies
lazy from actors.admin.archive import check_archive

topology_app = typer.Typer(
    help="Show, create, recreate or check exchanges, queues and streams.", no_args_is_help=True
)


@topology_app.command()
def show(amqp_url: AmqpOption = None) -> None:
    """List the exchanges, queues and streams that the service needs."""
    settings = load_settings(amqp_url)
    active = run_on_broker(settings, layout.find)
    if active is None:
        typer.echo("not created yet; `seatwarden topology apply` or the first worker will create:")
    shown = active or Layout(settings.shards)
    lines = topology.describe(shown, settings.options.audit, is_created=active is not None)
    typer.echo("\n".join(lines))


@topology_app.command()
def apply(amqp_url: AmqpOption = None) -> None:
    """Create whatever is missing. Safe to run repeatedly."""
    settings = load_settings(amqp_url)
    changes = run_on_broker(settings, topology.apply, settings.options)
    typer.echo("\n".join(changes) or "nothing to create")


@topology_app.command()
def recreate(
    amqp_url: AmqpOption = None,
    shards: Annotated[
        int | None,
        typer.Option(min=1, max=SLOTS, metavar="N", help="The shard count. Default: unchanged."),
    ] = None,
    *,
    force: Annotated[
        bool,
        flag(
            "--force",
            help="Empty every shard even if a journal is unreadable, a turn is open or a worker is"
            " running.",
        ),
    ] = False,
) -> None:
    """Replace every shard's queue and journal with empty ones, keeping the audit stream.

    Queued events, open turns, sessions, pauses and the players' grace budgets
    are lost. Connected players count as disconnected until you restart the
    gateways. So run this command only as a step of one of these procedures:

    - a repair (deploy/docs/runbooks.md, "Recreating a journal");
    - a new shard count (deploy/docs/sizing.md, "Changing the number of shards").

    Without --force, stop the workers first. With --force, you can leave them
    running, because they move to the new journals by themselves.
    """
    settings = load_settings(amqp_url)
    if not force:
        warn_of_skipped_policies(settings.policies)
        obstacles = run_on_broker(settings, topology.find_obstacles, require_policies(settings))
        if obstacles:
            exit_with_error(
                f"nothing was changed: {'; '.join(obstacles)}. Let the turns end and stop the"
                " workers, or pass --force. Either way, this command empties every shard, so all"
                " open turns, sessions and pauses are lost. Follow the runbook"
                ' (deploy/docs/runbooks.md, "Recreating a journal") or, for a new shard count,'
                ' the guide (deploy/docs/sizing.md, "Changing the number of shards")',
                EXIT_FAILURE,
            )
    old = run_on_broker(settings, layout.find) or Layout(settings.shards)
    new = Layout(shards or old.shards)
    run_on_broker(settings, topology.recreate, new, settings.options.audit)
    typer.echo(
        f"created {pluralize(new.shards, 'shard')}; set SEATWARDEN_SHARDS={new.shards},"
        " start any worker that is not running, and restart the gateways"
    )


@topology_app.command()
def check(amqp_url: AmqpOption = None) -> None:
    """Report anything missing or misconfigured, without changing it.

    Exit status: 0 no problems, 1 problems found, 2 invalid settings.
    """
    settings = load_settings(amqp_url)
    warn_of_skipped_policies(settings.policies)
    context = _check_context(settings, require_policies(settings))
    findings = run_on_broker(settings, check_topology, context)
    findings += run_on_broker(settings, check_journals, context)
    if problems := [finding for finding in findings if finding.is_problem]:
        typer.echo("\n".join(map(_format_finding, problems)))
        raise typer.Exit(EXIT_FAILURE)
    typer.echo("topology ok")


def shards(amqp_url: AmqpOption = None, *, as_json: JsonOption = False) -> None:
    """Show shard ownership, backlog and lag.

    Backlog is the number of messages waiting for a worker, including probes sent by `doctor`.

    Lag is how far the shard's timers are behind the present, normally under 2 seconds.
    """
    settings = load_settings(amqp_url)
    active = run_on_broker(settings, layout.require)
    ownership = run_on_broker(settings, owners.read_ownership, active)
    now = SystemClock().now()
    rows = [_describe_shard(status, now) for status in ownership.shards]
    if as_json:
        typer.echo(json.dumps({"workers": ownership.workers, "shards": rows}))
        return
    typer.echo(f"{pluralize(ownership.workers, 'worker')} connected")
    headers = ("Shard", "Slots", "Last owner", "Since (UTC)", "Backlog", "Lag (s)")
    table = Table(*headers, box=None, pad_edge=False)
    for column in table.columns:
        column.overflow = "fold"  # a truncated worker name would be useless
    for row in rows:
        owner = f"({row['error']})" if row["error"] else row["owner"]
        since = row["since"]
        if since:
            since, _, _ = since.partition(".")
        cells = (row["shard"], row["slots"], owner, since, row["backlog"], row["lag_seconds"])
        table.add_row(*(format_cell(cell) for cell in cells))
    Console(highlight=False, markup=False).print(table)


def _describe_shard(status: owners.ShardStatus, now: int) -> dict[str, Any]:
    since = None
    if status.owner and status.owner.since:
        since = to_rfc3339(status.owner.since)
    return {
        "shard": status.shard,
        "slots": status.slots,
        "owner": status.owner.worker if status.owner else None,
        "since": since,
        "backlog": status.backlog,
        "lag_seconds": status.lag(now),
        "error": status.error,
    }


def doctor(
    amqp_url: AmqpOption = None,
    timeout: Annotated[
        float,
        typer.Option(min=1, max=3600, metavar="SECONDS", help="Seconds allowed for the checks."),
    ] = TIMEOUT_SECONDS,
    *,
    as_json: JsonOption = False,
) -> None:
    """Check the settings, archive, broker, workers and backend, and suggest fixes.

    Run it with the workers' user and settings. It is safe in production: it publishes only probes.

    A `warning` weakens a guarantee. An `error` keeps the service from working, or can lose records.
    If no broker node works, an alarm blocks publishers or a permission is refused, the later checks
    are omitted. Fix that, and run the command again.

    The check `integration` reads the last 10 minutes of records. After a network
    failure in that time, it can misjudge whether an engine applied its decisions.

    A check marked `skipped` did not run, or had nothing to examine. It is not an error.

    Exit status: 0 no errors, 1 errors found, 2 invalid settings or policies.
    """
    findings: list[Finding] = []

    def report(finding: Finding) -> None:
        findings.append(finding)
        if not as_json:
            typer.echo(_format_finding(finding))

    status = _run_checks(amqp_url, timeout, report)
    levels = Counter(finding.level for finding in findings)
    errors = levels[Level.ERROR]
    warnings = levels[Level.WARNING]
    if as_json:
        details = [finding._asdict() for finding in findings]
        typer.echo(json.dumps({"errors": errors, "warnings": warnings, "findings": details}))
    else:
        typer.echo(f"{pluralize(errors, 'error')}, {pluralize(warnings, 'warning')}")
    if status or errors:
        raise typer.Exit(status or EXIT_FAILURE)


def _check_context(settings: Settings, loaded: Policies | None) -> CheckContext:
    shards = settings.shards if "shards" in settings.model_fields_set else None
    return CheckContext(settings.options, loaded, SystemClock(), shards=shards)


def _format_finding(finding: Finding) -> str:
    """Format a finding and its remedy. Lines are not wrapped, so commands can be copied."""
    prefix = f"{finding.level:<8} {finding.check:<14} "
    lines = finding.message.splitlines()
    for number, line in enumerate(finding.remedy.splitlines()):
        label = "Fix:" if number == 0 else ""
        lines.append(f"{label:<5}{line}")
    separator = "\n" + " " * len(prefix)
    return prefix + separator.join(map(escape_unprintable, lines))


def _run_checks(amqp_url: str | None, timeout: float, report: Callable[[Finding], None]) -> int:
    """Report every finding. Return `EXIT_USAGE` for invalid settings or policies, otherwise 0."""
    try:
        settings = load_settings(amqp_url=amqp_url)
    except SettingsError as error:
        report(Finding("settings", Level.ERROR, str(error), "Correct these environment variables."))
        return EXIT_USAGE
    warnings = describe_unknown_variables(os.environ)
    for warning in warnings:
        report(Finding("settings", Level.WARNING, warning, "Rename or remove it."))
    if not warnings:
        report(Finding("settings", Level.OK, "valid"))
    for file in find_skipped(settings.policies):
        if file.resembles_policy:
            report(Finding("policies", Level.WARNING, str(file), "Move, rename or remove it."))
    try:
        loaded_policies = policies.load_for_service(settings.policy, settings.policies)
        report(
            Finding("policies", Level.OK, f"valid; the default is {loaded_policies.default.name}")
        )
    except PolicyError as error:
        remedy = (
            "Correct the policy and verify it with `seatwarden policy check FILE|DIR`.\n"
            "Until then, keep the workers running: they cannot start with an invalid policy."
        )
        report(Finding("policies", Level.ERROR, str(error), remedy))
        loaded_policies = None
    context = _check_context(settings, loaded_policies)._replace(timeout=timeout)

    asyncio.run(_check_servers(settings, context, report))
    return EXIT_USAGE if loaded_policies is None else 0


async def _check_servers(
    settings: Settings, context: CheckContext, report: Callable[[Finding], None]
) -> None:
    archive = asyncio.create_task(check_archive(settings.archive_url, context))
    findings = [each async for each in run_checks(create_node_transports(settings), context)]
    report(await archive)
    for finding in findings:
        report(finding)
