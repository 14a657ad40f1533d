"""The commands `dead-letters list|show|redrive|drop`.

Exit status: 0 all well, 1 nothing found or something is in the way, 2 unusable input.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Annotated

import typer

from actors.admin.dead_letters import (
    DeadLetter,
    Filter,
    QueueUnavailableError,
    RedriveError,
    RedrivePlan,
    fetch_dead_letters,
    format_group,
    format_letter,
    format_line,
    plan_redrive,
    redrive,
    summarize_by_code,
    to_details,
    to_summary,
)
from actors.broker.clock import SystemClock
from actors.broker.transport import Connection
from actors.cli.common import EXIT_FAILURE, exit_with_error, parse_time
from actors.cli.connection import AmqpOption, JsonOption, require_settings, run_on_broker

MAX_LISTED = 10

dead_letters = typer.Typer(
    help="Messages that were refused: seen, published again, dropped.", no_args_is_help=True
)

CodeOption = Annotated[
    list[str] | None, typer.Option("--code", help="Refused with this code; may be repeated.")
]
IdOption = Annotated[
    list[str] | None,
    typer.Option("--id", help="The letter, or the event's id; may be repeated."),
]
SourceOption = Annotated[str | None, typer.Option(help="From this source, like /engines/ring-3.")]
TableOption = Annotated[str | None, typer.Option(help="About this table.")]
TypeOption = Annotated[str | None, typer.Option("--type", help="Of this type: turn.started.")]
SinceOption = Annotated[
    str | None, typer.Option(help="Refused then or later, like 2026-01-31T20:15:00Z.")
]
UntilOption = Annotated[str | None, typer.Option(help="Refused before that.")]
LimitOption = Annotated[
    bool,
    typer.Option(
        "--assume-no-delivery-limit", help="A policy of the broker's lifts the delivery limit."
    ),
]


@dead_letters.command("list")
def list_(
    code: CodeOption = None,
    id_: IdOption = None,
    source: SourceOption = None,
    table: TableOption = None,
    type_: TypeOption = None,
    since: SinceOption = None,
    until: UntilOption = None,
    amqp_url: AmqpOption = None,
    *,
    assume_no_delivery_limit: LimitOption = False,
    as_json: JsonOption = False,
) -> None:
    """Tell how many there are of each code, and what to do about them; changes nothing."""
    wanted = _filter(code, id_, source, table, type_, since, until)
    found, beyond = _fetch(amqp_url, wanted, assume_no_delivery_limit=assume_no_delivery_limit)
    by_code = summarize_by_code(found)
    if as_json:
        report = {"letters": len(found), "not_looked_at": beyond, "codes": by_code}
        typer.echo(json.dumps(report))
        return
    if not found:
        typer.echo("no dead letters" if wanted.is_empty else "no dead letters of that kind")
        return
    typer.echo(f"{len(found)} dead letters")
    for group in by_code:
        typer.echo("\n".join(("", *format_group(group))))


@dead_letters.command()
def show(
    code: CodeOption = None,
    id_: IdOption = None,
    source: SourceOption = None,
    table: TableOption = None,
    type_: TypeOption = None,
    since: SinceOption = None,
    until: UntilOption = None,
    amqp_url: AmqpOption = None,
    limit: Annotated[int, typer.Option(min=1, help="So many at the most, oldest first.")] = 20,
    *,
    assume_no_delivery_limit: LimitOption = False,
    as_json: JsonOption = False,
) -> None:
    """Print letters in full: the event, when and why it was refused; changes nothing."""
    wanted = _filter(code, id_, source, table, type_, since, until)
    found, _ = _fetch(amqp_url, wanted, assume_no_delivery_limit=assume_no_delivery_limit)
    _check_found(found)
    for number, letter in enumerate(found[:limit]):
        if as_json:
            typer.echo(json.dumps(to_details(letter)))
            continue
        typer.echo("\n".join((*([""] if number else []), *format_letter(letter))))
    if len(found) > limit:
        typer.echo(f"{len(found) - limit} more: --limit shows more", err=True)


@dead_letters.command("redrive")
def redrive_(
    code: CodeOption = None,
    id_: IdOption = None,
    source: SourceOption = None,
    table: TableOption = None,
    type_: TypeOption = None,
    since: SinceOption = None,
    until: UntilOption = None,
    amqp_url: AmqpOption = None,
    *,
    again: Annotated[bool, typer.Option(help="Those too that were redriven before.")] = False,
    dry_run: Annotated[bool, typer.Option(help="Only tell what would be done.")] = False,
    assume_no_delivery_limit: LimitOption = False,
    as_json: JsonOption = False,
) -> None:
    """Publish letters again as the events that they were, oldest first.

    Left alone are those that were redriven before (--again), and those that are bound to be refused
    again, unless --code or --id asks for them.
    """
    wanted = _filter(code, id_, source, table, type_, since, until)

    async def act(connection: Connection) -> tuple[RedrivePlan, int]:
        async with fetch_dead_letters(
            connection, wanted, assume_no_delivery_limit=assume_no_delivery_limit
        ) as held:
            _check_found(held.letters)
            _warn_unread(held.unread)
            plan = plan_redrive(held.letters, wanted, SystemClock().now(), include_redriven=again)
            if not as_json:
                _print_by_reason(plan.skipped, "{count} skipped: {reason}")
                _print_by_reason(
                    plan.expected_rejections, "{count} will be refused again ({reason}):"
                )
            if dry_run:
                return plan, 0
            return plan, await redrive(connection, held.consumer, plan.to_send)

    plan, done = run_on_broker(
        require_settings(amqp_url), act, expected_errors=(QueueUnavailableError, RedriveError)
    )
    if as_json:
        skipped = [{**to_summary(one), "why": why} for one, why in plan.skipped]
        hopeless = [{"letter": one.id, "why": why} for one, why in plan.expected_rejections]
        to_send = [one.id for one in plan.to_send]
        typer.echo(
            json.dumps(
                {"redriven": done, "letters": to_send, "hopeless": hopeless, "skipped": skipped}
            )
        )
    else:
        typer.echo(f"{len(plan.to_send)} would be redriven" if dry_run else f"{done} redriven")


@dead_letters.command()
def drop(
    code: CodeOption = None,
    id_: IdOption = None,
    source: SourceOption = None,
    table: TableOption = None,
    type_: TypeOption = None,
    since: SinceOption = None,
    until: UntilOption = None,
    amqp_url: AmqpOption = None,
    *,
    all_: Annotated[bool, typer.Option("--all", help="Every one.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask.")] = False,
    assume_no_delivery_limit: LimitOption = False,
    as_json: JsonOption = False,
) -> None:
    """Remove letters for good; it asks first, unless --yes."""
    wanted = _filter(code, id_, source, table, type_, since, until)
    if wanted.is_empty and not all_:
        exit_with_error("say which letters, or --all")
    # Release the queue during the prompt, then drop only the messages that were confirmed.
    found, _ = _fetch(amqp_url, wanted, assume_no_delivery_limit=assume_no_delivery_limit)
    _check_found(found)
    if not yes:
        _print_letters(found, f"{len(found)} letters to drop:")
        typer.confirm("Drop them for good?", abort=True, err=True)
    names = {letter.id for letter in found}

    async def act(connection: Connection) -> int:
        async with fetch_dead_letters(
            connection, wanted, assume_no_delivery_limit=assume_no_delivery_limit
        ) as held:
            selected = [letter for letter in held.letters if letter.id in names]
            for letter in selected:
                await held.consumer.acknowledge(letter.tag)
            return len(selected)

    dropped = run_on_broker(
        require_settings(amqp_url), act, expected_errors=(QueueUnavailableError,)
    )
    typer.echo(json.dumps({"dropped": dropped}) if as_json else f"{dropped} dropped")


def _filter(
    code: list[str] | None,
    id_: list[str] | None,
    source: str | None,
    table: str | None,
    type_: str | None,
    since: str | None,
    until: str | None,
) -> Filter:
    instants = [parse_time("--since", since), parse_time("--until", until)]
    return Filter(tuple(id_ or ()), tuple(code or ()), source, table, type_, *instants)


def _fetch(
    amqp_url: str | None, wanted: Filter, *, assume_no_delivery_limit: bool
) -> tuple[list[DeadLetter], int]:
    """Return the selected dead letters and the number of messages left unread."""

    async def act(connection: Connection) -> tuple[list[DeadLetter], int]:
        async with fetch_dead_letters(
            connection, wanted, assume_no_delivery_limit=assume_no_delivery_limit
        ) as held:
            return list(held.letters), held.unread

    found, beyond = run_on_broker(
        require_settings(amqp_url), act, expected_errors=(QueueUnavailableError,)
    )
    _warn_unread(beyond)
    return found, beyond


def _check_found(found: Sequence[DeadLetter]) -> None:
    if not found:
        exit_with_error("no dead letters of that kind", EXIT_FAILURE)


def _warn_unread(beyond: int) -> None:
    if beyond:
        typer.echo(
            f"{beyond} more lie behind those and were not looked at: redrive or drop these first",
            err=True,
        )


def _print_by_reason(letters: list[tuple[DeadLetter, str]], heading: str) -> None:
    for reason in dict.fromkeys(why for _, why in letters):
        group = [letter for letter, why in letters if why == reason]
        _print_letters(group, heading.format(count=len(group), reason=reason))


def _print_letters(letters: list[DeadLetter], head: str) -> None:
    typer.echo(head, err=True)
    for letter in letters[:MAX_LISTED]:
        typer.echo(f"  {format_line(letter)}", err=True)
    if len(letters) > MAX_LISTED:
        typer.echo(f"  and {len(letters) - MAX_LISTED} more", err=True)
