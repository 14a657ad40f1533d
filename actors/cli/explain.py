"""The `explain` command."""

import json
import textwrap
from collections.abc import Iterable, Sequence
from typing import Annotated

import sqlalchemy as sa
import typer
from rich.console import Console
from rich.text import Text

from actors.archive import queries
from actors.archive.database import skipped_records
from actors.archive.queries import TurnFilter
from actors.archive.records import MALFORMED
from actors.archive.turns import Turn
from actors.broker.clock import SystemClock
from actors.cli.common import EXIT_FAILURE, exit_with_error, flag, print_line
from actors.cli.connection import AmqpOption
from actors.cli.reading import ArchiveOption, read_archive, with_turn_filter
from actors.explain import formatting
from actors.explain.answer import explain_outcome
from actors.explain.reply import write_reply
from actors.explain.story import Story
from statecharts.base.formatting import escape_unprintable, pluralize

TURN_LIMIT = 100
LIST_LIMIT = 10_000
_MIN_WRAP_WIDTH = 15


@with_turn_filter
def explain(
    turns: TurnFilter,
    *,
    limit: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=1_000_000,
            metavar="N",
            help=f"Show the latest N results. Default: {TURN_LIMIT} turns, {LIST_LIMIT:,} lines, or"
            " all with --at-fault.",
        ),
    ] = None,
    policy_text: Annotated[
        bool, flag("--policy-text", help="Print the policies that the turns used, as YAML.")
    ] = False,
    unapplied: Annotated[
        bool,
        flag("--unapplied", help="List only decisions that no engine has responded to."),
    ] = False,
    moved: Annotated[bool, flag("--moved", help="List the deadlines that outages moved.")] = False,
    at_fault: Annotated[
        bool,
        flag(
            "--at-fault",
            help="List the turns that your failures certainly or possibly cost players.",
        ),
    ] = False,
    verbose: Annotated[
        bool,
        flag("--verbose", "-v", help="Show a turn's ignored events, sessions and raw fields."),
    ] = False,
    as_json: Annotated[bool, flag("--json", help="Print one JSON object per line.")] = False,
    archive: ArchiveOption = None,
    amqp_url: AmqpOption = None,
) -> None:
    """Explain how a turn ended, or list the decisions in a time range.

    Select turns by any of their ids. To list decisions, give only --since, --until or both. A
    decision belongs to the period in which its turn ended, but its line shows its deadline.

    If no archive is configured or found in the current directory, or if you give --amqp without
    --archive, this command reads a temporary copy of the broker's audit stream.

    Exit status: 0 if found, 1 if nothing was found, 2 for invalid input or any other error.
    With --at-fault, it is also 2 if the list may lack turns, as when the archive is behind, or does
    not extend 15 minutes beyond --until. Leave out --until to list the turns so far.
    """
    if turns == TurnFilter():
        exit_with_error(
            "select turns with --turn ID, --hand ID, --table ID or --player ID, or list decisions"
            " with --since TIME or --until TIME"
        )
    if [unapplied, moved, at_fault, policy_text].count(True) > 1:
        exit_with_error("give only one of --unapplied, --moved, --at-fault and --policy-text")
    given = {"turn": turns.turn, "table": turns.table, "hand": turns.hand, "player": turns.player}
    ids = ", ".join(f"{name} {value}" for name, value in given.items() if value is not None)
    # Read the clock first. A copy of the audit stream ends at the time when the copying began.
    due = SystemClock().now() - queries.MAX_ARCHIVE_LAG
    # Like an export, a list of losses with their whole records may not fit in memory.
    with read_archive(archive, amqp_url, is_streamed=at_fault and as_json) as db:
        try:
            if moved:
                _list_moved(db, turns, limit or LIST_LIMIT, as_json=as_json)
            elif at_fault:
                _list_losses(db, turns, limit, due, as_json=as_json)
            elif unapplied or not (ids or policy_text):
                _list_decisions(
                    db, turns, limit or LIST_LIMIT, unapplied=unapplied, as_json=as_json
                )
            else:
                found = _find_turns(db, turns, limit or TURN_LIMIT, ids or "this time range")
                if policy_text:
                    _print_policies(db, found, as_json=as_json)
                else:
                    _print_explanations(found, verbose=verbose, as_json=as_json)
        except MALFORMED as error:
            exit_with_error(
                f"cannot explain a record: {error!r}; upgrade seatwarden, or read the record with"
                " `seatwarden archive export` (unsupported_record)"
            )


def _find_turns(db: sa.Connection, turns: TurnFilter, limit: int, subject: str) -> list[Turn]:
    missing = (
        f"no record found for {escape_unprintable(subject)}. Use the ids exactly as the engine sent"
        " them. A turn has no timeline until it is decided or closed"
    )
    found = queries.find_turns(db, turns, limit + 1).turns
    # Search for refused events only if few turns match. With more matches than the limit, that
    # search could scan years of a table's records.
    if len(found) <= limit:
        for line in queries.describe_refusals(db, turns):
            typer.echo(line, err=True)
    return _latest(db, found, limit, missing)


