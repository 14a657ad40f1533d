"""The console from the settings: in a worker, or by itself; HTTP is imported when asked for."""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import SystemClock
from actors.broker.transport import Transport
from actors.cli.settings import Settings
from actors.console.access import Access
from actors.console.settings import origins_in
from actors.worker.telemetry import endpoint
from statecharts.policies.policy import Policies

SETTING = "SEATWARDEN_CONSOLE"


def listen(settings: Settings) -> socket.socket | None:
    """Return the socket for the console; None if there is to be none.  Raises HealthError."""
    if settings.console is None:
        return None
    return endpoint.listen(*endpoint.endpoint(settings.console), SETTING)


def showing(
    settings: Settings,
    listener: socket.socket,
    transport: Transport,
    known: Callable[[], Policies],
    log: FilteringBoundLogger,
) -> AbstractAsyncContextManager[None]:
    """Show the console while the context lasts; `transport` is for its own connections."""
    from actors.console.server import showing as show  # noqa: PLC0415 - needs the extra

    host, _ = endpoint.endpoint(settings.console or "")
    access = Access(host, settings.token, origins_in(settings.console_origin or ""))
    return show(listener, access, transport, known, SystemClock(), log)
