"""What watching and playing share: messages put aside as they come, each with its arrival."""

from __future__ import annotations

import asyncio
from collections import deque

from actors.broker.clock import Clock
from actors.broker.topology import DECISIONS, EVENTS
from actors.broker.transport import Connection, Delivery, Exchange, Topology
from actors.contract.conformance.words import Caught
from actors.worker.messages import was_moved
from statecharts.base.time import MILLISECOND

PREFETCH = 1000
EXCHANGES = Topology(exchanges=(Exchange(EVENTS), Exchange(DECISIONS)))
_STAMP = "timestamp_in_ms"


class CannotJudge(Exception):
    """The broker is not as it has to be; the message says what to do."""


async def arrived(connection: Connection, queue: str) -> None:
    """Wait until a queue of ours has given all that it held; raises ConnectionLost."""
    while True:
        found = await connection.survey(queue)
        if found is None or not found.messages:
            return


class Inbox:
    """Deliveries in their order.  Instants are microseconds since 1970."""

    def __init__(self, clock: Clock, *, stamps: bool) -> None:
        """`stamps`: the broker overwrites the header `timestamp_in_ms`, so it is believed."""
        self._clock = clock
        self._stamps = stamps
        self._waiting: deque[tuple[Delivery, int]] = deque()
        self.woken = asyncio.Event()

    def put(self, delivery: Delivery) -> None:
        """Take a delivery."""
        arrival = self._clock.now()
        stamp = delivery.headers.get(_STAMP)
        if self._stamps and isinstance(stamp, int):
            arrival = min(arrival, stamp * MILLISECOND)
        self._waiting.append((delivery, arrival))
        self.woken.set()

    def take(self) -> tuple[Delivery, Caught] | None:
        """Return the next one, None if none waits."""
        if not self._waiting:
            return None
        delivery, arrival = self._waiting.popleft()
        caught = Caught(
            delivery.body,
            delivery.routing_key,
            arrival,
            delivery.persistent,
            delivery.headers,
            is_moved=was_moved(delivery),
        )
        return delivery, caught
