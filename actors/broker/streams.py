"""Pulling messages from a queue or stream, and reading a stream up to its current end."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any
from uuid import uuid4

from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Consumer,
    Delivery,
    Message,
    PublishResult,
    StreamPosition,
    UnavailableError,
    close_consumer,
)

PREFETCH = 500
BATCH_BYTES = 256 << 10
"""The size at which `read_batches` stops adding messages to a batch."""
LINGER_SECONDS = 0.1
"""How long `read_batches` waits for more messages to join a batch, after it has been idle."""
LOOKUP_SECONDS = 1.0
END_MARKER_TYPE = "seatwarden.end-marker"
"""The type of the marker message that a reader publishes to find the end of a stream."""
READ_TIMEOUT_SECONDS = 10.0
"""How long to wait for a message that is known to be in a stream.

The limit is needed because RabbitMQ may silently drop a reader when it moves a stream.
"""
CONFIRM_TIMEOUT_SECONDS = 30.0
"""How long to wait for the end marker's confirm. A stream without a majority never confirms."""


class StreamMissingError(Exception):
    """A stream does not exist or does not accept messages."""


class StreamTimeoutError(UnavailableError):
    """A stream stopped delivering before its end."""


@dataclass
class Subscription:
    """A consumer whose deliveries wait until they are requested. See `subscribe`."""

    consumer: Consumer
    deliveries: asyncio.Queue[Delivery]
    _lost: asyncio.Future[str]
    _name: str
    _acknowledge_every: int | None

    async def next(self, seconds: float) -> Delivery:
        """Return the next delivery, or raise `StreamTimeoutError` or `ConnectionLostError`."""
        if self.deliveries.empty():
            delivery = await self._wait(seconds)
        else:
            delivery = self.deliveries.get_nowait()
        if self._acknowledge_every and delivery.tag % self._acknowledge_every == 0:
            await self.consumer.acknowledge(delivery.tag, multiple=True)
        return delivery

    async def _wait(self, seconds: float) -> Delivery:
        get = asyncio.ensure_future(self.deliveries.get())
        try:
            futures: set[asyncio.Future[Any]] = {get, self._lost}
            await asyncio.wait(futures, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
            if get.done():
                return get.result()
            if self._lost.done():
                raise ConnectionLostError(self._lost.result())
            raise StreamTimeoutError(
                f"timed out reading the stream {self._name}: no message for {seconds:g} s"
            )
        finally:
            get.cancel()


@asynccontextmanager
async def subscribe(
    connection: Connection, name: str, prefetch: int, since: StreamPosition | None = None
) -> AsyncIterator[Subscription]:
    """Subscribe to a queue or, from `since`, to a stream.

    A stream's deliveries are acknowledged as they are read, and a queue's by the caller.
    """
    deliveries: asyncio.Queue[Delivery] = asyncio.Queue()
    consumer = await connection.consume(name, deliveries.put_nowait, prefetch=prefetch, since=since)
    acknowledge_every = None if since is None else max(1, prefetch // 2)
    try:
        yield Subscription(consumer, deliveries, connection.lost, name, acknowledge_every)
    finally:
        await close_consumer(consumer)


async def exists(connection: Connection, stream: str) -> bool:
    """Return whether a stream exists, without waiting long for a leader that may be unreachable.

    Raises:
        TransportError: As for `Connection.queue_stats`.
    """
    try:
        # Do not use `asyncio.wait_for` here, because it can swallow a cancellation.
        async with asyncio.timeout(LOOKUP_SECONDS):
            return await connection.queue_stats(stream) is not None
    except TimeoutError:
        # A node reports a missing stream at once, without asking another node. So treat a slow
        # answer as a sign that the stream exists.
        return True


async def find_end_offset(connection: Connection, stream: str) -> int:
    """Publish a marker and return its offset, which is after every message confirmed so far.

    Raises:
        StreamMissingError: If the marker cannot be published.
        TransportError: If reading times out or the connection is lost.
    """
    if not await exists(connection, stream):
        raise StreamMissingError(f"the stream {stream} is missing")
    marker = Message("", stream, uuid4().hex.encode(), "text/plain", END_MARKER_TYPE)
    async with subscribe(connection, stream, PREFETCH, "next") as reader:
        try:
            async with asyncio.timeout(CONFIRM_TIMEOUT_SECONDS):
                result = await connection.publish(marker)
        except TimeoutError:
            raise StreamTimeoutError(
                f"the stream {stream} confirmed nothing for {CONFIRM_TIMEOUT_SECONDS:g} s;"
                " start any broker node that is down, or run"
                f" `rabbitmq-streams restart_stream --vhost VHOST {stream}`"
            ) from None
        if result is not PublishResult.CONFIRMED:
            raise StreamMissingError(f"the stream {stream} does not accept messages")
        while True:
            delivery = await reader.next(READ_TIMEOUT_SECONDS)
            if delivery.kind == END_MARKER_TYPE and delivery.body == marker.body:
                return delivery.offset or 0


@asynccontextmanager
async def read_range(
    connection: Connection, stream: str, since: StreamPosition, until: int
) -> AsyncIterator[AsyncIterator[Delivery]]:
    """Provide an iterator over a stream from `since` up to, but excluding, offset `until`.

    A message must exist at or after `until`; see `find_end_offset`.

    Raises:
        TransportError: If reading times out or the connection is lost.
    """

    async def read() -> AsyncIterator[Delivery]:
        while True:
            delivery = await reader.next(READ_TIMEOUT_SECONDS)
            if (delivery.offset or 0) >= until:
                return
            yield delivery

    async with subscribe(connection, stream, PREFETCH, since) as reader:
        yield read()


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

    async def next_batch() -> list[Delivery]:
        is_idle = reader.deliveries.empty()
        try:
            batch = [await reader.next(quiet_seconds)]
        except StreamTimeoutError:
            return []
        if is_idle and prefetch > 1:
            await asyncio.sleep(LINGER_SECONDS)
        size = len(batch[0].body)
        while size < BATCH_BYTES and not reader.deliveries.empty():
            delivery = await reader.next(quiet_seconds)
            batch.append(delivery)
            size += len(delivery.body)
        return batch

    async with subscribe(connection, stream, prefetch, since) as reader:
        yield next_batch
