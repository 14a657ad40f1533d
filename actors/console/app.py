"""The console's ASGI application and its server."""

import socket
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from http import HTTPStatus
from pathlib import Path

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import FileResponse, RedirectResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles
from starlette.types import ASGIApp
from structlog.typing import FilteringBoundLogger

from actors.audit.database import Archive
from actors.broker.clock import Clock
from actors.broker.transport import Transport
from actors.console.access import Access
from actors.console.api import STREAM_SECONDS, Api
from actors.console.errors import ApiError
from actors.console.projections.monitor import Monitor
from actors.console.security import HOME, PAGES, SIGN_IN, Authenticator, SecurityMiddleware
from actors.worker.health import serve_app
from statecharts.policies.policy import Policies

WEB = Path(__file__).parent / "web"


@asynccontextmanager
async def serve_console(
    listener: socket.socket,
    access: Access,
    transport: Transport | None,
    archive: Archive | None,
    policies: Policies,
    clock: Clock,
    log: FilteringBoundLogger,
) -> AsyncIterator[None]:
    """Serve the console for the duration of the context.

    Args:
        listener: A listening socket, which is closed on exit.
        access: Who may use the console.
        transport: The broker, if any. The console connects only while it has viewers.
        archive: The archive, if any. It need not be available yet.
        policies: The policies offered on the Simulator page.
        clock: The clock that countdowns follow.
        log: Receives sign-ins, redrives and errors.
    """
    monitor = Monitor(transport, archive, policies, clock, log)
    api = Api(monitor, access)
    app = create_app(api.routes(), Authenticator(access, log))
    host, port = listener.getsockname()[:2]
    log.info("console_listening", host=host, port=port)
    async with serve_app(
        listener, app, log, "console", (monitor.run(),), response_seconds=STREAM_SECONDS
    ):
        try:
            yield
        finally:
            api.close()


def create_app(api_routes: Sequence[Route], authenticator: Authenticator) -> ASGIApp:
    """Return the pages and the given API routes behind the security middleware."""
    app = Starlette(
        routes=[
            *api_routes,
            Route("/api/sign-out", authenticator.sign_out, methods=["POST"]),
            Route(SIGN_IN, authenticator.sign_in, methods=["POST"]),
            # Under "no-referrer" a browser would submit the form with `Origin: null`.
            _file_route(SIGN_IN, WEB / "sign-in.html", {"referrer-policy": "same-origin"}),
            Route("/", _home),
            *(_file_route(page, WEB / f"{page[1:]}.html") for page in PAGES),
            Mount("/static", StaticFiles(directory=WEB)),
        ],
        exception_handlers=dict.fromkeys((ApiError, HTTPException, Exception), _error_response),
    )
    # Wrapped from outside, so that responses to unhandled exceptions get the headers too.
    return SecurityMiddleware(app, authenticator)


def _file_route(path: str, file: Path, headers: dict[str, str] | None = None) -> Route:
    async def endpoint(_: Request) -> Response:
        return FileResponse(file, headers=headers)

    return Route(path, endpoint)


async def _home(_: Request) -> Response:
    return RedirectResponse(HOME, HTTPStatus.SEE_OTHER)


async def _error_response(_: Request, error: Exception) -> Response:
    if isinstance(error, ApiError):
        return error.response()
    if isinstance(error, HTTPException):
        status = HTTPStatus(error.status_code)
        code = status.phrase.lower().replace(" ", "-")
        advice = f"Start at {HOME}."
        return ApiError(status, code, status.phrase, advice, headers=error.headers).response()
    # The message may contain secrets. Starlette re-raises the exception, and the server logs it.
    detail = f"internal error ({type(error).__name__})"
    return ApiError(500, "internal-error", detail, "See the console's log.").response()
