"""A deterministic in-process broker, for the demo.

It follows RabbitMQ's behaviour and passes the same tests (`tests/integration/transport`). Requests
and deliveries cross a `Pipe` in each direction, so that, as on a network, none takes effect at
once. The tests extend these classes to inject faults.
"""

import asyncio
import re
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from itertools import count, takewhile
from typing import Any

from actors.broker.clock import Clock, SystemClock
from actors.broker.content_modes import to_structured
from actors.broker.transport import (
    CLOSED_BY_CLIENT,
    ORIGINAL_PUBLISHER_HEADER,
    Binding,
    ConnectionLostError,
    Delivery,
    Message,
    PublishResult,
    Queue,
    QueueStats,
    StreamPosition,
    Topology,
    TopologyConflictError,
    TransportError,
)

_WILDCARDS = {"*": r"\.[^.]*", "#": r"(\.[^.]*)*"}
"""What a binding's wildcards match, in a routing key with a dot before each word."""


# -- Queues and streams


@dataclass(slots=True, order=True)
class Entry:
    """A stored message. Entries sort by position, which in a stream is the offset."""

    position: int
    message: Message = field(compare=False)
    expires: int | None = None
    """The expiry time in microseconds."""
    requeue_count: int = 0


@dataclass(slots=True, eq=False)
class Channel:
    """The broker's side of a consumer."""

    store: Store
    prefetch: int
    deliver: Callable[[Delivery], None]
    offset: int = 0
    """In a stream, the next offset to deliver."""
    last_tag: int = 0
    unacknowledged: dict[int, Entry] = field(default_factory=dict)

    @property
    def has_room(self) -> bool:
        """Whether the prefetch limit allows another delivery. A limit of 0 means unlimited."""
        return not self.prefetch or len(self.unacknowledged) < self.prefetch

    def send(self, entry: Entry) -> None:
        """Deliver an entry and keep it under its tag until it is acknowledged."""
        self.last_tag += 1
        self.unacknowledged[self.last_tag] = entry
        message = entry.message
        headers = entry.message.headers
        kind = self.store.properties.kind
        if entry.requeue_count and kind == "quorum":
            headers = {**headers, "x-delivery-count": entry.requeue_count}
        self.deliver(
            Delivery(
                tag=self.last_tag,
                exchange=message.exchange,
                routing_key=message.routing_key,
                body=to_structured(message.body, headers),
                redelivered=entry.requeue_count > 0,
                kind=message.kind,
                headers=headers,
                offset=entry.position if kind == "stream" else None,
                user=message.user,
                reply_to=message.reply_to,
                correlation_id=message.correlation_id,
                can_expire=message.expires is not None,
            )
        )


class MessageQueue:
    """A quorum queue, or a private one that belongs to the connection `owner`."""

    def __init__(self, properties: Queue, owner: MemoryConnection | None, clock: Clock) -> None:
        self.properties = properties
        self.owner = owner
        self.channels: deque[Channel] = deque()
        """The first is the active consumer, or the next in round-robin order."""
        self._ready: deque[Entry] = deque()
        self._positions = count()
        self._clock = clock

    def ready(self) -> deque[Entry]:
        """Drop expired entries from the head, and return those that await delivery."""
        while self._ready:
            expires = self._ready[0].expires
            if not expires or expires > self._clock.now():
                break
            self._ready.popleft()
        return self._ready

    def stats(self) -> QueueStats:
        """Return the counts that RabbitMQ would report."""
        consumers = len(self.channels)
        if self.properties.single_active:
            consumers = min(consumers, 1)
        return QueueStats(len(self.ready()), consumers)

    def put(self, message: Message) -> bool:
        """Append a message, or return False if the messages that await delivery fill the queue."""
        limit = self.properties.max_bytes
        if limit is not None and sum(len(entry.message.body) for entry in self.ready()) >= limit:
            return False
        entry = Entry(next(self._positions), message)
        ttls = []
        if message.expires is not None:
            ttls.append(message.expires)
        if self.properties.max_days is not None:
            ttls.append(self.properties.max_days * 86_400)
        if ttls:
            entry.expires = self._clock.now() + round(min(ttls) * 1_000_000)
        self._ready.append(entry)
        self.dispatch()
        return True

    def requeue(self, channel: Channel) -> None:
        """Return a consumer's unacknowledged messages to their original positions."""
        for entry in channel.unacknowledged.values():
            entry.requeue_count += 1
        self._ready = deque(sorted((*channel.unacknowledged.values(), *self._ready)))
        channel.unacknowledged.clear()

    def dispatch(self) -> None:
        """Deliver as many messages as prefetch allows."""
        while self.ready():
            channel = self._next_channel()
            if channel is None:
                return
            channel.send(self._ready.popleft())

    def _next_channel(self) -> Channel | None:
        if self.properties.single_active:
            if self.channels and self.channels[0].has_room:
                return self.channels[0]
            return None
        for channel in tuple(self.channels):
            self.channels.rotate(-1)
            if channel.has_room:
                return channel
        return None


