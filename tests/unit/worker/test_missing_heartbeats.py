"""A gateway that reports sessions without heartbeats appears in the log, a metric and `doctor`."""

from collections.abc import AsyncIterator

import pytest
from structlog.testing import capture_logs

from actors.admin.findings import CheckContext, Level
from actors.admin.integration import check_integration
from actors.broker.memory import MemoryTransport
from actors.broker.slots import BROADCAST_KEY
from statecharts.base.time import SECOND
from tests.support.telemetry import samples, scrape
from tests.support.workers import WorkerHarness, running_worker, settle

GATEWAY = "/gateways/a"
SOURCE = {"source": GATEWAY}


@pytest.fixture
async def harness() -> AsyncIterator[WorkerHarness]:
    async with running_worker() as harness:
        yield harness


async def report(harness: WorkerHarness, name: str, session_id: str = "s1") -> None:
    data = {"player_id": "p1", "session_id": session_id}
    await harness.publish(f"player.{name}", data, attributes=SOURCE)


async def heartbeat(harness: WorkerHarness, ttl_seconds: float) -> None:
    data = {"ttl_seconds": ttl_seconds}
    await harness.publish(
        "gateway.heartbeat", data, subject="", key=BROADCAST_KEY, attributes=SOURCE
    )


async def reset(harness: WorkerHarness) -> None:
    await harness.publish("gateway.reset", {"gateway": GATEWAY}, subject="", key=BROADCAST_KEY)


async def wait(harness: WorkerHarness, seconds: int) -> None:
    """Advance the clock in steps of one tick."""
    for _ in range(seconds):
        harness.clock.advance(SECOND)
        await settle()


async def is_reported(harness: WorkerHarness) -> bool:
    """Return whether `doctor` and the metric name the gateway. They must agree."""
    context = CheckContext(harness.options, harness.policies, harness.clock)
    findings = await check_integration(await MemoryTransport(harness.broker).connect(), context)
    errors = [each for each in findings if each.level is Level.ERROR and GATEWAY in each.message]
    series = "seatwarden_sessions_without_heartbeats", (("gateway", GATEWAY),)
    exported = {(name, tuple(labels)) for name, labels in samples(await scrape(harness.worker))}
    assert (series in exported) == bool(errors)
    return bool(errors)


@pytest.mark.parametrize("event", ["connected", "disconnected"])
@pytest.mark.parametrize("has_expired", [False, True])
async def test_gateway_is_reported_until_it_sends_a_heartbeat(
    harness: WorkerHarness, event: str, has_expired: bool
) -> None:
    if has_expired:
        await heartbeat(harness, 1)
        await wait(harness, 3)
    with capture_logs() as log:
        await report(harness, event)
        await wait(harness, 29)
        assert not await is_reported(harness)
        await wait(harness, 12)
        assert await is_reported(harness)
    [line] = (line for line in log if line["event"] == "gateway_without_heartbeats")
    assert (line["log_level"], line["gateway"]) == ("error", GATEWAY)
    await heartbeat(harness, 60)
    await wait(harness, 6)
    assert not await is_reported(harness)


async def test_report_outlasts_a_handover_and_ends_with_a_reset(harness: WorkerHarness) -> None:
    await report(harness, "connected")
    await wait(harness, 300)
    await harness.kill()
    harness.start()
    await wait(harness, 2)
    assert await is_reported(harness)
    await reset(harness)
    await wait(harness, 6)
    assert not await is_reported(harness)


@pytest.mark.parametrize("stops_cleanly", [False, True])
async def test_gateway_that_has_ended_is_not_reported(
    harness: WorkerHarness, stops_cleanly: bool
) -> None:
    await heartbeat(harness, 2.5)
    await wait(harness, 1)
    await report(harness, "connected")
    await report(harness, "disconnected", "s0")
    if stops_cleanly:
        await reset(harness)
    with capture_logs() as log:
        await wait(harness, 345)
    assert not [line for line in log if line["log_level"] == "error"]
    assert not await is_reported(harness)


@pytest.mark.parametrize("stops_cleanly", [False, True])
async def test_gateway_that_ended_while_no_worker_read_its_heartbeats_is_not_reported(
    harness: WorkerHarness, stops_cleanly: bool
) -> None:
    await heartbeat(harness, 2.5)
    await wait(harness, 1)
    await harness.kill()
    await wait(harness, 10)
    await report(harness, "connected")
    await report(harness, "disconnected", "s0")
    await wait(harness, 1)
    if stops_cleanly:
        await reset(harness)
    harness.start()
    await wait(harness, 45)
    assert not await is_reported(harness)


@pytest.mark.parametrize("was_known", [False, True])
async def test_gateway_whose_reset_overtook_its_heartbeats_is_not_reported(
    harness: WorkerHarness, was_known: bool
) -> None:
    if was_known:
        await heartbeat(harness, 2.5)
    await wait(harness, 5)
    await report(harness, "connected")
    await wait(harness, 1)
    await report(harness, "disconnected")
    await reset(harness)
    await wait(harness, 45)
    assert not await is_reported(harness)


@pytest.mark.parametrize("event", ["connected", "disconnected"])
async def test_heartbeats_are_not_due_in_an_outage(harness: WorkerHarness, event: str) -> None:
    await harness.start_turn(subject="t2/1", turn_seconds=300)
    await wait(harness, 2)
    await harness.kill()
    await wait(harness, 1)
    await report(harness, event)
    await wait(harness, 60)
    harness.start()
    await wait(harness, 3)
    assert not await is_reported(harness)
    await wait(harness, 45)
    # Only a reset can end an open session of a gateway that the workers never knew.
    assert await is_reported(harness) == (event == "connected")
