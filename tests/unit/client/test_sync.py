"""The event loop of the blocking client."""

import asyncio
import gc
import threading
import weakref
from typing import Any
from unittest.mock import Mock

import pytest

from seatwarden_client import ClientClosedError
from seatwarden_client.sync import _Loop, _Threads
from tests.support.clients import until


async def test_call_that_fails_after_its_caller_left_logs_nothing(
    caplog: pytest.LogCaptureFixture,
) -> None:
    """Closing an engine fails its open turns while it wakes the threads that wait for them."""
    loop, caller_left = _Loop(), threading.Event()
    tasks: list[weakref.ref[Any]] = []

    async def fail_while_closing() -> None:
        tasks.append(weakref.ref(asyncio.current_task()))
        loop.stop()
        caller_left.wait(30)
        raise ClientClosedError("failed late")

    def is_collected() -> bool:
        gc.collect()
        return tasks[0]() is None

    with pytest.raises(ClientClosedError, match="is closed"):
        loop.call(fail_while_closing)
    caller_left.set()
    # asyncio logs an unretrieved exception when its task is collected.
    await until(is_collected)
    assert "failed late" not in caplog.text


@pytest.mark.parametrize("error", [BaseException, SystemExit])
async def test_callback_fails_whatever_it_raises(error: type[BaseException]) -> None:
    """Otherwise a ping that raises `gevent.Timeout` is the last, and its player cannot return."""
    threads = _Threads()
    with pytest.raises(RuntimeError, match=error.__name__):
        await asyncio.wait_for(threads.call(Mock(side_effect=error)), 30)
    threads.stop()
