"""The server side of the in-memory broker, with fault injection."""

from collections.abc import Callable, Iterable
from typing import Protocol

from actors.broker.clock import Clock, SystemClock
from actors.broker.memory.directory import Directory, Store, locked_reply
from actors.broker.memory.queues import MessageQueue, Reader, Stream, Subscriber, UnknownTagError
from actors.broker.transport import Delivery, Message, PublishResult, StreamPosition

Consumer = Subscriber | Reader


class Peer(Protocol):
    """The client end of a connection, as the broker sees it."""

    user: str

    def drop(self, reason: str) -> None:
        """Handle the loss of the connection."""

    def block(self) -> None:
        """Handle the start of a resource alarm."""

    def unblock(self) -> None:
        """Handle the end of a resource alarm."""


class MemoryBroker:
    """A broker shared by connections on one event loop.

    Methods that inspect a queue or inject a fault raise `KeyError` if the queue does not exist.
    """

    def __init__(self, clock: Clock | None = None) -> None:
        """Create an empty broker. Messages expire by `clock`, which defaults to real time."""
        self._clock = clock or SystemClock()
        self.is_running = True
        self.directory = Directory(self._clock.now)
        self._peers: dict[Peer, list[Consumer]] = {}
        self._held_confirms: list[Callable[[], None]] | None = None
        self._loses_confirms = False
        self._blocked = False

    # Inspection and fault injection

    @property
    def connections(self) -> tuple[Peer, ...]:
        """The open connections, oldest first."""
        return tuple(self._peers)

    def depth(self, queue: str) -> int:
        """Return the number of messages in a queue, including unacknowledged ones."""
        return len(self.messages(queue))

    def messages(self, queue: str) -> list[Message]:
        """Return a queue's messages in order, including unacknowledged ones."""
        return self.directory[queue].messages()

    def cut(self, connection: Peer, reason: str) -> None:
        """Drop a connection. Data in transit is lost; unconfirmed messages that arrived remain."""
        subscribers = self._peers.pop(connection, None)
        if subscribers is None:
            return
        connection.drop(reason)
        for subscriber in subscribers:
            self._remove_consumer(subscriber)
        for name in self.directory.owned(connection):
            self.directory.remove(name)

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

    def block(self) -> None:
        """Raise a resource alarm: stop reading from clients, but keep delivering."""
        self._blocked = True
        for connection in self.connections:
            connection.block()

    def unblock(self) -> None:
        """Clear the alarm and process what clients sent in the meantime."""
        self._blocked = False
        for connection in self.connections:
            connection.unblock()

    def delete(self, queue: str) -> None:
        """Delete a queue as an operator would, which drops its consumers' connections."""
        store = self.directory[queue]
        affected = [
            peer
            for peer, consumers in self._peers.items()
            if any(consumer.queue is store for consumer in consumers)
        ]
        self.directory.remove(queue)
        for peer in affected:
            self.cut(peer, f"the broker cancelled the consumer of queue '{queue}'")

    def force_failover(self, queue: str) -> None:
        """Activate a single-active queue's next consumer, as a network partition can.

        The previous consumer is not notified and can still publish. Its messages are redelivered,
        its acknowledgements have no effect, and it becomes the last standby.
        """
        self._queue(queue).force_failover()

    def requeue_unacknowledged(self, queue: str) -> None:
        """Redeliver unacknowledged messages. Acknowledging their old tags has no effect."""
        self._queue(queue).revoke()

    # Requests from clients

    def accept(self, connection: Peer) -> None:
        """Register a new connection."""
        self._peers[connection] = []
        if self._blocked:
            connection.block()

    def publish(
        self, connection: Peer, message: Message, confirm: Callable[[PublishResult], None]
    ) -> None:
        """Route and confirm a message. An unknown exchange or forged user drops the connection."""
        if message.user not in {None, connection.user}:
            detail = f"user_id property set to '{message.user}' but authenticated user was"
            self.cut(connection, f"PRECONDITION_FAILED - {detail} '{connection.user}'")
            return
        targets = self.directory.targets(message)
        if targets is None:
            self.cut(connection, f"NOT_FOUND - no exchange '{message.exchange}'")
            return
        published = self._put(message, targets)
        if self._loses_confirms:
            return
        if self._held_confirms is None:
            confirm(published)
        else:
            self._held_confirms.append(lambda: confirm(published))

    def subscribe(
        self,
        connection: Peer,
        name: str,
        prefetch: int,
        deliver: Callable[[Delivery], None],
        since: StreamPosition | None,
    ) -> Consumer | None:
        """Register a consumer, or drop the connection and return None if the request is invalid."""
        store = self.directory.get(name)
        if store is None:
            self.cut(connection, f"NOT_FOUND - no queue '{name}'")
            return None
        if store.owner not in {None, connection}:
            self.cut(connection, locked_reply(name))
            return None
        is_stream = isinstance(store, Stream)
        if is_stream and not prefetch:
            self.cut(connection, f"PRECONDITION_FAILED - prefetch count is not set for '{name}'")
            return None
        if since is not None and not is_stream:
            self.cut(
                connection, f"PRECONDITION_FAILED - invalid arg 'x-stream-offset' for '{name}'"
            )
            return None
        consumer = (
            Reader(store, prefetch, deliver, "next" if since is None else since)
            if isinstance(store, Stream)
            else Subscriber(store, prefetch, deliver)
        )
        self._peers[connection].append(consumer)
        consumer.join()
        return consumer

    def unsubscribe(self, connection: Peer, subscriber: Consumer) -> None:
        """Remove a consumer."""
        self._peers[connection].remove(subscriber)
        self._remove_consumer(subscriber)

    def acknowledge(
        self, connection: Peer, subscriber: Consumer, tag: int, *, multiple: bool
    ) -> None:
        """Acknowledge deliveries. An unknown tag drops the connection."""
        try:
            subscriber.acknowledge(tag, multiple=multiple)
        except UnknownTagError:
            self.cut(connection, f"PRECONDITION_FAILED - unknown delivery tag {tag}")

    def _queue(self, name: str) -> MessageQueue:
        store = self.directory[name]
        if isinstance(store, Stream):
            raise KeyError(f"'{name}' is a stream")
        return store

    def _put(self, message: Message, targets: Iterable[Store]) -> PublishResult:
        outcome = PublishResult.RETURNED if message.mandatory else PublishResult.CONFIRMED
        for store in targets:
            if store.is_full:
                outcome = PublishResult.NACKED
            else:
                store.put(message)
                if outcome is PublishResult.RETURNED:
                    outcome = PublishResult.CONFIRMED
        return outcome

    def _remove_consumer(self, consumer: Consumer) -> None:
        consumer.leave()
        queue = consumer.queue
        if queue.properties.kind == "private" and not queue.subscribers:
            self.directory.remove(queue.properties.name)
