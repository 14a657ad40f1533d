"""The real pages and security middleware in front of a stubbed API."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any

import structlog
from starlette.requests import Request
from starlette.responses import JSONResponse, Response, StreamingResponse
from starlette.routing import Route
from starlette.types import Receive, Scope, Send

from actors.console.access import Access
from actors.console.api import STREAM_SECONDS
from actors.console.app import create_app
from actors.console.diagrams import get_diagram
from actors.console.errors import ApiError
from actors.console.security import Authenticator
from actors.console.turns import NO_RECORD, describe_record, summarize_record
from actors.console.views import Json
from actors.policy import load_bundled
from actors.worker.health import serve_app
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
        """Change the token, which ends all sessions and event streams."""
        self._access = Access("127.0.0.1", token)
        routes = [
            Route("/api/info", self._info),
            Route("/api/live", self._live),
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

    async def _live(self, _: Request) -> Response:
        return StreamingResponse(self._events(self._access), media_type="text/event-stream")

    async def _events(self, access: Access) -> AsyncIterator[str]:
        while self._running is not None and access is self._access:
            if not self.is_stalled:
                yield f"event: overview\ndata: {json.dumps(self.data.overview())}\n\n"
            await asyncio.sleep(0.3)

    async def _seats(self, request: Request) -> Response:
        state = request.query_params["state"]
        seats = [seat for seat in self.data.seats if seat["state"] == state]
        return JSONResponse({"state": state, "total": len(seats), "seats": seats})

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
        }
        if text == "many":
            first = int(float(before or 0))
            end = min(first + 50, MANY_TURNS)
            page["turns"] = [{**row, "turn_id": f"m{number}"} for number in range(first, end)]
            page["next_cursor"] = f"{end}.0" if end < MANY_TURNS else None
        elif text is None or text in row.values():
            page["turns"] = [{**row, "open": self.data.is_open}]
        return JSONResponse(page)

    async def _turn(self, request: Request) -> Response:
        if request.query_params["turn"] != self.data.record["turn_id"]:
            raise ApiError(404, "unknown-turn", "Turn not found.", "Search for its hand.")
        if self.data.is_open:
            seat = {**samples.seat(1), "since": "2026-03-01T20:15:00.000000Z"}
            return JSONResponse({**NO_RECORD, "open": seat})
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
        if body.get("scenario") == "broken":
            return JSONResponse({"errors": ["line 1: invalid"], "runs": []}, 422)
        if body.get("form", {}).get("to_call") == "-1":
            errors = ["form.to_call: must not be negative", "form.steps.0.at: is too late"]
            return JSONResponse({"errors": [*errors, "policy: is unknown"], "runs": []}, 422)
        run: Json = {
            "name": "example",
            "passed": None,
            "differences": [],
            "refusals": self.refusals,
        }
        run |= describe_record(self.data.record, is_simulated=True)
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
