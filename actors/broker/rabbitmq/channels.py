"""The publishers and consumers of a connection, each on its own channel."""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import batched, count

from aiormq import Channel
from aiormq.abc import DeliveredMessage
from aiormq.exceptions import (
    ChannelInvalidStateError,
    ChannelPreconditionFailed,
    DeliveryError,
    PublishError,
)
from pamqp.commands import Basic
from pamqp.common import FieldTable

from actors.broker.content_modes import to_structured
from actors.broker.rabbitmq.errors import translate_subscribe_error
from actors.broker.rabbitmq.session import Session
from actors.broker.topology import PROBE_TYPE
from actors.broker.transport import (
    ORIGINAL_PUBLISHER_HEADER,
    ConnectionLostError,
    Delivery,
    Message,
    PublishResult,
)

STREAM_OFFSET = "x-stream-offset"
WINDOW = 192
"""The most messages that a channel may have sent, counting from its oldest unconfirmed message.

RabbitMQ's flow control lets a channel take in 200 to 400 messages, which is called its *credit*.
While a channel waits for a queue, the credit is not renewed. When the credit runs out, RabbitMQ
stops reading from the whole connection. Later messages use up credit even if other queues confirm
them, so a limit on only the unconfirmed messages would not be enough.
"""
SUSPECT_SECONDS = 2.0
"""How long a stream's confirm may take before `StreamPublisher` sends a probe on a new channel.

If the probe is confirmed, the original channel gets this long again before the session is ended.
"""
PROBE_SECONDS = 10.0
"""How long to wait for a probe's confirm.

The limit is needed because the probe's channel can suffer the same fault as the original channel.
"""

_PERSISTENT = 2
_MAX_ID_BYTES = 255
_MAX_BCC = 64
"""RabbitMQ 4.3.8 and 4.4.1 refuse a message that has more entries in its `BCC` header."""
_PUBLISH_BURST = 4
"""Publishes started per event loop iteration.

With a higher limit, a storm's outputs keep the event loop from the shards' other work, and
players' countdowns arrive later.
"""


class Publisher:
    """Publishes in call order, with many confirms outstanding at a time."""

    _channel: Channel

    def __init__(self, session: Session) -> None:
        """Open a channel in the background. Messages wait for it."""
        self._session = session
        self._queue: asyncio.Queue[tuple[Message, asyncio.Future[PublishResult]]] = asyncio.Queue()
        self._pending_ids: dict[str, asyncio.Future[PublishResult]] = {}
        self._window: deque[asyncio.Event] = deque()
        """An event for each of the last `WINDOW` messages, set once the broker has answered it."""
        session.start(self._dispatch)

    async def publish(self, message: Message) -> PublishResult:
        """Queue a message and wait for its confirm. See `Connection.publish`."""
        if len(message.bcc) <= _MAX_BCC:
            return await self._enqueue(message)
        results = await asyncio.gather(*map(self._enqueue, _split_recipients(message)))
        if PublishResult.NACKED in results:
            return PublishResult.NACKED
        return PublishResult.CONFIRMED if PublishResult.CONFIRMED in results else results[0]

    def _enqueue(self, message: Message) -> asyncio.Future[PublishResult]:
        result: asyncio.Future[PublishResult] = self._session.create_result()
        self._queue.put_nowait((message, result))
        return result

    async def _dispatch(self) -> None:
        self._channel = await self._session.open_channel(confirms=True)
        self._channel.closing.add_done_callback(self._session.on_closed)
        for started in count(1):
            message, result = await self._queue.get()
            if len(self._window) == WINDOW:
                await self._window[0].wait()
                self._window.popleft()
            answered = asyncio.Event()
            self._window.append(answered)
            if message.id:
                await self._reserve_id(message.id, result)
            # Order is kept: tasks start in order, and each first takes the channel's FIFO lock.
            self._session.start(partial(self._send, message, answered), result)
            if started % _PUBLISH_BURST == 0:
                await asyncio.sleep(0)

    async def _reserve_id(self, message_id: str, result: asyncio.Future[PublishResult]) -> None:
        """Wait until no earlier caller awaits a confirm for this id.

        When the broker returns a message as unroutable, aiormq attributes the return to the latest
        publish with the same id. An earlier publish with that id would be reported as confirmed,
        although no queue received it.

        A cancelled caller releases its id at once. Otherwise a confirm that never arrives would
        hold up the message's retry, and every message behind the retry.
        """
        if earlier := self._pending_ids.get(message_id):
            await asyncio.wait([earlier])
        self._pending_ids[message_id] = result
        result.add_done_callback(partial(self._release_id, message_id))

    def _release_id(self, message_id: str, result: asyncio.Future[PublishResult]) -> None:
        if self._pending_ids.get(message_id) is result:
            del self._pending_ids[message_id]

    async def _send(self, message: Message, answered: asyncio.Event) -> PublishResult:
        try:
            await self._channel.basic_publish(
                message.body,
                exchange=message.exchange,
                routing_key=message.routing_key,
                properties=_to_properties(message, self._session.user),
                mandatory=message.mandatory,
                wait=False,  # Wait for the confirm only, not for the socket to drain.
            )
        except PublishError:
            return PublishResult.RETURNED
        except DeliveryError:
            return PublishResult.NACKED
        except TypeError as error:  # How pamqp reports a field that is too long.
            raise ValueError(str(error)) from error
        except ChannelInvalidStateError:
            await self._channel.closing  # Raises the broker's reason, which is more useful.
            raise
        finally:
            # The window waits for this event, and not for the caller's future. That future is also
            # done when the caller is cancelled, while the message is still unconfirmed.
            answered.set()
        return PublishResult.CONFIRMED


