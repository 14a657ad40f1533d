"""Connecting to RabbitMQ and managing its exchanges, queues and bindings."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from urllib.parse import urlsplit

from aiormq.abc import AbstractChannel
from aiormq.exceptions import AMQPChannelError
from pamqp.common import FieldTable

from actors.broker import tls
from actors.broker.address import find_url_error, redact_url, split_urls, with_options
from actors.broker.rabbitmq import errors
from actors.broker.rabbitmq.channels import (
    STREAM_OFFSET,
    Publisher,
    RabbitConsumer,
    StreamPublisher,
)
from actors.broker.rabbitmq.session import Session
from actors.broker.rabbitmq.sockets import Resolver, SocketFactory
from actors.broker.topology import is_stream
from actors.broker.transport import (
    CLOSED_BY_CLIENT,
    Binding,
    ConnectError,
    ConnectionLostError,
    Delivery,
    Exchange,
    Message,
    NoReplicaError,
    PublishResult,
    Queue,
    QueueStats,
    StreamPosition,
    Topology,
    TopologyConflictError,
    UnavailableError,
    close_consumer,
    has_delivery_limit,
)

MAX_NAMED = 1000
"""The number of publishing channels at which `Message.channel` stops opening new ones.

A message with a new channel name then uses the default channel, because RabbitMQ allows only 2,047
channels on a connection.
"""
REPLICA_RETRIES = 20
REPLICA_RETRY_SECONDS = 0.5


@dataclass
class RabbitTransport:
    """A `Transport` that connects to RabbitMQ.

    Attributes:
        url: `amqp://user:password@host:5672/vhost`, or `amqps://` for TLS.
        heartbeat: The AMQP heartbeat timeout in seconds.
        timeout: The time allowed for connecting once the host has been looked up, in seconds.
        name: The connection name shown by the broker's management tools.
    """

    url: str
    heartbeat: int = 5
    timeout: float = 10
    name: str = "seatwarden"
    _resolver: Resolver = field(default_factory=Resolver, init=False, compare=False)

    def __repr__(self) -> str:
        return f"RabbitTransport({redact_url(self.url)!r})"

    async def connect(self) -> RabbitConnection:
        """Open a connection.

        Raises:
            ConnectError: With the likely cause. The message never contains the password.
        """
        if problem := find_url_error(self.url):
            raise ConnectError(f"cannot connect: invalid broker URL: {problem}")
        url = with_options(self.url, heartbeat=self.heartbeat)
        context = None
        cancellations = _count_cancellations()
        try:
            addresses = await self._resolver.look_up(urlsplit(url).hostname or "")
            async with asyncio.timeout(self.timeout):
                if urlsplit(url).scheme == "amqps":
                    context = await asyncio.to_thread(tls.create_context, url)
                factory = SocketFactory(addresses, context, self.timeout)
                session = await Session.open(url, self.name, factory)
                return RabbitConnection(session, self)
        except (*errors.CONNECTION_ERRORS, ConnectionLostError, tls.TlsError) as error:
            # If the handshake fails while this task is being cancelled, aiormq raises only the
            # failure, and the cancellation is lost. Raise the cancellation again. Otherwise the
            # caller would retry, and a worker that is stopping would never exit.
            if _count_cancellations() > cancellations:
                raise asyncio.CancelledError from error
            raise errors.translate_connect_error(error, redact_url(self.url)) from error


def _count_cancellations() -> int:
    task = asyncio.current_task()
    return task.cancelling() if task else 0


def node_transports(urls: str, name: str, heartbeat: int = 5) -> dict[str, RabbitTransport]:
    """Return a transport for each of the comma-separated URLs, by its redacted URL."""
    return {
        redact_url(url): RabbitTransport(url, heartbeat=heartbeat, name=name)
        for url in split_urls(urls)
    }


class RabbitConnection:
    """A connection to RabbitMQ. The `Connection` protocol documents its methods."""

    def __init__(self, session: Session, transport: RabbitTransport) -> None:
        self.lost = session.lost
        self.user = session.user
        self.server_properties = session.server_properties
        self.broker_version = str(session.server_properties["version"])
        self.channel_max = session.channel_max
        self.missing_replicas: set[str] = set()
        self._session = session
        self._transport = transport
        self._publishers: dict[str | None, Publisher] = {}
        self._idle_channel: AbstractChannel | None = None
        self._private_queues: set[str] = set()
        self._binder: RabbitConnection | None = None
        self._binder_lock = asyncio.Lock()

    @property
    def is_blocked(self) -> bool:
        return self._session.is_blocked

    async def declare(self, topology: Topology) -> None:
        async def declare_all(channel: AbstractChannel) -> None:
            for exchange in topology.exchanges:
                await self._declare(channel, exchange)
            for queue in topology.queues:
                await self._declare(channel, queue)
            await _bind(private, channel)

        self._private_queues |= {queue.name for queue in topology.queues if queue.kind == "private"}
        private = [each for each in topology.bindings if each.queue in self._private_queues]
        shared = [each for each in topology.bindings if each.queue not in self._private_queues]
        await self._request(declare_all)
        if shared:
            await self._session.run(partial(self._bind_separately, shared))

    async def _bind_separately(self, bindings: Sequence[Binding]) -> None:
        """Declare bindings on a second connection.

        RabbitMQ closes a connection if it cannot store a binding, and that must not end this
        connection's consumers.
        """
        try:
            async with self._binder_lock:
                if self._binder is None or self._binder.lost.done():
                    self._binder = await self._transport.connect()
            await self._binder._request(partial(_bind, bindings))  # noqa: SLF001 - the same class
        except (ConnectError, ConnectionLostError) as error:
            raise UnavailableError(f"cannot declare bindings: {error}") from None

    async def differences(self, topology: Topology) -> list[str]:
        entities: list[Exchange | Queue] = [*topology.exchanges, *topology.queues]
        differences = []
        for entity in entities:
            if difference := await self._compare(entity):
                kind = type(entity).__name__.lower()
                differences.append(f"{kind} '{entity.name}': {difference}")
        return differences

    async def queue_stats(self, queue: str) -> QueueStats | None:
        try:
            reply = await self._request(lambda channel: channel.queue_declare(queue, passive=True))
        except errors.NotFoundError:
            return None
        return QueueStats(messages=reply.message_count or 0, consumers=reply.consumer_count or 0)

    async def delete(self, queue: str) -> None:
        await self._request(lambda channel: channel.queue_delete(queue))

    async def consume(
        self,
        queue: str,
        deliver: Callable[[Delivery], None],
        *,
        prefetch: int,
        since: StreamPosition | None = None,
    ) -> RabbitConsumer:
        # A stream's replicas restart in every election, so retry for a while if the node has none.
        for _ in range(REPLICA_RETRIES):
            with suppress(NoReplicaError):
                return await self._subscribe(queue, deliver, prefetch, since)
            await asyncio.sleep(REPLICA_RETRY_SECONDS)
        return await self._subscribe(queue, deliver, prefetch, since)

    async def has_replica(self, stream: str) -> bool:
        try:
            consumer = await self._subscribe(stream, lambda _: None, prefetch=1, since="next")
        except NoReplicaError:
            return False
        await close_consumer(consumer)
        return True

    async def _subscribe(
        self,
        queue: str,
        deliver: Callable[[Delivery], None],
        prefetch: int,
        since: StreamPosition | None,
    ) -> RabbitConsumer:
        """Make one attempt to subscribe, and keep `missing_replicas` up to date."""
        arguments: FieldTable = {}
        if since is not None:
            arguments[STREAM_OFFSET] = since
        consumer = RabbitConsumer(self._session, deliver)
        try:
            await consumer.start(queue, prefetch, arguments)
        except NoReplicaError:
            self.missing_replicas.add(queue)
            raise
        self.missing_replicas.discard(queue)
        return consumer

    async def publish(self, message: Message) -> PublishResult:
        name = self._choose_channel(message)
        if name not in self._publishers:
            self._publishers[name] = self._create_publisher(name)
        return await self._publishers[name].publish(message)

    def _choose_channel(self, message: Message) -> str | None:
        """Return the name of a message's channel, or None for the default channel."""
        if message.channel:
            if message.channel in self._publishers or len(self._publishers) < MAX_NAMED:
                return message.channel
            return None
        if message.exchange:
            return None
        # Give each of the service's queues and streams its own channel. A channel's first message
        # to a queue or stream that has no leader stops the channel for up to a minute. On a shared
        # channel, a single shard's queue would hold up every shard's ticks.
        if message.routing_key.startswith("seatwarden."):
            return message.routing_key
        return ""  # The rest of the default exchange, such as replies.

    def _create_publisher(self, channel: str | None) -> Publisher:
        if channel and is_stream(channel):
            return StreamPublisher(self._session, channel)
        return Publisher(self._session)

    async def close(self, reason: str = CLOSED_BY_CLIENT) -> None:
        closing = asyncio.gather(self._session.end(reason), self._close_binder())
        try:
            await asyncio.shield(closing)
        except asyncio.CancelledError:
            # The caller may be a command that a signal has interrupted. If it exited now, asyncio
            # would print a traceback for each of aiormq's unfinished tasks.
            await asyncio.wait([closing])
            raise

    async def _close_binder(self) -> None:
        async with self._binder_lock:
            if self._binder is not None:
                await self._binder.close()

    async def _request[T](self, request: Callable[[AbstractChannel], Awaitable[T]]) -> T:
        """Run a request on a channel of its own, because a rejected request closes its channel."""

        async def operation() -> T:
            channel = self._idle_channel
            self._idle_channel = None
            if channel is None or channel.is_closed:
                channel = await self._session.open_channel()
            try:
                result = await request(channel)
                # Keep one channel for the next request. Workers make several requests a second, and
                # opening and closing a channel for each would add two round trips.
                if self._idle_channel is None:
                    self._idle_channel = channel
            except AMQPChannelError as error:
                raise errors.translate_channel_error(error) from None
            finally:
                if channel is not self._idle_channel:
                    self._session.start(partial(self._session.close_channel, channel))
            return result

        return await self._session.run(operation)

    async def _declare(
        self, channel: AbstractChannel, entity: Exchange | Queue, *, passive: bool = False
    ) -> None:
        if isinstance(entity, Exchange):
            await channel.exchange_declare(
                entity.name, exchange_type="topic", durable=True, passive=passive
            )
            return
        private = entity.kind == "private"
        await channel.queue_declare(
            entity.name,
            passive=passive,
            durable=not private,
            exclusive=private,
            auto_delete=private,
            arguments=queue_arguments(entity, self.broker_version),
        )

    async def _compare(self, entity: Exchange | Queue) -> str | None:
        """Describe how the broker's exchange or queue differs, without creating it."""

        async def redeclare(channel: AbstractChannel) -> None:
            await self._declare(channel, entity, passive=True)
            await self._declare(channel, entity)  # A passive declaration compares nothing.

        try:
            await self._request(redeclare)
        except errors.NotFoundError:
            return "missing"
        except TopologyConflictError as error:
            return str(error).removeprefix("PRECONDITION_FAILED - ")
        return None


