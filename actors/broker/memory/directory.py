"""The in-memory broker's exchanges, bindings and queue registry."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, fields

from actors.broker.memory.queues import MessageQueue, Stream
from actors.broker.transport import (
    Binding,
    Exchange,
    Message,
    Queue,
    QueueStats,
    Topology,
    TopologyConflictError,
    TransportError,
)

Store = MessageQueue | Stream


@dataclass(slots=True)
class _Node:
    """One word of a binding pattern, with the queues whose patterns end at it."""

    children: dict[str, _Node] = field(default_factory=dict)
    queues: dict[str, None] = field(default_factory=dict)


class Router:
    """The bindings of one exchange, stored as a trie.

    >>> router = Router("topic")
    >>> router.bind("shard-0", "4.#")
    >>> router.bind("shard-0", "all")
    >>> router.bind("watcher", "*.a.b")
    >>> router.route("4"), router.route("4.a.b"), router.route("all.a")
    (['shard-0'], ['shard-0', 'watcher'], [])
    >>> router.unbind("shard-0", "4.#")
    >>> router.route("4.a.b")
    ['watcher']
    """

    def __init__(self, kind: str) -> None:
        self.kind = kind
        self._root = _Node()
        self._bound: dict[tuple[str, str], None] = {}

    def bind(self, queue: str, pattern: str) -> None:
        """Add a binding. `*` matches one word and `#` zero or more; fanout ignores the pattern."""
        self._bound[queue, pattern] = None
        self._node(pattern).queues[queue] = None

    def unbind(self, queue: str, pattern: str) -> None:
        """Remove a binding if it exists."""
        self._bound.pop((queue, pattern), None)
        node = self._node(pattern)
        if not any(name == queue and self._node(other) is node for name, other in self._bound):
            node.queues.pop(queue, None)

    def unbind_all(self, queue: str) -> None:
        """Remove all of a queue's bindings."""
        for name, pattern in tuple(self._bound):
            if name == queue:
                del self._bound[name, pattern]
                self._node(pattern).queues.pop(queue, None)

    def route(self, *keys: str) -> list[str]:
        """Return the distinct queues that match any of the routing keys."""
        matches = (name for key in keys for name in _matches(self._root, _words(key), 0))
        return list(dict.fromkeys(matches))

    def _node(self, pattern: str) -> _Node:
        node = self._root
        for word in ["#"] if self.kind == "fanout" else _words(pattern):
            node = node.children.setdefault(word, _Node())
        return node


def _words(key: str) -> list[str]:
    return key.split(".") if key else []


def _matches(node: _Node, words: list[str], index: int) -> Iterator[str]:
    if index == len(words):
        yield from node.queues
    elif child := node.children.get(words[index]):
        yield from _matches(child, words, index + 1)
    if index < len(words) and (child := node.children.get("*")):
        yield from _matches(child, words, index + 1)
    if child := node.children.get("#"):
        for skipped in range(index, len(words) + 1):
            yield from _matches(child, words, skipped)


