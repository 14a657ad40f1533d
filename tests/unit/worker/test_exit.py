"""A worker outlasts an outage of the broker, but exits if it stays unready for another reason."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from functools import partial
from typing import NoReturn
from unittest.mock import Mock

import pytest

from actors.broker.topology import HEARTBEATS, ROSTER
from actors.broker.transport import CUT_OFF, AuthenticationError, ConnectError, VhostAccessError
from actors.worker.journal import LeaseLossReason
from actors.worker.options import Options
from actors.worker.readiness import WorkerAbortedError
from tests.simulation.loop import SimLoop
from tests.support.broker import FaultyBroker, FaultyConnection
from tests.support.workers import JOURNAL, WorkerHarness, running_worker, yield_to_loop

TIMEOUT_SECONDS = 30
Fault = Callable[[FaultyBroker], None]


def run_in_virtual_time(
    scenario: Callable[[WorkerHarness], Awaitable[None]], shards: int = 1
) -> None:
    async def run() -> None:
        options = Options(reconnect_timeout_seconds=TIMEOUT_SECONDS)
        async with running_worker(options, shards=shards) as harness:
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


def cut_after_each_login(broker: FaultyBroker, seconds: int, patch: pytest.MonkeyPatch) -> None:
    connect = broker.connect

    def connect_briefly(user: str) -> FaultyConnection:
        connection = connect(user)
        connection.sent.is_held = True
        asyncio.get_running_loop().call_later(seconds, broker.cut, connection, CUT_OFF)
        return connection

    patch.setattr(broker, "connect", connect_briefly)


@pytest.mark.parametrize("seconds", [0, 2])
def test_worker_outlasts_a_proxy_that_cuts_each_connection_after_the_login(
    seconds: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scenario(harness: WorkerHarness) -> None:
        broker = harness.broker
        with monkeypatch.context() as patch:
            cut_after_each_login(broker, seconds, patch)
            for connection in broker.connections:
                broker.cut(connection, CUT_OFF)
            await asyncio.sleep(20 * TIMEOUT_SECONDS)
            assert not harness.worker.ready.is_set()
        await pass_time(harness, 15)
        assert harness.worker.ready.is_set()

    run_in_virtual_time(scenario)


async def pass_time(harness: WorkerHarness, seconds: int) -> None:
    """Advance both the workers' clock and the event loop's."""
    for _ in range(seconds):
        await harness.advance(1)
        await asyncio.sleep(1)


@pytest.mark.parametrize("stream", [JOURNAL, HEARTBEATS, ROSTER])
@pytest.mark.parametrize("fault", [FaultyBroker.stop_replica, FaultyBroker.lose_leader])
def test_unavailable_stream_does_not_interrupt_other_shards(
    fault: Callable[[FaultyBroker, str], None], stream: str
) -> None:
    async def scenario(harness: WorkerHarness) -> None:
        _, healthy = harness.worker.leases
        fault(harness.broker, stream)
        await pass_time(harness, 2 * TIMEOUT_SECONDS)
        assert healthy in harness.worker.leases
        assert harness.worker.ready.is_set() == (stream != JOURNAL)

        harness.broker.start_replicas()
        harness.broker.elect_leaders()
        await pass_time(harness, 10)
        assert harness.worker.ready.is_set()
        assert harness.worker.reads_heartbeats

    run_in_virtual_time(scenario, shards=2)


def test_worker_that_gives_up_names_its_stalled_shard() -> None:
    async def scenario(harness: WorkerHarness) -> None:
        harness.broker.lose_leader(JOURNAL)
        await harness.advance(2)
        assert harness.running is not None
        with pytest.raises(WorkerAbortedError, match="stalled"):
            await harness.running
        harness.mark_stopped()

    run_in_virtual_time(scenario)


def test_worker_that_has_never_worked_exits() -> None:
    async def scenario(harness: WorkerHarness) -> None:
        await harness.stop()
        harness.broker.stop()
        harness.restart()
        await expect_exit(harness)

    run_in_virtual_time(scenario)


@pytest.mark.parametrize("seconds", [0, 2])
def test_worker_that_has_never_worked_exits_if_each_connection_is_cut_after_the_login(
    seconds: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scenario(harness: WorkerHarness) -> None:
        await harness.stop()
        cut_after_each_login(harness.broker, seconds, monkeypatch)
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


def lose_connection(harness: WorkerHarness) -> None:
    harness.drop_worker_connection("lost")


def lose_lease(harness: WorkerHarness) -> None:
    (lease,) = harness.worker.leases
    lease._journal.lost.set_result((LeaseLossReason.FENCED, "lost"))  # noqa: SLF001


@pytest.mark.parametrize("iterations", range(16))
@pytest.mark.parametrize("fail", [lose_connection, lose_lease])
def test_worker_that_is_cancelled_during_a_failure_exits(
    fail: Callable[[WorkerHarness], None], iterations: int
) -> None:
    async def scenario(harness: WorkerHarness) -> None:
        assert harness.running is not None
        fail(harness)
        await yield_to_loop(iterations)
        harness.running.cancel()
        await pass_time(harness, 5)
        assert harness.running.cancelled()
        assert not harness.worker.ready.is_set()
        harness.mark_stopped()

    run_in_virtual_time(scenario)


@pytest.mark.parametrize("loses_output_connection", [False, True])
def test_standby_publishes_decisions_after_its_password_has_changed(
    loses_output_connection: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scenario(harness: WorkerHarness) -> None:
        broker = harness.broker
        others = set(broker.connections)
        stop_standby = harness.start_standby()
        await pass_time(harness, 2)
        if loses_output_connection:
            (output,) = [
                each for each in set(broker.connections) - others if not broker.channels[each]
            ]
            broker.cut(output, "its node has failed")
            await pass_time(harness, 2)

        monkeypatch.setattr(broker, "connect", Mock(side_effect=AuthenticationError("refused")))
        await harness.stop()
        await harness.start_turn(turn_seconds=1)
        await pass_time(harness, 10)
        assert [action for _, action, _, _ in harness.decisions()] == ["fold"]
        await stop_standby()

    run_in_virtual_time(scenario)
