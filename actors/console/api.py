"""The JSON and server-sent event endpoints under `/api/`."""

from __future__ import annotations

import asyncio
import json
import re
from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from importlib.metadata import version

from starlette.requests import Request
from starlette.responses import JSONResponse, Response, StreamingResponse
from starlette.routing import Route

from actors.console import diagrams, scenarios, turns, views
from actors.console.access import Access
from actors.console.dead_letters import DeadLetters
from actors.console.errors import ApiError, read_body
from actors.console.projections.monitor import Monitor
from actors.console.projections.search import Position
from actors.console.security import client_address, require_action_header
from actors.console.views import Json
from statecharts.base.states import State
from statecharts.policies.policy import Policy

MAX_ID_LENGTH = 256
MAX_SIMULATION_BYTES = 64 * 1024
MAX_REDRIVE_BYTES = 256 * 1024
MAX_STREAMS = 40
"""Well below the server's connection limit, to leave room for other requests."""
STREAM_SECONDS = 3600.0
"""After this long an event stream ends, so that the client is authenticated again."""
UPDATE_SECONDS = 1.0
CACHE_SECONDS = 0.9
"""How long all viewers share one computed overview."""
EVENT_STREAM = "text/event-stream"


class Api:
    """The API endpoints. They rely on `SecurityMiddleware` to authenticate requests."""

    def __init__(self, monitor: Monitor, access: Access) -> None:
        """Create the endpoints. Redriving is enabled only if `access` requires a token."""
        self._monitor = monitor
        self._requires_token = access.requires_token
        self._dead_letters = DeadLetters(monitor.transport, monitor.clock, monitor.log)
        self._scenario_lock = asyncio.Lock()
        self._simulated_policies: deque[Policy] = deque(maxlen=diagrams.CACHE_SIZE)
        self._diagram_lock = asyncio.Lock()
        self._streams = 0
        self._closed = asyncio.Event()
        self._cache: tuple[float, Json] | None = None

    def routes(self) -> list[Route]:
        """Return the routes."""
        return [
            Route("/api/info", self._info),
            Route("/api/overview", self._overview),
            Route("/api/chart", self._chart),
            Route("/api/diagrams", self._list_diagrams),
            Route("/api/diagram", self._diagram),
            Route("/api/seats", self._seats),
            Route("/api/turns", self._turns),
            Route("/api/turn", self._turn),
            Route("/api/policies", self._policies),
            Route("/api/simulate", self._simulate, methods=["POST"]),
            Route("/api/dead-letters", self._list_dead_letters),
            Route("/api/dead-letters/redrive", self._redrive, methods=["POST"]),
            Route("/api/live", self._live),
        ]

    def close(self) -> None:
        """End all event streams, which would otherwise prevent a graceful shutdown."""
        self._closed.set()

    async def _info(self, _: Request) -> Response:
        return JSONResponse(
            {
                "version": version("seatwarden"),
                "policy": self._monitor.policies.default.name,
                "can_redrive": self._requires_token,
                "requires_token": self._requires_token,
            }
        )

    async def _overview(self, _: Request) -> Response:
        await self._monitor.catch_up()
        return JSONResponse(self._cached_overview())

    async def _chart(self, _: Request) -> Response:
        await self._monitor.catch_up()
        return JSONResponse(views.chart(self._monitor))

    async def _seats(self, request: Request) -> Response:
        state = request.query_params.get("state", "")
        if state not in set(State):
            raise _invalid("state", f"one of {', '.join(State)}")
        limit = _parse_limit(request, default=200, maximum=1_000)
        await self._monitor.catch_up()
        return JSONResponse(views.seats_in_state(self._monitor, State(state), limit))

    async def _turns(self, request: Request) -> Response:
        text = _parse_id(request, "q", strip=True)
        limit = _parse_limit(request, default=50, maximum=200)
        return JSONResponse(
            await turns.find_turns(self._monitor, text, limit, _parse_cursor(request))
        )

    async def _turn(self, request: Request) -> Response:
        table_id, turn_id = _parse_id(request, "table"), _parse_id(request, "turn")
        return JSONResponse(await turns.get_turn(self._monitor, table_id, turn_id))

    async def _list_diagrams(self, _: Request) -> Response:
        await self._monitor.catch_up()
        policies = diagrams.list_policies(self._monitor)
        return JSONResponse(
            {"policies": [{"name": policy.name, "digest": policy.digest} for policy in policies]}
        )

    async def _diagram(self, request: Request) -> Response:
        """Return the diagram for a policy digest, or the full statechart if it is unknown."""
        digest = request.query_params.get("policy")
        policies = (*diagrams.list_policies(self._monitor), *self._simulated_policies)
        selected = next((policy for policy in policies if policy.digest == digest), None)
        async with self._diagram_lock:  # one Graphviz process at a time
            return JSONResponse(await diagrams.get_diagram(selected))

    async def _policies(self, _: Request) -> Response:
        policies = self._monitor.policies
        choices = [
            {"name": name, "title": policy.source or None}
            for name, policy in sorted(policies.by_name.items())
        ]
        return JSONResponse({"policies": choices, "default": policies.default.name})

    async def _simulate(self, request: Request) -> Response:
        body = await read_body(request, MAX_SIMULATION_BYTES)
        async with self._scenario_lock:
            result = await scenarios.run_request(
                body, self._monitor.policies, self._simulated_policies.append
            )
        return JSONResponse(result)

    async def _list_dead_letters(self, _: Request) -> Response:
        return JSONResponse(await self._dead_letters.summary())

    async def _redrive(self, request: Request) -> Response:
        if not self._requires_token:
            raise ApiError(
                403,
                "read-only",
                "the console is read-only because it has no access token",
                "Set SEATWARDEN_CONSOLE_TOKEN or SEATWARDEN_CONSOLE_TOKEN_FILE and restart it.",
            )
        require_action_header(request, "redrive")
        body = await read_body(request, MAX_REDRIVE_BYTES)
        return JSONResponse(await self._dead_letters.redrive(body, client_address(request)))

    async def _live(self, request: Request) -> Response:
        if request.method == "HEAD":
            return Response(media_type=EVENT_STREAM)
        if self._streams >= MAX_STREAMS:
            raise ApiError(
                503, "too-many-streams", f"{MAX_STREAMS} pages are open", "Close some of them."
            )
        return StreamingResponse(
            self._events(with_chart="chart" in request.query_params.getlist("with")),
            media_type=EVENT_STREAM,
            headers={"x-accel-buffering": "no"},
        )

    async def _events(self, *, with_chart: bool) -> AsyncIterator[str]:
        loop = asyncio.get_running_loop()
        deadline = loop.time() + STREAM_SECONDS
        self._streams += 1
        try:
            while loop.time() < deadline and not self._closed.is_set():
                self._monitor.keep_alive()
                yield _format_event("overview", self._cached_overview())
                if with_chart:
                    yield _format_event("chart", views.chart(self._monitor))
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._closed.wait(), UPDATE_SECONDS)
        finally:
            self._streams -= 1

    def _cached_overview(self) -> Json:
        now = asyncio.get_running_loop().time()
        if self._cache is None or now - self._cache[0] >= CACHE_SECONDS:
            self._cache = now, views.overview(self._monitor)
        return self._cache[1]


