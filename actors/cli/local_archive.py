"""The user's copy of the audit stream, which commands read if there is no other archive."""

import asyncio
import os
from pathlib import Path

from rich.console import Console
from rich.progress import Progress
from yarl import URL

from actors.admin.connection import with_connection
from actors.archive.archiver import Archiver
from actors.archive.database import Archive, ArchiveError
from actors.broker.streams import StreamMissingError
from actors.broker.transport import Connection, TransportError
from actors.cli.common import EXIT_FAILURE, exit_with_error
from actors.cli.connection import create_transport
from actors.cli.settings import Settings
from statecharts.base.digests import digest128


def update_local_archive(settings: Settings) -> str:
    """Copy new audit records to this user's archive for the virtual host, and return its path."""
    broker = URL(min(settings.amqp_urls))
    name = digest128(str(broker.origin()), broker.path[1:] or "/")
    state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")  # noqa: PTH111 - Path.home can raise
    path = Path(state, "seatwarden", f"{name}.db")
    console = Console(stderr=True)

    async def catch_up(connection: Connection) -> None:
        progress = Progress(console=console, transient=True, disable=not console.is_terminal)
        with Archive(path, writable=True) as archive, progress:
            task = progress.add_task("Updating the local archive", total=None)
            await Archiver(archive).catch_up(
                connection, lambda done, total: progress.update(task, completed=done, total=total)
            )

    try:
        path.parent.mkdir(0o700, parents=True, exist_ok=True)
        path.touch(0o600)
        asyncio.run(with_connection(create_transport(settings, "explain"), catch_up))
    except StreamMissingError as error:
        exit_with_error(
            f"{error}: check --amqp, and that the service has run on this broker", EXIT_FAILURE
        )
    except TransportError as error:
        exit_with_error(f"cannot read the audit stream: {error}; check --amqp, or use --archive")
    except (ArchiveError, OSError) as error:
        exit_with_error(
            f"cannot write the local archive: {error}; delete it, set XDG_STATE_HOME to a"
            " writable directory, or use --archive"
        )
    return str(path)
