"""What the broker has delivered to a shard and nobody has taken yet."""

from __future__ import annotations

import asyncio
import math
from collections import deque
from collections.abc import Iterable
from typing import NamedTuple

from actors.broker.clock import Clock
from actors.broker.transport import Delivery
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


BUSY = 0.03
"""Seconds for which a group may keep the others waiting while it is stepped."""
LEAST = 16
WEIGHT = 0.25
"""Of the newest group, beside all before it."""


class Pace:
    """When the next group is taken, and its size."""

    def __init__(self, most: int, every: int = 0) -> None:
        """Begin with as many as there may ever be; `every` is how often, in microseconds."""
        self.events = most
        """So many are taken together at the most."""
        self.at = 0
        """Not before this instant."""
        self._every = every
        self._most = most
        self._each: float | None = None

    def takes(self, now: int) -> None:
        """Take note that a group is taken now."""
        if self._every:
            self.at = (now // self._every + 1) * self._every

    def took(self, seconds: float, steps: int) -> None:
        """Take note of how long it has taken to step so many events and deadlines.

        The broker's time is not in it: where a commit is slow, large groups are what helps.
        """
        if steps < min(LEAST, self._most):
            return
        each = seconds / steps
        before = each if self._each is None else self._each
        self._each = before + WEIGHT * (each - before)
        fitting = int(BUSY / self._each) if self._each else self._most
        self.events = min(self._most, max(LEAST, fitting))


class Pulse:
    """Tells a worker since when it has been awake."""

    def __init__(self, clock: Clock, longest: float) -> None:
        """`longest` (seconds): between two beats that are further apart it has stood still."""
        self._clock = clock
        self._longest = longest
        self._loop = asyncio.get_running_loop()
        self._last = self._loop.time()
        self._awake_since = 0

    def beat(self) -> int:
        """Take note that the worker runs, and return since when it has: microseconds since 1970.

        0: as long as it lives.
        """
        now = self._loop.time()
        if now - self._last > self._longest:
            self._awake_since = self._clock.now()
        self._last = now
        return self._awake_since

    async def run(self) -> None:
        """Beat often enough, until cancelled; without a limit that is never."""
        while self._longest < math.inf:
            self.beat()
            await asyncio.sleep(self._longest / 2)
