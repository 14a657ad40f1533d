"""The in-memory broker with inspection and fault injection."""

from collections import defaultdict
from collections.abc import Callable
from functools import partial
from itertools import islice

from actors.broker.clock import Clock
from actors.broker.memory import Channel, MemoryBroker, MemoryConnection, MessageQueue, Pipe, Stream
from actors.broker.transport import (
    CLOSED_BY_CLIENT,
    ConnectError,
    Delivery,
    Message,
    NoReplicaError,
    PublishResult,
    StreamPosition,
)

Latency = Callable[[], float]
"""Returns the one-way delay of each transmission, in seconds."""


class FaultyPipe(Pipe):
    """A pipe that has a latency and can be held."""

    def __init__(self, latency: Latency | None = None) -> None:
        super().__init__()
        self.is_held = False
        self.latency = latency
        self._latest = 0.0
        self._overdue = 0

    def release(self) -> None:
        """Resume a pipe that `is_held`."""
        self.is_held = False
        while self._overdue:
            self._overdue -= 1
            self._loop.call_soon(self._run_next)

    def _schedule(self) -> None:
        if self.latency is None:
            super()._schedule()
        else:
            self._latest = max(self._latest, self._loop.time() + self.latency())
            self._loop.call_at(self._latest, self._run_next)

    def _run_next(self) -> None:
        if self.is_held:
            self._overdue += 1
        else:
            super()._run_next()


class FaultyConnection(MemoryConnection):
    """A connection that can be blocked or severed."""

    sent: FaultyPipe

    async def has_replica(self, stream: str) -> bool:
        try:
            return await super().has_replica(stream)
        except NoReplicaError:
            return False

    def set_blocked(self, *, blocked: bool) -> None:
        """Handle the start or end of a resource alarm."""
        if blocked:
            self.sent.is_held = True
        else:
            self.sent.release()
        self.received.put(setattr, self, "is_blocked", blocked)

    def sever(self, *, deliver_sent: bool) -> None:
        """End the client side, as a crash does. The broker is unaware until it cuts the connection.

        Args:
            deliver_sent: Whether data already in transit still reaches the broker.
        """
        if not deliver_sent:
            self.sent.close()
        self._end("severed from the broker")

    async def close(self, reason: str = CLOSED_BY_CLIENT) -> None:
        if self.sent.is_held and self._reason is None:  # The request would never be read.
            self.broker.cut(self, reason)
        await super().close(reason)

    def _end(self, reason: str) -> None:
        self.is_blocked = False
        super()._end(reason)


