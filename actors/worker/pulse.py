"""Whether a worker has stood still: frozen with its machine, or short of processor.

What has waited for it meanwhile looks afterwards as if it had come just now.
"""

from __future__ import annotations

import asyncio
import math

from actors.broker.clock import Clock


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
