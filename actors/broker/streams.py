"""Reading a stream up to its current end."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any
from uuid import uuid4

from actors.broker.transport import (
    Connection,
    ConnectionLost,
    Delivery,
    Message,
    Published,
    Since,
    TransportError,
    close,
)

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

PREFETCH = 500
LOOK = "seatwarden.look"
"""The type of the marker message that a reader publishes to find the end of a stream."""
PATIENCE = 10.0
"""The read timeout in seconds. RabbitMQ may silently drop a reader when it moves a stream."""


class StreamMissing(Exception):
    """A stream does not exist or does not accept messages."""


class StreamSilent(TransportError):
    """A stream stopped delivering before its end."""


async def end_of(connection: Connection, stream: str) -> int:
    """Publish a marker and return its offset, which is after every message confirmed so far.

    Raises:
        StreamMissing: If the marker cannot be published.
        TransportError: If reading times out or the connection is lost.
    """
    if await connection.survey(stream) is None:
        raise StreamMissing(f"the stream {stream} is missing")
    nonce = uuid4().hex
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    reader = await connection.read(stream, arrived.put_nowait, since="next", prefetch=PREFETCH)
    try:
        marker = Message("", stream, nonce.encode(), "text/plain", LOOK)
        if await connection.publish(marker) is not Published.CONFIRMED:
            raise StreamMissing(f"the stream {stream} takes no messages")
        while True:
            delivery = await _next(connection, stream, arrived)
            if delivery.kind == LOOK and delivery.body == marker.body:
                return delivery.offset or 0
            await reader.acknowledge(delivery.tag)
    finally:
        await close(reader)


@asynccontextmanager
async def messages(
    connection: Connection, stream: str, since: Since, until: int
) -> AsyncIterator[AsyncIterator[Delivery]]:
    """Provide an iterator over a stream from `since` up to, but excluding, offset `until`.

    A message must exist at or after `until`; see `end_of`.

    Raises:
        TransportError: If reading times out or the connection is lost.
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
