"""Replies to queries. Unlike outputs, they are neither journaled, audited nor retried."""

import asyncio
import re
from collections import deque
from collections.abc import Iterable

from structlog.typing import FilteringBoundLogger

from actors.broker.slots import slot_of
from actors.broker.transport import Connection, Delivery, Message, Transport, TransportError
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event
from statecharts.messages.outputs import Output

MAX_PENDING = 10_000
CONFIRM_SECONDS = 2.0
_MAX_PROPERTY_BYTES = 255
_REPLY_ADDRESS = re.compile(r"amq[._][ -~]+")
"""The permitted reply addresses.

A worker may write to every queue, so a requester must not be able to direct a reply to any queue
that it likes.
"""


def can_reply(delivery: Delivery) -> bool:
    """Return whether a delivery has a permitted reply address."""
    if not _REPLY_ADDRESS.fullmatch(delivery.reply_to or ""):
        return False
    # If the correlation id was invalid UTF-8, its bad bytes have been replaced, which may have made
    # it too long to send back.
    correlation_id = delivery.correlation_id or ""
    return len(correlation_id.encode()) <= _MAX_PROPERTY_BYTES


def check_query(query: Event, delivery: Delivery, *, is_here: bool) -> None:
    """Raise `EventRefusedError` if a query has no permitted reply address or is misrouted."""
    if not can_reply(delivery):
        detail = (
            "reply_to: set this AMQP property to amq.rabbitmq.reply-to; any correlation_id must"
            " be UTF-8"
        )
    elif not is_here:
        # A rerouted query would lose its reply address, and its place behind earlier events.
        detail = f"routing key: a query for this table needs the slot {slot_of(query.table_id)}"
    else:
        return
    raise EventRefusedError(RefusalCode.INVALID, detail, query.identity)


def reply_message(request: Delivery, output: Output) -> Message:
    """Return the reply to a request for which `can_reply` holds."""
    address = request.reply_to or ""
    return Message("", address, output.encode(), correlation_id=request.correlation_id)


class ReplyPublisher:
    """Publishes a worker's replies on a separate connection, which it opens on demand.

    RabbitMQ 3.10 closes the connection that publishes to a malformed direct reply-to address. On
    the main connection, any requester could thus end all of the worker's leases.
    """

    def __init__(self, transport: Transport, log: FilteringBoundLogger) -> None:
        self._transport = transport
        self._log = log
        self._pending: deque[Message] = deque(maxlen=MAX_PENDING)
        self._has_pending = asyncio.Event()

    def send(self, replies: Iterable[Message]) -> None:
        """Queue replies. Beyond `MAX_PENDING`, the oldest are dropped."""
        self._pending.extend(replies)
        if self._pending:
            self._has_pending.set()

    async def run(self) -> None:
        """Publish queued replies until cancelled."""
        connection: Connection | None = None
        try:
            while True:
                await self._has_pending.wait()
                replies = list(self._pending)
                self._pending.clear()
                self._has_pending.clear()
                try:
                    if connection is None or connection.lost.done():
                        connection = await self._transport.connect()
                    # Ignore the results. RabbitMQ 3.10 reports a direct reply as returned even if
                    # it was delivered.
                    async with asyncio.timeout(CONFIRM_SECONDS):
                        await asyncio.gather(*(connection.publish(reply) for reply in replies))
                except (TransportError, TimeoutError) as error:
                    self._log.warning("reply_failed", reason=str(error) or "not confirmed in time")
        finally:
            if connection is not None:
                await connection.close()
