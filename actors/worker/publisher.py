"""The connection on which a worker's outboxes publish to exchanges.

These messages reach queues that the service does not control. Such a queue can disrupt the
connection, for example by making the broker block it. Because the messages have a connection of
their own, that cannot delay a tick, a commit or an audit record.
"""

import asyncio
import itertools
from collections import Counter
from contextlib import suppress

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.transport import (
    ConnectError,
    Connection,
    ConnectionLostError,
    Message,
    PublishResult,
    Transport,
)
from statecharts.base.time import SECOND

RETRY_AFTER = SECOND
"""The pause after a failed attempt to connect."""
RENEW_AFTER = 30 * SECOND
"""The least age at which a connection is replaced on request."""


class OutputPublisher:
    """Publishes for all of a worker's shards. It outlives their leases, and can reconnect."""

    def __init__(self, transport: Transport, clock: Clock, log: FilteringBoundLogger) -> None:
        self.positions = itertools.count(1)
        """Numbers the messages of all the worker's outboxes as they are sent."""
        self.answered = Counter[str]()
        """By lane, the highest position that the broker has confirmed, rejected or returned."""
        self._transport = transport
        self._clock = clock
        self._log = log
        self._connection: Connection | None = None
        self._connected_at = 0
        self._connect_error = ""
        self._is_requested = asyncio.Event()
        self._has_connected = asyncio.Event()

    @property
    def problem(self) -> str:
        """Why no output can be published, or an empty string while the connection is open."""
        if self._connection is not None and not self._connection.lost.done():
            return ""
        return f"the output connection is not open: {self._connect_error or 'connecting'}"

    def connect(self, *, renew: bool = False) -> None:
        """Open a connection in the background, unless there is one.

        Args:
            renew: Also replace an open connection that is older than `RENEW_AFTER`. The broker may
                never confirm a message that it routed to a queue without a leader, even once that
                queue has been deleted. The message's channel would then stay unusable.
        """
        is_due = renew and abs(self._clock.now() - self._connected_at) > RENEW_AFTER
        if is_due or self.problem:
            self._is_requested.set()

    async def publish(self, message: Message) -> PublishResult:
        """Publish a message, and repeat it on each new connection until the broker answers."""
        while True:
            connection = self._connection
            if connection is not None:
                with suppress(ConnectionLostError):
                    return await connection.publish(message)
            if connection is self._connection:
                await self._has_connected.wait()

    async def run(self) -> None:
        """Open the requested connections until cancelled."""
        try:
            while True:
                await self._is_requested.wait()
                try:
                    connection = await self._transport.connect()
                    await self._replace(connection)
                except ConnectError as error:
                    self._connect_error = str(error)
                    self._log.warning("output_connect_failed", reason=str(error))
                    await self._clock.wait(asyncio.Event(), self._clock.now() + RETRY_AFTER)
                    self._is_requested.clear()
        finally:
            if self._connection is not None:
                await self._connection.close()

    async def _replace(self, new: Connection) -> None:
        old = self._connection
        self._connection = new
        self._connected_at = self._clock.now()
        self._connect_error = ""
        self.answered.clear()
        self._is_requested.clear()
        # Wake the publishes that are waiting now. Later ones will wait for the next connection.
        self._has_connected.set()
        self._has_connected.clear()
        if old is not None:
            if old.lost.done():
                self._log.warning("output_connection_lost", reason=old.lost.result())
            await old.close()
