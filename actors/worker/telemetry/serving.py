"""An application of ASGI, served in the loop that does the work: uvicorn is needed here alone.

Without handlers of signals, without threads: that it answers says that the loop runs.  Nobody
depends on it: should it fail, the log says so.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any

import uvicorn
from structlog.typing import FilteringBoundLogger

from actors.worker.telemetry.connections import BoundedConnection

LETS_FINISH = 1
"""Seconds for requests that are being answered when it ends."""
AT_ONCE = 100
"""So many connections at the most, of which those that ask nothing give way to new ones; where all
are being answered, who comes then is told 503."""


class _Server(uvicorn.Server):
    """Signals are not its own: whoever serves ends it."""

    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield


@asynccontextmanager
async def served(
    listener: socket.socket,
    app: Any,  # noqa: ANN401 - an application of ASGI, which has no type of its own here
    log: FilteringBoundLogger,
    name: str,
    beside: tuple[Coroutine[Any, Any, None], ...] = (),
) -> AsyncIterator[None]:
    """Answer on a socket that listens, with tasks beside; all ends afterwards.

    `name` says what it is if a fault of ours ends it.
    """
    server = _Server(
        uvicorn.Config(
            app,
            lifespan="off",
            http=BoundedConnection,
            ws="none",
            log_config=None,
            access_log=False,
            server_header=False,
            proxy_headers=False,  # whoever may say from where a request comes can lie
            limit_concurrency=AT_ONCE,
            timeout_graceful_shutdown=LETS_FINISH,
        )
    )

    def tell(task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (fault := task.exception()) is not None:
            log.error("a fault of ours ended what answers HTTP", what=name, exc_info=fault)

    serving = asyncio.create_task(server.serve([listener]))
    others = [asyncio.create_task(one) for one in beside]
    for task in (serving, *others):
        task.add_done_callback(tell)
    try:
        yield
    finally:
        for task in others:
            task.cancel()
        server.should_exit = True
        await asyncio.wait([serving], timeout=2 * LETS_FINISH)
        serving.cancel()
        await asyncio.wait([serving, *others])
        listener.close()
