"""The transport interface: the subset of AMQP 0-9-1 that the service uses.

`actors.broker.rabbitmq` and `actors.broker.memory` implement it and pass the same tests.
"""

import asyncio
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum
from typing import Literal, Protocol

from msgspec import Struct

Headers = Mapping[str, str | int]
ORIGINAL_PUBLISHER_HEADER = "seatwarden-publisher"
"""The header that names the original publisher of a republished message.

A connection always sets the `user_id` of such a message to its own user. The broker validates
`user_id`, so a consumer can check who added the header.
"""
StreamPosition = int | Literal["first", "last", "next"] | datetime
"""Where to start reading a stream. `last` starts at or shortly before the newest message."""

CLOSED_BY_CLIENT = "closed by this client"
CUT_OFF = "the connection to the broker was cut off; check the broker, the network and any proxy"
"""Why a connection was lost, if neither side closed it with a reason."""
_CLOSE_TIMEOUT_SECONDS = 2.0


class TransportError(Exception):
    """The base class of broker and network errors."""


class ConnectError(TransportError):
    """A connection could not be opened."""


class LoginError(ConnectError):
    """The broker responded, but the credentials, permissions or certificates were not accepted."""


class AuthenticationError(LoginError):
    """The user name or password is wrong."""


class VhostAccessError(LoginError):
    """The virtual host does not exist, or the user has no access to it."""


class ConnectionLostError(TransportError):
    """The connection or channel has closed and cannot be used again."""


class UnavailableError(TransportError):
    """The broker cannot serve a request for now, as during an election. The caller may retry."""


class NoReplicaError(UnavailableError):
    """The node has no running replica of a stream, so the stream cannot be read through it."""

    def __init__(self, stream: str) -> None:
        super().__init__(
            f"the broker node has no running replica of {stream}; start any node that is down,"
            f" or run `rabbitmq-streams restart_stream --vhost VHOST {stream}`"
            " (on RabbitMQ 3.10, restart the node)"
        )


class TopologyConflictError(TransportError):
    """A queue or exchange has other properties, or is exclusive to another connection."""


@dataclass(frozen=True, slots=True)
class Exchange:
    """A durable topic exchange."""

    name: str


@dataclass(frozen=True, slots=True)
class Queue:
    """A queue or stream.

    Attributes:
        name: The queue name.
        kind: A `quorum` queue is durable and has no delivery limit. A `private` queue is exclusive
            and auto-deleted. A `stream` keeps its messages after they are read.
        single_active: Deliver to one consumer while the others stand by.
        max_bytes: The size at which a queue nacks publishers or a stream drops old segments.
        max_days: The age at which a queue drops messages or a stream drops segments.
        segment_bytes: The size of a stream segment. RabbitMQ's default is 500 MB.
    """

    name: str
    kind: Literal["quorum", "private", "stream"] = "quorum"
    single_active: bool = False
    max_bytes: int | None = None
    max_days: int | None = None
    segment_bytes: int | None = None


@dataclass(frozen=True, slots=True)
class Binding:
    """Routes messages from `exchange` to `queue` when their routing key matches `key`."""

    queue: str
    exchange: str
    key: str = "#"


@dataclass(frozen=True, slots=True)
class Topology:
    """A set of exchanges, queues and bindings."""

    exchanges: tuple[Exchange, ...] = ()
    queues: tuple[Queue, ...] = ()
    bindings: tuple[Binding, ...] = ()

    def only(self, queue: str) -> Topology:
        """Return a topology with only the named queue."""
        return Topology(queues=tuple(entry for entry in self.queues if entry.name == queue))


