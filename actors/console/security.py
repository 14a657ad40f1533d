"""HTTP enforcement of the access rules: security headers, CSRF checks, sign-in and sign-out."""

import asyncio
import math
from http import HTTPStatus
from urllib.parse import parse_qs, urlencode

from starlette.datastructures import MutableHeaders
from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, RedirectResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send
from structlog.typing import FilteringBoundLogger

from actors.console.access import (
    ANONYMOUS,
    SESSION_SECONDS,
    TOKEN_HOLDER,
    Access,
    Proxy,
    RateLimiter,
)
from actors.console.errors import ApiError

HOME = "/overview"
PAGES = (HOME, "/chart", "/turn", "/report", "/simulator", "/dead-letters")
SIGN_IN = "/sign-in"
COOKIE = "seatwarden-console"
BODY_SECONDS = 30.0
MAX_FORM_BYTES = 4_096
MAX_QUERY_LENGTH = 2_000
MAX_USER_LENGTH = 256
SECURITY_HEADERS = {
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self';"
        " img-src 'self' data:; font-src 'self'; form-action 'self'; base-uri 'none';"
        " frame-ancestors 'none'"
    ),
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "cache-control": "no-store",
    "permissions-policy": "camera=(), geolocation=(), microphone=(), payment=(), usb=()",
}


class Authenticator:
    """Authenticates requests, and provides the sign-in and sign-out endpoints."""

    def __init__(self, access: Access, log: FilteringBoundLogger) -> None:
        """Create an authenticator that logs sign-ins, sign-outs and failures to `log`."""
        self.access = access
        self._log = log
        self._limiter = RateLimiter(log)

    def identify(self, request: Request) -> str | None:
        """Return the user of a request, or None if it lacks a valid session or bearer token.

        Raises:
            ApiError: If the token is wrong and the client is rate limited, or if the proxy does not
                name a user who may view the console.
        """
        if not self.access.requires_token:
            return ANONYMOUS
        if self.access.is_valid_session(request.cookies.get(COOKIE, "")):
            return TOKEN_HOLDER
        scheme, _, token = request.headers.get("authorization", "").partition(" ")
        has_token = scheme.lower() == "bearer" and self._check_token(token, request)
        proxy = self.access.proxy
        if proxy is None:
            return TOKEN_HOLDER if has_token else None

        # Require exactly one user header. If there are two, one was sent by the client itself, and
        # the proxy has failed to replace it.
        names = [_decode(name).strip() for name in request.headers.getlist(proxy.header)]
        if not has_token or len(names) != 1 or not 0 < len(names[0]) <= MAX_USER_LENGTH:
            raise _proxy_required(proxy)
        user = names[0]
        if not proxy.allows(user):
            self._log.warning("console_access_denied", user=user)
            advice = "Ask an administrator to add you to SEATWARDEN_CONSOLE_VIEWERS."
            raise ApiError(403, "forbidden", f"{user} may not view the console", advice)
        return user

    async def sign_in(self, request: Request) -> Response:
        """Exchange the token in a submitted form for a session cookie."""
        if not self.access.requires_token:
            return RedirectResponse(HOME, HTTPStatus.SEE_OTHER)
        if self.access.proxy is not None:
            raise _proxy_required(self.access.proxy)

        body = await read_body(request, MAX_FORM_BYTES)
        try:
            form = parse_qs(body.decode(), max_num_fields=8)
        except ValueError:
            form = {}
        target = _safe_target(form.get("next", [HOME])[-1])
        token = form.get("token", [""])[-1]
        if not self._check_token(token, request):
            return _redirect_to_sign_in(target, invalid="1")

        self._log.info("console_signed_in", address=client_address(request))
        response = RedirectResponse(target, HTTPStatus.SEE_OTHER)
        response.set_cookie(
            COOKIE,
            self.access.create_session(),
            max_age=SESSION_SECONDS,
            httponly=True,
            samesite="strict",
            secure=_is_https(request),
        )
        return response

    async def sign_out(self, request: Request) -> Response:
        """End the session, and delete the browser's cookie."""
        # Require a custom header, as protection against CSRF. A page from another origin cannot
        # send one.
        if request.headers.get("x-seatwarden-console") != "sign-out":
            raise ApiError(
                403,
                "missing-header",
                "the header X-Seatwarden-Console: sign-out is missing",
                "Use the console's own page, or send the header.",
            )
        self.access.end_session(request.cookies.get(COOKIE, ""))
        self._log.info("console_signed_out", address=client_address(request))
        response = JSONResponse({"signed_out": True})
        response.delete_cookie(COOKIE, httponly=True, samesite="strict", secure=_is_https(request))
        return response

    def _check_token(self, token: str, request: Request) -> bool:
        # Accept a valid token even from an address that is rate limited. All clients behind a proxy
        # share one address, so otherwise one of them could lock out the others.
        if self.access.is_valid_token(token.strip()):
            return True
        address = client_address(request)
        if seconds := math.ceil(self._limiter.retry_after(address)):
            raise ApiError(
                429,
                "rate-limited",
                "too many invalid tokens from this address",
                f"Retry in {seconds} s, or send a valid token.",
                headers={"retry-after": str(seconds)},
            )
        self._limiter.record_failure(address)
        return False


