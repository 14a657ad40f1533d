"""An in-process client for a console on the in-memory broker."""

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

import structlog
from starlette import types as asgi
from structlog.testing import LogCapture

from actors.archive.archiver import Archiver
from actors.archive.database import Archive
from actors.broker.memory import MemoryTransport
from actors.console import api, views
from actors.console.access import Access, Proxy
from actors.console.app import create_app
from actors.console.projections.monitor import Monitor
from actors.console.security import Authenticator
from actors.console.views import Json
from tests.support.workers import WorkerHarness

HOST = "127.0.0.1:8642"
ORIGIN = f"http://{HOST}"
TOKEN = "a-token-that-is-long-enough"  # noqa: S105
TIMEOUT_SECONDS = 30


@dataclass
class Response:
    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def json(self) -> Any:
        assert self.headers["content-type"] == "application/json", self.body
        return json.loads(self.body)


@dataclass
class Client:
    """Calls the ASGI application directly, so that paths and headers arrive unmodified."""

    app: asgi.ASGIApp
    monitor: Monitor
    log: LogCapture
    headers: dict[str, str] = field(default_factory=lambda: {"host": HOST})
    address: str = "127.0.0.1"
    last: Response | None = None
    """The last response, even if the application then raised an exception."""

    async def get(self, path: str, **headers: str) -> Response:
        return await self.request("GET", path, b"", headers)

    async def post(self, path: str, body: object, **headers: str) -> Response:
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        return await self.request("POST", path, data, {"origin": ORIGIN, **headers})

    async def request(
        self, method: str, path: str, body: bytes, headers: Mapping[str, str]
    ) -> Response:
        """Send a request. Empty headers are omitted, and `_` in a header name stands for `-`."""
        url = urlsplit(path)
        merged = self.headers | {name.replace("_", "-"): value for name, value in headers.items()}
        scope = {
            "type": "http",
            "method": method,
            "path": url.path,
            "query_string": url.query.encode(),
            "headers": [(name.encode(), value.encode()) for name, value in merged.items() if value],
            "client": (self.address, 50_000),
        }
        incoming, outgoing = asyncio.Queue[asgi.Message](), list[asgi.Message]()
        incoming.put_nowait({"type": "http.request", "body": body})

        async def send(message: asgi.Message) -> None:
            outgoing.append(message)

        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                await self.app(scope, incoming.get, send)
        finally:
            head, *chunks = outgoing
            self.last = Response(
                head["status"],
                {name.decode(): value.decode() for name, value in head["headers"]},
                b"".join(chunk.get("body", b"") for chunk in chunks),
            )
        return self.last

    async def update_archive(self) -> None:
        """Create the archive if necessary, and copy the audit stream into it."""
        assert self.monitor.transport
        assert self.monitor.archive
        connection = await self.monitor.transport.connect()
        with Archive(self.monitor.archive.name, writable=True) as archive:
            await Archiver(archive, clock=self.monitor.clock).catch_up(connection)
        await connection.close()

    async def wait_for(self, condition: Callable[[Json], object]) -> Json:
        """Return the overview as soon as it meets a condition."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition(overview := views.overview(self.monitor)):
            assert time.monotonic() < deadline, overview
            self.monitor.keep_alive()
            await asyncio.sleep(0.01)
        return overview


@asynccontextmanager
async def running_console(
    harness: WorkerHarness,
    *,
    token: str | None = None,
    origins: tuple[str, ...] = (),
    proxy: Proxy | None = None,
    archive: Archive | None = None,
    has_broker: bool = True,
) -> AsyncIterator[Client]:
    capture = LogCapture()
    log = structlog.wrap_logger(structlog.ReturnLogger(), [capture])
    transport = MemoryTransport(harness.broker) if has_broker else None
    service = Monitor(transport, archive, harness.policies, harness.clock, log)
    access = Access("127.0.0.1", token, origins, proxy)
    app = create_app(api.Api(service, access).routes(), Authenticator(access, log))
    task = asyncio.create_task(service.run())
    try:
        yield Client(app, service, capture)
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


def is_loaded(overview: Json) -> bool:
    return bool(overview["shards"]) and not overview["errors"] and not overview["loading"]


def in_state(state: str, seats: int = 1) -> Callable[[Json], bool]:
    return lambda overview: is_loaded(overview) and overview["states"][state] == seats
