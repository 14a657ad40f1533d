"""SIGHUP while the worker is not ready for it: noted, and done when it is."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable

_noted: list[int] = []


def defer() -> None:
    """From now on SIGHUP ends nothing."""
    signal.signal(signal.SIGHUP, lambda number, _: _noted.append(number))


def set_handler(act: Callable[[], None]) -> None:
    """From now on do this on SIGHUP, and at once if one was noted."""
    asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, act)
    if _noted:
        _noted.clear()
        act()
