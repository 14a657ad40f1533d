"""The `dead-letters` commands: `list`, `show`, `redrive` and `drop`.

Exit status: 0 success, 1 no match (except for `list`) or a broker error, 2 invalid input.
"""

import json
from collections.abc import Sequence
from functools import partial
from typing import Annotated

import typer

from actors.admin.dead_letters import (
    DeadLetter,
    Filter,
    RedrivePlan,
    drop,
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
from actors.admin.formatting import pluralize
from actors.broker.clock import SystemClock
from actors.broker.transport import Connection
from actors.cli.common import (
    EXIT_FAILURE,
    ReasonOption,
    UserOption,
    YesOption,
    confirm_or_exit,
    exit_with_error,
    parse_time,
    require_attribution,
)
from actors.cli.connection import AmqpOption, JsonOption, run_on_broker
from actors.cli.settings import load_settings

MAX_LISTED = 10

dead_letters = typer.Typer(help="Inspect, redrive or drop rejected messages.", no_args_is_help=True)

_filter_option = partial(typer.Option, rich_help_panel="Filters")
CodeOption = Annotated[
    list[str] | None, _filter_option("--code", help="Rejection code. Repeatable.")
]
IdOption = Annotated[
    list[str] | None, _filter_option("--id", help="Dead-letter id or event id. Repeatable.")
]
SourceOption = Annotated[str | None, _filter_option(help="Event source, such as /engines/ring-3.")]
TableOption = Annotated[str | None, _filter_option(help="Table id.")]
TypeOption = Annotated[
    str | None, _filter_option("--type", help="Event type, such as turn.started.")
]
SinceOption = Annotated[
    str | None, _filter_option(help="Rejected at or after this time, such as 2026-01-31T20:15:00Z.")
]
UntilOption = Annotated[str | None, _filter_option(help="Rejected before this time.")]
NoDeliveryLimitOption = Annotated[
    bool,
    typer.Option(
        "--assume-no-delivery-limit",
        help="Assume that a RabbitMQ policy has disabled the queue's delivery limit.",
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
    assume_no_delivery_limit: NoDeliveryLimitOption = False,
    as_json: JsonOption = False,
) -> None:
    """Count dead letters by rejection code and suggest fixes."""
    selection = _build_filter(code, id_, source, table, type_, since, until)
    letters, unread = _fetch(amqp_url, selection, assume_no_delivery_limit=assume_no_delivery_limit)
    by_code = summarize_by_code(letters)
    if as_json:
        report = {"count": len(letters), "unread": unread, "codes": by_code}
        typer.echo(json.dumps(report))
        return
    if not letters:
        typer.echo("no dead letters" if selection.is_empty else "no matching dead letters")
        return
    typer.echo(pluralize(len(letters), "dead letter"))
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
    limit: Annotated[int, typer.Option(min=1, help="Maximum number to show, oldest first.")] = 20,
    *,
    assume_no_delivery_limit: NoDeliveryLimitOption = False,
    as_json: JsonOption = False,
) -> None:
    """Print dead letters in full, leaving them in the queue."""
    selection = _build_filter(code, id_, source, table, type_, since, until)
    letters, _ = _fetch(amqp_url, selection, assume_no_delivery_limit=assume_no_delivery_limit)
    _exit_if_empty(letters)
    for number, letter in enumerate(letters[:limit]):
        if as_json:
            typer.echo(json.dumps(to_details(letter)))
            continue
        typer.echo("\n".join((*([""] if number else []), *format_letter(letter))))
    if len(letters) > limit:
        typer.echo(f"{len(letters) - limit} more not shown; increase --limit to see them", err=True)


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
    reason: ReasonOption = None,
    user: UserOption = None,
    include_redriven: Annotated[
        bool,
        typer.Option("--include-redriven", help="Include messages that were already redriven."),
    ] = False,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Show what would happen without publishing.")
    ] = False,
    assume_no_delivery_limit: NoDeliveryLimitOption = False,
    as_json: JsonOption = False,
) -> None:
    """Republish dead letters, oldest first.

    Messages that are unlikely to succeed are skipped unless selected by --code or --id.
    """
    selection = _build_filter(code, id_, source, table, type_, since, until)
    by = None if dry_run else require_attribution(user, reason)

    async def republish(connection: Connection) -> tuple[RedrivePlan, int]:
        async with fetch_dead_letters(
            connection, selection, assume_no_delivery_limit=assume_no_delivery_limit
        ) as fetched:
            _exit_if_empty(fetched.letters)
            _warn_unread(fetched.unread)
            plan = plan_redrive(
                fetched.letters, selection, SystemClock().now(), include_redriven=include_redriven
            )
            if not as_json:
                _print_by_reason(plan.skipped, "{count} skipped: {reason}")
                _print_by_reason(
                    plan.expected_rejections, "{count} will be rejected again ({reason}):"
                )
            if by is None:
                return plan, 0
            return plan, await redrive(connection, fetched.consumer, plan.to_send, by)

    plan, count = run_on_broker(load_settings(amqp_url), republish)
    if as_json:
        skipped = [{**to_summary(letter), "reason": cause} for letter, cause in plan.skipped]
        rejections = [
            {"dead_letter_id": letter.id, "code": expected}
            for letter, expected in plan.expected_rejections
        ]
        report = {
            "redriven": count,
            "dead_letter_ids": [letter.id for letter in plan.to_send],
            "expected_rejections": rejections,
            "skipped": skipped,
        }
        typer.echo(json.dumps(report))
    else:
        typer.echo(f"{len(plan.to_send)} would be redriven" if dry_run else f"{count} redriven")


