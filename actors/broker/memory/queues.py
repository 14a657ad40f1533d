"""The in-memory broker's queues and streams, and its side of their consumers."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from itertools import islice, takewhile
from typing import Generic, TypeVar

from actors.broker.content_modes import to_structured
from actors.broker.transport import Delivery, Headers, Message, Queue, StreamPosition

T = TypeVar("T")


class UnknownTagError(Exception):
    """An acknowledgement refers to a delivery that is not outstanding."""


class Channel(Generic[T]):
    """Assigns delivery tags and tracks one consumer's unacknowledged deliveries."""

    def __init__(self, prefetch: int, deliver: Callable[[Delivery], None]) -> None:
        self.outstanding: dict[int, T] = {}
        self._prefetch = prefetch
        self._deliver = deliver
        self._last_tag = 0
        self._revoked: set[int] = set()

    @property
    def has_room(self) -> bool:
        """Whether the prefetch limit allows another delivery. A limit of 0 means unlimited."""
        return not self._prefetch or len(self.outstanding) < self._prefetch

    def send(
        self,
        item: T,
        message: Message,
        headers: Headers,
        *,
        redelivered: bool = False,
        offset: int | None = None,
    ) -> None:
        """Deliver a message and keep `item` under its tag until it is acknowledged."""
        self._last_tag += 1
        self.outstanding[self._last_tag] = item
        self._deliver(
            Delivery(
                tag=self._last_tag,
                exchange=message.exchange,
                routing_key=message.routing_key,
                body=to_structured(message.body, headers),
                redelivered=redelivered,
                kind=message.kind,
                headers=headers,
                offset=offset,
                user=message.user,
                reply_to=message.reply_to,
                correlation_id=message.correlation_id,
            )
        )

    def settle(self, tag: int, *, multiple: bool) -> None:
        """Acknowledge a tag, or all tags up to it. Revoked tags are accepted but have no effect.

        Raises:
            UnknownTagError: If the tag is neither outstanding nor revoked.
        """
        if tag not in self.outstanding and tag not in self._revoked:
            raise UnknownTagError(tag)
        if multiple:
            done = set(takewhile(lambda other: other <= tag, self.outstanding))
            self._revoked = {other for other in self._revoked if other > tag}
        else:
            done = {tag} & self.outstanding.keys()
            self._revoked.discard(tag)
        for other in done:
            del self.outstanding[other]

    def revoke(self) -> list[T]:
        """Withdraw and return all outstanding items without notifying the consumer."""
        entries = list(self.outstanding.values())
        self._revoked.update(self.outstanding)
        self.outstanding = {}
        return entries


@dataclass(slots=True, eq=False)
class _Entry:
    """A queued message."""

    message: Message
    position: int
    expires: int | None
    """The expiry time in microseconds."""
    requeue_count: int = 0


class Subscriber(Channel[_Entry]):
    """A consumer of a queue."""

    def __init__(
        self, queue: MessageQueue, prefetch: int, deliver: Callable[[Delivery], None]
    ) -> None:
        super().__init__(prefetch, deliver)
        self.queue = queue

    def deliver(self, entry: _Entry) -> None:
        """Deliver an entry, marking it if it was requeued."""
        headers = entry.message.headers
        if entry.requeue_count and self.queue.properties.kind == "quorum":
            headers = {**headers, "x-delivery-count": entry.requeue_count}
        self.send(entry, entry.message, headers, redelivered=entry.requeue_count > 0)

    def acknowledge(self, tag: int, *, multiple: bool) -> None:
        """Settle deliveries and send more."""
        self.settle(tag, multiple=multiple)
        self.queue.dispatch()

    def join(self) -> None:
        """Start consuming."""
        self.queue.subscribers.append(self)
        self.queue.dispatch()

    def leave(self) -> None:
        """Stop consuming."""
        self.queue.subscribers.remove(self)
        self.queue.requeue(self.revoke())
        self.queue.dispatch()


