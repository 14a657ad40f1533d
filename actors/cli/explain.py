"""The `explain` command."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable, Sequence
from typing import Annotated, TypeVar

import typer
from rich.console import Console
from rich.text import Text

from actors.admin.connection import with_connection
from actors.audit import formatting, stream
from actors.audit.stream import Decision, Event, TimeRange, TurnFilter
from actors.broker.streams import StreamMissingError
from actors.broker.transport import Connection, TransportError
from actors.cli.common import EXIT_FAILURE, exit_with_error, parse_time
from actors.cli.connection import AmqpOption, create_transport, require_settings
from actors.cli.settings import Settings

T = TypeVar("T")

_HINT = (
    "to check: that the times have their offset (Z is UTC) and lie within SEATWARDEN_AUDIT_DAYS;"
    " that --amqp names the broker of the service"
)


def explain(
    *,
    turn: Annotated[str | None, typer.Option(help="The turn's turn_id.")] = None,
    table: Annotated[
        str | None, typer.Option(help="The table: all its turns, or --hand's.")
    ] = None,
    hand: Annotated[str | None, typer.Option(help="Only the turns of this hand.")] = None,
    as_json: Annotated[
        bool, typer.Option("--json", help="The records, one a line, each with its answer.")
    ] = False,
    amqp_url: AmqpOption = None,
    since: Annotated[
        str | None,
        typer.Option(help="Only turns closed since then, like 2026-01-31T20:15:00Z."),
    ] = None,
    until: Annotated[str | None, typer.Option(help="Only turns closed before that.")] = None,
    unplayed: Annotated[
        bool,
        typer.Option(
            "--unapplied", help="Of a time's decisions those that no engine has said it has played."
        ),
    ] = False,
    moved: Annotated[
        bool,
        typer.Option(
            "--moved", help="Instead of a time's decisions the deadlines that interruptions moved."
        ),
    ] = False,
) -> None:
    """Tell why a turn ended as it did.  Exit 0 found, 1 nothing found, 2 unusable input.

    With --since, --until or both, and neither --turn nor --table: all decisions whose deadlines lie
    in that time, one a line; with --json each as it was published, to be given to an engine.
    """
    span = TimeRange(parse_time("--since", since), parse_time("--until", until))
    lists = turn is None and table is None
    fault = _usage_error(span, lists=lists, hand=hand, unplayed=unplayed, moved=moved)
    if fault is not None:
        exit_with_error(fault)
    settings = require_settings(amqp_url)
    if moved:
        changes = _read(settings, lambda connection: stream.moved_deadlines(connection, span))
        _print_moved(changes, as_json=as_json)
        return
    if lists:
        scan = _read(settings, lambda connection: stream.scan_decisions(connection, span))
        _print_decisions(scan.decisions(), unplayed=unplayed, as_json=as_json)
        return
    turns = TurnFilter(turn, table, hand, *span)
    found = _read(settings, lambda connection: stream.search(connection, turns))
    if not found:
        exit_with_error(_not_found_message(turns), EXIT_FAILURE)
    if as_json:
        for record in found:
            typer.echo(json.dumps(formatting.explained(record)))
    else:
        print_turns(found, Console(highlight=False))


def _print_decisions(found: list[Decision], *, unplayed: bool, as_json: bool) -> None:
    selected = [one for one in found if not (unplayed and one.is_acknowledged)]
    if not selected:
        of_them = f", and all {len(found)} were played" if found else ""
        exit_with_error(f"no decisions of that time{of_them}; {_HINT}", EXIT_FAILURE)
    for one in selected:
        typer.echo(json.dumps(one.event) if as_json else formatting.format_decision(one))
    typer.echo(formatting.summarize_decisions(selected), err=True)


def _print_moved(found: list[Event], *, as_json: bool) -> None:
    if not found:
        exit_with_error(
            f"no deadline was moved by an interruption in that time; {_HINT}", EXIT_FAILURE
        )
    for one in found:
        typer.echo(json.dumps(one) if as_json else formatting.format_moved_deadline(one))
    typer.echo(formatting.summarize_moved_deadlines(found), err=True)


def print_turns(found: Sequence[Event], console: Console) -> None:
    """Print turn histories, wrapping lines only on a terminal."""
    for number, record in enumerate(found):
        if number:
            console.print()
        for line in formatting.format_turn(record):
            console.print(Text(line.text, style=line.style), soft_wrap=not console.is_terminal)


def _usage_error(
    span: TimeRange, *, lists: bool, hand: str | None, unplayed: bool, moved: bool
) -> str | None:
    if span.since is not None and span.until is not None and span.until <= span.since:
        return "--until: must be later than --since"
    if lists and (hand is not None or span == TimeRange()):
        return (
            "say which turns: --turn ID, or --table T with or without --hand H; or list all"
            " decisions of a time: --since STAMP, --until STAMP"
        )
    if unplayed and moved:
        return "--unapplied is of decisions, --moved of deadlines: one of the two"
    if (unplayed or moved) and not lists:
        named = "--unapplied" if unplayed else "--moved"
        return f"{named} lists all of a time: leave out --turn and --table"
    return None


def _read(settings: Settings, query: Callable[[Connection], Awaitable[T]]) -> T:
    """Run a query, or exit if the audit stream cannot be read."""
    try:
        return asyncio.run(with_connection(create_transport(settings, "explain"), query))
    except StreamMissingError as error:
        exit_with_error(
            f"{error}: nothing has been written yet, or --amqp names another broker", EXIT_FAILURE
        )
    except TransportError as error:
        exit_with_error(f"the audit stream cannot be read: {error}")


def _not_found_message(turns: TurnFilter) -> str:
    asked = ", ".join(
        f"{name} {value}"
        for name, value in turns._asdict().items()
        if value and name not in TimeRange._fields
    )
    return (
        f"no closed turn is known of {asked}. To check: the ids as the engine sent them; that the"
        " turn was opened and has closed (one that is open has no record yet, one whose start was"
        " refused has an event.refused and a dead letter); that it closed after --since, before"
        " --until and within SEATWARDEN_AUDIT_DAYS; that --amqp names the broker of the service"
    )
