"""Reading a stream up to where it ends now."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any
from uuid import uuid4

from actors.broker.closing import close
from actors.broker.transport import (
    Connection,
    ConnectionLost,
    Delivery,
    Message,
    Published,
    Since,
    TransportError,
)

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

PREFETCH = 500
LOOK = "seatwarden.look"
"""Kind of a message without meaning, by which a reader finds the end of a stream."""
PATIENCE = 10.0
"""Seconds without a message after which one that exists is not waited for any more: the broker may
forget a reader when it moves a stream to another node."""


class StreamMissing(Exception):
    """There is no such stream, or it takes nothing; the message names it."""


class StreamSilent(TransportError):
    """A stream does not give what it has; the message names it."""


async def end_of(connection: Connection, stream: str) -> int:
    """Return an offset behind all that has been confirmed.

    Raises StreamMissing, StreamSilent, ConnectionLost.
    """
    if await connection.survey(stream) is None:
        raise StreamMissing(f"the stream {stream} is missing")
    nonce = uuid4().hex
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    reader = await connection.read(stream, arrived.put_nowait, since="next", prefetch=PREFETCH)
    try:
        look = Message("", stream, nonce.encode(), "text/plain", LOOK)
        if await connection.publish(look) is not Published.CONFIRMED:
            raise StreamMissing(f"the stream {stream} takes no messages")
        while True:
            delivery = await _next(connection, stream, arrived)
            if delivery.kind == LOOK and delivery.body == look.body:
                return delivery.offset or 0
            await reader.acknowledge(delivery.tag)
    finally:
        await close(reader)


@asynccontextmanager
async def messages(
    connection: Connection, stream: str, since: Since, until: int
) -> AsyncIterator[AsyncIterator[Delivery]]:
    """Give the messages of a stream from an offset on, up to the one before `until`.

    A message at `until` or behind it must exist.  Raises StreamSilent, ConnectionLost.
    """
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    reader = await connection.read(stream, arrived.put_nowait, since=since, prefetch=PREFETCH)

    async def read() -> AsyncIterator[Delivery]:
        while True:
            delivery = await _next(connection, stream, arrived)
            if (delivery.offset or 0) >= until:
                return
            yield delivery
            if delivery.tag % (PREFETCH // 2) == 0:
                await reader.acknowledge(delivery.tag, multiple=True)

    try:
        yield read()
    finally:
        await close(reader)


async def _next(connection: Connection, stream: str, arrived: asyncio.Queue[Delivery]) -> Delivery:
    """Return the next message; raises rather than wait for one for ever."""
    if not arrived.empty():
        return arrived.get_nowait()
    get = asyncio.ensure_future(arrived.get())
    try:
        ends: set[asyncio.Future[Any]] = {get, connection.lost}
        await asyncio.wait(ends, timeout=PATIENCE, return_when=asyncio.FIRST_COMPLETED)
        if get.done():
            return get.result()
        if connection.lost.done():
            raise ConnectionLost(connection.lost.result())
        raise StreamSilent(
            f"the broker has given nothing of the stream {stream} for {PATIENCE:g} s, though there"
            " is more"
        )
    finally:
        get.cancel()