@dead_letters.command("drop")
def drop_(
    code: CodeOption = None,
    id_: IdOption = None,
    source: SourceOption = None,
    table: TableOption = None,
    type_: TypeOption = None,
    since: SinceOption = None,
    until: UntilOption = None,
    amqp_url: AmqpOption = None,
    *,
    all_: Annotated[bool, typer.Option("--all", help="Drop all dead letters.")] = False,
    reason: ReasonOption = None,
    user: UserOption = None,
    yes: YesOption = False,
    assume_no_delivery_limit: NoDeliveryLimitOption = False,
    as_json: JsonOption = False,
) -> None:
    """Delete dead letters permanently."""
    selection = _build_filter(code, id_, source, table, type_, since, until)
    if selection.is_empty and not all_:
        exit_with_error("specify a filter, such as --code or --id, or --all")
    by = require_attribution(user, reason)
    # Release the queue during the prompt, then drop only the messages that were confirmed.
    letters, _ = _fetch(amqp_url, selection, assume_no_delivery_limit=assume_no_delivery_limit)
    _exit_if_empty(letters)
    if not yes:
        _print_letters(letters, f"{pluralize(len(letters), 'dead letter')} to drop:")
        confirm_or_exit("Delete permanently?")
    confirmed_ids = {letter.id for letter in letters}

    async def acknowledge(connection: Connection) -> int:
        async with fetch_dead_letters(
            connection, selection, assume_no_delivery_limit=assume_no_delivery_limit
        ) as fetched:
            selected = [letter for letter in fetched.letters if letter.id in confirmed_ids]
            await drop(connection, fetched.consumer, selected, by)
            return len(selected)

    dropped = run_on_broker(load_settings(amqp_url), acknowledge)
    typer.echo(json.dumps({"dropped": dropped}) if as_json else f"{dropped} dropped")


def _build_filter(
    code: list[str] | None,
    id_: list[str] | None,
    source: str | None,
    table: str | None,
    type_: str | None,
    since: str | None,
    until: str | None,
) -> Filter:
    times = [parse_time("--since", since), parse_time("--until", until)]
    return Filter(tuple(id_ or ()), tuple(code or ()), source, table, type_, *times)


def _fetch(
    amqp_url: str | None, selection: Filter, *, assume_no_delivery_limit: bool
) -> tuple[list[DeadLetter], int]:
    """Return the selected dead letters and the number of messages left unread."""

    async def fetch(connection: Connection) -> tuple[list[DeadLetter], int]:
        async with fetch_dead_letters(
            connection, selection, assume_no_delivery_limit=assume_no_delivery_limit
        ) as fetched:
            return list(fetched.letters), fetched.unread

    letters, unread = run_on_broker(load_settings(amqp_url), fetch)
    _warn_unread(unread)
    return letters, unread


def _exit_if_empty(letters: Sequence[DeadLetter]) -> None:
    if not letters:
        exit_with_error("no matching dead letters", EXIT_FAILURE)


def _warn_unread(unread: int) -> None:
    if unread:
        typer.echo(
            f"{pluralize(unread, 'message')} at the end of the queue could not be read;"
            " redrive or drop earlier ones to reach them",
            err=True,
        )


def _print_by_reason(letters: list[tuple[DeadLetter, str]], heading: str) -> None:
    for reason in dict.fromkeys(cause for _, cause in letters):
        group = [letter for letter, cause in letters if cause == reason]
        _print_letters(group, heading.format(count=len(group), reason=reason))


def _print_letters(letters: list[DeadLetter], heading: str) -> None:
    typer.echo(heading, err=True)
    for letter in letters[:MAX_LISTED]:
        typer.echo(f"  {format_line(letter)}", err=True)
    if len(letters) > MAX_LISTED:
        typer.echo(f"  and {len(letters) - MAX_LISTED} more", err=True)