def _format_event(name: str, data: Json) -> str:
    return f"event: {name}\ndata: {json.dumps(data, separators=(',', ':'))}\n\n"


def _parse_id(request: Request, name: str, *, strip: bool = False) -> str:
    value = request.query_params.get(name, "")
    value = value.strip() if strip else value
    if not 1 <= len(value) <= MAX_ID_LENGTH:
        raise _invalid(name, f"1 to {MAX_ID_LENGTH} characters long")
    return value


def _parse_limit(request: Request, default: int, maximum: int) -> int:
    value = request.query_params.get("limit", str(default))
    if not re.fullmatch(r"[0-9]{1,6}", value) or not 1 <= int(value) <= maximum:
        raise _invalid("limit", f"a number from 1 to {maximum}")
    return int(value)


def _parse_cursor(request: Request) -> Position | None:
    value = request.query_params.get("before")
    if value is None:
        return None
    match = re.fullmatch(r"([0-9]{1,18})\.([0-9]{1,6})", value)
    if match is None:
        raise _invalid("before", "the value of `next_cursor` in a previous response")
    return Position(int(match[1]), int(match[2]))


def _invalid(name: str, expected: str) -> ApiError:
    return ApiError(
        422, "invalid-request", f"{name} must be {expected}", f"Correct the parameter {name}."
    )
