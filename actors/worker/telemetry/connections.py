"""One connection of HTTP, which nobody can keep open for nothing.

Whoever asks nothing, or not to the end, or does not read what he is answered, is closed after a
while, and at once where there is no room for somebody who comes anew.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Any

from uvicorn.protocols.http.h11_impl import H11Protocol

HEADER_SECONDS = 5.0
"""So long may a connection take for the whole header of its next request."""
BODY_SECONDS = 15.0
"""So long for all of it, from there on."""
_QUIET = logging.getLogger("uvicorn.error.connections")
_QUIET.setLevel(logging.ERROR)  # else whoever comes too often, or talks nonsense, fills the log


class BoundedConnection(H11Protocol):
    """A connection that has to ask; the time for it is not begun anew by a byte now and then."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:  # noqa: ANN401 - uvicorn's own
        """As uvicorn makes it."""
        super().__init__(*args, **kwargs)
        self.logger = _QUIET
        self._began = self.loop.time()
        self._limit: asyncio.TimerHandle | None = None
        self._told_whole = False
        """Whether the header of the request in hand has come."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Make room for a new connection, if need be, and begin to wait for its request."""
        super().connection_made(transport)
        self._wait(HEADER_SECONDS)
        most = self.limit_concurrency
        while most is not None and len(self.connections) >= most:
            idle = [
                one
                for one in self.connections
                if isinstance(one, BoundedConnection) and one is not self and one.is_idle
            ]
            if not idle:
                break  # all of them are being answered: this one is told 503
            min(idle, key=lambda one: one._began).drop()  # noqa: SLF001 - one of ours

    def connection_lost(self, exc: Exception | None) -> None:
        """Forget it."""
        self._stop_waiting()
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        """Take what has come."""
        super().data_received(data)
        self._note()

    def on_response_complete(self) -> None:
        """Wait for the next request."""
        self._told_whole = False
        self._wait(HEADER_SECONDS)
        super().on_response_complete()
        self._note()

    @property
    def is_idle(self) -> bool:
        """Whether nobody loses an answer that he waits for: it is not asked whole, or not read."""
        if self.cycle is None or self.cycle.response_complete:
            return True
        return self.cycle.more_body or self.flow.write_paused

    def drop(self) -> None:
        """Close it at once: what it has not read is not waited for."""
        self._stop_waiting()
        self.connections.discard(self)
        self.transport.abort()

    def _note(self) -> None:
        if self.cycle is None or self.cycle.response_complete:
            return
        if not self.cycle.more_body:
            self._stop_waiting()
        elif not self._told_whole:
            self._told_whole = True
            self._wait(BODY_SECONDS)

    def _wait(self, seconds: float) -> None:
        self._stop_waiting()
        self._limit = self.loop.call_later(seconds, self.drop)

    def _stop_waiting(self) -> None:
        if self._limit is not None:
            self._limit.cancel()
            self._limit = None