class Stream:
    """An append-only log.

    As in RabbitMQ, each new segment uses up an offset. Retention is by size only: the oldest
    messages are dropped while the bodies exceed `max_bytes`, but the newest is always kept.
    """

    owner = None

    def __init__(self, properties: Queue) -> None:
        self.properties = properties
        self.channels: list[Channel] = []
        self.entries: dict[int, Entry] = {}
        self._first = 0
        self._next = 0
        self._bytes = 0
        self._segment_bytes = 0

    def offset_of(self, position: StreamPosition) -> int:
        """Return the offset at which to start reading.

        This stream stores no times, so a position that is a time means the oldest message.
        """
        if isinstance(position, int):
            return position
        if position == "last":
            return next(reversed(self.entries), self._next)
        return self._next if position == "next" else self._first

    def stats(self) -> QueueStats:
        """Return the counts that RabbitMQ would report."""
        return QueueStats(len(self.entries), consumers=0)

    def put(self, message: Message) -> bool:
        """Append a message, which always succeeds."""
        limit = self.properties.max_bytes
        segment_limit = self.properties.segment_bytes
        if segment_limit is not None and self._segment_bytes >= segment_limit:
            self._segment_bytes = 0
            self._next += 1
        self.entries[self._next] = Entry(self._next, message)
        self._next += 1
        self._bytes += len(message.body)
        self._segment_bytes += len(message.body)
        while limit is not None and self._bytes > limit and len(self.entries) > 1:
            oldest = self.entries.pop(self._first)
            self._bytes -= len(oldest.message.body)
            self._first = next(iter(self.entries))
        self.dispatch()
        return True

    def dispatch(self) -> None:
        """Deliver as many messages as prefetch allows."""
        for channel in self.channels:
            while channel.has_room and channel.offset < self._next:
                channel.offset = max(channel.offset, self._first)
                if entry := self.entries.get(channel.offset):
                    channel.send(entry)
                channel.offset += 1


Store = MessageQueue | Stream


# -- The broker


