"""A coroutine that fails while it is cancelled must not hide the cancellation."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from actors.worker.tasks import propagate_cancellation
from tests.support.workers import settle


async def test_failure_is_raised_if_nothing_was_cancelled() -> None:
    with pytest.raises(LookupError):
        await propagate_cancellation(AsyncMock(side_effect=LookupError)())


async def test_cancellation_waits_for_the_cleanup_and_outranks_its_failure() -> None:
    may_finish = asyncio.Event()

    async def fail_in_cleanup() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await may_finish.wait()
            raise LookupError

    task = asyncio.create_task(propagate_cancellation(fail_in_cleanup()))
    await settle()
    task.cancel()
    await settle()
    assert not task.done()
    may_finish.set()
    with pytest.raises(asyncio.CancelledError) as raised:
        await task
    assert isinstance(raised.value.__cause__, LookupError)


async def test_second_cancellation_interrupts_the_cleanup() -> None:
    async def hang_in_cleanup() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.Event().wait()

    task = asyncio.create_task(propagate_cancellation(hang_in_cleanup()))
    for _ in range(2):
        await settle()
        assert task.cancel()
    await settle()
    assert task.cancelled()


async def test_task_group_that_fails_after_its_body_is_no_cancellation() -> None:
    """A lease can end so in a handover. That is no cancellation of the caller."""

    async def fail_after_the_body() -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(AsyncMock(side_effect=LookupError)())

    with pytest.RaisesGroup(LookupError):
        await propagate_cancellation(fail_after_the_body())
