"""SIGHUP before there is anything to read again."""

import asyncio
import os
import signal
from collections.abc import Iterator

import pytest

from actors.cli import hangups


@pytest.fixture(autouse=True)
def _as_before() -> Iterator[None]:
    before = signal.getsignal(signal.SIGHUP)
    yield
    signal.signal(signal.SIGHUP, before)


async def test_one_that_comes_early_is_done_when_it_can_be_done_and_once() -> None:
    hangups.note()
    os.kill(os.getpid(), signal.SIGHUP)  # would end this process
    asked = asyncio.Queue[None]()
    hangups.answer(lambda: asked.put_nowait(None))
    assert asked.qsize() == 1
    asked.get_nowait()
    os.kill(os.getpid(), signal.SIGHUP)
    await asyncio.wait_for(asked.get(), 5)
    hangups.answer(lambda: asked.put_nowait(None))
    assert asked.empty()
    asyncio.get_running_loop().remove_signal_handler(signal.SIGHUP)
