"""A worker outlasts an outage of the broker, but exits if it stays unready for another reason."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from functools import partial
from typing import NoReturn

import pytest

from actors.broker.transport import AuthenticationError, ConnectError, VhostAccessError
from actors.worker.options import Options
from actors.worker.worker import WorkerAbortedError
from tests.simulation.loop import SimLoop
from tests.support.broker import FaultyBroker
from tests.support.workers import WorkerHarness, running_worker

TIMEOUT_SECONDS = 30
Fault = Callable[[FaultyBroker], None]


def run_in_virtual_time(scenario: Callable[[WorkerHarness], Awaitable[None]]) -> None:
    async def run() -> None:
        async with running_worker(Options(reconnect_timeout_seconds=TIMEOUT_SECONDS)) as harness:
            await harness.advance(1)
            await scenario(harness)

    create_loop = partial(SimLoop, random.Random(0), fifo=True, max_steps=1_000_000)
    with asyncio.Runner(loop_factory=create_loop) as runner:
        runner.run(run())


async def expect_exit(harness: WorkerHarness) -> None:
    assert harness.running is not None
    with pytest.raises(WorkerAbortedError):
        await asyncio.wait_for(harness.running, 2 * TIMEOUT_SECONDS)
    harness.mark_stopped()


@pytest.mark.parametrize(
    ("begin", "end"),
    [
        (FaultyBroker.stop, FaultyBroker.start),
        (FaultyBroker.block, FaultyBroker.unblock),
    ],
)
def test_worker_outlasts_an_outage(begin: Fault, end: Fault) -> None:
    async def scenario(harness: WorkerHarness) -> None:
        begin(harness.broker)
        await harness.advance(2)
        await asyncio.sleep(20 * TIMEOUT_SECONDS)
        assert not harness.worker.ready.is_set()
        end(harness.broker)
        await harness.advance(2)
        await asyncio.wait_for(harness.worker.ready.wait(), TIMEOUT_SECONDS)

    run_in_virtual_time(scenario)


def test_worker_that_has_never_worked_exits() -> None:
    async def scenario(harness: WorkerHarness) -> None:
        await harness.stop()
        harness.broker.stop()
        harness.restart()
        await expect_exit(harness)

    run_in_virtual_time(scenario)


@pytest.mark.parametrize("error", [AuthenticationError, VhostAccessError])
def test_worker_exits_if_its_login_is_refused_after_an_outage(
    error: type[ConnectError], monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_user: str) -> NoReturn:
        raise error("refused")

    async def scenario(harness: WorkerHarness) -> None:
        harness.broker.stop()
        await asyncio.sleep(2 * TIMEOUT_SECONDS)
        assert harness.running is not None
        assert not harness.running.done()
        monkeypatch.setattr(harness.broker, "connect", refuse)
        await expect_exit(harness)

    run_in_virtual_time(scenario)
