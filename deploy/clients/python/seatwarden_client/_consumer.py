"""Reads the service's messages, called outputs, from the process's own queue.

Duplicates are dropped, and each table's outputs are handled in the order of their arrival.

A *link* is one connection to the broker, with its channel (see `_connection`).
"""

import asyncio
import re
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable
from hashlib import sha256

from aio_pika.exceptions import CONNECTION_EXCEPTIONS
from pydantic import ValidationError

from seatwarden_client._clock import utc_now
from seatwarden_client._connection import CONNECT_TIMEOUT_SECONDS, Delivery, Link, open_link
from seatwarden_client._connector import Backoff, Connector
from seatwarden_client._failures import describe
from seatwarden_client._log import log
from seatwarden_client._publisher import Role
from seatwarden_client._tasks import Tasks, broker_timeout, raise_if_cancelled, reraise_cancellation
from seatwarden_client.outputs import OutputEvent, decode_all

EXCHANGE = "seatwarden.decisions"
EXPIRES_MS = 300_000
PREFETCH = 256
OUTPUTS_PER_PASS = 64
"""How many outputs are applied before the consumer yields to the event loop.

When many turns time out together, their decisions arrive in large batches. Applying them all in one
pass of the event loop would stall the loop. After a stall, `_turns` keeps expired turns open for a
while, so those same decisions would be delayed. A batch is never split, so a pass can exceed this
number.
"""
MAX_TOKEN_BYTES = 96
REMEMBERED_IDS = 100_000
MAX_BACKLOG = 1000

Handler = Callable[[OutputEvent], Awaitable[object]]


def token(value: str) -> str:
    """Encode a value as one word of a routing key."""
    escaped = re.sub(r"[%.*#]", lambda match: f"%{ord(match[0]):02X}", value)
    if len(escaped.encode()) > MAX_TOKEN_BYTES:
        digest = sha256(value.encode()).hexdigest()
        return f"%%{digest[:32]}"
    return escaped


def _decode(message: Delivery) -> list[OutputEvent]:
    """Return a message's outputs, or log why it is discarded."""
    # Discard a message that did not come through the service's exchange or the default exchange.
    # The broker's permissions let only the service publish to those two. But they leave a loophole:
    # over AMQP 1.0, any backend can send a message to this queue through its own events exchange,
    # so a gateway could forge a fold. The exchange's name reveals such a forgery.
    if message.exchange not in (EXCHANGE, ""):
        log.error("discarding a forged message from the exchange %r", message.exchange)
        return []
    try:
        return decode_all(message.body)
    except ValidationError as error:
        log.error("discarding a malformed message: %s", error)
        return []


