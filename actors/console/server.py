"""The console, served in a process that may be a worker."""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.transport import Transport
from actors.console.access import Access
from actors.console.app import console
from actors.console.projections.watch import Watch
from actors.worker.telemetry.server import served
from statecharts.policies.policy import Policies


@asynccontextmanager
async def showing(
    listener: socket.socket,
    access: Access,
    transport: Transport,
    known: Callable[[], Policies],
    clock: Clock,
    log: FilteringBoundLogger,
) -> AsyncIterator[None]:
    """Show the console on a socket that listens; it is closed afterwards.

    `transport` is for connections of its own, which there are only while somebody looks.
    """
    watch = Watch(transport, known, clock, log)
    host, port = listener.getsockname()[:2]
    log.info("shows the console", host=host, port=port)
    async with served(listener, console(watch, access), log, "console", (watch.run(),)):
        yield
