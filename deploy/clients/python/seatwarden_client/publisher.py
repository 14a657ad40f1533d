"""Confirmed publishing that keeps each table's events in order across connection failures."""

import asyncio
import json
from collections import deque
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import islice
from typing import Literal, NamedTuple, Self
from uuid import uuid4
from zlib import crc32

from aio_pika import DeliveryMode, Message
from aio_pika.exceptions import DeliveryError, PublishError

from seatwarden_client._connection import Backoff, Connector, Session, cancel_all, log
from seatwarden_client.errors import BufferFullError, PublisherClosedError
from seatwarden_client.events import MAX_STRING_LENGTH, InputEvent, TableEvent

EXCHANGE = "seatwarden.events"
SLOTS = 256
MAX_EVENT_BYTES = 64 * 1024
MAX_BATCH_BYTES = 1024 * 1024
MAX_BATCH_EVENTS = 256

Role = Literal["engine", "gateway"]


def routing_key(table_id: str | None, role: Role) -> str:
    """Return the routing key for a table, or for every shard if `table_id` is `None`."""
    return "all" if table_id is None else f"{crc32(table_id.encode()) % SLOTS}.{role}"


def encode(event: InputEvent, source: str, event_id: str, time: datetime) -> bytes:
    """Serialize an event as a structured-mode CloudEvent.

    Raises:
        ValueError: If an attribute is invalid or the event exceeds the service's size limit.

    """
    for name, value in (("source", source), ("event_id", event_id)):
        if not 0 < len(value) <= MAX_STRING_LENGTH:
            raise ValueError(f"{name} must have 1 to {MAX_STRING_LENGTH} characters")
    if time.utcoffset() is None:
        raise ValueError("time must be timezone-aware")
    envelope = {
        "specversion": "1.0",
        "id": event_id,
        "source": source,
        "type": f"seatwarden.{event.name}.v1",
        "time": time.astimezone(UTC).isoformat(),
        "datacontenttype": "application/json",
        "data": event.payload(),
    }
    if isinstance(event, TableEvent):
        envelope["subject"] = event.subject
    body = json.dumps(envelope, ensure_ascii=False, separators=(",", ":")).encode()
    if len(body) > MAX_EVENT_BYTES:
        raise ValueError(f"the event has {len(body)} bytes; the limit is {MAX_EVENT_BYTES}")
    return body


class _PendingEvent(NamedTuple):
    id: str
    body: bytes
    confirmation: asyncio.Future[str]


@dataclass
class _TableBuffer:
    """A table's unconfirmed events, of which the first `in_flight` form the current message."""

    events: deque[_PendingEvent] = field(default_factory=deque)
    in_flight: int = 0

    def current_message(self, max_events: int) -> tuple[bytes, str]:
        """Return the body and content type to send. They do not change until `confirm`."""
        if not self.in_flight:
            size = 1
            for event in islice(self.events, max_events):
                size += len(event.body) + 1
                if size > MAX_BATCH_BYTES:
                    break
                self.in_flight += 1
        if self.in_flight == 1:
            return self.events[0].body, "application/cloudevents+json"
        bodies = (event.body for event in islice(self.events, self.in_flight))
        return b"[" + b",".join(bodies) + b"]", "application/cloudevents-batch+json"

    def confirm(self) -> int:
        """Resolve and remove the events in flight, and return their number."""
        count, self.in_flight = self.in_flight, 0
        for _ in range(count):
            event = self.events.popleft()
            if not event.confirmation.done():
                event.confirmation.set_result(event.id)
        return count


