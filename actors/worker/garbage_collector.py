"""When Python's garbage collector runs. A collection stops the process, and delays decisions."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager

THRESHOLDS = (4000, 0, 1000)
"""The arguments of `gc.set_threshold`.

They keep both young generations small, so that pauses are short, and make full collections rare.
"""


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

        A lease and its shard are part of reference cycles, for example through the traceback of the
        exception that ended the lease. By then they have long been in the oldest generation, which
        `THRESHOLDS` causes to be collected only about once a day. Without this call, each failed
        lease would leave a copy of its shard's state in memory until then.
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
