"""The `dead-letters` commands: `list` and `show`.

Exit status: 0 success, 1 no match (except for `list`) or a broker error, 2 invalid input.
"""

import json
from functools import partial
from typing import Annotated, NamedTuple

import typer

from actors.admin import dead_letters
from actors.admin.dead_letters import FetchResult, Filter
from actors.cli.common import EXIT_FAILURE, exit_with_error, flag, option_group, parse_range
from actors.cli.connection import AmqpOption, JsonOption, run_on_broker
from actors.cli.settings import Settings, load_settings
from statecharts.base.formatting import pluralize

app = typer.Typer(help="Inspect refused messages.", no_args_is_help=True)

_filter = partial(typer.Option, rich_help_panel="Filters")


class Query(NamedTuple):
    """Which dead letters a command works on, and how to reach them."""

    settings: Settings
    selection: Filter
    assume_no_delivery_limit: bool

    def read(self) -> FetchResult:
        """Return the selected dead letters, which stay in the queue."""
        fetched = run_on_broker(
            self.settings,
            dead_letters.fetch_dead_letters,
            self.selection,
            assume_no_delivery_limit=self.assume_no_delivery_limit,
        )
        if fetched.unread:
            unread = pluralize(fetched.unread, "message")
            typer.echo(f"{unread} at the end of the queue could not be read", err=True)
        return fetched


@option_group
def _with_query(
    *,
    code: Annotated[
        list[str] | None, _filter(metavar="CODE", help="Refusal code. Repeatable.")
    ] = None,
    id_: Annotated[
        list[str] | None,
        _filter("--id", metavar="ID", help="Dead-letter id or event id. Repeatable."),
    ] = None,
    source: Annotated[
        str | None, _filter(metavar="SOURCE", help="Event source, such as /engines/ring-3.")
    ] = None,
    table: Annotated[str | None, _filter(metavar="ID", help="Table id.")] = None,
    type_: Annotated[
        str | None, _filter("--type", metavar="TYPE", help="Such as turn.started.")
    ] = None,
    since: Annotated[
        str | None,
        _filter(
            metavar="TIME", help="Refused at or after this time, such as 2026-01-31T20:15:00Z."
        ),
    ] = None,
    until: Annotated[str | None, _filter(metavar="TIME", help="Refused before this time.")] = None,
    amqp_url: AmqpOption = None,
    assume_no_delivery_limit: Annotated[
        bool,
        flag("--assume-no-delivery-limit", help="A RabbitMQ policy has disabled that limit."),
    ] = False,
) -> Query:
    times = parse_range(since, until)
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
        typer.echo()
        typer.echo("\n".join(dead_letters.format_group(group)))


@app.command()
@_with_query
def show(
    query: Query,
    *,
    limit: Annotated[
        int, typer.Option(min=1, metavar="N", help="Maximum number to show, oldest first.")
    ] = 20,
    as_json: JsonOption = False,
) -> None:
    """Print dead letters in full, leaving them in the queue."""
    letters = query.read().letters
    if not letters:
        exit_with_error("no matching dead letters", EXIT_FAILURE)
    for number, letter in enumerate(letters[:limit]):
        if as_json:
            typer.echo(json.dumps(dead_letters.to_details(letter)))
            continue
        if number > 0:
            typer.echo()
        typer.echo("\n".join(dead_letters.format_letter(letter)))
    if len(letters) > limit:
        typer.echo(f"{len(letters) - limit} more not shown; increase --limit to see them", err=True)