class StreamPublisher(Publisher):
    """Publishes to one stream, and ends the session if its channel stops confirming for good.

    After even a brief break in the link between two nodes, RabbitMQ may stop notifying a channel of
    the stream's new leaders. The channel works until the next election, which can be days later,
    and then never confirms again.

    A timeout cannot tell this fault from an election, a resource alarm or a stream without a
    majority. In those cases, reconnecting would only interrupt the shards that still work. But in
    those cases a new channel gets no confirm either. So the publisher sends a probe on a new
    channel, and ends the session only if the probe is confirmed while the older message is not.
    """

    def __init__(self, session: Session, stream: str) -> None:
        super().__init__(session)
        self._stream = stream
        session.start(self._watch)

    async def _watch(self) -> None:
        while True:
            unanswered = [answered for answered in self._window if not answered.is_set()]
            await asyncio.sleep(SUSPECT_SECONDS)
            if unanswered and await self._is_overtaken(unanswered[0]):
                self._session.end(f"the channel to {self._stream} has stopped confirming")
                return

    async def _is_overtaken(self, answered: asyncio.Event) -> bool:
        """Return whether a message stays unanswered although a new channel gets a confirm."""
        if answered.is_set():
            return False
        if not await self._probe():
            return False
        # Wait, and test the older message again. At the end of an election, the probe may merely
        # have been confirmed just before the messages that were waiting.
        await asyncio.sleep(SUSPECT_SECONDS)
        return not answered.is_set()

    async def _probe(self) -> bool:
        """Return whether the stream confirms a message on a new channel."""
        channel = await self._session.open_channel(confirms=True)
        properties = Basic.Properties(message_type=PROBE_TYPE)
        try:
            await channel.basic_publish(
                b"", routing_key=self._stream, properties=properties, timeout=PROBE_SECONDS
            )
        except TimeoutError, DeliveryError:
            is_confirmed = False
        else:
            is_confirmed = True
        await self._session.close_channel(channel)
        return is_confirmed


