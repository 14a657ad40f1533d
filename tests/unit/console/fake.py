"""A console's server for the tests of its pages: the real files and headers, answers made up.

It can be stopped and started again at its address, and fall silent.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

import uvicorn
from starlette.applications import Starlette
from starlette.datastructures import MutableHeaders
from starlette.requests import Request
from starlette.responses import (
    FileResponse,
    HTMLResponse,
    JSONResponse,
    RedirectResponse,
    Response,
    StreamingResponse,
)
from starlette.routing import Route
from starlette.types import ASGIApp, Message, Receive, Scope, Send

import actors
import statecharts.diagrams
from actors.console import runbook
from actors.contract.described import contract
from actors.contract.files import FOLDER
from tests.support.console import told, usual

WEB = Path(actors.__file__).parent / "console" / "web"
CHART = Path(statecharts.diagrams.__file__).parent / "seat.svg"
CSP = (
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
    "img-src 'self' data:; font-src 'self'; form-action 'self'; base-uri 'none'; "
    "frame-ancestors 'none'"
)
PACE = 0.2
"""Seconds between two words of the stream, where the real server takes one."""
TOKEN = "let me in"  # noqa: S105 - no secret of anybody's
PAGES = ("now", "chart", "turn", "try", "letters", "contract", "help")
SCENARIO = "policy: adda52\nscenarios:\n  - name: tried\n    events: []\n    decisions: []\n"


class _Server(uvicorn.Server):
    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield


class Fake:
    """The server, at an address that stays the same."""

    def __init__(self) -> None:
        self.port = 0
        self._server: uvicorn.Server | None = None
        self._serving: asyncio.Task[None] | None = None
        self.forget()

    def forget(self) -> None:
        """Begin anew: a quiet evening, of which nothing has been asked."""
        self.world = usual()
        self.is_silent = False
        self.is_signed_out = False
        self.needs_token = False
        self.redriven: list[dict[str, Any]] = []
        self.tried: list[dict[str, Any]] = []
        self.refused: list[dict[str, Any]] = []
        self.pause = asyncio.Event()
        self.pause.set()

    @property
    def address(self) -> str:
        """Where it is, without a slash at the end."""
        return f"http://127.0.0.1:{self.port}"

    async def start(self) -> None:
        """Serve, if it does not, at the same port as before."""
        if self._server is not None:
            return
        listener = socket.create_server(("127.0.0.1", self.port), reuse_port=False)
        self.port = listener.getsockname()[1]
        config = uvicorn.Config(
            _with_headers(self._application()),
            lifespan="off",
            log_config=None,
            access_log=False,
            http="h11",
        )
        config.timeout_graceful_shutdown = 1
        self._server = _Server(config)
        self._serving = asyncio.create_task(self._server.serve([listener]))

    async def stop(self) -> None:
        """Close all connections and listen no more."""
        if self._server is None or self._serving is None:
            return
        self._server.should_exit = True
        await self._serving
        self._server = self._serving = None

    # -- Pages

    def _application(self) -> Starlette:
        return Starlette(
            routes=[
                Route("/", lambda _: RedirectResponse("/now")),
                *(Route(f"/{name}", self._page) for name in PAGES),
                Route("/sign-in", self._sign_in, methods=["GET", "POST"]),
                Route("/static/{name}", self._static),
                Route("/chart.svg", lambda _: FileResponse(CHART, media_type="image/svg+xml")),
                Route("/schemas/{name}", self._schema),
                Route("/api/contract", lambda _: JSONResponse(contract())),
                Route("/api/me", self._me),
                Route("/api/now", lambda _: JSONResponse(self.world.now())),
                Route("/api/live", self._live),
                Route("/api/chart", lambda _: JSONResponse(self.world.chart())),
                Route("/api/seats", self._seats),
                Route("/api/turns", self._turns),
                Route("/api/turn", self._turn),
                Route("/api/policies", self._policies),
                Route("/api/try", self._try, methods=["POST"]),
                Route("/api/letters", self._letters),
                Route("/api/sign-out", self._sign_out, methods=["POST"]),
                Route("/api/letters/redrive", self._redrive, methods=["POST"]),
            ]
        )

    def _page(self, request: Request) -> Response:
        if request.url.path == "/help":
            return HTMLResponse(runbook.page((WEB / "help.html").read_text("utf-8")))
        return FileResponse(WEB / f"{request.url.path[1:]}.html")

    def _static(self, request: Request) -> Response:
        return FileResponse(WEB / Path(request.path_params["name"]).name)

    def _schema(self, request: Request) -> Response:
        return FileResponse(FOLDER / Path(request.path_params["name"]).name)

    async def _sign_in(self, request: Request) -> Response:
        if request.method == "GET":
            return FileResponse(WEB / "sign-in.html")
        given = parse_qs((await request.body()).decode())
        is_right = given["token"] == [TOKEN]
        return RedirectResponse(given["next"][0] if is_right else "/sign-in?wrong=1", 303)

    def _sign_out(self, request: Request) -> Response:
        if request.headers.get("X-Seatwarden-Console") != "sign-out":
            return _fault(403, "no-proof", "The header is missing.", "Use the console's page.")
        self.is_signed_out = True
        return JSONResponse({"signed_out": True})

    # -- API

    def _me(self, _request: Request) -> Response:
        world = self.world
        if self.is_signed_out:
            return _fault(401, "sign-in", "the console's token is needed", "Sign in.")
        return JSONResponse(
            {
                "version": "0.1.0",
                "policy": world.policy,
                "states": list(world.now()["states"]),
                "may_redrive": world.may_redrive,
                "why_not": world.why_not,
                "needs_token": self.needs_token,
                "signed_in": True,
            }
        )

    def _live(self, request: Request) -> Response:
        with_chart = request.query_params.get("with") == "chart"
        if self.is_signed_out:
            return _fault(401, "sign-in", "the console's token is needed", "Sign in.")
        return StreamingResponse(self._words(with_chart=with_chart), media_type="text/event-stream")

    async def _words(self, *, with_chart: bool) -> AsyncIterator[str]:
        while self._server is not None and not self._server.should_exit and not self.is_signed_out:
            if not self.is_silent:
                yield f"event: now\ndata: {json.dumps(self.world.now())}\n\n"
                if with_chart:
                    yield f"event: chart\ndata: {json.dumps(self.world.chart())}\n\n"
            await asyncio.sleep(PACE)

    def _seats(self, request: Request) -> Response:
        return JSONResponse(self.world.in_state(request.query_params["state"]))

    async def _turns(self, request: Request) -> Response:
        await self.pause.wait()
        return JSONResponse(self.world.found(**request.query_params))

    def _turn(self, request: Request) -> Response:
        asked = request.query_params
        answer = self.world.told(asked["table"], asked["turn"])
        if answer is None:
            return _fault(404, "unknown-turn", "This turn is not known.", "Search for its hand.")
        return JSONResponse(answer)

    def _policies(self, _request: Request) -> Response:
        names = [self.world.policy, "ggpoker"]
        policies = [{"name": name, "title": None} for name in names]
        return JSONResponse({"policies": policies, "default": names[0]})

    async def _try(self, request: Request) -> Response:
        body = await request.json()
        self.tried.append(body)
        if body.get("scenario") == "broken":
            return JSONResponse({"faults": ["line 1: that is no scenario"], "runs": []}, 422)
        if body.get("form", {}).get("to_call") == "-1":
            faults = ["form.to_call: must not be negative", "form.steps.0.at: is too late"]
            return JSONResponse({"faults": [*faults, "policy: it is odd"], "runs": []}, 422)
        assert self.world.record is not None
        run = {"name": "tried", "passed": None, "expected_faults": [], **told(self.world.record)}
        run["refused"] = self.refused
        runs = [run]
        if "scenario" in body:
            failed = ["decisions: expected none, one came"]
            runs = [{**run, "passed": True}, {**run, "passed": False, "expected_faults": failed}]
        return JSONResponse({"faults": [], "runs": runs, "scenario": SCENARIO})

    def _letters(self, _request: Request) -> Response:
        if self.world.cut_off:
            return _fault(503, "away", "The broker does not answer.", "Try again in a moment.")
        return JSONResponse(self.world.refused())

    async def _redrive(self, request: Request) -> Response:
        if request.headers.get("X-Seatwarden-Console") != "redrive":
            return _fault(403, "not-proven", "The header is missing.", "Use the console's page.")
        body = await request.json()
        self.redriven.append(body)
        if "ids" in body:
            return self._redrive_one(body["ids"])
        gone = [one for one in self.world.letters if one["code"] == body["code"]]
        self.world.letters = [one for one in self.world.letters if one["code"] != body["code"]]
        redriven = sum(one["count"] for one in gone)
        return JSONResponse({"redriven": redriven, "left": 0, "told": ["All were published."]})

    def _redrive_one(self, ids: list[str]) -> Response:
        for group in self.world.letters:
            left = [one for one in group["letters"] if one["id"] not in ids]
            group["count"] -= len(group["letters"]) - len(left)
            group["letters"] = left
        return JSONResponse({"redriven": 1, "left": 12, "told": []})


def _fault(status: int, code: str, detail: str, todo: str) -> Response:
    return JSONResponse({"error": {"code": code, "detail": detail, "do": todo}}, status)


def _with_headers(app: ASGIApp) -> ASGIApp:
    async def answer(scope: Scope, receive: Receive, send: Send) -> None:
        async def told(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                headers["Content-Security-Policy"] = CSP
                headers["X-Content-Type-Options"] = "nosniff"
                headers["Cache-Control"] = "no-store"
            await send(message)

        await app(scope, receive, told)

    return answer
