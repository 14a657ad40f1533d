"""`doctor`'s check of the archive."""

import asyncio

import sqlalchemy as sa

from actors.admin.findings import CheckContext, Finding, Level
from actors.archive.database import Archive, ArchiveError, start_thread
from actors.archive.schema import state
from statecharts.base.time import SECOND, to_rfc3339

WARNING_LAG = 60 * SECOND
"""How far the archive may be behind the present before `doctor` warns.

A working archiver stays within 20 s of the present, even if no turns are played.
"""
ERROR_LAG = 3600 * SECOND
"""The lag at which `doctor` fails, and at which the alert ArchiveBehind fires."""
START_SECONDS = 10
"""How long `doctor` waits for an empty archive. A new archiver needs 5 s in a quiet room."""
_POLL_SECONDS = 0.5
_BUSY = (
    "The database or this machine may be overloaded. To wait longer, use --timeout.\n"
    "If that does not help, check the database's host, disk and log."
)
_SEE_ARCHIVER = (
    "Check that the archiver is running, and its log for `archive_retrying`.\n"
    "Decisions are unaffected, but recent turns cannot be explained.\n"
    "Their records are lost if the audit stream drops them before they are archived."
)


async def check_archive(url: str | None, context: CheckContext) -> Finding:
    """Check that the archive at `url` responds and is up to date."""
    if url is None:
        return Finding("archive", Level.SKIPPED, "not checked: SEATWARDEN_ARCHIVE_URL is not set")
    started = context.clock.now()
    try:
        # Create the `Archive` before the timeout starts. It imports the database driver, which on a
        # busy machine can take longer than the whole timeout.
        archive = await start_thread(lambda: Archive(url))
        until = await _wait_for_coverage(archive, context.timeout)
    except TimeoutError:
        return Finding("archive", Level.ERROR, f"not checked within {context.timeout:g} s", _BUSY)
    except ArchiveError as error:
        remedy = "Check the database, and SEATWARDEN_ARCHIVE_URL or SEATWARDEN_ARCHIVE_URL_FILE."
        return Finding("archive", Level.ERROR, str(error), remedy)
    if until is None:
        return Finding("archive", Level.ERROR, "nothing has been archived yet", _SEE_ARCHIVER)
    lag = started - until
    if lag > WARNING_LAG:
        level = Level.ERROR if lag > ERROR_LAG else Level.WARNING
        message = f"{lag // SECOND} s behind: it ends at {to_rfc3339(until)}"
        return Finding("archive", level, message, _SEE_ARCHIVER)
    return Finding("archive", Level.OK, f"up to date: it ends at {to_rfc3339(until)}")


async def _wait_for_coverage(archive: Archive, query_seconds: float) -> int | None:
    """Return where the archive ends, or None if it is still empty after `START_SECONDS`."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + START_SECONDS
    while True:
        async with asyncio.timeout(query_seconds):
            until = await start_thread(lambda: _read_covered_until(archive))
        if until is not None or loop.time() >= deadline:
            return until
        await asyncio.sleep(_POLL_SECONDS)


def _read_covered_until(archive: Archive) -> int | None:
    with archive:
        archive.check()
        with archive.read() as db:
            until: int | None = db.scalar(sa.select(state.c.covered_until))
            return until
