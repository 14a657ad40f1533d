"""SIGHUP handling. A signal received during start-up is deferred until the worker can handle it."""

import asyncio
import signal
from collections.abc import Callable

_deferred: list[int] = []


def defer() -> None:
    """Record SIGHUP for later instead of letting it terminate the process."""
    signal.signal(signal.SIGHUP, lambda number, _: _deferred.append(number))


def set_handler(handler: Callable[[], None]) -> None:
    """Call `handler` on every SIGHUP, and once immediately if any were deferred."""
    asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, handler)
    if _deferred:
        _deferred.clear()
        handler()