class FaultyBroker(MemoryBroker):
    """A broker for tests. Methods that name a queue raise `KeyError` if it is missing."""

    def __init__(self, clock: Clock | None = None, latency: Latency | None = None) -> None:
        super().__init__(clock)
        self.is_running = True
        self.is_blocking = False
        self._latency = latency
        self._held_confirms: list[Callable[[], None]] | None = None
        self._loses_confirms = False
        self._leaderless: set[str] = set()
        self._stopped_replicas: set[str] = set()
        self._stuck: dict[tuple[MemoryConnection, str], list[Callable[[], None]]] = {}
        """The publishes that wait on each channel."""
        self._revoked_tags: dict[Channel, set[int]] = defaultdict(set)

    # -- Inspection

    @property
    def connections(self) -> tuple[FaultyConnection, ...]:
        """The open connections, oldest first."""
        return tuple(each for each in self.channels if isinstance(each, FaultyConnection))

    def depth(self, queue: str) -> int:
        """Return the number of messages in a queue, including unacknowledged ones."""
        return len(self.messages(queue))

    def messages(self, queue: str) -> list[Message]:
        """Return a queue's messages in order, including unacknowledged ones."""
        store = self.stores[queue]
        if isinstance(store, Stream):
            return [entry.message for entry in store.entries.values()]
        sent = (entry for channel in store.channels for entry in channel.unacknowledged.values())
        return [entry.message for entry in sorted((*sent, *store.ready()))]

    # -- Faults

    def stop(self) -> None:
        """Drop all connections and refuse new ones. Durable queues keep their messages."""
        self.is_running = False
        for connection in self.connections:
            self.cut(connection, "the in-memory broker was stopped")

    def start(self) -> None:
        """Accept connections again."""
        self.is_running = True

    def hold_confirms(self) -> None:
        """Accept messages but delay their confirms until `release_confirms`."""
        if self._held_confirms is None:
            self._held_confirms = []

    def lose_confirms(self) -> None:
        """Accept messages but discard their confirms until `release_confirms`."""
        self._loses_confirms = True

    def release_confirms(self) -> None:
        """Send the delayed confirms in order and resume confirming."""
        self._loses_confirms = False
        held, self._held_confirms = self._held_confirms, None
        for confirm in held or ():
            confirm()

    def lose_leader(self, queue: str) -> None:
        """Make a message that is routed to a queue hold up its channel, until `elect_leaders`."""
        self._leaderless.add(queue)

    def elect_leaders(self) -> None:
        """Resume the channels that wait for a queue."""
        self._leaderless.clear()
        stuck, self._stuck = self._stuck, {}
        for (connection, _), publishes in stuck.items():
            for publish in publishes if connection in self.channels else ():
                publish()

    def stop_replica(self, stream: str) -> None:
        """Refuse subscriptions to a stream until `start_replicas`, and silence its consumers."""
        self._stopped_replicas.add(stream)
        for channel in self.stores[stream].channels:
            channel.deliver = lambda _: None

    def start_replicas(self) -> None:
        """Accept new subscriptions to every stream."""
        self._stopped_replicas.clear()

    def block(self) -> None:
        """Raise a resource alarm: stop reading from clients, but keep delivering."""
        self.is_blocking = True
        for connection in self.connections:
            connection.set_blocked(blocked=True)

    def unblock(self) -> None:
        """Clear the alarm and process what clients sent in the meantime."""
        self.is_blocking = False
        for connection in self.connections:
            connection.set_blocked(blocked=False)

    def sync(self) -> dict[str, int]:
        """Return how many messages of each stream would survive a later power cut."""
        streams = (item for item in self.stores.items() if isinstance(item[1], Stream))
        return {name: self.depth(name) for name, _ in streams}

    def roll_back(self, synced: dict[str, int]) -> None:
        """Discard the streams' later messages, as a power cut does. Their offsets are reused."""
        for name, length in synced.items():
            kept = self.messages(name)[:length]
            stream = self.stores[name] = Stream(self.stores[name].properties)
            for message in kept:
                stream.put(message)

    def force_failover(self, queue: str) -> None:
        """Activate a single-active queue's next consumer, as a network partition can.

        The previous consumer is not notified and can still publish. Its messages are redelivered,
        its acknowledgements have no effect, and it becomes the last standby.
        """
        store = self._revoke_deliveries(queue)
        store.channels.rotate(-1)
        store.dispatch()

    def requeue_unacknowledged(self, queue: str) -> None:
        """Redeliver unacknowledged messages. Acknowledging their old tags has no effect."""
        self._revoke_deliveries(queue).dispatch()

    def _revoke_deliveries(self, queue: str) -> MessageQueue:
        store = self.stores[queue]
        assert isinstance(store, MessageQueue)
        for channel in islice(store.channels, 1 if store.properties.single_active else None):
            self._revoked_tags[channel].update(channel.unacknowledged)
            store.requeue(channel)
        return store

    # -- Requests

    def connect(self, user: str) -> FaultyConnection:
        if not self.is_running:
            raise ConnectError("connection refused: the in-memory broker is stopped")
        pipes = FaultyPipe(self._latency), FaultyPipe(self._latency)
        connection = FaultyConnection(self, user, *pipes)
        if self.is_blocking:
            connection.set_blocked(blocked=True)
        return connection

    def subscribe(
        self,
        connection: MemoryConnection,
        name: str,
        prefetch: int,
        deliver: Callable[[Delivery], None],
        since: StreamPosition | None,
    ) -> Channel | None:
        if name in self._stopped_replicas:
            connection.missing_replicas.add(name)
            raise NoReplicaError(name)
        connection.missing_replicas.discard(name)
        return super().subscribe(connection, name, prefetch, deliver, since)

    def publish(
        self,
        connection: MemoryConnection,
        message: Message,
        confirm: Callable[[PublishResult], None],
    ) -> None:
        def intercept(result: PublishResult) -> None:
            if self._loses_confirms:
                return
            if self._held_confirms is None:
                confirm(result)
            else:
                self._held_confirms.append(partial(confirm, result))

        channel = connection, message.channel or ("" if message.exchange else message.routing_key)
        stores = MemoryBroker.route(self, message) if self._leaderless else ()
        if channel in self._stuck or any(s.properties.name in self._leaderless for s in stores):
            publish = partial(self.publish, connection, message, confirm)
            self._stuck.setdefault(channel, []).append(publish)
        else:
            super().publish(connection, message, intercept)

    def acknowledge(
        self, connection: MemoryConnection, channel: Channel, tag: int, *, multiple: bool
    ) -> None:
        revoked = self._revoked_tags[channel]
        if tag not in revoked:
            super().acknowledge(connection, channel, tag, multiple=multiple)
        revoked -= {other for other in revoked if other == tag or (multiple and other < tag)}
