"""The event loop that the service runs in: uvloop's where that is installed, else asyncio's."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from importlib.util import find_spec
from typing import Any, Literal, TypeVar

T = TypeVar("T")

Wanted = Literal["auto", "asyncio", "uvloop"]


def is_installed() -> bool:
    """Say whether there is uvloop."""
    return find_spec("uvloop") is not None


def run(main: Coroutine[Any, Any, T], wanted: Wanted) -> T:
    """Run something in a loop of the wanted kind, as `asyncio.run` does; ImportError without it."""
    with asyncio.Runner(loop_factory=_factory(wanted)) as runner:
        return runner.run(main)


def _factory(wanted: Wanted) -> Callable[[], asyncio.AbstractEventLoop] | None:
    if wanted == "asyncio" or (wanted == "auto" and not is_installed()):
        return None
    from uvloop import new_event_loop  # noqa: PLC0415 - needs the extra

    return new_event_loop
