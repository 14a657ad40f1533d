"""Asking the console as browsers and programs do: straight into the application, no sockets."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import structlog

from actors.broker.memory import MemoryTransport
from actors.console.access import Access
from actors.console.app import console
from actors.console.projections.view import View
from actors.console.projections.watch import Watch
from tests.support.workers import House

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Message

HOST = "127.0.0.1:8642"
OURS = f"http://{HOST}"
TOKEN = "a token that is long enough".replace(" ", "-")
SECONDS = 20.0
LOG = structlog.wrap_logger(structlog.ReturnLogger())


@dataclass
class Answer:
    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def json(self) -> Any:
        assert self.headers["content-type"] == "application/json", self.body
        return json.loads(self.body)


@dataclass
class Browser:
    """Who asks: `headers` go with each request."""

    app: ASGIApp
    headers: dict[str, str] = field(default_factory=lambda: {"host": HOST})
    address: str = "127.0.0.1"
    last: Answer | None = None
    """Also where the application has raised an error as well."""

    async def get(self, path: str, **headers: str) -> Answer:
        return await self.ask("GET", path, b"", headers)

    async def post(self, path: str, body: object, **headers: str) -> Answer:
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        return await self.ask("POST", path, data, {"origin": OURS, **headers})

    async def ask(self, method: str, path: str, body: bytes, headers: Mapping[str, str]) -> Answer:
        """Ask; a header with an empty value is left out, `_` in a name stands for `-`."""
        parts = urlsplit(path)
        given = {name.replace("_", "-"): value for name, value in headers.items()}
        sent = {name: value for name, value in {**self.headers, **given}.items() if value}
        scope = {
            "type": "http",
            "asgi": {"version": "3.0"},
            "http_version": "1.1",
            "method": method,
            "scheme": "http",
            "path": parts.path,
            "raw_path": parts.path.encode(),
            "query_string": parts.query.encode(),
            "headers": [(name.encode(), value.encode("latin-1")) for name, value in sent.items()],
            "client": (self.address, 50_000),
            "server": ("127.0.0.1", 8642),
        }
        told: list[Message] = []
        requests = [{"type": "http.request", "body": body, "more_body": False}]

        async def receive() -> Message:
            if requests:
                return requests.pop()
            await asyncio.Event().wait()  # it stays connected
            raise AssertionError

        async def send(message: Message) -> None:
            told.append(message)

        try:
            async with asyncio.timeout(SECONDS):
                await self.app(scope, receive, send)
        finally:
            start, *rest = told
            self.last = Answer(
                start["status"],
                {name.decode(): value.decode() for name, value in start["headers"]},
                b"".join(one.get("body", b"") for one in rest),
            )
        return self.last


@dataclass
class Shown:
    """A console, and what is behind it."""

    browser: Browser
    watch: Watch
    view: View

    async def now_when(self, is_so: Any, what: str = "") -> dict[str, Any]:
        """Return the page `now` as soon as it is as wanted."""
        told: dict[str, Any] = {}
        try:
            async with asyncio.timeout(SECONDS):
                while True:
                    self.watch.look()
                    told = await self.view.now()
                    if is_so(told):
                        return told
                    await asyncio.sleep(0.01)
        except TimeoutError:
            raise AssertionError(f"it never is so: {what} {json.dumps(told, indent=1)}") from None

    async def seat_when(self, state: str, is_so: Any) -> dict[str, Any]:
        """Return a seat in a state as soon as it is as wanted."""
        async with asyncio.timeout(SECONDS):
            while True:
                answer = await self.browser.get(f"/api/seats?state={state}")
                for seat in answer.json["seats"]:
                    if is_so(seat):
                        return dict(seat)
                await asyncio.sleep(0.01)


@asynccontextmanager
async def shown(
    house: House,
    *,
    token: str | None = None,
    host: str = "127.0.0.1",
    origins: tuple[str, ...] = (),
    web: Path | None = None,
    looks_for: float = 60.0,
    log: Any = LOG,
) -> AsyncIterator[Shown]:
    """Show the console of a house's broker."""
    transport = MemoryTransport(house.broker)
    watch = Watch(transport, lambda: house.policies, house.clock, log, looks_for)
    app = console(watch, Access(host, token, origins), web or Path("/nowhere"))
    running = asyncio.create_task(watch.run())
    try:
        yield Shown(Browser(app), watch, View(watch, kept=0))
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
