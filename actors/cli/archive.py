"""The `archive` commands."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Annotated

import typer

from actors.audit.database import Archive, ArchiveError, open_archive
from actors.cli.common import exit_with_error
from actors.cli.connection import require_settings

DEFAULT_ARCHIVE = "seatwarden-archive.db"

ArchiveOption = Annotated[
    str | None,
    typer.Option(
        "--archive",
        metavar="PATH|URL",
        help="SQLite file or PostgreSQL URL. Overrides SEATWARDEN_ARCHIVE_URL.",
    ),
]

archive_app = typer.Typer(help="Keep audit records in a database.", no_args_is_help=True)


@contextmanager
def require_archive(url: str | None, *, writable: bool = False) -> Iterator[Archive]:
    """Open the configured archive. Exit with status 2 on any `ArchiveError` in the context."""
    url = require_settings(archive_url=url).archive_url or DEFAULT_ARCHIVE
    try:
        with open_archive(url, writable=writable) as archive:
            yield archive
    except ArchiveError as error:
        exit_with_error(str(error))
