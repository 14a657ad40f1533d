"""How commands select, open and read an archive."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from pathlib import Path
from typing import Annotated

import sqlalchemy as sa
import typer

from actors.archive.database import Archive
from actors.archive.queries import TurnFilter
from actors.archive.records import describe_skipped
from actors.cli.common import option_group, parse_range
from actors.cli.settings import load_settings
from actors.cli.spool import spool_output
lazy from actors.cli.local_archive import copy_audit_stream

DEFAULT_ARCHIVE = "seatwarden-archive.db"


def _id_option(noun: str) -> object:
    def check(value: str | None) -> str | None:
        if value and value.encode(errors="replace").decode() != value:
            raise typer.BadParameter("must be valid UTF-8")
        return value

    return typer.Option(metavar="ID", help=f"Select this {noun}.", callback=check)


ArchiveOption = Annotated[
    str | None,
    typer.Option(
        "--archive",
        metavar="PATH|URL",
        help="SQLite file or PostgreSQL URL. Overrides SEATWARDEN_ARCHIVE_URL.",
    ),
]
SinceOption = Annotated[
    str | None,
    typer.Option(
        metavar="TIME",
        help="Start of the time range, such as 2026-01-31T20:15. The default zone is UTC.",
    ),
]
UntilOption = Annotated[
    str | None, typer.Option(metavar="TIME", help="End of the time range (exclusive).")
]


@option_group
def with_turn_filter(
    *,
    turn: Annotated[str | None, _id_option("turn")] = None,
    hand: Annotated[str | None, _id_option("hand")] = None,
    table: Annotated[str | None, _id_option("table")] = None,
    player: Annotated[str | None, _id_option("player")] = None,
    since: SinceOption = None,
    until: UntilOption = None,
) -> TurnFilter:
    """Give a command the options that select turns."""
    return TurnFilter(turn, table, hand, player, *parse_range(since, until))


@contextmanager
def require_archive(url: str | None, *, writable: bool = False) -> Iterator[Archive]:
    """Open the archive at `url`, or else the configured one, and check its version."""
    url = load_settings(archive_url=url).archive_url or DEFAULT_ARCHIVE
    with Archive(url, writable=writable) as archive:
        archive.check()
        yield archive


@contextmanager
def read_archive(
    url: str | None, amqp_url: str | None, *, is_streamed: bool = False
) -> Iterator[sa.Connection]:
    """Provide a read-only transaction on the archive that the options or the settings select.

    With neither option, that is the configured archive, or else `DEFAULT_ARCHIVE` in the current
    directory. If no archive is configured and that file does not exist, or if only `amqp_url` is
    given, a temporary copy of the broker's audit stream is read instead.

    The command's output waits in memory until the transaction has ended, unless `is_streamed`.
    """
    settings = load_settings(amqp_url, archive_url=url)
    if not url and not amqp_url:
        url = settings.archive_url
        if not url and Path(DEFAULT_ARCHIVE).exists():
            url = DEFAULT_ARCHIVE
            typer.echo(f"Reading {url} in the current directory.", err=True)
    with ExitStack() as temporary:
        url = url or temporary.enter_context(copy_audit_stream(settings))
        # Naming `temporary` again deletes the copy before the output starts to wait for a pager.
        output = nullcontext() if is_streamed else spool_output()
        with output, temporary, require_archive(url) as archive, archive.read() as db:
            try:
                yield db
            finally:
                warn_of_skipped(db)


def warn_of_skipped(db: sa.Connection) -> bool:
    """Print a warning for the records that were skipped, and return whether there were any."""
    warnings = describe_skipped(db)
    for line in warnings:
        typer.echo(line, err=True)
    return bool(warnings)
