"""Reading a stream up to its current end."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any
from uuid import uuid4

from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Delivery,
    Message,
    PublishResult,
    StreamPosition,
    UnavailableError,
    close_consumer,
)

PREFETCH = 500
BATCH_BYTES = 256 << 10
LINGER_SECONDS = 0.1
LOOKUP_SECONDS = 1.0
END_MARKER_TYPE = "seatwarden.end-marker"
"""The type of the marker message that a reader publishes to find the end of a stream."""
READ_TIMEOUT_SECONDS = 10.0
"""The read timeout in seconds. RabbitMQ may silently drop a reader when it moves a stream."""


class StreamMissingError(Exception):
    """A stream does not exist or does not accept messages."""


class StreamTimeoutError(UnavailableError):
    """A stream stopped delivering before its end."""


async def exists(connection: Connection, stream: str) -> bool:
    """Return whether a stream exists, without waiting long for a leader that may be unreachable.

    Raises:
        TransportError: As for `Connection.queue_stats`.
    """
    try:
        return await asyncio.wait_for(connection.queue_stats(stream), LOOKUP_SECONDS) is not None
    except TimeoutError:
        return True  # The node reports a missing stream without asking another.


async def find_end_offset(connection: Connection, stream: str) -> int:
    """Publish a marker and return its offset, which is after every message confirmed so far.

    Raises:
        StreamMissingError: If the marker cannot be published.
        TransportError: If reading times out or the connection is lost.
    """
    if not await exists(connection, stream):
        raise StreamMissingError(f"the stream {stream} is missing")
    nonce = uuid4().hex
    deliveries: asyncio.Queue[Delivery] = asyncio.Queue()
    reader = await connection.read(stream, deliveries.put_nowait, since="next", prefetch=PREFETCH)
    try:
        marker = Message("", stream, nonce.encode(), "text/plain", END_MARKER_TYPE)
        if await connection.publish(marker) is not PublishResult.CONFIRMED:
            raise StreamMissingError(f"the stream {stream} does not accept messages")
        while True:
            delivery = await next_delivery(connection, stream, deliveries, READ_TIMEOUT_SECONDS)
            if delivery.kind == END_MARKER_TYPE and delivery.body == marker.body:
                return delivery.offset or 0
            await reader.acknowledge(delivery.tag)
    finally:
        await close_consumer(reader)


@asynccontextmanager
async def read_range(
    connection: Connection, stream: str, since: StreamPosition, until: int
) -> AsyncIterator[AsyncIterator[Delivery]]:
    """Provide an iterator over a stream from `since` up to, but excluding, offset `until`.

    A message must exist at or after `until`; see `find_end_offset`.

    Raises:
        TransportError: If reading times out or the connection is lost.
    """
    deliveries: asyncio.Queue[Delivery] = asyncio.Queue()
    reader = await connection.read(stream, deliveries.put_nowait, since=since, prefetch=PREFETCH)

    async def read() -> AsyncIterator[Delivery]:
        while True:
            delivery = await next_delivery(connection, stream, deliveries, READ_TIMEOUT_SECONDS)
            if (delivery.offset or 0) >= until:
                return
            yield delivery
            if delivery.tag % (PREFETCH // 2) == 0:
                await reader.acknowledge(delivery.tag, multiple=True)

    try:
        yield read()
    finally:
        await close_consumer(reader)


@asynccontextmanager
async def read_batches(
    connection: Connection,
    stream: str,
    since: StreamPosition,
    quiet_seconds: float,
    prefetch: int = PREFETCH,
) -> AsyncIterator[Callable[[], Awaitable[list[Delivery]]]]:
    """Provide a function that returns the next messages, or none after `quiet_seconds`.

    Raises:
        TransportError: If the stream cannot be read or the connection is lost.
    """
    deliveries: asyncio.Queue[Delivery] = asyncio.Queue()
    reader = await connection.read(stream, deliveries.put_nowait, since=since, prefetch=prefetch)

    async def next_batch() -> list[Delivery]:
        is_idle = deliveries.empty()
        try:
            async with asyncio.timeout(quiet_seconds):
                batch = [await next_delivery(connection, stream, deliveries, READ_TIMEOUT_SECONDS)]
        except TimeoutError:
            return []
        if is_idle and prefetch > 1:
            await asyncio.sleep(LINGER_SECONDS)
        size = len(batch[0].body)
        while size < BATCH_BYTES and not deliveries.empty():
            batch.append(deliveries.get_nowait())
            size += len(batch[-1].body)
        await reader.acknowledge(batch[-1].tag, multiple=True)
        return batch

    try:
        yield next_batch
    finally:
        await close_consumer(reader)


async def next_delivery(
    connection: Connection, stream: str, deliveries: asyncio.Queue[Delivery], seconds: float
) -> Delivery:
    """Return the next delivery, or raise `StreamTimeoutError` or `ConnectionLostError`."""
    if not deliveries.empty():
        return deliveries.get_nowait()
    get = asyncio.ensure_future(deliveries.get())
    try:
        futures: set[asyncio.Future[Any]] = {get, connection.lost}
        await asyncio.wait(futures, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
        if get.done():
            return get.result()
        if connection.lost.done():
            raise ConnectionLostError(connection.lost.result())
        raise StreamTimeoutError(
            f"timed out reading the stream {stream}: no message for {seconds:g} s"
        )
    finally:
        get.cancel()
