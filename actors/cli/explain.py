"""The command `seatwarden explain`: it reads the audit stream and prints the turns asked for.

Asked for a time alone it lists the decisions of that time, one line each.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Annotated, NamedTuple, TypeVar

import pydantic_core
import typer
from rich.console import Console
from rich.text import Text

from actors.admin.patience import unless_blocked
from actors.audit import decisions
from actors.audit import moved as moving
from actors.audit.decisions import Made, Span
from actors.audit.outputs import Event
from actors.audit.words import Record, explained, fullest, told
from actors.broker.streams import StreamMissing, end_of, messages
from actors.broker.topology import AUDIT
from actors.broker.transport import Connection, Since, TransportError
from actors.cli.common import stop
from actors.cli.settings import SettingsError, effective
from actors.shard.timeline import records
from statecharts.base.time import from_rfc3339, to_datetime

T = TypeVar("T")

NOT_FOUND = 1


class Wanted(NamedTuple):
    """Which turns: by their ids, closed at `since` or later, before `until` (µs since 1970)."""

    turn: str | None = None
    table: str | None = None
    hand: str | None = None
    since: int | None = None
    until: int | None = None

    def may_be_in(self, body: bytes) -> bool:
        """Say whether to look closer: most messages are of other turns."""
        ids = (one for one in (self.turn, self.table, self.hand) if one is not None)
        return all(pydantic_core.to_json(one) in body for one in ids)

    def is_met(self, record: Record) -> bool:
        """Say whether a record is of a turn that is asked for."""
        data = record["data"]
        return (
            self.turn in (None, data["turn_id"])
            and self.table in (None, data["table_id"])
            and self.hand in (None, data["hand_id"])
            and Span(self.since, self.until).has(from_rfc3339(record["time"]))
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
    amqp_url: Annotated[str | None, typer.Option("--amqp", help="The broker's URL.")] = None,
    since: Annotated[
        str | None,
        typer.Option(help="Only turns closed since then, like 2026-01-31T20:15:00Z."),
    ] = None,
    until: Annotated[str | None, typer.Option(help="Only turns closed before that.")] = None,
    unplayed: Annotated[
        bool,
        typer.Option(
            "--unplayed", help="Of a time's decisions those that no engine has said it has played."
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
    span = Span(_instant("--since", since), _instant("--until", until))
    lists = turn is None and table is None
    fault = _unusable(span, lists=lists, hand=hand, unplayed=unplayed, moved=moved)
    if fault is not None:
        stop(fault)
    try:
        url = effective(amqp_url=amqp_url).amqp_url
    except SettingsError as error:
        stop(str(error))
    if lists:
        _list(url, span, unplayed=unplayed, moved=moved, as_json=as_json)
        return
    wanted = Wanted(turn, table, hand, *span)
    found = _read(_search(url, wanted))
    if not found:
        stop(_nothing(wanted), NOT_FOUND)
    if as_json:
        for record in found:
            typer.echo(json.dumps(explained(record)))
    else:
        printed(found, Console(highlight=False))


def listed(found: list[Made], *, unplayed: bool, as_json: bool) -> None:
    """Print the decisions of a time, and on standard error how many; ends if there are none."""
    meant = [one for one in found if not (unplayed and one.is_played)]
    if not meant:
        of_them = f", and all {len(found)} were played" if found else ""
        stop(f"no decisions of that time{of_them}; {WHERE}", NOT_FOUND)
    for one in meant:
        typer.echo(json.dumps(one.event) if as_json else decisions.line(one))
    typer.echo(decisions.counted(meant), err=True)


def listed_moved(found: list[Event], *, as_json: bool) -> None:
    """Print the deadlines that moved, and on standard error how many; ends if there are none."""
    if not found:
        stop(f"no deadline was moved by an interruption in that time; {WHERE}", NOT_FOUND)
    for one in found:
        typer.echo(json.dumps(one) if as_json else moving.line(one))
    typer.echo(moving.counted(found), err=True)


def printed(found: Sequence[Record], console: Console) -> None:
    """Print turns for people; only a terminal's lines are broken."""
    for number, record in enumerate(found):
        if number:
            console.print()
        for line in told(record):
            console.print(Text(line.text, style=line.style), soft_wrap=not console.is_terminal)


