"""The real pages and security middleware in front of a stubbed API."""

import asyncio
import socket
from contextlib import AsyncExitStack
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any

import structlog
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route
from starlette.types import Receive, Scope, Send

from actors.console.access import Access
from actors.console.api import STREAM_SECONDS
from actors.console.app import create_app
from actors.console.diagrams import get_diagram
from actors.console.errors import ApiError
from actors.console.freshness import Problem
from actors.console.security import Authenticator
from actors.console.turns import NO_RECORD
from actors.console.views import Json
from actors.policy import load_bundled
from actors.worker.health import serve_app
from tests.support.stories import describe_record, summarize_record
from tests.system.browser import samples

SCENARIO = "policy: adda52\nscenarios:\n  - name: example\n    events: []\n    decisions: []\n"
LOG = structlog.wrap_logger(structlog.ReturnLogger())
MANY_TURNS = 120
"""The number of results when searching for "many"."""


class StubServer:
    """Serves `data` and records POST bodies. It can be restarted on the same port."""

    def __init__(self) -> None:
        self.data = samples.normal()
        self.is_stalled = False
        self.simulations: list[Json] = []
        self.refusals: list[Json] = []
        self._port = 0
        self._running: AsyncExitStack | None = None
        self.set_token(None)

    @property
    def address(self) -> str:
        return f"http://127.0.0.1:{self._port}"

    def set_token(self, token: str | None) -> None:
        """Change the token, which ends all sessions."""
        self._access = Access("127.0.0.1", token)
        routes = [
            Route("/api/info", self._info),
            Route("/api/status", self._status),
            Route("/api/overview", self._overview),
            Route("/api/seats", self._seats),
            Route("/api/decisions", self._turns),
            Route("/api/turns", self._turns),
            Route(
                "/api/report",
                lambda _: JSONResponse({**asdict(self.data.report()), "warnings": []}),
            ),
            Route("/api/turn", self._turn),
            Route("/api/diagrams", self._list_diagrams),
            Route("/api/diagram", self._diagram),
            Route("/api/policies", self._policies),
            Route("/api/simulate", self._simulate, methods=["POST"]),
            Route("/api/dead-letters", self._list_dead_letters),
        ]
        self._app = create_app(routes, Authenticator(self._access, LOG))

    async def start(self) -> None:
        listener = socket.create_server(("127.0.0.1", self._port))
        self._port = listener.getsockname()[1]
        self._running = AsyncExitStack()
        serving = serve_app(listener, self, LOG, "stub", response_seconds=STREAM_SECONDS)
        await self._running.enter_async_context(serving)

    async def stop(self) -> None:
        running, self._running = self._running, None
        if running is not None:
            await running.aclose()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        while self.is_stalled and self._running is not None:  # noqa: ASYNC110 - a plain flag
            await asyncio.sleep(0.05)
        await self._app(scope, receive, send)

    async def _info(self, _: Request) -> Response:
        return JSONResponse(
            {
                "version": "1.2.3",
                "policy": self.data.policy,
                "has_broker": True,
                "requires_token": self._access.requires_token,
            }
        )

    async def _status(self, _: Request) -> Response:
        overview = self.data.overview()
        problems = []
        if self.data.broker_unreachable or self.data.errors:
            label = "Broker unreachable" if self.data.broker_unreachable else "Incomplete data"
            problems.append(asdict(Problem(label, "error", self.data.errors)))
        status = {"at": overview["at"], "dead_letters": overview["dead_letters"]}
        return JSONResponse({**status, "problems": problems})

    async def _overview(self, _: Request) -> Response:
        return JSONResponse(self.data.overview())

    async def _seats(self, request: Request) -> Response:
        state = request.query_params["state"]
        overview = self.data.overview()
        seats = [seat for seat in overview["seats"] if seat["state"] == state]
        page = {"at": overview["at"], "state": state, "total": len(seats), "seats": seats}
        return JSONResponse(page)

    async def _turns(self, request: Request) -> Response:
        text, before = request.query_params.get("q"), request.query_params.get("before")
        now = samples.timestamp(datetime.now(UTC))
        record: Any = {"data": self.data.record, "time": now}
        row = summarize_record(record)
        page: Json = {
            "turns": [],
            "warnings": [],
            "coverage": samples.COVERAGE,
            "next_cursor": None,
            "still_open": None,
            "is_current": True,
            "is_complete": True,
        }
        if text == "many":
            first = int(float(before or 0))
            end = min(first + 50, MANY_TURNS)
            page["turns"] = [{**row, "turn_id": f"m{number}"} for number in range(first, end)]
            page["next_cursor"] = f"{end}.0" if end < MANY_TURNS else None
        elif text is None or text in row.values():
            page["turns"] = [{**row, "open": self.data.is_open}]
        page["total"] = MANY_TURNS if text == "many" else len(page["turns"])
        return JSONResponse(page)

    async def _turn(self, request: Request) -> Response:
        if request.query_params["turn"] != self.data.record["turn_id"]:
            raise ApiError(404, "unknown-turn", "Turn not found.", "Search for its hand.")
        if self.data.is_open:
            now = samples.timestamp(datetime.now(UTC))
            seat = {**samples.seat(1), "since": "2026-03-01T20:15:00.000000Z", "as_of": now}
            seat |= self.data.open_seat
            return JSONResponse({**NO_RECORD, "open": seat, "at": now})
        return JSONResponse(describe_record(self.data.record))

    async def _list_diagrams(self, _: Request) -> Response:
        policies = [
            {"name": name, "digest": load_bundled().by_name[name].digest}
            for name in ("adda52", "betonline")
        ]
        return JSONResponse({"policies": policies})

    async def _diagram(self, request: Request) -> Response:
        policy = load_bundled().by_digest.get(request.query_params["policy"])
        return JSONResponse(await get_diagram(policy))

    async def _policies(self, _: Request) -> Response:
        name = self.data.policy
        return JSONResponse({"policies": [{"name": name, "title": None}], "default": name})

    async def _simulate(self, request: Request) -> Response:
        body = await request.json()
        self.simulations.append(body)
        run: Json = {
            "name": "example",
            "passed": None,
            "differences": [],
            "notes": [],
            "turns": [],
            "refusals": self.refusals,
        }
        run |= describe_record(self.data.record, is_simulated=True)
        run["reply"] = None
        runs = [run]
        if "scenario" in body:
            failed = ["decisions: expected none, got one"]
            runs = [{**run, "passed": True}, {**run, "passed": False, "differences": failed}]
        return JSONResponse({"errors": [], "runs": runs, "scenario": SCENARIO})

    async def _list_dead_letters(self, _: Request) -> Response:
        if self.data.broker_unreachable:
            raise ApiError(503, "broker-unavailable", "Connection refused.", "Try again.")
        total = sum(group["count"] for group in self.data.dead_letters)
        return JSONResponse({"total": total, "unread": 0, "groups": self.data.dead_letters})
