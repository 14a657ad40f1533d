"""Error responses of the HTTP API."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, Response

BODY_SECONDS = 30.0


@dataclass(eq=False)
class ApiError(Exception):
    """A request failed in a way that is reported to the client.

    Attributes:
        status: The HTTP status.
        code: A stable identifier for programs.
        detail: What went wrong.
        advice: What the client can do about it.
        extra: Additional top-level fields of the response body.
        headers: Additional response headers.
    """

    status: int
    code: str
    detail: str
    advice: str
    extra: Mapping[str, Any] | None = None
    headers: Mapping[str, str] | None = None

    def __str__(self) -> str:
        return f"{self.detail[:1].upper()}{self.detail[1:]}. {self.advice}"

    def response(self) -> Response:
        """Return the JSON response for this error."""
        error = {"code": self.code, "detail": self.detail, "advice": self.advice}
        return JSONResponse({"error": error, **(self.extra or {})}, self.status, self.headers)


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
    except (ClientDisconnect, TimeoutError):  # The server would log these as internal errors.
        raise ApiError(
            400, "incomplete-request", "the request is incomplete", "Send it again."
        ) from None
    return bytes(body)