class Consumer:
    """Passes each output to the client at once, and then to the backend's handler.

    A table's outputs are handled one at a time, and different tables concurrently. A handler's
    exception is logged. Messages are acknowledged on receipt, because no other process will read
    this queue.

    The consumer has its own connection, because RabbitMQ closes a connection that tries to consume
    a queue without a leader. While the queue is unavailable, the client can therefore still
    publish, and gets its decisions by querying.
    """

    def __init__(
        self,
        connector: Connector,
        role: Role,
        observe: Callable[[OutputEvent], None],
        handler: Handler | None,
    ) -> None:
        self._connector = connector
        self._role = role
        self._was_bound = False
        self._observe = observe
        self._handler = handler
        self._started = asyncio.Event()
        self._seen: OrderedDict[str, None] = OrderedDict()
        self._backlogs: dict[str, deque[OutputEvent]] = {}
        self._handlers = Tasks()

    async def run(self, publishing: Link, may_publish: asyncio.Event) -> None:
        """Consume on the node of a publishing link, and reconnect for as long as that link lasts.

        Args:
            publishing: The publishing link. This method fails that link only if the broker denies
                the consumer access during start-up.
            may_publish: Set when the client may start publishing. That is at once if the queue has
                ever been bound, and otherwise after one attempt to bind it. If the client published
                earlier, the outputs for its first events would be lost.
        """
        url = publishing.url
        source = self._connector.source
        backoff = Backoff()
        last_error = None
        if self._was_bound:
            may_publish.set()

        while True:
            try:
                async with open_link(url, f"{source} outputs", self._connector.resolver) as link:
                    # Allow extra time, because the queue may be electing a leader.
                    async with broker_timeout(2 * CONNECT_TIMEOUT_SECONDS):
                        await self._subscribe(link, self._role, source)
                    backoff.reset()
                    last_error = None
                    may_publish.set()
                    await link.wait()
            except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - retried
                raise_if_cancelled()
                if self._connector.is_startup_denial(url, error):
                    publishing.fail(error)
                else:
                    self._connector.startup_ended.set()
                cause, traceback = describe(url, error)
                if cause != last_error and not publishing.failed:
                    log.warning("%s: no outputs: %s; retrying", source, cause, exc_info=traceback)
                last_error = cause
            may_publish.set()

            # When the publishing link fails, `Client._use_link` normally cancels this task. It does
            # not if the task is already being cancelled. But an expiring `broker_timeout` above
            # also cancels the task, and then turns that cancellation into a `TimeoutError`. If the
            # link fails at that moment, the task survives, and must end itself here.
            if publishing.failed:
                return
            await backoff.sleep()

    async def _subscribe(self, link: Link, role: Role, source: str) -> None:
        """Subscribe to the queue. It may have expired during an outage, so declare it each time."""
        channel = link.channel
        unread: deque[Delivery] = deque()

        async def deliver(message: Delivery) -> None:
            unread.append(message)
            if len(unread) == 1:
                await read()

        async def read() -> None:
            while True:
                await asyncio.sleep(0)
                # Once the link has failed, drop the unread messages. They would overtake the
                # messages that are waiting for redelivery.
                if link.failed or not unread:
                    return
                last_tag = self._receive_some(unread)
                try:
                    # Acknowledge the messages together, which clears a backlog faster.
                    await channel.basic_ack(last_tag, multiple=True, wait=False)
                except CONNECTION_EXCEPTIONS as error:
                    link.fail(error)

        queue = f"{role}.{source}"
        await channel.basic_qos(prefetch_count=PREFETCH)
        await channel.queue_declare(
            queue,
            durable=True,
            arguments={"x-queue-type": "quorum", "x-expires": EXPIRES_MS},
        )
        prefix = "*.*.*.*" if role == "engine" else "gateway"
        await channel.queue_bind(queue, EXCHANGE, f"{prefix}.{token(source)}")
        self._was_bound = True

        channel.on_consumer_cancel_callbacks.add(
            lambda _: link.fail(ConnectionError("the broker cancelled the consumer"))
        )
        # Give the newest consumer the highest priority. After the client has left a failed node,
        # RabbitMQ keeps the old consumer there until a timeout, and would deliver messages to it.
        priority = int(utc_now().timestamp() * 1000)
        await channel.basic_consume(queue, deliver, arguments={"x-priority": priority})

    def start(self) -> None:
        """Start calling the handler."""
        self._started.set()

    async def stop(self, seconds: float) -> None:
        """Let running handlers finish within `seconds`, then cancel them."""
        self._started.clear()
        self._handler = None
        await self._handlers.cancel(after_seconds=seconds)

    def _receive_some(self, unread: deque[Delivery]) -> int:
        """Receive the messages for one pass of the event loop, and return the last one's tag."""
        count = 0
        while unread and count < OUTPUTS_PER_PASS:
            message = unread.popleft()
            events = _decode(message)
            count += len(events)
            for event in events:
                self._accept(event)
        return message.delivery_tag or 0

    def _accept(self, event: OutputEvent) -> None:
        if event.event_id in self._seen:
            return
        self._seen[event.event_id] = None
        if len(self._seen) > REMEMBERED_IDS:
            self._seen.popitem(last=False)

        try:
            self._observe(event)
        except Exception:  # noqa: BLE001 - it would end the only reader of the unread messages
            log.exception("the client could not apply %s %s", event.name, event.event_id)
        if self._handler:
            self._enqueue(event, self._handler)

    def _enqueue(self, event: OutputEvent, handler: Handler) -> None:
        table_id = event.table_id or ""
        if table_id not in self._backlogs:
            self._backlogs[table_id] = deque()
            self._handlers.start(self._handle_table(table_id, handler))
        backlog = self._backlogs[table_id]
        backlog.append(event)
        if len(backlog) > MAX_BACKLOG:
            dropped = backlog.popleft()
            log.error("on_event is stuck at table %s; dropping %r", table_id, dropped)

    async def _handle_table(self, table_id: str, handler: Handler) -> None:
        backlog = self._backlogs[table_id]
        # A handler may turn its cancellation by `stop` into another error, so check for a stop.
        while backlog and self._handler:
            await self._started.wait()
            event = backlog.popleft()
            try:
                await handler(event)
            except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - not our code
                reraise_cancellation(error)
                log.exception("on_event failed for %s %s", event.name, event.event_id)
        del self._backlogs[table_id]
