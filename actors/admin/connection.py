"""Short-lived broker connections for administrative operations."""

import asyncio
from collections.abc import Awaitable, Callable

from actors.broker.streams import StreamMissingError
from actors.broker.transport import Connection, ConnectionLostError, Transport, TransportError
from actors.worker.journal import JournalError
from actors.worker.layout import LayoutError
from actors.worker.readiness import WorkerAbortedError

BROKER_ERRORS = (TransportError, LayoutError, JournalError, StreamMissingError, WorkerAbortedError)
"""Expected failures, whose messages are written for the operator."""
POLL_SECONDS = 0.5
BLOCKED_SECONDS = 3.0


class BrokerBlockedError(TransportError):
    """The broker has a memory or disk alarm."""


async def unless_blocked[T](connection: Connection, operation: Awaitable[T]) -> T:
    """Await an operation, but give up if the broker keeps blocking the connection.

    RabbitMQ blocks publishers during a memory or disk alarm. The operation would otherwise hang for
    as long as the alarm lasts.

    Raises:
        BrokerBlockedError: If the connection stays blocked for `BLOCKED_SECONDS`.
    """
    task = asyncio.ensure_future(operation)
    blocked_seconds = 0.0
    try:
        while not task.done():
            await asyncio.wait([task], timeout=POLL_SECONDS)
            if connection.is_blocked:
                blocked_seconds += POLL_SECONDS
            else:
                blocked_seconds = 0.0
            if blocked_seconds >= BLOCKED_SECONDS and not task.done():
                raise BrokerBlockedError(
                    "the broker is blocking publishers because of a memory or disk alarm"
                    " (see `rabbitmq-diagnostics alarms`)"
                )
        return await task
    finally:
        task.cancel()


async def with_connection[T](
    transport: Transport, operation: Callable[[Connection], Awaitable[T]]
) -> T:
    """Run an operation on a new connection, then close the connection.

    The transport may close the connection in order to move to another node, because the current
    node has no running replica of a stream (see `broker.failover`). The operation then starts again
    from its beginning, on a new connection.

    Raises:
        TransportError: If the broker is unreachable or blocks the connection.
    """
    while True:
        connection = await transport.connect()
        try:
            return await unless_blocked(connection, operation(connection))
        except ConnectionLostError:
            if not connection.missing_replicas:
                raise
        finally:
            await connection.close()
