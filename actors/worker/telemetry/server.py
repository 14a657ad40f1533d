"""The pages, served for as long as the worker works."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.routing import Route
from structlog.typing import FilteringBoundLogger

from actors.worker.supervisor import Readiness
from actors.worker.telemetry.backlogs import Backlogs
from actors.worker.telemetry.connections import BoundedConnection
from actors.worker.telemetry.exposition import FORM, Exposition
from actors.worker.telemetry.histogram import Histogram
from actors.worker.worker import Worker
from statecharts.base.time import to_rfc3339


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


READY, NOT_READY = 200, 503
_UNCACHED = {"cache-control": "no-store"}


def pages(worker: Worker, exposition: Exposition) -> Starlette:
    """Return the application; none of its pages waits for anything."""

    async def live(_: Request) -> Response:
        return PlainTextResponse("live\n", headers=_UNCACHED)

    async def ready(_: Request) -> Response:
        found = worker.readiness
        status = READY if found.is_ready else NOT_READY
        return JSONResponse(_plain(found), status, headers=_UNCACHED)

    async def metrics(_: Request) -> Response:
        body = await exposition.page()
        return Response(body, headers={"content-type": FORM, **_UNCACHED})

    return Starlette(
        routes=[Route("/live", live), Route("/ready", ready), Route("/metrics", metrics)]
    )


def _plain(readiness: Readiness) -> dict[str, Any]:
    return {
        "ready": readiness.is_ready,
        "since": to_rfc3339(readiness.since),
        "reason": readiness.reason,
        "shards": [
            {
                "shard": trouble.shard,
                "standing": trouble.standing.value,
                "since": to_rfc3339(trouble.since),
                "fault": trouble.fault,
            }
            for trouble in readiness.troubles
        ],
    }


LOOP_LAG_SECONDS = 0.25


async def feel_the_loop(delays: Histogram) -> None:
    """Count, four times a second, the seconds by which the loop is late; until cancelled."""
    loop = asyncio.get_running_loop()
    while True:
        due = loop.time() + LOOP_LAG_SECONDS
        await asyncio.sleep(LOOP_LAG_SECONDS)
        delays.observe(max(0.0, loop.time() - due))