async def search(connection: Connection, wanted: Wanted) -> list[Record]:
    """Return the fullest record of each turn asked for; raises StreamMissing, ConnectionLost."""
    since: Since = "first" if wanted.since is None else to_datetime(wanted.since)
    until = await end_of(connection, AUDIT)
    found: list[Record] = []
    async with messages(connection, AUDIT, since, until) as read:
        async for delivery in read:
            if wanted.may_be_in(delivery.body):
                found += (one for one in records(delivery) if wanted.is_met(one))
    return fullest(found)


async def _search(url: str, wanted: Wanted) -> list[Record]:
    return await _connected(url, lambda connection: search(connection, wanted))


def _list(url: str, span: Span, *, unplayed: bool, moved: bool, as_json: bool) -> None:
    """Print all decisions of a time, or all deadlines that moved."""

    async def made() -> list[Made]:
        heard = await _connected(url, lambda connection: decisions.heard(connection, span))
        return heard.made()

    if moved:
        events = _read(_connected(url, lambda connection: moving.moved(connection, span)))
        listed_moved(events, as_json=as_json)
    else:
        listed(_read(made()), unplayed=unplayed, as_json=as_json)


def _unusable(
    span: Span, *, lists: bool, hand: str | None, unplayed: bool, moved: bool
) -> str | None:
    """Say what cannot be asked for so; None if it can."""
    if span.since is not None and span.until is not None and span.until <= span.since:
        return "--until: must be later than --since"
    if lists and (hand is not None or span == Span()):
        return (
            "say which turns: --turn ID, or --table T with or without --hand H; or list all"
            " decisions of a time: --since STAMP, --until STAMP"
        )
    if unplayed and moved:
        return "--unplayed is of decisions, --moved of deadlines: one of the two"
    if (unplayed or moved) and not lists:
        named = "--unplayed" if unplayed else "--moved"
        return f"{named} lists all of a time: leave out --turn and --table"
    return None


async def _connected(url: str, act: Callable[[Connection], Awaitable[T]]) -> T:
    from actors.broker.rabbitmq import RabbitTransport  # noqa: PLC0415 - AMQP is needed here alone

    connection: Connection = await RabbitTransport(url, name="seatwarden explain").connect()
    try:
        return await unless_blocked(connection, act(connection))
    finally:
        await connection.close()


def _read(reading: Coroutine[None, None, T]) -> T:
    """Return what is read; ends the command where the audit cannot be read."""
    try:
        return asyncio.run(reading)
    except StreamMissing as error:
        stop(f"{error}: nothing has been written yet, or --amqp names another broker", NOT_FOUND)
    except TransportError as error:
        stop(f"the audit stream cannot be read: {error}")


def _instant(option: str, stamp: str | None) -> int | None:
    try:
        return None if stamp is None else from_rfc3339(stamp)
    except ValueError as error:
        stop(f"{option}: {error}")


WHERE = (
    "to check: that the times have their offset (Z is UTC) and lie within SEATWARDEN_AUDIT_DAYS;"
    " that --amqp names the broker of the service"
)


def _nothing(wanted: Wanted) -> str:
    asked = ", ".join(
        f"{name} {value}"
        for name, value in wanted._asdict().items()
        if value and name not in Span._fields
    )
    return (
        f"no closed turn is known of {asked}. To check: the ids as the engine sent them; that the"
        " turn was opened and has closed (one that is open has no record yet, one whose start was"
        " refused has an event.refused and a dead letter); that it closed after --since, before"
        " --until and within SEATWARDEN_AUDIT_DAYS; that --amqp names the broker of the service"
    )
