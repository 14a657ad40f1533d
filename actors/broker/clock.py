"""The clock interface and the system clock. Times are in microseconds since the Unix epoch."""

import asyncio
import math
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple, Protocol

MAX_OFFSET_NS = 100_000_000
"""How far `SystemClock` may differ from the system time before it jumps to that time."""


class ClockStep(NamedTuple):
    """A jump of a clock from `start` to `start + size`, which may be negative."""

    start: int
    size: int


class Clock(Protocol):
    """A source of time that tasks can wait on."""

    steps: Sequence[ClockStep] = ()
    """The steps so far. New ones are appended to the same sequence."""

    def now(self) -> int:
        """Return the current time. It decreases only by a recorded step."""

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        """Wait until `wakeup` is set or the time `until` is reached. None means no time limit."""


class SystemClock(Clock):
    """The system time, with each of its jumps recorded in `steps`.

    The clock advances with the monotonic clock. If the system time then differs by more than
    `MAX_OFFSET_NS`, for example because it has been set, the clock jumps to the system time.
    """

    def __init__(self) -> None:
        self._steps: list[ClockStep] = []
        self.steps = self._steps
        self._now_ns = time.time_ns()
        self._monotonic_ns = time.monotonic_ns()

    def now(self) -> int:
        before = time.monotonic_ns()
        wall = time.time_ns()
        monotonic = time.monotonic_ns()
        self._now_ns += monotonic - self._monotonic_ns
        self._monotonic_ns = monotonic
        behind = wall - self._now_ns
        # Also allow for the time that the three readings took. If the process was suspended between
        # them, the difference would otherwise look like a jump of the system time.
        if abs(behind) > MAX_OFFSET_NS + monotonic - before:
            self._steps.append(ClockStep(self._now_ns // 1_000, behind // 1_000))
            self._now_ns = wall
        return self._now_ns // 1_000

    async def wait(self, wakeup: asyncio.Event, until: int | None) -> None:
        seconds = None
        if until is not None:
            # Round up: uvloop rounds to the nearest millisecond, so a short wait would end at once.
            milliseconds = math.ceil((until - self.now()) / 1000)
            seconds = max(0, milliseconds) / 1000
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await wakeup.wait()