class MemoryBroker:
    """A broker shared by connections on one event loop.

    Its methods carry out the requests of `Connection` and `Consumer`, which document them.
    """

    def __init__(self, clock: Clock | None = None) -> None:
        """Create an empty broker. Messages expire by `clock`, which defaults to real time."""
        self.clock = clock or SystemClock()
        self.stores: dict[str, Store] = {}
        self.channels: dict[MemoryConnection, list[Channel]] = {}
        """The consumers of each open connection."""
        self._exchanges: set[str] = set()
        self._bindings: dict[Binding, re.Pattern[str]] = {}
        self._routes: dict[tuple[str, str], list[str]] = {}
        """The bound queues by exchange and routing key, until a binding changes."""

    def connect(self, user: str) -> MemoryConnection:
        """Open a connection."""
        return MemoryConnection(self, user, Pipe(), Pipe())

    def cut(self, connection: MemoryConnection, reason: str) -> None:
        """Drop a connection. Data in transit is lost; unconfirmed messages that arrived remain."""
        if connection not in self.channels:
            return
        connection.drop(reason)
        for channel in tuple(self.channels[connection]):
            self.unsubscribe(connection, channel)
        del self.channels[connection]
        private = [name for name, store in self.stores.items() if store.owner is connection]
        for name in private:
            self.remove(name)

    def declare(self, connection: MemoryConnection, topology: Topology) -> None:
        self._exchanges.update(exchange.name for exchange in topology.exchanges)
        for queue in topology.queues:
            if self._matches(connection, queue):
                continue
            if queue.kind == "stream":
                self.stores[queue.name] = Stream(queue)
            else:
                owner = connection if queue.kind == "private" else None
                self.stores[queue.name] = MessageQueue(queue, owner, self.clock)
        for binding in topology.bindings:
            if binding.exchange not in self._exchanges:
                raise TransportError(f"NOT_FOUND - no exchange '{binding.exchange}'")
            if binding.queue not in self.stores:
                raise TransportError(f"NOT_FOUND - no queue '{binding.queue}'")
            words = binding.key.split(".") if binding.key else []
            pattern = "".join(_WILDCARDS.get(word) or re.escape(f".{word}") for word in words)
            self._bindings[binding] = re.compile(pattern)
            self._routes.clear()

    def differences(self, connection: MemoryConnection, topology: Topology) -> list[str]:
        differences = [
            f"exchange '{exchange.name}': missing"
            for exchange in topology.exchanges
            if exchange.name not in self._exchanges
        ]
        for queue in topology.queues:
            try:
                if not self._matches(connection, queue):
                    differences.append(f"queue '{queue.name}': missing")
            except TopologyConflictError as error:
                reason = str(error).removeprefix("PRECONDITION_FAILED - ")
                differences.append(f"queue '{queue.name}': {reason}")
        return differences

    def queue_stats(self, connection: MemoryConnection, name: str) -> QueueStats | None:
        store = self._find(connection, name)
        return store.stats() if store else None

    def delete(self, name: str) -> None:
        """Delete a queue if it exists, which drops its consumers' connections."""
        store = self.stores.get(name)
        self.remove(name)
        for connection, channels in tuple(self.channels.items()):
            if any(channel.store is store for channel in channels):
                self.cut(connection, f"the broker cancelled the consumer of queue '{name}'")

    def remove(self, name: str) -> None:
        """Delete a queue and its bindings, if it exists."""
        self.stores.pop(name, None)
        self._bindings = {key: value for key, value in self._bindings.items() if key.queue != name}
        self._routes.clear()

    def publish(
        self,
        connection: MemoryConnection,
        message: Message,
        confirm: Callable[[PublishResult], None],
    ) -> None:
        """Route and confirm a message. An unknown exchange or forged user drops the connection."""
        if message.user not in {None, connection.user}:
            detail = f"user_id property set to '{message.user}' but authenticated user was"
            self.cut(connection, f"PRECONDITION_FAILED - {detail} '{connection.user}'")
        elif message.exchange and message.exchange not in self._exchanges:
            self.cut(connection, f"NOT_FOUND - no exchange '{message.exchange}'")
        else:
            result = self._store(message)
            confirm(result)

    def _store(self, message: Message) -> PublishResult:
        stores = self.route(message)
        if not stores and message.mandatory:
            return PublishResult.RETURNED
        result = PublishResult.CONFIRMED
        for store in stores:
            if not store.put(message):
                result = PublishResult.NACKED
        return result

    def route(self, message: Message) -> list[Store]:
        """Return the distinct queues and streams that receive a message."""
        names = [message.routing_key]
        if message.exchange:
            keys = (message.routing_key, *message.bcc)
            names = [name for key in keys for name in self._find_bound(message.exchange, key)]
        return [self.stores[name] for name in dict.fromkeys(names) if name in self.stores]

    def _find_bound(self, exchange: str, key: str) -> list[str]:
        if (exchange, key) not in self._routes:
            words = f".{key}" if key else ""
            self._routes[exchange, key] = [
                binding.queue
                for binding, pattern in self._bindings.items()
                if binding.exchange == exchange and pattern.fullmatch(words)
            ]
        return self._routes[exchange, key]

    def subscribe(
        self,
        connection: MemoryConnection,
        name: str,
        prefetch: int,
        deliver: Callable[[Delivery], None],
        since: StreamPosition | None,
    ) -> Channel | None:
        """Register a consumer, or drop the connection and return None if the request is invalid."""
        store = self.stores.get(name)
        if store is None:
            reason = f"NOT_FOUND - no queue '{name}'"
        elif store.owner not in {None, connection}:
            reason = _locked(name)
        elif isinstance(store, Stream) and not prefetch:
            reason = f"PRECONDITION_FAILED - prefetch count is not set for '{name}'"
        elif isinstance(store, MessageQueue) and since is not None:
            reason = f"PRECONDITION_FAILED - invalid arg 'x-stream-offset' for '{name}'"
        else:
            channel = Channel(store, prefetch, deliver)
            if isinstance(store, Stream):
                channel.offset = store.offset_of("next" if since is None else since)
            self.channels[connection].append(channel)
            store.channels.append(channel)
            store.dispatch()
            return channel
        self.cut(connection, reason)
        return None

    def unsubscribe(self, connection: MemoryConnection, channel: Channel) -> None:
        """Remove a consumer, and requeue its deliveries.

        A private queue is deleted when its last consumer is removed.
        """
        store = channel.store
        self.channels[connection].remove(channel)
        store.channels.remove(channel)
        if isinstance(store, MessageQueue):
            store.requeue(channel)
            store.dispatch()
        if store.owner and not store.channels:
            self.remove(store.properties.name)

    def acknowledge(
        self, connection: MemoryConnection, channel: Channel, tag: int, *, multiple: bool
    ) -> None:
        if tag not in channel.unacknowledged:
            self.cut(connection, f"PRECONDITION_FAILED - unknown delivery tag {tag}")
            return
        if multiple:
            earlier = list(takewhile(lambda other: other < tag, channel.unacknowledged))
            for other in earlier:
                del channel.unacknowledged[other]
        del channel.unacknowledged[tag]
        channel.store.dispatch()

    def _find(self, connection: MemoryConnection, name: str) -> Store | None:
        store = self.stores.get(name)
        if store and store.owner not in {None, connection}:
            raise TopologyConflictError(_locked(name))
        return store

    def _matches(self, connection: MemoryConnection, queue: Queue) -> bool:
        """Return whether a queue exists. Raise `TopologyConflictError` if it differs."""
        store = self._find(connection, queue.name)
        if store is None:
            return False
        for name, current in asdict(store.properties).items():
            requested = getattr(queue, name)
            if requested != current:
                raise TopologyConflictError(
                    f"PRECONDITION_FAILED - inequivalent arg '{name}' for queue"
                    f" '{queue.name}': received '{requested}' but current is '{current}'"
                )
        return True


