"""The JSON and server-sent event endpoints under `/api/`.

The pages poll the JSON endpoints, and `/api/status` says whether their data is current. `/api/live`
streams the overview to programs.
"""

import asyncio
import json
import re
from collections import OrderedDict, deque
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from dataclasses import asdict
from importlib.metadata import version

from starlette.requests import Request
from starlette.responses import JSONResponse, Response, StreamingResponse
from starlette.routing import Route

from actors.archive.queries import Cursor, TurnFilter
from actors.archive.records import describe_skipped
from actors.archive.report import build_report
from actors.console import diagrams, freshness, scenarios, turns, views
from actors.console.access import Access
from actors.console.archive import query
from actors.console.dead_letters import DeadLetters, Position, Selection
from actors.console.errors import ApiError
from actors.console.projections.monitor import Monitor
from actors.console.security import COOKIE, client_address, read_body
from actors.console.views import Json
from actors.times import read_time
from statecharts.base.states import State
from statecharts.base.time import SECOND
from statecharts.policies.policy import Policy

MAX_ID_LENGTH = 256
MAX_SIMULATION_BYTES = 64 * 1024
MAX_STREAMS = 40
"""The most server-sent event streams that may be open at once.

This is well below the server's connection limit, to leave room for other requests.
"""
STREAM_SECONDS = 3600.0
"""After this long an event stream ends, so that the client is authenticated again."""
UPDATE_SECONDS = 1.0
CACHE_SECONDS = 0.9
"""How long all viewers share one computed overview."""
LOG_SECONDS = 60.0
"""A lookup that a page keeps repeating is logged again only after this long."""
EVENT_STREAM = "text/event-stream"
_ID_NAMES = ("turn", "table", "hand", "player")
_DATE = re.compile(r"\d{4}-?\d\d-?\d\d\s*(Z|UTC)?", re.IGNORECASE)
_DAY = 86_400 * SECOND
Endpoint = Callable[[Request], Awaitable[Response]]


