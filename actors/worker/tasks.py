"""Helpers for asyncio tasks."""

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any, TypeVar

T = TypeVar("T")


def unwrap_group(
    group: BaseExceptionGroup[BaseException], expected: tuple[type[Exception], ...]
) -> BaseException:
    """Return the group's first exception, or the whole group if any exception is unexpected."""
    first: BaseException = group
    while isinstance(first, BaseExceptionGroup):
        first = first.exceptions[0]
    _, unexpected = group.split(expected)
    return group if unexpected else first


async def sleep_unless_stopped(seconds: float, stop: asyncio.Event) -> None:
    """Sleep for `seconds` or until `stop` is set."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await stop.wait()


async def run_unless_stopped(coroutine: Coroutine[Any, Any, T], stop: asyncio.Event) -> T | None:
    """Return the coroutine's result, or cancel it and return None if `stop` is set first."""
    task = asyncio.ensure_future(coroutine)
    stopped = asyncio.ensure_future(stop.wait())
    try:
        await asyncio.wait((task, stopped), return_when=asyncio.FIRST_COMPLETED)
        if not task.done():
            return None
        return await task
    finally:
        stopped.cancel()
        task.cancel()
        await asyncio.wait((task, stopped))
