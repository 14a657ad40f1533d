"""Real and virtual clocks. Times are in microseconds since the Unix epoch.

`SystemClock` reads the wall clock once and then advances with the monotonic clock, so adjusting
the system time does not move deadlines.
"""

from __future__ import annotations

import asyncio
import time
from typing import Protocol


class Clock(Protocol):
    """A source of time that tasks can wait on."""

    def now(self) -> int:
        """Return the current time. It never decreases."""

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        """Wait until `wakeup` is set or the time `until` is reached. None means no time limit."""


class SystemClock:
    """A real-time clock, optionally accelerated by the factor `speed`."""

    def __init__(self, speed: float = 1.0) -> None:
        self._speed = speed
        self._wall_start = time.time_ns() // 1_000
        self._monotonic_start = time.monotonic_ns()

    def now(self) -> int:
        elapsed_ns = time.monotonic_ns() - self._monotonic_start
        return self._wall_start + int(elapsed_ns * self._speed) // 1_000

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        if until is None:
            await wakeup.wait()
            return
        seconds = (until - self.now()) / self._speed / 1_000_000
        try:
            async with asyncio.timeout(max(0.0, seconds)):
                await wakeup.wait()
        except TimeoutError:
            return


class VirtualClock:
    """A clock that moves only when `advance` is called."""

    def __init__(self, now: int = 0) -> None:
        self._now = now
        self._moved = asyncio.Event()

    def now(self) -> int:
        return self._now

    def advance(self, microseconds: int) -> None:
        """Move the clock forward and wake the tasks whose time has been reached."""
        self._now += microseconds
        self._moved.set()
        self._moved = asyncio.Event()

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        while not wakeup.is_set() and (until is None or self._now < until):
            waits = [asyncio.ensure_future(event.wait()) for event in (wakeup, self._moved)]
            try:
                await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            finally:
                for wait in waits:
                    wait.cancel()
