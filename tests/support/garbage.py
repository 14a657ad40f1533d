"""Garbage collection in the workers that run inside a test process."""

import gc
from contextlib import AbstractContextManager
from unittest import mock

from actors.worker.garbage_collector import garbage_collector


def collecting_only_when_tuned() -> AbstractContextManager[object]:
    """Skip a worker's full collections, unless it has tuned the collector as `run` does.

    Tests end thousands of leases, and each collection would scan the whole test process.
    """
    untuned = gc.get_threshold()
    collect = garbage_collector.collect

    def collect_if_tuned() -> None:
        if gc.get_threshold() != untuned:
            collect()

    return mock.patch.object(garbage_collector, "collect", collect_if_tuned)