def _locked(queue: str) -> str:
    return f"RESOURCE_LOCKED - queue '{queue}' is private to another connection"


# -- The client


class Pipe:
    """One direction of a connection: runs actions in order, in a later event loop iteration.

    Each scheduled callback runs the oldest action rather than its own, so order does not depend on
    how the event loop schedules callbacks.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[Callable[[], object]] = deque()
        self._is_closed = False

    def put(self, action: Callable[..., object], *arguments: object) -> None:
        """Queue an action to run at the other end."""
        if not self._is_closed:
            self._waiting.append(partial(action, *arguments))
            self._schedule()

    def close(self) -> None:
        """Discard queued and future actions."""
        self._is_closed = True
        self._waiting.clear()

    def _schedule(self) -> None:
        self._loop.call_soon(self._run_next)

    def _run_next(self) -> None:
        if self._waiting:
            action = self._waiting.popleft()
            action()


@dataclass
class MemoryTransport:
    """A `Transport` that connects to a `MemoryBroker` as the given user."""

    broker: MemoryBroker
    user: str = "guest"

    async def connect(self) -> MemoryConnection:
        await asyncio.sleep(0)
        return self.broker.connect(self.user)


class MemoryConnection:
    """A `Connection` to a `MemoryBroker`. Actions in `sent` run at the broker."""

    broker_version = "memory"
    is_blocked = False

    def __init__(self, broker: MemoryBroker, user: str, sent: Pipe, received: Pipe) -> None:
        self.broker = broker
        self.user = user
        self.sent = sent
        self.received = received
        self.server_properties: Mapping[str, object] = {}
        self.channel_max = 0
        self.missing_replicas: set[str] = set()
        self.lost: asyncio.Future[str] = asyncio.Future()
        # Why the connection ended. `lost` cannot store this reliably, because cancelling a task
        # that awaits `lost` cancels that future too.
        self._reason: str | None = None
        self._pending: dict[asyncio.Future[Any], None] = {}
        broker.channels[self] = []

    async def declare(self, topology: Topology) -> None:
        await self.request(lambda: self.broker.declare(self, topology))

    async def differences(self, topology: Topology) -> list[str]:
        return await self.request(lambda: self.broker.differences(self, topology))

    async def queue_stats(self, queue: str) -> QueueStats | None:
        return await self.request(lambda: self.broker.queue_stats(self, queue))

    async def delete(self, queue: str) -> None:
        def delete_unless_locked() -> None:
            if self.broker.queue_stats(self, queue):
                self.broker.delete(queue)

        await self.request(delete_unless_locked)

    async def consume(
        self,
        queue: str,
        deliver: Callable[[Delivery], None],
        *,
        prefetch: int,
        since: StreamPosition | None = None,
    ) -> MemoryConsumer:
        consumer = MemoryConsumer(self, deliver)
        try:
            await self.request(partial(consumer.subscribe, queue, prefetch, since))
        except asyncio.CancelledError:
            # The cancelled caller never receives the consumer, and so cannot close it.
            await consumer.close()
            raise
        return consumer

    async def has_replica(self, stream: str) -> bool:
        consumer = await self.consume(stream, lambda _: None, prefetch=1, since="next")
        await consumer.close()
        return True  # There is only one node.

    async def publish(self, message: Message) -> PublishResult:
        reply: asyncio.Future[PublishResult] = self._create_reply()
        if ORIGINAL_PUBLISHER_HEADER in message.headers:
            message = replace(message, user=self.user)
        confirm = partial(self.received.put, _resolve, reply)
        self.sent.put(self.broker.publish, self, message, confirm)
        return await reply

    async def close(self, reason: str = CLOSED_BY_CLIENT) -> None:
        with suppress(ConnectionLostError):  # Closing fails this request too.
            await self.request(lambda: self.broker.cut(self, reason))

    def drop(self, reason: str) -> None:
        """Handle the loss of the connection."""
        self.sent.close()
        self._end(reason)

    def check(self) -> None:
        """Raise `ConnectionLostError` if the connection has ended."""
        if self._reason is not None:
            raise ConnectionLostError(self._reason)

    async def request[T](self, action: Callable[[], T]) -> T:
        """Run an action at the broker, and return its result or raise its `TransportError`."""

        def perform() -> None:
            try:
                self.received.put(_resolve, reply, action())
            except TransportError as error:
                self.received.put(_resolve, reply, error)

        reply: asyncio.Future[T] = self._create_reply()
        self.sent.put(perform)
        return await reply

    def _create_reply(self) -> asyncio.Future[Any]:
        self.check()
        reply: asyncio.Future[Any] = asyncio.Future()
        self._pending[reply] = None
        reply.add_done_callback(self._pending.pop)
        return reply

    def _end(self, reason: str) -> None:
        if self._reason is None:
            self._reason = reason
            self.received.close()
            _resolve(self.lost, reason)
            for reply in self._pending:
                _resolve(reply, ConnectionLostError(reason))


def _resolve[T](future: asyncio.Future[T], outcome: T | TransportError) -> None:
    if future.done():  # The caller may have been cancelled.
        return
    if isinstance(outcome, TransportError):
        future.set_exception(outcome)
    else:
        future.set_result(outcome)


class MemoryConsumer:
    """A `Consumer` on a `MemoryBroker`."""

    def __init__(self, connection: MemoryConnection, deliver: Callable[[Delivery], None]) -> None:
        self._connection = connection
        self._broker = connection.broker
        self._deliver = deliver
        self._channel: Channel | None = None
        self._is_closed = False

    def subscribe(self, queue: str, prefetch: int, since: StreamPosition | None) -> None:
        """Register this consumer. This runs at the broker."""
        deliver = partial(self._connection.received.put, self._receive)
        self._channel = self._broker.subscribe(self._connection, queue, prefetch, deliver, since)

    async def acknowledge(self, tag: int, *, multiple: bool = False) -> None:
        self._connection.check()
        if self._is_closed:
            raise ConnectionLostError("this consumer was closed")
        acknowledge = partial(self._broker.acknowledge, multiple=multiple)
        self._connection.sent.put(acknowledge, self._connection, self._channel, tag)

    async def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            with suppress(ConnectionLostError):
                await self._connection.request(self._unsubscribe)

    def _receive(self, delivery: Delivery) -> None:
        if not self._is_closed:
            self._deliver(delivery)

    def _unsubscribe(self) -> None:
        if self._channel:
            self._broker.unsubscribe(self._connection, self._channel)