class Api:
    """The API endpoints. They rely on `SecurityMiddleware` to authenticate requests."""

    def __init__(self, monitor: Monitor, access: Access) -> None:
        """Create the endpoints. Lookups of players, turns and dead letters are logged."""
        self._monitor = monitor
        self._access = access
        self._dead_letters = DeadLetters(monitor.transport)
        self._turn_lookup = turns.TurnLookup(monitor)
        self._logged_lookups = OrderedDict[tuple[str, ...], float]()
        self._scenario_lock = asyncio.Lock()
        self._simulated_policies: deque[Policy] = deque(maxlen=diagrams.CACHE_SIZE)
        self._diagram_lock = asyncio.Lock()
        self._report_lock = asyncio.Lock()
        self._streams = 0
        self._closed = asyncio.Event()
        self._cache: tuple[float, Json] | None = None

    def routes(self) -> list[Route]:
        """Return the routes."""
        return [
            Route("/api/info", self._info),
            Route("/api/status", self._status),
            Route("/api/overview", self._logged(self._overview)),
            Route("/api/report", self._logged(self._report)),
            Route("/api/diagrams", self._list_diagrams),
            Route("/api/diagram", self._diagram),
            Route("/api/seats", self._logged(self._seats)),
            Route("/api/decisions", self._logged(self._decisions)),
            Route("/api/turns", self._logged(self._turns)),
            Route("/api/turns.csv", self._logged(self._turns_as_csv)),
            Route("/api/turn", self._logged(self._turn)),
            Route("/api/policies", self._policies),
            Route("/api/simulate", self._simulate, methods=["POST"]),
            Route("/api/dead-letters", self._logged(self._list_dead_letters)),
            Route("/api/live", self._logged(self._live)),
        ]

    def close(self) -> None:
        """End all event streams, which would otherwise prevent a graceful shutdown."""
        self._closed.set()

    def _logged(self, endpoint: Endpoint) -> Endpoint:
        async def log_and_handle(request: Request) -> Response:
            self._log_lookup(request)
            return await endpoint(request)

        return log_and_handle

    def _log_lookup(self, request: Request) -> None:
        now = asyncio.get_running_loop().time()
        logged = self._logged_lookups
        while logged and now - next(iter(logged.values())) >= LOG_SECONDS:
            logged.popitem(last=False)
        address = client_address(request)
        lookup = (request.user, address, request["path"], str(request.query_params))
        if lookup in logged:
            return
        logged[lookup] = now
        self._monitor.log.info(
            "console_lookup",
            user=request.user,
            address=address,
            path=request["path"],
            query=dict(request.query_params),
        )

    async def _info(self, request: Request) -> Response:
        return JSONResponse(
            {
                "version": version("seatwarden"),
                "policy": self._monitor.policies.default.name,
                "has_broker": self._monitor.transport is not None,
                "requires_token": self._access.requires_token,
                "user": request.user if self._access.proxy else None,
            }
        )

    async def _status(self, _: Request) -> Response:
        self._monitor.keep_alive()
        return JSONResponse(freshness.describe_status(self._monitor))

    async def _overview(self, _: Request) -> Response:
        await self._monitor.catch_up()
        return JSONResponse(self._cached_overview())

    async def _report(self, request: Request) -> Response:
        period = _parse_filter(request)
        # Build one report at a time. Reports are slow, and must not use up the connections to the
        # database.
        async with self._report_lock:
            report, warnings = await query(
                self._monitor.archive,
                lambda db: (build_report(db, period.since, period.until), describe_skipped(db)),
            )
        return JSONResponse({**asdict(report), "warnings": warnings})

    async def _seats(self, request: Request) -> Response:
        state = request.query_params.get("state", "")
        if state not in set(State):
            raise _invalid("state", f"Choose one of {', '.join(State)}.")
        limit = _parse_limit(request, default=200, maximum=1_000)
        await self._monitor.catch_up()
        return JSONResponse(views.seats_in_state(self._monitor, State(state), limit))

    async def _decisions(self, _: Request) -> Response:
        return JSONResponse(await turns.list_decided_turns(self._monitor))

    async def _turns(self, request: Request) -> Response:
        limit = _parse_limit(request, default=50, maximum=200)
        return JSONResponse(await self._search_turns(request, limit, _parse_cursor(request)))

    async def _turns_as_csv(self, request: Request) -> Response:
        page = await self._search_turns(request, turns.MAX_CSV_TURNS, None)
        # A spreadsheet has no place for the page's warnings, so the file's name carries them.
        at_fault = request.query_params.get("at_fault")
        name = "turns.csv"
        if not page["is_complete"] or page["warnings"] or (at_fault and page["still_open"]):
            name = "turns-incomplete.csv"
        elif at_fault and _parse_filter(request).until is None:
            name = "turns-so-far.csv"
        headers = {"Content-Disposition": f'attachment; filename="{name}"'}
        return Response(turns.format_csv(page), headers=headers, media_type="text/csv")

    async def _search_turns(
        self, request: Request, limit: int, before: Cursor | None
    ) -> views.Json:
        match = _parse_filter(request)
        text = _parse_id(request, "q") or ""
        listing = turns.Listing(limit, before, at_fault=bool(request.query_params.get("at_fault")))
        return await turns.search_turns(self._monitor, match, text, listing)

    async def _turn(self, request: Request) -> Response:
        match = _parse_filter(request)
        if not match.table:
            raise _invalid("table", "Enter the table's id.")
        if not match.turn:
            raise _invalid("turn", "Enter the turn's id.")
        return JSONResponse(await self._turn_lookup.get(match, _parse_time(request, "at")))

    async def _list_diagrams(self, _: Request) -> Response:
        await self._monitor.catch_up()
        policies = diagrams.list_policies(self._monitor)
        return JSONResponse(
            {"policies": [{"name": policy.name, "digest": policy.digest} for policy in policies]}
        )

    async def _diagram(self, request: Request) -> Response:
        """Return the diagram of the policy with a digest, or the full statechart if none has it."""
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

    async def _list_dead_letters(self, request: Request) -> Response:
        position = None
        if cursor := _match_cursor(request, r"([0-9]{1,18})\.([0-9a-f]{1,32})"):
            position = Position(int(cursor[1]), cursor[2])
        selection = Selection(request.query_params.get("code"), position)
        return JSONResponse(await self._dead_letters.get_page(selection))

    async def _live(self, request: Request) -> Response:
        if request.method == "HEAD":
            return Response(media_type=EVENT_STREAM)
        if self._streams >= MAX_STREAMS:
            raise ApiError(
                503, "too-many-streams", f"{MAX_STREAMS} streams are open", "Close some of them."
            )
        headers = {"x-accel-buffering": "no"}
        cookie = request.cookies.get(COOKIE, "")
        session = cookie if self._access.is_valid_session(cookie) else None
        return StreamingResponse(self._events(session), media_type=EVENT_STREAM, headers=headers)

    async def _events(self, session: str | None) -> AsyncIterator[str]:
        loop = asyncio.get_running_loop()
        deadline = loop.time() + STREAM_SECONDS
        self._streams += 1
        try:
            while loop.time() < deadline and not self._closed.is_set():
                if session is not None and not self._access.is_valid_session(session):
                    return
                self._monitor.keep_alive()
                yield f"event: overview\ndata: {json.dumps(self._cached_overview())}\n\n"
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._closed.wait(), UPDATE_SECONDS)
        finally:
            self._streams -= 1

    def _cached_overview(self) -> Json:
        now = asyncio.get_running_loop().time()
        if self._cache is None or now - self._cache[0] >= CACHE_SECONDS:
            self._cache = now, views.overview(self._monitor)
        return self._cache[1]


