"""Error responses of the HTTP API."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, Response

BODY_SECONDS = 30.0


class ApiError(Exception):
    """A request failed in a way that is reported to the client."""

    def __init__(
        self,
        status: int,
        code: str,
        detail: str,
        advice: str,
        *,
        extra: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        """Describe the failure.

        Args:
            status: The HTTP status.
            code: A stable identifier for programs.
            detail: What went wrong.
            advice: What the client can do about it.
            extra: Additional top-level fields of the response body.
            headers: Additional response headers.
        """
        super().__init__(detail)
        self.summary = f"{detail[:1].upper()}{detail[1:]}. {advice}"
        self._status = status
        self._body = {"error": {"code": code, "detail": detail, "advice": advice}, **(extra or {})}
        self._headers = headers

    def response(self) -> Response:
        """Return the JSON response for this error."""
        return JSONResponse(self._body, self._status, self._headers)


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
    except (
        ClientDisconnect,
        TimeoutError,
    ):  # Otherwise the server would log it as an internal error.
        raise ApiError(
            400, "incomplete-request", "the request is incomplete", "Send it again."
        ) from None
    return bytes(body)
