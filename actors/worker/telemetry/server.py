"""The pages, served for as long as the worker works."""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from structlog.typing import FilteringBoundLogger

from actors.worker.telemetry.backlogs import Backlogs
from actors.worker.telemetry.exposition import Exposition
from actors.worker.telemetry.loop import feel_the_loop
from actors.worker.telemetry.pages import pages
from actors.worker.telemetry.serving import served
from actors.worker.worker import Worker


@asynccontextmanager
async def answering(
    listener: socket.socket, worker: Worker, log: FilteringBoundLogger
) -> AsyncIterator[None]:
    """Answer on a socket that listens; it is closed afterwards."""
    backlogs = Backlogs(worker)
    app = pages(worker, Exposition(worker, backlogs))
    host, port = listener.getsockname()[:2]
    log.info("answers /live, /ready and /metrics", host=host, port=port)
    beside = (backlogs.run(), feel_the_loop(worker.figures.loop))
    async with served(listener, app, log, "health", beside):
        yield