class Publisher:
    """Publishes events and retries them until the broker confirms them.

    Use it as an async context manager, from one event loop. It connects in the background. Each
    table has at most one message in flight, so a retry cannot reorder a table's events.

    Args:
        url: The broker's `amqp://` or `amqps://` URL.
        source: The CloudEvent source that identifies this process, such as `/engines/ring-3`.
        role: The routing key suffix, which the broker's topic permissions may restrict.
        user_id: The broker user name. Required if the service authorizes publishers.
        max_pending: The maximum number of unconfirmed events.
        batch: Whether to send a table's waiting events as one message.

    Raises:
        ValueError: If the URL is invalid.

    """

    def __init__(
        self,
        url: str,
        source: str,
        *,
        role: Role,
        user_id: str | None = None,
        max_pending: int = 10_000,
        batch: bool = False,
    ) -> None:
        self._connector = Connector(url, source)
        self._source = source
        self._role = role
        self._user_id = user_id
        self._max_pending = max_pending
        self._batch_size = MAX_BATCH_EVENTS if batch else 1
        self._last_time = datetime.min.replace(tzinfo=UTC)
        self._buffers: dict[str | None, _TableBuffer] = {}
        self._pending = 0
        self._drained = asyncio.Event()
        self._runner: asyncio.Task[None] | None = None
        self._session: Session | None = None
        self._senders: set[asyncio.Task[None]] = set()

    async def __aenter__(self) -> Self:
        if self._runner is not None:
            raise RuntimeError("the publisher is already open")
        self._runner = asyncio.create_task(self._connector.run(self._use_session))
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def pending(self) -> int:
        """The number of unconfirmed events."""
        return self._pending

    @property
    def last_error(self) -> str | None:
        """The latest connection or channel error, cleared by the next confirm."""
        return self._connector.last_error

    def publish(
        self, event: InputEvent, *, time: datetime | None = None, event_id: str | None = None
    ) -> asyncio.Future[str]:
        """Queue an event behind the earlier events of its table.

        Args:
            event: The event to publish.
            time: When it happened, with a time zone. Defaults to now.
            event_id: An id that is unique for this source. Defaults to a random one.

        Returns:
            A future that resolves to the event id once the event is routed and confirmed.
            Awaiting it is optional, and cancelling it does not withdraw the event.

        Raises:
            ValueError: If an argument is invalid or the event is too large.
            BufferFullError: If `max_pending` events are unconfirmed.
            PublisherClosedError: If the publisher is not open.

        """
        if self._runner is None:
            raise PublisherClosedError("publish() must be called inside `async with publisher`")
        if self._pending >= self._max_pending:
            cause = f" ({self.last_error})" if self.last_error else ""
            raise BufferFullError(f"{self._pending} events are unconfirmed{cause}")
        if event_id is None:
            event_id = uuid4().hex
        body = encode(event, self._source, event_id, time or self._now())

        table_id = event.table_id if isinstance(event, TableEvent) else None
        confirmation: asyncio.Future[str] = asyncio.Future()
        buffer = self._buffers.setdefault(table_id, _TableBuffer())
        buffer.events.append(_PendingEvent(event_id, body, confirmation))
        self._pending += 1
        self._drained.clear()
        if len(buffer.events) == 1 and self._session is not None:
            self._start_sender(self._session, table_id)
        return confirmation

    async def close(self, drain_seconds: float = 10) -> int:
        """Wait for outstanding confirms, then disconnect. Further calls do nothing.

        Args:
            drain_seconds: How long to wait for confirms.

        Returns:
            The number of events left unconfirmed. Their futures raise `PublisherClosedError`.

        """
        runner, self._runner = self._runner, None
        if runner is None:
            return 0
        try:
            if self._pending:
                async with asyncio.timeout(drain_seconds):
                    await self._drained.wait()
        except TimeoutError:
            log.error("closing with %d unconfirmed events", self._pending)
        finally:
            await cancel_all([runner])
            unconfirmed = self._fail_pending()
        return unconfirmed

    def _now(self) -> datetime:
        # The service orders a source's events by time, so it must increase even if the clock
        # is set back.
        self._last_time = max(datetime.now(UTC), self._last_time + datetime.resolution)
        return self._last_time

    async def _use_session(self, session: Session) -> None:
        self._session = session
        try:
            for table_id in list(self._buffers):
                self._start_sender(session, table_id)
            await session.wait()
        finally:
            self._session = None
            await cancel_all(self._senders)

    def _start_sender(self, session: Session, table_id: str | None) -> None:
        def on_done(task: asyncio.Task[None]) -> None:
            self._senders.discard(task)
            if task.cancelled():
                session.fail(ConnectionError("a publish was interrupted"))
            elif error := task.exception():
                session.fail(error)

        sender = asyncio.create_task(self._send_table(session, table_id))
        self._senders.add(sender)
        sender.add_done_callback(on_done)

    async def _send_table(self, session: Session, table_id: str | None) -> None:
        buffer, key = self._buffers[table_id], routing_key(table_id, self._role)
        while buffer.events:
            body, content_type = buffer.current_message(self._batch_size)
            message = Message(
                body,
                content_type=content_type,
                delivery_mode=DeliveryMode.PERSISTENT,
                user_id=self._user_id,
            )
            await _publish_until_confirmed(session, message, key)
            self._pending -= buffer.confirm()
            self._connector.mark_healthy()
        del self._buffers[table_id]
        if not self._pending:
            self._drained.set()

    def _fail_pending(self) -> int:
        for buffer in self._buffers.values():
            for event in buffer.events:
                if not event.confirmation.done():
                    error = PublisherClosedError(f"event {event.id} was not confirmed")
                    event.confirmation.set_exception(error)
                    # Awaiting is optional, so prevent "exception was never retrieved".
                    event.confirmation.exception()
        self._buffers.clear()
        count, self._pending = self._pending, 0
        return count


async def _publish_until_confirmed(session: Session, message: Message, key: str) -> None:
    """Retry returns and nacks. Connection and channel errors propagate."""
    exchange = await session.channel.get_exchange(EXCHANGE, ensure=False)
    backoff, logged_reason = Backoff(max_seconds=2), None
    while True:
        try:
            await exchange.publish(message, key, mandatory=True)
        except PublishError:
            reason = "unroutable (has the service been started?)"
        except DeliveryError:
            reason = "rejected (is a queue full?)"
        else:
            return
        if reason != logged_reason:
            log.warning("message with routing key %s was %s; retrying", key, reason)
            logged_reason = reason
        await backoff.sleep()