class RabbitConsumer:
    """A `Consumer` of a RabbitMQ queue or stream."""

    _channel: Channel

    def __init__(self, session: Session, deliver: Callable[[Delivery], None]) -> None:
        self._session = session
        self._deliver = deliver
        self._closed = False
        # Runs this consumer's operations one at a time. An operation continues after its caller has
        # been cancelled (see `Session`), so the caller's next operation could otherwise overtake
        # it.
        self._lock = asyncio.Lock()

    async def start(self, queue: str, prefetch: int, arguments: FieldTable | None = None) -> None:
        """Open the channel and subscribe. If cancelled, close the channel in the background.

        Raises:
            NoReplicaError: If the node has no running replica of the stream.
            ConnectionLostError: If the connection is lost, or for any other rejection.
        """
        try:
            await self._session.run(partial(self._subscribe, queue, prefetch, arguments))
        except asyncio.CancelledError:
            self._closed = True
            self._session.start(self._close_channel)
            raise

    async def acknowledge(self, tag: int, *, multiple: bool = False) -> None:
        if self._closed:
            raise ConnectionLostError("this consumer was closed")
        await self._session.run(partial(self._acknowledge, tag, multiple=multiple))

    async def close(self) -> None:
        if not self._closed:
            self._closed = True
            with suppress(ConnectionLostError):  # The channel was closed with the connection.
                await self._session.run(self._close_channel)

    async def _subscribe(self, queue: str, prefetch: int, arguments: FieldTable | None) -> None:
        async with self._lock:
            self._channel = await self._session.open_channel()
            self._channel.on_consumer_cancel_callbacks.add(self._on_cancelled)
            await self._channel.basic_qos(prefetch_count=prefetch)
            if self._closed:
                return
            try:
                await self._channel.basic_consume(queue, self._on_message, arguments=arguments)
            except ChannelPreconditionFailed as error:
                raise translate_subscribe_error(error, queue) from None
            self._channel.closing.add_done_callback(self._on_closed)

    async def _acknowledge(self, tag: int, *, multiple: bool) -> None:
        async with self._lock:
            await self._channel.basic_ack(tag, multiple=multiple)

    async def _close_channel(self) -> None:
        async with self._lock:
            await self._session.close_channel(self._channel)

    async def _on_message(self, message: DeliveredMessage) -> None:
        # aiormq starts one task per message, in arrival order. An await here could reorder them.
        if self._closed or not self._session.is_open:
            return
        try:
            self._deliver(_to_delivery(message))
        except Exception as error:
            # End the session, so that the broker redelivers the message. aiormq would only log the
            # error, and the next acknowledgement with `multiple` would discard the unprocessed
            # message.
            self._session.end(f"a delivery callback failed with {type(error).__name__}")
            raise

    def _on_closed(self, closing: asyncio.Future[None]) -> None:
        if not self._closed:
            self._session.on_closed(closing)

    def _on_cancelled(self, _: Basic.Cancel) -> None:
        if not self._closed:
            self._session.end("the broker cancelled a consumer: its queue was deleted or moved")


def _split_recipients(message: Message) -> list[Message]:
    """Return copies of a message that share its routing keys among them, within `_MAX_BCC`."""
    groups = batched((message.routing_key, *message.bcc), 1 + _MAX_BCC, strict=False)
    return [replace(message, routing_key=keys[0], bcc=keys[1:]) for keys in groups]


def _to_properties(message: Message, user: str) -> Basic.Properties:
    """Return the AMQP properties. aiormq generates an id in place of a missing or oversized one."""
    id_fits = len((message.id or "").encode()) <= _MAX_ID_BYTES
    expiration = None
    if message.expires is not None:
        expiration = str(round(message.expires * 1_000))
    headers: FieldTable = dict(message.headers)
    if message.bcc:
        headers["BCC"] = list(message.bcc)
    return Basic.Properties(
        content_type=message.content_type,
        delivery_mode=_PERSISTENT,
        expiration=expiration,
        headers=headers,
        message_id=message.id if id_fits else None,
        message_type=message.kind,
        user_id=user if ORIGINAL_PUBLISHER_HEADER in message.headers else message.user,
        reply_to=message.reply_to,
        correlation_id=message.correlation_id,
    )


def _to_delivery(message: DeliveredMessage) -> Delivery:
    """Convert a received message, keeping only its string and integer headers."""
    properties = message.header.properties
    headers = dict(properties.headers or {})
    offset = headers.pop(STREAM_OFFSET, None)
    return Delivery(
        tag=message.delivery_tag or 0,
        exchange=message.exchange or "",
        routing_key=message.routing_key or "",
        body=to_structured(message.body, headers),
        redelivered=bool(message.redelivered),
        kind=properties.message_type,
        headers={name: value for name, value in headers.items() if isinstance(value, str | int)},
        offset=offset if isinstance(offset, int) else None,
        user=properties.user_id or None,
        reply_to=properties.reply_to or None,
        correlation_id=properties.correlation_id or None,
        can_expire=bool(properties.expiration),
    )