def _list_decisions(
    db: sa.Connection, turns: TurnFilter, limit: int, *, unapplied: bool, as_json: bool
) -> None:
    found = queries.find_decisions(db, turns, limit + 1, unapplied=unapplied)
    missing = "no unapplied decisions found" if unapplied else "no decisions found"
    found = _latest(db, found, limit, missing)
    for decision in found:
        if as_json:
            typer.echo(json.dumps(decision.event))
        else:
            typer.echo(formatting.format_decision(decision))
    typer.echo(formatting.summarize_decisions(found), err=True)
    typer.echo(queries.coverage(db).describe_period(), err=True)


def _list_moved(db: sa.Connection, turns: TurnFilter, limit: int, *, as_json: bool) -> None:
    found = queries.find_moved_deadlines(db, turns, limit + 1)
    found = _latest(db, found, limit, "no moved deadlines found")
    for change in found:
        if as_json:
            typer.echo(json.dumps(change))
        else:
            typer.echo(formatting.format_moved_deadline(change))
    typer.echo(formatting.summarize_moved_deadlines(found), err=True)
    typer.echo(queries.coverage(db).describe_period(), err=True)


def _list_losses(
    db: sa.Connection, turns: TurnFilter, limit: int | None, due: int, *, as_json: bool
) -> None:
    listed = _print_losses(queries.read_losses(db, turns, limit), as_json=as_json)
    tally = queries.tally_turns(db, turns, at_fault=True)
    covered = queries.coverage(db)
    omissions = list(covered.describe_omissions(turns, due))
    if still_open := tally.describe_open():
        if listed:
            # The next period lists those turns, so a daily job has missed nothing.
            typer.echo(still_open, err=True)
        else:
            omissions.append(still_open)
    if limit and tally.total > limit:
        omissions.append(f"--limit has left out {pluralize(tally.total - limit, 'turn')}.")
    if skipped_records(db):
        omissions.append("Damaged records were skipped.")
    if omissions:
        exit_with_error(f"the list may lack turns. {' '.join(omissions)}")
    typer.echo(covered.describe_period(), err=True)
    verdict = "no turn was lost while the operator was at fault"
    if turns.until is None:
        typer.echo("A turn is not listed while it runs, or while a report of it is late.", err=True)
        verdict = f"as far as the archive shows, {verdict}"
    if not listed:
        exit_with_error(verdict, EXIT_FAILURE)


def _print_losses(found: Iterable[Turn], *, as_json: bool) -> int:
    """Print a line for each loss and then their totals, and return their number."""
    players = set()
    total = 0
    certain = 0
    for turn in found:
        fault = turn.story.loss
        if fault is None:
            continue
        if as_json:
            verdict = {"fault": fault.cause, "certain": fault.is_certain}
            typer.echo(json.dumps(verdict | _describe(turn)))
        else:
            typer.echo(formatting.format_loss(turn.story, fault))
        players.add(turn.record.data.player_id)
        total += 1
        if fault.is_certain:
            certain += 1
    summary = f"{pluralize(total, 'turn')} of {pluralize(len(players), 'player')}"
    typer.echo(f"{summary}: {certain} certain, {total - certain} possible", err=True)
    return total


def _describe(turn: Turn) -> dict[str, object]:
    story = turn.story
    return {
        "answer": explain_outcome(story),
        "reply": write_reply(story),
        "timeline": turn.as_json(),
    }


def _latest[T](db: sa.Connection, newest_first: list[T], limit: int, missing: str) -> list[T]:
    """Return up to `limit` results, oldest first, or exit with `missing` if there are none."""
    if not newest_first:
        exit_with_error(f"{missing}.\n{queries.coverage(db).describe()}", EXIT_FAILURE)
    if len(newest_first) > limit:
        typer.echo(f"Showing only the latest {limit}. Use --limit or --until for more.", err=True)
    return newest_first[:limit][::-1]


def _print_policies(db: sa.Connection, found: list[Turn], *, as_json: bool) -> None:
    for digest in dict.fromkeys(turn.record.data.policy.digest for turn in found):
        if not digest:
            typer.echo("A turn whose start was refused or lost has no policy.", err=True)
            continue
        text = queries.policy_text(db, digest)
        if text is None:
            exit_with_error(f"the archive has no text for the policy {digest!r}", EXIT_FAILURE)
        if as_json:
            typer.echo(json.dumps({"digest": digest, "text": text}))
        else:
            for line in (f"--- # digest {digest}", *text.splitlines()):
                print_line(line)


def _print_explanations(found: Sequence[Turn], *, verbose: bool, as_json: bool) -> None:
    if as_json:
        for turn in found:
            typer.echo(json.dumps(_describe(turn)))
    else:
        print_turns([turn.story for turn in found], Console(highlight=False), verbose=verbose)


def print_turns(found: Sequence[Story], console: Console, *, verbose: bool = False) -> None:
    """Print timelines, wrapping lines only on a terminal."""
    for number, story in enumerate(found):
        if number:
            console.print()
            console.rule(characters="-", style="dim")
        for text, style, indent in formatting.format_turn(story, verbose=verbose):
            lines = [text]
            if console.is_terminal and console.width > indent + _MIN_WRAP_WIDTH:
                lines = textwrap.wrap(
                    text, console.width, subsequent_indent=" " * indent, break_on_hyphens=False
                )
            console.print(Text("\n".join(lines), style=style), soft_wrap=True)