async def _bind(bindings: Sequence[Binding], channel: AbstractChannel) -> None:
    if not bindings:
        return
    # Wait only for the reply to the last binding. The broker handles a channel's requests in order,
    # so that reply covers all the bindings. This avoids hundreds of round trips.
    *others, last = bindings
    for binding in others:
        await channel.queue_bind(binding.queue, binding.exchange, binding.key, nowait=True)
    await channel.queue_bind(last.queue, last.exchange, last.key)


def queue_arguments(queue: Queue, version: str) -> FieldTable:
    """Return the arguments that declare a queue on this version of RabbitMQ.

    Quorum queues must have no delivery limit. That is the default on 3.x. RabbitMQ 4 needs a limit
    of -1, which 3.10 would treat as a single delivery.

    >>> queue_arguments(Queue("shard"), "3.10.8")
    {'x-queue-type': 'quorum'}
    >>> queue_arguments(Queue("shard"), "4.0.5")
    {'x-queue-type': 'quorum', 'x-delivery-limit': -1}
    >>> queue_arguments(Queue("dead-letters", max_days=1), "3.10.8")
    {'x-queue-type': 'quorum', 'x-message-ttl': 86400000}
    >>> queue_arguments(Queue("journal", kind="stream", max_bytes=10**9, max_days=365), "4.0.5")
    {'x-queue-type': 'stream', 'x-max-length-bytes': 1000000000, 'x-max-age': '365D'}
    """
    arguments: FieldTable = {}
    if queue.kind != "private":
        arguments["x-queue-type"] = queue.kind
    if queue.kind == "quorum" and has_delivery_limit(version):
        arguments["x-delivery-limit"] = -1
    if queue.single_active:
        arguments["x-single-active-consumer"] = True
    if queue.max_bytes:
        arguments["x-max-length-bytes"] = queue.max_bytes
        if queue.kind != "stream":
            arguments["x-overflow"] = "reject-publish"
    if queue.max_days:
        if queue.kind == "stream":
            arguments["x-max-age"] = f"{queue.max_days}D"
        else:
            arguments["x-message-ttl"] = queue.max_days * 86_400_000
    if queue.segment_bytes:
        arguments["x-stream-max-segment-size-bytes"] = queue.segment_bytes
    return arguments