def _parse_filter(request: Request) -> TurnFilter:
    turn, table, hand, player = (_parse_id(request, name) for name in _ID_NAMES)
    since = _parse_time(request, "since")
    until = _parse_time(request, "until")
    if until is not None and _DATE.fullmatch(request.query_params["until"].strip()):
        until += _DAY  # A date in the field To includes that day.
    if since is not None and until is not None and until <= since:
        raise _invalid("until", "To must be later than From.")
    return TurnFilter(turn, table, hand, player, since, until)


def _parse_id(request: Request, name: str) -> str | None:
    value = request.query_params.get(name, "")
    if len(value) > MAX_ID_LENGTH:
        raise _invalid(name, f"Enter at most {MAX_ID_LENGTH} characters.")
    return value or None


def _parse_time(request: Request, name: str) -> int | None:
    value = request.query_params.get(name, "")
    if not value.strip():
        return None
    try:
        return read_time(value).instant
    except ValueError as error:
        raise _invalid(name, f"This {error}.") from None


def _parse_limit(request: Request, default: int, maximum: int) -> int:
    value = request.query_params.get("limit", str(default))
    if not re.fullmatch(r"[0-9]{1,6}", value) or not 1 <= int(value) <= maximum:
        raise _invalid("limit", f"Enter a number from 1 to {maximum}.")
    return int(value)


def _parse_cursor(request: Request) -> Cursor | None:
    match = _match_cursor(request, r"([0-9]{1,18})\.([0-9]{1,18})")
    return Cursor(int(match[1]), int(match[2])) if match else None


def _match_cursor(request: Request, pattern: str) -> re.Match[str] | None:
    value = request.query_params.get("before")
    if value is None:
        return None
    match = re.fullmatch(pattern, value)
    if match is None:
        raise _invalid("before", "Use the value of `next_cursor` in a previous response.")
    return match


def _invalid(name: str, message: str) -> ApiError:
    """Return the error for a parameter. A page shows `message` at the field with that name."""
    extra = {"fields": {name: message}}
    return ApiError(422, "invalid-request", f"the parameter {name} is invalid", message, extra)
