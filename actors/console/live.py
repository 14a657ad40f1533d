"""The page `now` as it changes: server-sent events, each second."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any

from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from actors.console.answers import Fault
from actors.console.projections.view import View
from actors.console.projections.watch import Watch

EVERY = 1.0
TYPE = "text/event-stream"
MOST = 40
"""So many look at once; the server takes 100 connections in all."""
LONGEST = 3600.0
"""Seconds; then a page asks anew, and whether it may is asked anew as well."""


class Live:
    """All that look at once are told the same, which is made once."""

    def __init__(self, watch: Watch, view: View) -> None:
        """Nobody looks yet."""
        self._watch = watch
        self._view = view
        self._looking = 0

    async def stream(self, request: Request) -> Response:
        """Answer with what is now, at once and then each second; raises Fault."""
        if request.method == "HEAD":
            return Response(media_type=TYPE)
        if self._looking >= MOST:
            raise Fault(
                503, "too-many", f"{MOST} pages are open already", "Close some of them."
            )  # fmt: skip
        with_chart = "chart" in request.query_params.getlist("with")
        return StreamingResponse(
            self._events(with_chart=with_chart),
            media_type=TYPE,
            headers={"x-accel-buffering": "no"},
        )

    async def _events(self, *, with_chart: bool) -> AsyncIterator[bytes]:
        self._looking += 1
        loop = asyncio.get_running_loop()
        until = loop.time() + LONGEST
        try:
            while loop.time() < until:
                self._watch.look()
                yield _event("now", await self._view.now())
                if with_chart:
                    yield _event("chart", self._view.chart())
                yield b": and so on\n\n"
                await asyncio.sleep(EVERY)
        finally:
            self._looking -= 1


def _event(name: str, told: dict[str, Any]) -> bytes:
    return f"event: {name}\ndata: {json.dumps(told, separators=(',', ':'))}\n\n".encode()
