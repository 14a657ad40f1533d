"""What the broker has delivered to a shard and nobody has taken yet."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable
from typing import NamedTuple

from actors.broker.clock import Clock
from actors.broker.transport import Delivery
from actors.worker.pulse import Pulse
from actors.worker.ticks import is_tick


class Received(NamedTuple):
    """A delivery, and when it came to us, in microseconds since 1970.

    It may be taken later, when others are: that must make nobody late.
    """

    at: int
    awake_since: int
    """Since when the worker has run without a standstill, 0 for ever: it may have come before."""
    delivery: Delivery


class Mailbox:
    """Deliveries in their order."""

    def __init__(self, clock: Clock, pulse: Pulse) -> None:
        """Begin empty."""
        self.woken = asyncio.Event()
        """Set when something has come; whoever has looked clears it."""
        self.has_tick = asyncio.Event()
        """Set when a tick has come, with deadlines behind it: it is not kept waiting for others."""
        self._clock = clock
        self._pulse = pulse
        self._received: deque[Received] = deque()

    def __len__(self) -> int:
        return len(self._received)

    def put(self, delivery: Delivery) -> None:
        """Take what has come."""
        self._received.append(Received(self._clock.now(), self._pulse.beat(), delivery))
        self.woken.set()
        if is_tick(delivery):
            self.has_tick.set()

    @property
    def first(self) -> Delivery:
        """What is to be taken next; IndexError if it is empty."""
        return self._received[0].delivery

    def take(self) -> Received:
        """Take that out."""
        return self._received.popleft()

    def put_back(self, received: Iterable[Received]) -> None:
        """Have these, in their order, taken next."""
        self._received.extendleft(reversed([*received]))
