"""The pages as they lie in `web/`, the drawn chart, and the contract for programs."""

from __future__ import annotations

from http import HTTPStatus
from pathlib import Path

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

import statecharts.diagrams
from actors.console import runbook
from actors.console.answers import Fault
from actors.contract import files

WEB = Path(__file__).parent / "web"
PAGES = ("now", "chart", "turn", "try", "letters", "contract", "help")
HELP = "help"
TYPES = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".mjs": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
    ".png": "image/png",
    ".ico": "image/x-icon",
    ".woff2": "font/woff2",
    ".json": "application/json",
}
CHART = Path(statecharts.diagrams.__file__).parent / "seat.svg"


def pages(web: Path) -> list[Route]:
    """Return the routes."""

    async def root(_: Request) -> Response:
        return RedirectResponse("/now", HTTPStatus.SEE_OTHER)

    async def page(request: Request) -> Response:
        name = request.url.path[1:]
        answer = file_of(web, f"{name}.html")
        if name != HELP:
            return answer
        return Response(runbook.page(bytes(answer.body).decode()), media_type="text/html")

    async def static(request: Request) -> Response:
        return file_of(web, request.path_params["file"])

    async def chart(_: Request) -> Response:
        return Response(CHART.read_bytes(), media_type=TYPES[".svg"])

    async def schema(request: Request) -> Response:
        return file_of(files.FOLDER, request.path_params["file"])

    async def document(_: Request) -> Response:
        return file_of(files.FOLDER, files.DOCUMENT)

    return [
        Route("/", root),
        *(Route(f"/{name}", page) for name in PAGES),
        Route("/static/{file:path}", static),
        Route("/chart.svg", chart),
        Route("/schemas/{file}", schema),
        Route(f"/{files.DOCUMENT}", document),
    ]


def file_of(web: Path, name: str) -> Response:
    """Return a file; raises Fault for what is none, or lies elsewhere."""
    missing = Fault(404, "not-found", "there is no such page", "Begin at /now.")
    if "\0" in name:
        raise missing
    file = (web / name).resolve()
    type_ = TYPES.get(file.suffix)
    if type_ is None or not file.is_relative_to(web.resolve()) or not file.is_file():
        raise missing
    return Response(file.read_bytes(), headers={"content-type": type_})
