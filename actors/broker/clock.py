"""The clock interface and the system clock. Times are in microseconds since the Unix epoch."""

import asyncio
import math
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple, Protocol

MAX_OFFSET_NS = 100_000_000
"""`SystemClock` ignores smaller differences from the system time."""


class ClockStep(NamedTuple):
    """A jump of a clock from `start` to `start + size`."""

    start: int
    size: int


class Clock(Protocol):
    """A source of time that tasks can wait on."""

    steps: Sequence[ClockStep] = ()
    """The forward steps so far. New ones are appended to the same sequence."""

    def now(self) -> int:
        """Return the current time. It never decreases."""

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        """Wait until `wakeup` is set or the time `until` is reached. None means no time limit."""


class SystemClock(Clock):
    """The system time, made monotonic.

    It follows a forward step at once and records it. After a backward step it runs 10% slow until
    the system time has caught up, which can only give players more time.
    """

    def __init__(self) -> None:
        self.steps = self._steps = list[ClockStep]()
        self._now_ns = time.time_ns()
        self._monotonic_ns = time.monotonic_ns()

    def now(self) -> int:
        wall, monotonic = time.time_ns(), time.monotonic_ns()
        elapsed, self._monotonic_ns = monotonic - self._monotonic_ns, monotonic
        self._now_ns += elapsed
        behind = wall - self._now_ns
        if behind > MAX_OFFSET_NS:
            self._steps.append(ClockStep(self._now_ns // 1_000, behind // 1_000))
            self._now_ns = wall
        elif behind < -MAX_OFFSET_NS:
            self._now_ns -= min(-behind, elapsed // 10)
        return self._now_ns // 1_000

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        # Round up: uvloop rounds to the nearest millisecond, so a short wait would end at once.
        seconds = None if until is None else max(0, math.ceil((until - self.now()) / 1000)) / 1000
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await wakeup.wait()