class MessageQueue:
    """A quorum or private queue."""

    def __init__(self, properties: Queue, owner: object | None, now: Callable[[], int]) -> None:
        """Create an empty queue.

        Args:
            properties: The queue's declaration.
            owner: The connection that owns a private queue.
            now: Returns the time in microseconds, for message expiry.
        """
        self.properties = properties
        self.owner = owner
        self.subscribers: deque[Subscriber] = deque()
        """The first is the active consumer, or the next in round-robin order."""
        self._ready: deque[_Entry] = deque()
        self._next_position = 0
        self._now = now

    @property
    def is_full(self) -> bool:
        """Whether a limit is reached. As in RabbitMQ, unacknowledged messages do not count."""
        max_length, max_bytes = self.properties.max_length, self.properties.max_bytes
        if max_length is not None and self.ready >= max_length:
            return True
        return (
            max_bytes is not None
            and sum(len(entry.message.body) for entry in self._ready) >= max_bytes
        )

    @property
    def ready(self) -> int:
        """The number of messages available for delivery."""
        self._expire()
        return len(self._ready)

    @property
    def consumers(self) -> int:
        """The reported consumer count, at most 1 for a single-active queue."""
        return (
            min(len(self.subscribers), 1)
            if self.properties.single_active
            else len(self.subscribers)
        )

    def put(self, message: Message) -> None:
        """Append a message."""
        expires = None
        if message.expires is not None:
            expires = self._now() + round(message.expires * 1_000_000)
        self._ready.append(_Entry(message, self._next_position, expires))
        self._next_position += 1
        self.dispatch()

    def revoke(self) -> None:
        """Requeue and redeliver the active consumers' unacknowledged messages."""
        active = islice(self.subscribers, 1 if self.properties.single_active else None)
        for subscriber in active:
            self.requeue(subscriber.revoke())
        self.dispatch()

    def force_failover(self) -> None:
        """Make the next consumer active and redeliver the previous one's messages to it."""
        if self.subscribers:
            self.requeue(self.subscribers[0].revoke())
            self.subscribers.rotate(-1)
            self.dispatch()

    def dispatch(self) -> None:
        """Deliver as many messages as prefetch allows."""
        while self.ready and (subscriber := self._next_subscriber()):
            subscriber.deliver(self._ready.popleft())

    def messages(self) -> list[Message]:
        """Return all stored messages in order, including unacknowledged ones."""
        self._expire()
        unacked = (entry for channel in self.subscribers for entry in channel.outstanding.values())
        return [
            entry.message
            for entry in sorted((*unacked, *self._ready), key=lambda entry: entry.position)
        ]

    def requeue(self, entries: list[_Entry]) -> None:
        """Return unacknowledged messages to their original positions."""
        for entry in entries:
            entry.requeue_count += 1
        self._ready = deque(sorted((*entries, *self._ready), key=lambda entry: entry.position))

    def _expire(self) -> None:
        while self._ready:
            expires = self._ready[0].expires
            if expires is None or expires > self._now():
                return
            self._ready.popleft()

    def _next_subscriber(self) -> Subscriber | None:
        if self.properties.single_active:
            first = self.subscribers[0] if self.subscribers else None
            return first if first and first.has_room else None
        for _ in range(len(self.subscribers)):
            subscriber = self.subscribers[0]
            self.subscribers.rotate(-1)
            if subscriber.has_room:
                return subscriber
        return None


class Reader(Channel[int]):
    """A consumer of a stream, with its own offset."""

    def __init__(
        self,
        queue: Stream,
        prefetch: int,
        deliver: Callable[[Delivery], None],
        since: StreamPosition,
    ) -> None:
        super().__init__(prefetch, deliver)
        self.queue = queue
        if isinstance(since, int):
            self._offset = since
        else:  # Publish times are not stored, so reading from a timestamp starts at the beginning.
            self._offset = queue.next if since == "next" else queue.first

    def dispatch(self) -> None:
        """Deliver as many messages as prefetch allows."""
        while self.has_room and (self._offset < self.queue.next):
            self._offset = max(self._offset, self.queue.first)
            if message := self.queue.at(self._offset):
                self.send(self._offset, message, message.headers, offset=self._offset)
            self._offset += 1

    def acknowledge(self, tag: int, *, multiple: bool) -> None:
        """Settle deliveries and send more."""
        self.settle(tag, multiple=multiple)
        self.dispatch()

    def join(self) -> None:
        """Start consuming."""
        self.queue.subscribers.append(self)
        self.dispatch()

    def leave(self) -> None:
        """Stop consuming."""
        self.queue.subscribers.remove(self)


class Stream:
    """An append-only log.

    As in RabbitMQ, each new segment uses up an offset. Retention is by size only: the oldest
    messages are dropped while the bodies exceed `max_bytes`, but the newest is always kept.
    """

    owner: object | None = None
    is_full = False
    consumers = 0
    """RabbitMQ does not report a stream's consumers."""

    def __init__(self, properties: Queue) -> None:
        self.properties = properties
        self.subscribers: list[Reader] = []
        self.first = 0
        """The offset of the oldest message."""
        self.next = 0
        """The offset of the next message."""
        self._messages: dict[int, Message] = {}
        self._bytes = 0
        self._segment = 0

    @property
    def ready(self) -> int:
        """The number of messages available for delivery."""
        return len(self._messages)

    def put(self, message: Message) -> None:
        """Append a message."""
        self._begin_segment()
        self._messages[self.next] = message
        self.next += 1
        self._bytes += len(message.body)
        self._segment += len(message.body)
        self._apply_retention()
        for reader in self.subscribers:
            reader.dispatch()

    def at(self, offset: int) -> Message | None:
        """Return the message at an offset, if there is one."""
        return self._messages.get(offset)

    def messages(self) -> list[Message]:
        """Return all stored messages in order, including unacknowledged ones."""
        return list(self._messages.values())

    def _begin_segment(self) -> None:
        size = self.properties.segment_bytes
        if size is not None and self._segment >= size:
            self._segment = 0
            self.next += 1

    def _apply_retention(self) -> None:
        limit = self.properties.max_bytes
        while limit is not None and self._bytes > limit and len(self._messages) > 1:
            self._bytes -= len(self._messages.pop(self.first).body)
            self.first = next(iter(self._messages))
