"""The `explain` command."""

from __future__ import annotations

import asyncio
import json
import textwrap
from collections.abc import Awaitable, Callable, Sequence
from typing import Annotated, TypeVar

import typer
from rich.console import Console
from rich.text import Text

from actors.admin.connection import with_connection
from actors.audit import formatting, stream
from actors.audit.answer import explain_outcome
from actors.audit.stream import Decision, Event, TimeRange, TurnFilter
from actors.broker.streams import StreamMissingError
from actors.broker.transport import Connection, TransportError
from actors.cli.common import EXIT_FAILURE, exit_with_error, parse_time
from actors.cli.connection import AmqpOption, create_transport, require_settings
from actors.cli.settings import Settings

T = TypeVar("T")

_MIN_WRAP_WIDTH = 15
_HINT = (
    "Check the UTC offset of --since and --until, the retention period (SEATWARDEN_AUDIT_DAYS)"
    " and the broker address (--amqp)."
)


def explain(
    *,
    turn: Annotated[str | None, typer.Option(metavar="ID", help="Explain this turn.")] = None,
    table: Annotated[
        str | None, typer.Option(metavar="ID", help="Explain the turns at this table.")
    ] = None,
    hand: Annotated[
        str | None, typer.Option(metavar="ID", help="With --table, select a single hand.")
    ] = None,
    since: Annotated[
        str | None,
        typer.Option(metavar="TIME", help="Start of the time range, such as 2026-01-31T20:15:00Z."),
    ] = None,
    until: Annotated[
        str | None, typer.Option(metavar="TIME", help="End of the time range (exclusive).")
    ] = None,
    unapplied: Annotated[
        bool,
        typer.Option("--unapplied", help="List only decisions that no engine has responded to."),
    ] = False,
    moved: Annotated[
        bool, typer.Option("--moved", help="List the deadlines that outages postponed.")
    ] = False,
    verbose: Annotated[
        bool,
        typer.Option(
            "--verbose", "-v", help="Show a turn's ignored events, sessions and raw fields."
        ),
    ] = False,
    as_json: Annotated[
        bool, typer.Option("--json", help="Print one JSON object per line.")
    ] = False,
    amqp_url: AmqpOption = None,
) -> None:
    """Explain how a turn ended, or list the decisions in a time range.

    Select turns with --turn or --table. To list decisions, give only --since, --until or both.

    Exit status: 0 if found, 1 if nothing was found, 2 for invalid input or a broker error.
    """
    time_range = TimeRange(parse_time("--since", since), parse_time("--until", until))
    is_listing = turn is None and table is None
    problem = _usage_error(
        time_range, is_listing=is_listing, hand=hand, unapplied=unapplied, moved=moved
    )
    if problem is not None:
        exit_with_error(problem)
    settings = require_settings(amqp_url)
    if moved:
        changes = _read(settings, lambda connection: stream.moved_deadlines(connection, time_range))
        _print_moved(changes, as_json=as_json)
        return
    if is_listing:
        scan = _read(settings, lambda connection: stream.scan_decisions(connection, time_range))
        _print_decisions(scan.decisions(), unapplied=unapplied, as_json=as_json)
        return
    turns = TurnFilter(turn, table, hand, *time_range)
    found = _read(settings, lambda connection: stream.search(connection, turns))
    if not found:
        exit_with_error(_not_found_message(turns), EXIT_FAILURE)
    if as_json:
        for record in found:
            typer.echo(json.dumps({"answer": explain_outcome(record["data"]), "timeline": record}))
    else:
        print_turns(found, Console(highlight=False), verbose=verbose)


def _print_decisions(found: list[Decision], *, unapplied: bool, as_json: bool) -> None:
    selected = [decision for decision in found if not (unapplied and decision.is_acknowledged)]
    if not found:
        exit_with_error(f"no decisions in this time range. {_HINT}", EXIT_FAILURE)
    if not selected:
        exit_with_error(
            f"no unapplied decisions among the {len(found)} in this time range", EXIT_FAILURE
        )
    for decision in selected:
        typer.echo(json.dumps(decision.event) if as_json else formatting.format_decision(decision))
    typer.echo(formatting.summarize_decisions(selected), err=True)


def _print_moved(found: list[Event], *, as_json: bool) -> None:
    if not found:
        exit_with_error(f"no deadlines were postponed in this time range. {_HINT}", EXIT_FAILURE)
    for change in found:
        typer.echo(json.dumps(change) if as_json else formatting.format_moved_deadline(change))
    typer.echo(formatting.summarize_moved_deadlines(found), err=True)


def print_turns(found: Sequence[Event], console: Console, *, verbose: bool = False) -> None:
    """Print turn histories, wrapping lines only on a terminal."""
    for number, record in enumerate(found):
        if number:
            console.print()
            console.rule(characters="-", style="dim")
        for text, style, indent in formatting.format_turn(record, verbose=verbose):
            lines = [text]
            if console.is_terminal and console.width > indent + _MIN_WRAP_WIDTH:
                lines = textwrap.wrap(
                    text, console.width, subsequent_indent=" " * indent, break_on_hyphens=False
                )
            console.print(Text("\n".join(lines), style=style), soft_wrap=True)


def _usage_error(
    time_range: TimeRange, *, is_listing: bool, hand: str | None, unapplied: bool, moved: bool
) -> str | None:
    if (
        time_range.since is not None
        and time_range.until is not None
        and time_range.until <= time_range.since
    ):
        return "--until: must be later than --since"
    if is_listing and (hand is not None or time_range == TimeRange()):
        return (
            "select turns with --turn ID or --table ID [--hand ID], or list decisions with"
            " --since TIME or --until TIME"
        )
    if unapplied and moved:
        return "--unapplied cannot be combined with --moved"
    if (unapplied or moved) and not is_listing:
        flag = "--unapplied" if unapplied else "--moved"
        return f"{flag} cannot be combined with --turn or --table"
    return None


def _read(settings: Settings, query: Callable[[Connection], Awaitable[T]]) -> T:
    """Run a query, or exit if cannot read the audit stream."""
    try:
        return asyncio.run(with_connection(create_transport(settings, "explain"), query))
    except StreamMissingError as error:
        exit_with_error(
            f"{error}: check --amqp, and that the service has run on this broker", EXIT_FAILURE
        )
    except TransportError as error:
        exit_with_error(f"cannot read the audit stream: {error}")


def _not_found_message(turns: TurnFilter) -> str:
    ids = ", ".join(
        f"{name} {value}"
        for name, value in turns._asdict().items()
        if value and name not in TimeRange._fields
    )
    return (
        f"no record found for {ids}. Use the ids exactly as the engine sent them. A turn has no"
        " record until it is decided or closed. If its start was rejected, look in"
        f" `seatwarden dead-letters`. {_HINT}"
    )