@dataclass(frozen=True, slots=True)
class Message:
    """An outgoing message, always published as persistent.

    An empty `exchange` is the default exchange, where the routing key is a queue name.
    """

    exchange: str
    routing_key: str
    body: bytes
    content_type: str = "application/cloudevents+json"
    kind: str | None = None
    """The `type` property."""
    headers: Headers = field(default_factory=dict)
    id: str | None = None
    """The `message_id` property."""
    expires: float | None = None
    """The time to live in seconds. The broker drops an expired message when it is next in line."""
    user: str | None = None
    """The `user_id` property.

    If this names another user than the connection's, the broker closes the channel, and the
    connection then fails as a whole.
    """
    reply_to: str | None = None
    correlation_id: str | None = None
    mandatory: bool = field(default=True, compare=False)
    """Whether the broker returns the message if it is unroutable, instead of confirming it."""
    bcc: tuple[str, ...] = ()
    """Further routing keys, which consumers do not see.

    A queue gets at most one copy, unless there are more keys than RabbitMQ allows in one message.
    """
    channel: str = field(default="", compare=False)
    """A name for a separate channel, so that messages on other channels cannot delay this one."""


class PublishResult(Enum):
    """The outcome of a publish."""

    CONFIRMED = "confirmed"
    RETURNED = "returned"
    """The message was not routed to any queue."""
    NACKED = "nacked"
    """At least one queue rejected the message, usually because it is full."""


class Delivery(Struct, frozen=True, gc=False):
    """A received message. Each consumer's `tag` counts up from 1."""

    tag: int
    exchange: str
    routing_key: str
    body: bytes
    redelivered: bool = False
    kind: str | None = None
    headers: Headers = {}
    offset: int | None = None
    """The stream offset, or None for a queue. Offsets increase from 0 but can have gaps."""
    user: str | None = None
    """The `user_id` property, if the publisher set it. The broker has validated it."""
    reply_to: str | None = None
    correlation_id: str | None = None
    can_expire: bool = False
    """Whether the publisher gave the message a TTL. If so, it may expire before a redelivery."""


@dataclass(frozen=True, slots=True)
class QueueStats:
    """A queue's counts of ready messages and consumers.

    RabbitMQ counts only the active consumer of a single-active queue. For a stream it counts no
    consumers, and the message count lags by seconds.
    """

    messages: int
    consumers: int


class Consumer(Protocol):
    """A subscription to one queue or stream, on its own channel."""

    async def acknowledge(self, tag: int, *, multiple: bool = False) -> None:
        """Acknowledge a delivery or, with `multiple`, all deliveries up to it.

        Returns once the acknowledgement is sent. An unknown tag closes the connection.

        Raises:
            ConnectionLostError: If the consumer or its connection is closed.
        """

    async def close(self) -> None:
        """Close the channel if it is open. Unacknowledged deliveries are requeued in order."""