class SecurityMiddleware:
    """Rejects unauthorized requests and adds the security headers to every response."""

    def __init__(self, app: ASGIApp, authenticator: Authenticator) -> None:
        """Wrap an ASGI application."""
        self._app = app
        self._authenticator = authenticator

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle one request."""
        if scope["type"] != "http":
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                for name, value in SECURITY_HEADERS.items():
                    headers.setdefault(name, value)
            await send(message)

        try:
            handler = self._authorize(Request(scope))
        except ApiError as error:
            handler = error_response(error)
        await handler(scope, receive, send_with_headers)

    def _authorize(self, request: Request) -> ASGIApp:
        """Return the application if a request is allowed, and set `request.user`.

        The sign-in page and the static files need no authentication, so their requests get no user.
        An unauthenticated request for any other page gets a redirect to the sign-in page.
        """
        _check_source(request, self._authenticator.access)
        path = request["path"]
        if path == SIGN_IN or path.startswith("/static/"):
            return self._app
        if user := self._authenticator.identify(request):
            request.scope["user"] = user
            return self._app
        if path.startswith("/api/"):
            raise ApiError(
                401,
                "unauthenticated",
                "authentication is required",
                "Sign in at /sign-in, or send the token as Authorization: Bearer.",
            )
        query = request["query_string"].decode("latin-1")
        return _redirect_to_sign_in(_safe_target(f"{path}?{query}"))


def error_response(error: ApiError) -> Response:
    """Return the JSON response for an error."""
    fields = {"code": error.code, "detail": error.detail, "advice": error.advice}
    return JSONResponse({"error": fields, **(error.extra or {})}, error.status, error.headers)


async def read_body(request: Request, max_bytes: int) -> bytes:
    """Return the request body.

    Raises:
        ApiError: If the body exceeds `max_bytes` or the client does not finish sending it.
    """
    body = bytearray()
    try:
        async with asyncio.timeout(BODY_SECONDS):
            async for chunk in request.stream():
                body += chunk
                if len(body) > max_bytes:
                    detail = f"the body exceeds {max_bytes} bytes"
                    raise ApiError(413, "too-large", detail, "Send less at a time.")
    except ClientDisconnect, TimeoutError:  # The server would log these as internal errors.
        raise ApiError(
            400, "incomplete-request", "the request is incomplete", "Send it again."
        ) from None
    return bytes(body)


def client_address(request: Request) -> str:
    """Return the peer's IP address, or an empty string if it is unknown."""
    return request.client.host if request.client else ""


def _proxy_required(proxy: Proxy) -> ApiError:
    return ApiError(
        403,
        "proxy-required",
        "the request does not come from the authenticating proxy",
        f"Use the proxy. It must send the token as Authorization: Bearer, and one {proxy.header}.",
    )


def _decode(header: str) -> str:
    """Read a header as UTF-8, which proxies use. Starlette has decoded it as Latin-1."""
    return header.encode("latin-1").decode(errors="backslashreplace")


def _check_source(request: Request, access: Access) -> None:
    """Reject unknown hosts, unsupported methods and cross-origin POST requests."""
    hosts = request.headers.getlist("host")
    if len(hosts) != 1 or not access.allows_host(hosts[0]):
        raise ApiError(
            421,
            "host-not-allowed",
            "the console is not served under this host name",
            "Use the address it listens on, or add this one to SEATWARDEN_CONSOLE_ORIGIN.",
        )
    if request.method in ("GET", "HEAD"):
        return
    if request.method != "POST":
        raise ApiError(405, "method-not-allowed", "unsupported method", "Use GET, HEAD or POST.")
    origins = request.headers.getlist("origin")
    is_cross_site = request.headers.get("sec-fetch-site", "none") not in ("same-origin", "none")
    if len(origins) != 1 or is_cross_site or not access.allows_origin(origins[0], hosts[0]):
        raise ApiError(
            403,
            "origin-not-allowed",
            "cross-origin requests are not allowed",
            "Use the console's own pages, or send its address as Origin.",
        )


def _safe_target(url: str) -> str:
    """Restrict a redirect target to the console's own pages."""
    path, _, query = url.partition("?")
    if path not in PAGES:
        return HOME
    is_safe = query.isascii() and query.isprintable() and len(query) <= MAX_QUERY_LENGTH
    if query and is_safe:
        return f"{path}?{query}"
    return path


def _redirect_to_sign_in(target: str, **params: str) -> Response:
    if target != HOME:
        params["next"] = target
    url = SIGN_IN
    if params:
        url += f"?{urlencode(params)}"
    return RedirectResponse(url, HTTPStatus.SEE_OTHER)


def _is_https(request: Request) -> bool:
    # TLS ends at the proxy, so only the origin shows which scheme the browser uses.
    return request.headers.get("origin", "").startswith("https://")
