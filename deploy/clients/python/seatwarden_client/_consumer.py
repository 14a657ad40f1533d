"""Consumption of outputs, deduplicated and in order for each table."""

import asyncio
import re
import shlex
import time
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable
from functools import partial
from hashlib import sha256
from typing import Any, NamedTuple, Protocol

from aio_pika.abc import AbstractChannel, AbstractIncomingMessage
from aio_pika.exceptions import CONNECTION_EXCEPTIONS, ChannelNotFoundEntity
from aiormq.exceptions import ChannelAccessRefused
from pydantic import ValidationError

from seatwarden_client._connection import (
    Backoff,
    Link,
    cancel_all,
    log,
    raise_if_cancelled,
)
from seatwarden_client._publisher import Role
from seatwarden_client.errors import AccessDeniedError
from seatwarden_client.outputs import OutputEvent, decode

EXCHANGE = "seatwarden.decisions"
PREFETCH = 256
MAX_TOKEN_BYTES = 96
STOP_SECONDS = 1

Handler = Callable[[OutputEvent], Awaitable[None]]


def token(value: str) -> str:
    """Encode a value as one word of a routing key."""
    escaped = re.sub(r"[%.*#]", lambda match: f"%{ord(match[0]):02X}", value)
    if len(escaped.encode()) > MAX_TOKEN_BYTES:
        return f"%%{_digest(value)}"
    return escaped


def queue_name(role: Role, source: str) -> str:
    """Return the name of an engine's or gateway's queue."""
    is_valid = re.fullmatch(r"[A-Za-z0-9_.:/@-]{1,96}", source)
    return f"{role}.{source}" if is_valid else f"{role}.#{_digest(source)}"


def _digest(value: str) -> str:
    return sha256(value.encode()).hexdigest()[:32]


class IdStore(Protocol):
    """Storage for the ids of handled events."""

    async def contains(self, event_id: str) -> bool:
        """Return whether the event has been handled."""

    async def add(self, event_id: str) -> None:
        """Record that the event has been handled. Must be idempotent."""


class MemoryIdStore:
    """An `IdStore` that keeps the latest `capacity` ids in memory."""

    def __init__(self, capacity: int = 100_000) -> None:
        self._capacity = capacity
        self._ids: OrderedDict[str, None] = OrderedDict()

    async def contains(self, event_id: str) -> bool:
        """Return whether the id is stored."""
        return event_id in self._ids

    async def add(self, event_id: str) -> None:
        """Store an id, evicting the oldest if the store is full."""
        self._ids[event_id] = None
        if len(self._ids) > self._capacity:
            self._ids.popitem(last=False)


class _Delivery(NamedTuple):
    event: OutputEvent
    message: AbstractIncomingMessage