class Connection(Protocol):
    """A connection to the broker.

    A connection fails as a whole and never reconnects. Pending and later calls, except `close`,
    then raise `ConnectionLostError`. The broker redelivers unacknowledged messages, and the caller
    must publish unconfirmed messages again.
    """

    lost: asyncio.Future[str]
    """Resolves to the reason when the connection fails or is closed."""
    user: str
    """The user that this connection authenticated as."""
    broker_version: str
    """The version that the broker announced, such as `3.10.8`."""
    server_properties: Mapping[str, object]
    """Everything that the broker announced about itself."""
    channel_max: int
    """How many channels the broker allows on this connection, or 0 for no limit."""
    missing_replicas: set[str]
    """The streams of which the node had no running replica when this connection last asked."""

    @property
    def is_blocked(self) -> bool:
        """Whether the broker has blocked this connection because of a memory or disk alarm.

        RabbitMQ blocks a connection when it next publishes, and then reads nothing from it, not
        even acknowledgements.
        """

    async def declare(self, topology: Topology) -> None:
        """Create the missing parts of a topology. A rejection leaves the connection usable.

        Raises:
            TopologyConflictError: If a queue or exchange exists with other properties.
            UnavailableError: If the cluster cannot store a binding for now.
            TransportError: If the broker rejects a declaration for another reason.
        """

    async def differences(self, topology: Topology) -> list[str]:
        """Return one line for each missing or mismatched exchange or queue, changing nothing.

        AMQP 0-9-1 cannot inspect bindings.

        Raises:
            TransportError: If a queue is unavailable, or the user may not declare something.
        """

    async def queue_stats(self, queue: str) -> QueueStats | None:
        """Return a queue's counts, or None if it does not exist.

        Raises:
            TransportError: If the queue is unavailable or exclusive to another connection.
        """

    async def delete(self, queue: str) -> None:
        """Delete a queue or stream with its messages, if it exists. Its consumers are cancelled.

        Raises:
            TransportError: As for `queue_stats`.
        """

    async def consume(
        self,
        queue: str,
        deliver: Callable[[Delivery], None],
        *,
        prefetch: int,
        since: StreamPosition | None = None,
    ) -> Consumer:
        """Subscribe to a queue or stream.

        On a stream, acknowledgements allow more deliveries and remove nothing.

        Args:
            queue: The name of the queue or stream.
            deliver: Called with each message in order, possibly before this method returns. It
                must not block or raise.
            prefetch: The maximum number of unacknowledged deliveries. For a queue, 0 means no
                limit. For a stream, RabbitMQ may exceed it by one chunk of messages.
            since: Where to start in a stream: an offset, `first`, `next` or a time. A time may also
                yield earlier messages. A position that is no longer retained means the oldest.

        Raises:
            NoReplicaError: If the node has no running replica of the stream, for longer than an
                election normally takes. The connection stays usable.
            ConnectionLostError: If the broker rejects the subscription for any other reason.
        """

    async def has_replica(self, stream: str) -> bool:
        """Return whether the node accepts a subscription to a stream right now.

        Raises:
            ConnectionLostError: As for `consume`.
        """

    async def publish(self, message: Message) -> PublishResult:
        """Publish a message and wait for its confirm, also while the connection is blocked.

        Calls may overlap. Messages that share a channel are sent in call order, but there is no
        order between channels. These messages have separate channels:

        - Those with a `Message.channel`: one channel for each name.
        - Those sent directly to a queue or stream of the service: one channel for each destination.
        - All other messages to the default exchange.
        - All messages to other exchanges.

        A queue that confirms nothing can hold up the later messages on its channel, but not those
        on other channels. Cancelling a call does not withdraw its message. If a stream confirms on
        a new channel but no longer on its original channel, the connection fails, so that the
        caller reconnects.

        Raises:
            ValueError: If the routing key or a property is too long for AMQP.
        """

    async def close(self, reason: str = CLOSED_BY_CLIENT) -> None:
        """Close the connection if it is open. Pending calls fail with `reason`."""


class Transport(Protocol):
    """A factory for connections to one broker."""

    async def connect(self) -> Connection:
        """Open a connection, without retrying.

        Raises:
            ConnectError: If the attempt fails.
        """


def is_access_refused(error: Exception) -> bool:
    """Return whether the broker responded, but a login or a permission was refused.

    The error's class is not enough to decide this. A refused subscription or publish ends the
    connection, and so raises an ordinary `ConnectionLostError`.
    """
    return isinstance(error, LoginError) or "ACCESS_REFUSED" in str(error)


def is_cut_off(error: Exception | None) -> bool:
    """Return whether an open connection ended without a reason from the broker."""
    return isinstance(error, ConnectionLostError) and CUT_OFF in str(error)


def parse_version(broker_version: str) -> tuple[int, ...]:
    """Return the major, minor and patch version, or an empty tuple if they cannot be parsed."""
    match = re.match(r"(\d{1,9})\.(\d{1,9})(?:\.(\d{1,9}))?", broker_version, re.ASCII)
    if match is None:
        return ()
    return int(match[1]), int(match[2]), int(match[3] or 0)


def has_delivery_limit(broker_version: str) -> bool:
    """Return whether quorum queues by default drop a message after 20 redeliveries."""
    return parse_version(broker_version) >= (4, 0)


async def close_consumer(consumer: Consumer) -> None:
    """Close a consumer, but wait only briefly for a broker that is blocked or electing a leader.

    The consumer receives nothing more, and its channel closes once the broker responds.
    """
    with suppress(TimeoutError):
        async with asyncio.timeout(_CLOSE_TIMEOUT_SECONDS):
            await consumer.close()
