"""The `dead-letters` commands: `list`, `show`, `redrive` and `drop`.

Exit status: 0 success, 1 no match (except for `list`) or a broker error, 2 invalid input.
"""

import json
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Annotated, NamedTuple, TypeVar

import typer

from actors.admin import dead_letters
from actors.admin.dead_letters import DeadLetter, FetchResult, Filter, RedrivePlan
from actors.admin.formatting import abbreviate
from actors.broker.clock import SystemClock
from actors.broker.transport import Connection
from actors.cli.common import (
    EXIT_FAILURE,
    ReasonOption,
    UserOption,
    YesOption,
    confirm_or_exit,
    exit_with_error,
    option_group,
    parse_time,
    require_attribution,
)
from actors.cli.connection import AmqpOption, JsonOption, run_on_broker
from actors.cli.settings import Settings, load_settings
from statecharts.base.formatting import pluralize

T = TypeVar("T")
MAX_LISTED = 10

app = typer.Typer(help="Inspect, redrive or drop refused messages.", no_args_is_help=True)

_filter = partial(typer.Option, rich_help_panel="Filters")


class Query(NamedTuple):
    """Which dead letters a command works on, and how to reach them."""

    settings: Settings
    selection: Filter
    assume_no_delivery_limit: bool

    def run(self, operation: Callable[[FetchResult], Awaitable[T]]) -> T:
        """Hold the selected dead letters for the duration of an operation."""

        async def hold(connection: Connection) -> T:
            async with dead_letters.fetch_dead_letters(
                connection, self.selection, assume_no_delivery_limit=self.assume_no_delivery_limit
            ) as fetched:
                return await operation(fetched)

        return run_on_broker(self.settings, hold)

    def read(self) -> FetchResult:
        """Return the selected dead letters, which stay in the queue."""

        async def read(fetched: FetchResult) -> FetchResult:
            _warn_unread(fetched.unread)
            return fetched

        return self.run(read)


@option_group
def _with_query(
    *,
    code: Annotated[list[str] | None, _filter(help="Refusal code. Repeatable.")] = None,
    id_: Annotated[
        list[str] | None, _filter("--id", help="Dead-letter id or event id. Repeatable.")
    ] = None,
    source: Annotated[str | None, _filter(help="Event source, such as /engines/ring-3.")] = None,
    table: Annotated[str | None, _filter(help="Table id.")] = None,
    type_: Annotated[str | None, _filter("--type", help="Such as turn.started.")] = None,
    since: Annotated[
        str | None, _filter(help="Refused at or after this time, such as 2026-01-31T20:15:00Z.")
    ] = None,
    until: Annotated[str | None, _filter(help="Refused before this time.")] = None,
    amqp_url: AmqpOption = None,
    assume_no_delivery_limit: Annotated[
        bool,
        typer.Option(
            "--assume-no-delivery-limit", help="A RabbitMQ policy has disabled that limit."
        ),
    ] = False,
) -> Query:
    times = parse_time("--since", since), parse_time("--until", until)
    selection = Filter(tuple(id_ or ()), tuple(code or ()), source, table, type_, *times)
    return Query(load_settings(amqp_url), selection, assume_no_delivery_limit)


@app.command("list")
@_with_query
def list_(query: Query, *, as_json: JsonOption = False) -> None:
    """Count dead letters by refusal code and suggest fixes."""
    fetched = query.read()
    letters = fetched.letters
    by_code = dead_letters.summarize_by_code(letters)
    if as_json:
        report = {"count": len(letters), "unread": fetched.unread, "codes": by_code}
        typer.echo(json.dumps(report))
        return
    if not letters:
        typer.echo("no dead letters" if query.selection.is_empty else "no matching dead letters")
        return
    typer.echo(pluralize(len(letters), "dead letter"))
    for group in by_code:
        typer.echo("\n".join(("", *dead_letters.format_group(group))))


@app.command()
@_with_query
def show(
    query: Query,
    *,
    limit: Annotated[int, typer.Option(min=1, help="Maximum number to show, oldest first.")] = 20,
    as_json: JsonOption = False,
) -> None:
    """Print dead letters in full, leaving them in the queue."""
    letters = query.read().letters
    _exit_if_empty(letters)
    for number, letter in enumerate(letters[:limit]):
        if as_json:
            typer.echo(json.dumps(dead_letters.to_details(letter)))
            continue
        typer.echo("\n".join((*([""] if number else []), *dead_letters.format_letter(letter))))
    if len(letters) > limit:
        typer.echo(f"{len(letters) - limit} more not shown; increase --limit to see them", err=True)


@app.command()
@_with_query
def redrive(
    query: Query,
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
    as_json: JsonOption = False,
) -> None:
    """Republish dead letters, oldest first.

    Messages that are unlikely to succeed are skipped unless selected by --code or --id.
    """
    by = None if dry_run else require_attribution(user, reason)

    async def republish(fetched: FetchResult) -> tuple[RedrivePlan, int]:
        _exit_if_empty(fetched.letters)
        _warn_unread(fetched.unread)
        plan = dead_letters.plan_redrive(
            fetched.letters, query.selection, SystemClock().now(), include_redriven=include_redriven
        )
        if not as_json:
            _print_by_reason(plan.skipped, "{count} skipped: {reason}")
            _print_by_reason(plan.expected_refusals, "{count} will be refused again ({reason}):")
        return plan, await fetched.remove("redrive", plan.to_send, by) if by else 0

    plan, count = query.run(republish)
    if as_json:
        skipped = [
            {**dead_letters.to_summary(letter), "reason": cause} for letter, cause in plan.skipped
        ]
        refusals = [
            {"dead_letter_id": letter.id, "code": expected}
            for letter, expected in plan.expected_refusals
        ]
        report = {
            "redriven": count,
            "dead_letter_ids": [letter.id for letter in plan.to_send],
            "expected_refusals": refusals,
            "skipped": skipped,
        }
        typer.echo(json.dumps(report))
    else:
        typer.echo(f"{len(plan.to_send)} would be redriven" if dry_run else f"{count} redriven")


@app.command()
@_with_query
def drop(
    query: Query,
    *,
    all_: Annotated[bool, typer.Option("--all", help="Drop all dead letters.")] = False,
    reason: ReasonOption = None,
    user: UserOption = None,
    yes: YesOption = False,
    as_json: JsonOption = False,
) -> None:
    """Delete dead letters permanently."""
    if query.selection.is_empty and not all_:
        exit_with_error("specify a filter, such as --code or --id, or --all")
    by = require_attribution(user, reason)
    # Release the queue during the prompt, then drop only the messages that were confirmed.
    letters = query.read().letters
    _exit_if_empty(letters)
    if not yes:
        _print_letters(letters, f"{pluralize(len(letters), 'dead letter')} to drop:")
        confirm_or_exit("Delete permanently?")
    confirmed_ids = {letter.id for letter in letters}

    async def remove(fetched: FetchResult) -> int:
        selected = [letter for letter in fetched.letters if letter.id in confirmed_ids]
        return await fetched.remove("drop", selected, by)

    dropped = query.run(remove)
    typer.echo(json.dumps({"dropped": dropped}) if as_json else f"{dropped} dropped")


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


def _print_letters(letters: Sequence[DeadLetter], heading: str) -> None:
    lines = abbreviate([*map(dead_letters.format_line, letters)], MAX_LISTED)
    typer.echo("\n  ".join([heading, *lines]), err=True)