class Consumer:
    """Passes outputs to a handler, and acknowledges each after the handler returns.

    A table's messages are handled one at a time, and different tables concurrently. A handler that
    raises is retried indefinitely. The message is not requeued, because that would reorder it and
    count towards the queue's delivery limit.
    """

    def __init__(self, role: Role, source: str, handler: Handler, store: IdStore | None) -> None:
        self._role = role
        self._source = source
        self._queue = queue_name(role, source)
        self._handler = handler
        self._store = MemoryIdStore() if store is None else store
        self._needs_declaring = False
        self._started = asyncio.Event()
        self._backlogs: dict[str, deque[_Delivery]] = {}
        self._handlers: set[asyncio.Task[None]] = set()

    def start(self) -> None:
        """Start calling the handler."""
        self._started.set()

    async def stop(self) -> None:
        """Let running handlers finish briefly, then cancel them."""
        self._started.clear()
        if self._handlers:
            await asyncio.wait(self._handlers, timeout=STOP_SECONDS)
        await self.cancel()

    async def cancel(self) -> None:
        """Cancel the handlers. The broker redelivers their messages."""
        await cancel_all(self._handlers)

    def detach(self) -> None:
        """Drop waiting messages, which the broker redelivers. Running handlers continue."""
        for backlog in self._backlogs.values():
            backlog.clear()

    async def attach(self, link: Link) -> None:
        """Subscribe to the queue, declaring it only if it does not exist."""
        try:
            try:
                await self._subscribe(link)
            except ChannelNotFoundEntity as error:
                # RabbitMQ also replies NOT_FOUND for a queue that is only temporarily unavailable.
                if "no queue" not in str(error):
                    raise
                self._needs_declaring = True
                await self._subscribe(link)
        except ChannelAccessRefused as error:
            command = f"seatwarden topology add-{self._role} {shlex.quote(self._source)}"
            raise AccessDeniedError(
                f"{error}; have an operator run `{command}`, "
                f"and connect as a broker user with {self._role} permissions"
            ) from error

    async def _declare_queue(self, channel: AbstractChannel) -> None:
        # Check the exchange first: a later run would use an unbound queue and receive nothing.
        exchange = await channel.get_exchange(EXCHANGE)
        arguments: dict[str, Any] = {"x-queue-type": "quorum"}
        # RabbitMQ 4 drops a message after 20 redeliveries unless the limit is -1. RabbitMQ 3 has
        # no limit by default and does not treat -1 as unlimited.
        connection = (await channel.get_underlay_channel()).connection
        if not str(connection.server_properties["version"]).startswith("3."):
            arguments["x-delivery-limit"] = -1
        queue = await channel.declare_queue(self._queue, durable=True, arguments=arguments)
        if self._role == "engine":
            await queue.bind(exchange, f"*.*.*.*.{token(self._source)}")
        else:
            await queue.bind(exchange, "seat.changed.#")
            await queue.bind(exchange, f"event.refused.*.*.{token(self._source)}")
        self._needs_declaring = False

    async def _subscribe(self, link: Link) -> None:
        channel = await link.connection.channel()
        if self._needs_declaring:
            await self._declare_queue(channel)
        underlay = await channel.get_underlay_channel()
        underlay.on_consumer_cancel_callbacks.add(
            lambda _: link.fail(ConnectionError("the broker cancelled the consumer"))
        )
        await channel.set_qos(prefetch_count=PREFETCH)
        queue = await channel.get_queue(self._queue, ensure=False)
        # A lost node keeps its consumers until it times out, so the newest one must outrank them.
        priority = time.time_ns() // 1_000_000
        await queue.consume(partial(self._receive, link), arguments={"x-priority": priority})
        channel.close_callbacks.add(lambda _, error: link.fail(error))
        self._channel = channel  # aio-pika's close callbacks last only as long as this object.

    async def _receive(self, link: Link, message: AbstractIncomingMessage) -> None:
        if link.failed:
            return  # It would overtake earlier messages that are waiting for redelivery.
        try:
            event = decode(message.body)
        except ValidationError as error:
            log.error("discarding a malformed message from %s: %s", self._queue, error)
            await _acknowledge(message)
            return
        table_id = event.table_id or ""
        if table_id in self._backlogs:
            self._backlogs[table_id].append(_Delivery(event, message))
            return
        self._backlogs[table_id] = deque([_Delivery(event, message)])
        handler = asyncio.create_task(self._handle_table(table_id))
        self._handlers.add(handler)
        handler.add_done_callback(self._handlers.discard)

    async def _handle_table(self, table_id: str) -> None:
        backlog = self._backlogs[table_id]
        while backlog:
            event, message = backlog.popleft()
            await self._started.wait()
            # Retried separately, so that a failing store does not repeat the decision.
            await _retry(partial(self._dispatch, event), f"handling {event.name} {event.event_id}")
            await _retry(partial(self._store.add, event.event_id), f"storing id {event.event_id}")
            await _acknowledge(message)
        del self._backlogs[table_id]

    async def _dispatch(self, event: OutputEvent) -> None:
        if not await self._store.contains(event.event_id):
            await self._handler(event)


async def _retry(operation: Callable[[], Awaitable[None]], description: str) -> None:
    backoff = Backoff()
    while True:
        try:
            return await operation()
        except (Exception, asyncio.CancelledError):  # noqa: BLE001 - the backend's code
            raise_if_cancelled()
            log.exception("%s failed; retrying", description)
        await backoff.sleep()


async def _acknowledge(message: AbstractIncomingMessage) -> None:
    try:
        await message.ack()
    except (*CONNECTION_EXCEPTIONS, asyncio.CancelledError) as error:
        raise_if_cancelled()
        log.info("acknowledgement failed, so the message will be redelivered: %r", error)
