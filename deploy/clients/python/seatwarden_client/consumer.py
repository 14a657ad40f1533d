"""Consumption of decisions, deduplicated and in order for each table."""

import asyncio
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, NamedTuple, Protocol

from aio_pika.abc import AbstractChannel, AbstractIncomingMessage
from aio_pika.exceptions import CONNECTION_EXCEPTIONS, ChannelNotFoundEntity
from pydantic import ValidationError

from seatwarden_client._connection import (
    Backoff,
    Connector,
    Session,
    cancel_all,
    log,
    raise_if_cancelled,
)
from seatwarden_client.errors import QueueNotFoundError
from seatwarden_client.events import Decision, OutputEvent

EXCHANGE = "seatwarden.decisions"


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


class DecisionConsumer:
    """Passes decisions to a handler, and acknowledges each after the handler returns.

    A table's messages are handled one at a time, and different tables concurrently. A handler that
    raises is retried indefinitely. The message is not requeued, because that would reorder it and
    count towards the queue's delivery limit.

    Args:
        url: The broker's `amqp://` or `amqps://` URL.
        queue: The name of the backend's queue.
        on_decision: The handler for decisions.
        on_event: The handler for all other outputs. Without one they are discarded.
        declare: Whether to declare the queue and bind it with `binding_keys`.
        binding_keys: Topic patterns of the outputs to receive.
        expires_seconds: Declare a temporary queue, which the broker deletes after this long
            without a consumer. By default the queue is permanent.
        store: Where to record handled ids. Defaults to a `MemoryIdStore`.
        prefetch: The maximum number of unacknowledged messages.

    Attributes:
        ready: Set while the consumer is subscribed to the queue.

    Raises:
        ValueError: If the URL is invalid.

    """

    def __init__(
        self,
        url: str,
        queue: str,
        on_decision: Callable[[Decision], Awaitable[None]],
        *,
        on_event: Callable[[OutputEvent], Awaitable[None]] | None = None,
        declare: bool = True,
        binding_keys: Sequence[str] = ("decision.made.#",),
        expires_seconds: int | None = None,
        store: IdStore | None = None,
        prefetch: int = 100,
    ) -> None:
        self.ready = asyncio.Event()
        self._connector = Connector(url, queue)
        self._queue = queue
        self._on_decision = on_decision
        self._on_event = on_event
        self._declare = declare
        self._binding_keys = binding_keys
        self._expires_seconds = expires_seconds
        self._store = MemoryIdStore() if store is None else store
        self._prefetch = prefetch
        self._backlogs: dict[str, deque[_Delivery]] = {}
        self._handlers: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        """Consume until cancelled, reconnecting as needed.

        Raises:
            QueueNotFoundError: If `declare` is false and the queue does not exist.

        """
        try:
            await self._connector.run(self._use_session)
        finally:
            await cancel_all(self._handlers)
            self._backlogs.clear()

    async def _use_session(self, session: Session) -> None:
        try:
            if self._declare:
                await self._declare_queue(session.channel)
            await self._subscribe(session)
            self._connector.mark_healthy()
            self.ready.set()
            await session.wait()
        finally:
            self.ready.clear()
            # The broker redelivers these. Handlers that are already running continue.
            for backlog in self._backlogs.values():
                backlog.clear()

    async def _declare_queue(self, channel: AbstractChannel) -> None:
        arguments: dict[str, Any] = {"x-queue-type": "quorum"}
        # RabbitMQ 4 drops a message after 20 redeliveries unless the limit is -1. RabbitMQ 3 has
        # no limit by default and does not treat -1 as unlimited.
        connection = (await channel.get_underlay_channel()).connection
        if not str(connection.server_properties["version"]).startswith("3."):
            arguments["x-delivery-limit"] = -1
        if self._expires_seconds is not None:
            arguments["x-expires"] = self._expires_seconds * 1000
        queue = await channel.declare_queue(self._queue, durable=True, arguments=arguments)
        for key in self._binding_keys:
            await queue.bind(EXCHANGE, key)

    async def _subscribe(self, session: Session) -> None:
        underlay = await session.channel.get_underlay_channel()
        underlay.on_consumer_cancel_callbacks.add(
            lambda _: session.fail(ConnectionError("the broker cancelled the consumer"))
        )
        await session.channel.set_qos(prefetch_count=self._prefetch)
        queue = await session.channel.get_queue(self._queue, ensure=False)
        try:
            await queue.consume(partial(self._receive, session))
        except ChannelNotFoundEntity as error:
            # RabbitMQ also replies NOT_FOUND for a queue that is only temporarily unavailable.
            if self._declare or "no queue" not in str(error):
                raise
            raise QueueNotFoundError(
                f"queue {self._queue!r} does not exist: create it or pass declare=True"
            ) from error

    async def _receive(self, session: Session, message: AbstractIncomingMessage) -> None:
        if session.failed:
            return  # It would overtake earlier messages that are waiting for redelivery.
        try:
            event = OutputEvent.model_validate_json(message.body)
        except ValidationError as error:
            log.error("discarding a malformed message from %s: %s", self._queue, error)
            await _acknowledge(message)
            return
        table_id = str(event.data.get("table_id", ""))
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
            # Retried separately, so that a failing store does not repeat the decision.
            await _retry(partial(self._dispatch, event), f"handling {event.name} {event.id}")
            await _retry(partial(self._store.add, event.id), f"storing id {event.id}")
            await _acknowledge(message)
        del self._backlogs[table_id]

    async def _dispatch(self, event: OutputEvent) -> None:
        if await self._store.contains(event.id):
            return
        if event.name == "decision.made":
            await self._on_decision(Decision.from_event(event))
        elif self._on_event is not None:
            await self._on_event(event)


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
