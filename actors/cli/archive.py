"""The `archive` commands."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager, suppress
from typing import Annotated
from urllib.parse import urlsplit

import typer

from actors.admin.connection import with_connection
from actors.audit.archiver import Archiver
from actors.audit.database import Archive, ArchiveError, open_archive
from actors.cli.common import exit_with_error
from actors.cli.connection import AmqpOption, create_transport, require_settings, run_or_exit
from actors.cli.run import ReadyFile, require_service_settings
from actors.cli.settings import Settings
from actors.worker.telemetry.endpoint import ListenError, listen, parse_address
from actors.worker.telemetry.logs import create_logger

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


@archive_app.command()
def run(
    *,
    url: ArchiveOption = None,
    amqp_url: AmqpOption = None,
    once: Annotated[
        bool, typer.Option("--once", help="Stop at the end of the stream, and do not retry.")
    ] = False,
    new_broker: Annotated[
        bool,
        typer.Option("--new-broker", help="Continue an archive from another broker's stream."),
    ] = False,
) -> None:
    """Copy the audit stream into the archive until SIGTERM or Ctrl-C.

    Creates or upgrades the tables, and retries while the broker or the database is unavailable.
    """
    settings = require_service_settings(amqp_url, archive_url=url)
    try:
        with Archive(settings.archive_url or DEFAULT_ARCHIVE, writable=True) as archive:
            service = _serve(archive, settings, once=once, new_broker=new_broker)
            run_or_exit(service, expected_errors=(ArchiveError, ListenError))
    except ArchiveError as error:
        exit_with_error(str(error))


async def _serve(archive: Archive, settings: Settings, *, once: bool, new_broker: bool) -> None:
    log = create_logger(settings.log_format, settings.log_level)
    address = urlsplit(settings.amqp_url)
    broker = address.netloc.rpartition("@")[2] + (address.path or "/")
    ready = ReadyFile(None if once else settings.ready_file)
    archiver = Archiver(archive, log, broker=broker, new_broker=new_broker, ready=ready)
    transport = create_transport(settings, "archiver")
    log.info("starting", broker=broker, archive=archive.name)
    if once:
        await with_connection(transport, archiver.catch_up)
        return
    async with AsyncExitStack() as stack:
        if settings.health:
            from actors.worker.health import serve_probes  # noqa: PLC0415 - optional dependency

            probes = serve_probes(
                listen(*parse_address(settings.health)),
                lambda: {"ready": ready.is_set(), "reason": archiver.problem},
                lambda: archiver.registry,
                log,
            )
            await stack.enter_async_context(probes)
        task = asyncio.create_task(archiver.run(transport))
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)
        with suppress(asyncio.CancelledError):
            await task
