"""The console's ASGI application and its server."""

import socket
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from http import HTTPStatus
from pathlib import Path

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles
from starlette.types import ASGIApp

from actors.console import pages
from actors.console.access import Access
from actors.console.api import STREAM_SECONDS, Api
from actors.console.errors import ApiError
from actors.console.projections.monitor import Monitor
from actors.console.security import (
    HOME,
    PAGES,
    SIGN_IN,
    Authenticator,
    SecurityMiddleware,
    error_response,
)
from actors.worker.health import serve_app

WEB = Path(__file__).parent / "web"


@asynccontextmanager
async def serve_console(
    listener: socket.socket, access: Access, monitor: Monitor
) -> AsyncIterator[None]:
    """Run the monitor and serve the console during the context. Close the socket afterwards."""
    api = Api(monitor, access)
    log = monitor.log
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
            # Under the console's usual policy, "no-referrer", a browser would submit the form with
            # `Origin: null`, which `security._check_source` rejects.
            _page_route(SIGN_IN, {"referrer-policy": "same-origin"}),
            Route("/", _home),
            *(_page_route(page) for page in PAGES),
            Mount("/static", StaticFiles(directory=WEB)),
        ],
        exception_handlers=dict.fromkeys((ApiError, HTTPException, Exception), _handle_error),
    )
    # Wrap the whole application, instead of using Starlette's list of middleware. The responses to
    # unhandled exceptions then get the security headers too.
    return SecurityMiddleware(app, authenticator)


def _page_route(path: str, headers: dict[str, str] | None = None) -> Route:
    html = pages.render(path.removeprefix("/"))

    async def endpoint(_: Request) -> Response:
        return HTMLResponse(html, headers=headers)

    return Route(path, endpoint)


async def _home(_: Request) -> Response:
    return RedirectResponse(HOME, HTTPStatus.SEE_OTHER)


async def _handle_error(request: Request, error: Exception) -> Response:
    if isinstance(error, HTTPException):
        status = HTTPStatus(error.status_code)
        if status is HTTPStatus.NOT_FOUND and not request["path"].startswith("/api/"):
            return HTMLResponse(pages.render("not-found"), status)
        code = status.phrase.lower().replace(" ", "-")
        error = ApiError(status, code, status.phrase, f"Start at {HOME}.", headers=error.headers)
    elif not isinstance(error, ApiError):
        # Send only the exception's type, because its message may contain secrets. Starlette raises
        # the exception again after this handler, so the details reach the log.
        detail = f"internal error ({type(error).__name__})"
        error = ApiError(500, "internal-error", detail, "See the console's log.")
    return error_response(error)
