"""The console as one application: pages and API behind the guard."""

from __future__ import annotations

from http import HTTPStatus
from pathlib import Path

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp

from actors.console.access import Access
from actors.console.answers import Fault
from actors.console.api import Api
from actors.console.gate import Gate
from actors.console.guard import Guard
from actors.console.pages import WEB, pages
from actors.console.projections.watch import Watch
from actors.console.signing_in import signing_in


def console(watch: Watch, access: Access, web: Path = WEB) -> ASGIApp:
    """Return the application; `watch` is run by whoever serves it."""
    gate = Gate(access, watch.log)
    app = Starlette(
        routes=[*Api(watch, access).routes(), *signing_in(gate, web), *pages(web)],
        exception_handlers={Fault: _told, HTTPException: _http, Exception: _ours},
    )
    return Guard(app, gate)


async def _told(_: Request, error: Exception) -> Response:
    assert isinstance(error, Fault)  # noqa: S101 - it is registered for these
    return error.answer()


async def _http(_: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)  # noqa: S101 - it is registered for these
    phrase = HTTPStatus(error.status_code).phrase
    code = phrase.lower().replace(" ", "-")
    answer = Fault(error.status_code, code, phrase, "Begin at /now.").answer()
    answer.headers.update(error.headers or {})
    return answer


async def _ours(_: Request, error: Exception) -> Response:
    """Answer without a word of what went wrong: the log has it."""
    detail = f"a fault of ours ({type(error).__name__})"
    return Fault(500, "fault", detail, "The log of the process has more; tell us.").answer()