class Directory:
    """Exchanges, queues and streams by name.

    The `connection` arguments identify the caller, to enforce exclusive access to private queues.
    """

    def __init__(self, now: Callable[[], int]) -> None:
        self._now = now
        self._routers: dict[str, Router] = {}
        self._stores: dict[str, Store] = {}

    def __getitem__(self, name: str) -> Store:
        return self._stores[name]

    def get(self, name: str) -> Store | None:
        """Return the named queue or stream, if it exists."""
        return self._stores.get(name)

    def owned(self, connection: object) -> list[str]:
        """Return the names of a connection's private queues."""
        return [name for name, store in self._stores.items() if store.owner is connection]

    def targets(self, message: Message) -> list[Store] | None:
        """Return the queues that a message is routed to, or None if its exchange is missing."""
        names = [message.routing_key]
        if message.exchange:
            router = self._routers.get(message.exchange)
            if router is None:
                return None
            names = router.route(message.routing_key, *message.bcc)
        return [self._stores[name] for name in names if name in self._stores]

    def declare(self, connection: object, topology: Topology) -> None:
        """Implement `Connection.declare`."""
        for exchange in topology.exchanges:
            self._check_exchange(exchange)
            self._routers.setdefault(exchange.name, Router(exchange.kind))
        for queue in topology.queues:
            self._check_queue(connection, queue)
            if queue.name not in self._stores:
                self._stores[queue.name] = self._create(connection, queue)
        for binding in topology.bindings:
            router = self._routers.get(binding.exchange)
            if router is None or binding.queue not in self._stores:
                missing = "exchange" if router is None else "queue"
                name = binding.exchange if router is None else binding.queue
                raise TransportError(f"NOT_FOUND - no {missing} '{name}'")
            router.bind(binding.queue, binding.key)

    def differences(self, connection: object, topology: Topology) -> list[str]:
        """Implement `Connection.differences`."""
        differences = []
        entities: list[Exchange | Queue] = [*topology.exchanges, *topology.queues]
        for entity in entities:
            label = f"{type(entity).__name__.lower()} '{entity.name}'"
            if entity.name not in (self._stores if isinstance(entity, Queue) else self._routers):
                differences.append(f"{label}: missing")
            try:
                if isinstance(entity, Queue):
                    self._check_queue(connection, entity)
                else:
                    self._check_exchange(entity)
            except TopologyConflictError as error:
                differences.append(f"{label}: {str(error).removeprefix('PRECONDITION_FAILED - ')}")
        return differences

    def unbind(self, bindings: Iterable[Binding]) -> None:
        """Implement `Connection.unbind`."""
        for binding in bindings:
            if router := self._routers.get(binding.exchange):
                router.unbind(binding.queue, binding.key)

    def queue_stats(self, connection: object, name: str) -> QueueStats | None:
        """Implement `Connection.queue_stats`."""
        store = self._stores.get(name)
        if store is None:
            return None
        if store.owner not in {None, connection}:
            raise TopologyConflictError(locked_reply(name))
        return QueueStats(messages=store.ready, consumers=store.consumers)

    def delete(self, connection: object, name: str) -> bool:
        """Implement `Connection.delete`."""
        stats = self.queue_stats(connection, name)
        if stats and (stats.messages or stats.consumers or isinstance(self[name], Stream)):
            return False
        self.remove(name)
        return True

    def remove(self, name: str) -> None:
        """Delete a queue and its bindings unconditionally."""
        if self._stores.pop(name, None):
            for router in self._routers.values():
                router.unbind_all(name)

    def _create(self, connection: object, queue: Queue) -> Store:
        if queue.kind == "stream":
            return Stream(queue)
        return MessageQueue(queue, connection if queue.kind == "private" else None, self._now)

    def _check_exchange(self, exchange: Exchange) -> None:
        router = self._routers.get(exchange.name)
        if router and router.kind != exchange.kind:
            raise TopologyConflictError(
                f"PRECONDITION_FAILED - inequivalent arg 'type' for exchange '{exchange.name}':"
                f" received '{exchange.kind}' but current is '{router.kind}'"
            )

    def _check_queue(self, connection: object, queue: Queue) -> None:
        store = self._stores.get(queue.name)
        if store is None:
            return
        if store.owner not in {None, connection}:
            raise TopologyConflictError(locked_reply(queue.name))
        for attribute in fields(queue):
            requested, current = (
                getattr(side, attribute.name) for side in (queue, store.properties)
            )
            if requested != current:
                raise TopologyConflictError(
                    f"PRECONDITION_FAILED - inequivalent arg '{attribute.name}' for queue"
                    f" '{queue.name}': received '{requested}' but current is '{current}'"
                )


def locked_reply(queue: str) -> str:
    """Return the reply text for access to another connection's private queue."""
    return f"RESOURCE_LOCKED - queue '{queue}' is private to another connection"
