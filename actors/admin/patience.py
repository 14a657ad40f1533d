"""Waiting for a broker: not for one that is short of memory or disk and takes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import TypeVar

from actors.broker.transport import Connection, TransportError

T = TypeVar("T")

STEP = 0.5
BLOCKED_SECONDS = 3.0


class TakesNothing(TransportError):
    """The broker is short of memory or disk."""


async def unless_blocked(connection: Connection, what: Awaitable[T]) -> T:
    """Wait for something that needs a connection; raises TakesNothing if that is blocked.

    RabbitMQ tells so once something is published, and then reads no further from it.
    """
    task = asyncio.ensure_future(what)
    blocked = 0.0
    try:
        while not task.done():
            await asyncio.wait([task], timeout=STEP)
            blocked = blocked + STEP if connection.is_blocked else 0.0
            if blocked >= BLOCKED_SECONDS and not task.done():
                raise TakesNothing(
                    "the broker takes no messages, being short of memory or disk: give it more"
                    " (its log says what it lacks), and try again"
                )
        return await task
    finally:
        task.cancel()
