"""When Python's garbage collector runs. A collection stops the process, and delays decisions."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager

THRESHOLDS = (4000, 0, 1000)
"""Keeps both young generations small, so that pauses are short, and makes full collections rare."""


class GarbageCollector:
    """Controls the process's collector."""

    def __init__(self) -> None:
        self._pauses = 0
        self._was_enabled = True

    def tune(self) -> None:
        """Keep collections short, and skip the objects created so far."""
        gc.freeze()
        gc.set_threshold(*THRESHOLDS)

    def collect(self) -> None:
        """Free the leases that have ended. Call it once their exceptions have been handled.

        A lease and its shard are part of cycles, such as those of the traceback that ended it, and
        have long been in the oldest generation. With `THRESHOLDS`, that is collected about once a
        day, so each failure until then would add a copy of the state.
        """
        gc.collect()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Disable automatic collection until all overlapping calls have exited.

        Restoring 100,000 seats allocates millions of live objects. Scanning them repeatedly took
        two thirds of the restore time.
        """
        if not self._pauses:
            self._was_enabled = gc.isenabled()
            gc.disable()
        self._pauses += 1
        try:
            yield
        finally:
            self._pauses -= 1
            if not self._pauses and self._was_enabled:
                gc.enable()


garbage_collector = GarbageCollector()
