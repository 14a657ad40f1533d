"""Reading and telling in small pieces: the loop is that of a worker that makes decisions."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager

SLICE = 0.004
"""Seconds of work after which others have as long."""


class Breath:
    """All that the console does takes its breath here, so that together it has half the time.

    What is measured is our own work alone: what lies between is that of others.
    """

    def __init__(self) -> None:
        """Nothing is done yet."""
        self._spent = 0.0

    @contextmanager
    def working(self) -> Iterator[None]:
        """Count what is done meanwhile, which must not wait for anything."""
        began = time.perf_counter()
        try:
            yield
        finally:
            self._spent += time.perf_counter() - began

    async def rest(self) -> None:
        """Let others go on as long as was worked, if it is time for that."""
        if self._spent > SLICE:
            spent, self._spent = self._spent, 0.0
            await asyncio.sleep(spent)
