"""Feed a checker with a copy of the traffic on a broker."""

import asyncio
from collections import deque
from collections.abc import Callable
from uuid import uuid4

from actors.broker.clock import Clock
from actors.broker.topology import DECISIONS, EVENTS
from actors.broker.transport import (
    Binding,
    Connection,
    ConnectionLostError,
    Delivery,
    Queue,
    Topology,
)
from actors.contract.conformance.checker import Checker
from statecharts.base.time import MILLISECOND, SECOND

PREFETCH = 1000
DRAIN_TIMEOUT = 2 * SECOND


class Watcher:
    """Consume the events and decisions exchanges through a temporary queue."""

    def __init__(self, checker: Checker, clock: Clock, *, trust_broker_timestamps: bool) -> None:
        """Create a watcher.

        Args:
            checker: Receives every message.
            clock: Provides arrival times.
            trust_broker_timestamps: Prefer the broker's `timestamp_in_ms` header to the clock.

        """
        self._checker = checker
        self._clock = clock
        self._trust_broker_timestamps = trust_broker_timestamps
        self._pending: deque[tuple[Delivery, int]] = deque()
        self._wake = asyncio.Event()
        self._is_stopping = False

    def stop(self) -> None:
        """Make `run` return once it has checked the messages that are already queued."""
        self._is_stopping = True
        self._wake.set()

    async def run(self, connection: Connection, on_ready: Callable[[], None]) -> None:
        """Check messages until `stop` is called.

        Args:
            connection: Owns the queue, which the broker deletes when the connection closes.
            on_ready: Called once the queue is receiving messages.

        Raises:
            ConnectionLostError: If the connection is lost. The checker keeps its findings.
            TransportError: If the exchanges do not exist or access is refused.

        """
        queue = f"seatwarden.conform.{uuid4()}"
        bindings = (Binding(queue, EVENTS), Binding(queue, DECISIONS))
        await connection.declare(Topology(queues=(Queue(queue, "private"),), bindings=bindings))
        consumer = await connection.consume(queue, self._receive, prefetch=PREFETCH)
        connection.lost.add_done_callback(lambda _: self._wake.set())
        on_ready()

        async def check_pending() -> None:
            delivery = None
            while self._pending:
                delivery, arrival = self._pending.popleft()
                self._checker.observe(delivery, arrival)
            if connection.lost.done():
                raise ConnectionLostError(connection.lost.result())
            if delivery is not None:
                await consumer.acknowledge(delivery.tag, multiple=True)

        while not self._is_stopping:
            await self._wake.wait()
            self._wake.clear()
            await check_pending()

        # Under heavy traffic the queue may never be empty.
        deadline = self._clock.now() + DRAIN_TIMEOUT
        while self._clock.now() < deadline:
            stats = await connection.queue_stats(queue)
            await check_pending()
            if stats is None or not stats.messages:
                break

    def _receive(self, delivery: Delivery) -> None:
        arrival = self._clock.now()
        timestamp = delivery.headers.get("timestamp_in_ms")
        if self._trust_broker_timestamps and isinstance(timestamp, int):
            arrival = min(arrival, timestamp * MILLISECOND)
        self._pending.append((delivery, arrival))
        self._wake.set()
