"""Outages, handovers and wrong clocks cost a player no time, and a backlog stops no clock.

Times are in seconds of real time after `START`, whatever the worker's clock shows.
"""

import asyncio
from typing import Any

import pytest

from actors.broker.memory import MemoryConsumer
from actors.policy import scenarios
from actors.shard.shard import Shard
from statecharts.base.time import SECOND, from_rfc3339, from_seconds
from statecharts.messages.outputs import DecisionMade
from tests.support.workers import START, TURN, WorkerHarness, running_worker, settle

ACTED = {"hand_id": "h1", "turn_id": "u1", "action": "call", "by": "player"}
SESSION = {"player_id": "p1", "session_id": "s1"}
TIMEOUT = 23
"""A connected player's turn time and buffer."""


async def decided_at(harness: WorkerHarness) -> float:
    """Advance until a decision is published, and return the time."""
    while not harness.decisions():
        assert harness.clock.now() < START + 200 * SECOND, "the turn was never decided"
        await harness.advance(0.05)
    return (harness.clock.now() - START) / SECOND


def postponements(harness: WorkerHarness) -> list[dict[str, Any]]:
    return [item for item in harness.payloads("seat.changed") if item["trigger"] == "outage"]


async def test_outage_stops_the_clock_and_adds_recovery_time() -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.advance(15.5)  # The last tick is at 15 s.
        await harness.kill()
        await harness.advance(9.5)
        harness.start()
        await settle()
        await decided_at(harness)
        assert harness.decisions() == [("u1", "fold", "turn-timeout", TIMEOUT + 10 + 3)]
        [change] = postponements(harness)
        assert change["act_by"] == harness.payloads("decision.made")[0]["deadline"]


async def test_turn_started_during_recovery_publishes_its_deadline() -> None:
    async with running_worker() as harness:
        await harness.advance(1)
        await harness.kill()
        await harness.advance(10)
        harness.start()
        await settle()
        await harness.start_turn()
        [change] = harness.payloads("seat.changed")
        assert from_rfc3339(change["until"]) == START + (11 + 3 + 20) * SECOND


@pytest.mark.parametrize(("offset", "most"), [(-10, 3), (-1, 0), (1, 0), (3600, 0)])
async def test_handover_from_a_wrong_clock_takes_no_time(offset: int, most: int) -> None:
    async with running_worker() as harness:
        harness.worker_clock.step(offset * SECOND)
        await harness.advance(1)
        await harness.publish("turn.started", {**TURN, "turn_id": "u1"}, seconds=1 + offset)
        await harness.advance(15)
        await harness.kill()
        harness.worker_clock.offset = 0
        harness.start()
        # A slow clock looks like a long handover, which has recovery time.
        assert 0 <= await decided_at(harness) - (1 + TIMEOUT) <= most + 1.1


@pytest.mark.parametrize(("offset", "lost"), [(-10, 0), (-3600, 0), (300, 2)])
async def test_turn_started_under_a_wrong_clock_loses_at_most_2_seconds(
    offset: int, lost: int
) -> None:
    async with running_worker() as harness:
        harness.worker_clock.step(offset * SECOND)
        await harness.advance(3)
        await harness.start_turn()
        await harness.advance(5)
        await harness.kill()
        harness.worker_clock.offset = 0
        harness.start()
        assert 0 <= await decided_at(harness) - (3 + TIMEOUT - lost) <= 4.1


@pytest.mark.parametrize("size", [-3600, -10, -0.2, 0.2, 10, 3600])
@pytest.mark.parametrize("at", [5.5, 21.5, 30.5], ids=["acting", "buffer", "grace"])
async def test_clock_step_changes_no_deadline(at: float, size: float) -> None:
    async with running_worker() as harness:
        await harness.start_turn(connected=False)
        await harness.advance(at)
        harness.worker_clock.step(from_seconds(size))
        assert await decided_at(harness) == pytest.approx(38.05)


async def test_small_clock_step_earns_a_connected_player_no_grace_period() -> None:
    async with running_worker() as harness:
        await harness.publish("player.connected", SESSION)
        await harness.start_turn()
        await harness.advance(10.5)
        harness.worker_clock.step(from_seconds(0.2))
        assert await decided_at(harness) == pytest.approx(TIMEOUT + 0.05)
        assert harness.worker.counts["outages"] == 0


async def test_broker_alarm_charges_only_the_time_bank_used() -> None:
    async with running_worker() as harness:
        await harness.start_turn(time_bank_seconds=60)
        await harness.advance(24.5)  # The last tick is 4 s into the time bank.
        harness.broker.block()
        await harness.advance(30)
        harness.broker.unblock()
        await settle()
        await harness.advance(3 + 2)  # The recovery time, and two more seconds of the time bank.
        await harness.publish("turn.acted", ACTED)
        assert harness.payloads("seat.changed")[-1]["time_bank_used_ms"] == pytest.approx(
            6000, abs=50
        )
        assert harness.worker.counts["outages"] == 1


@pytest.mark.parametrize("stalls_at", [16, 17, 18, 19, 20])
async def test_stalled_gateway_link_does_not_fold_a_player_with_a_time_bank(stalls_at: int) -> None:
    async with running_worker() as harness:
        await harness.publish("player.connected", SESSION)
        await harness.start_turn(time_bank_seconds=60, contributed=0)
        delayed = []
        for second in range(45):
            delayed.append(second)
            while delayed and not stalls_at <= second < stalls_at + 3:
                data = {"ttl_seconds": 2.5}
                await harness.publish("gateway.heartbeat", data, key="all", seconds=delayed.pop(0))
            await harness.advance(1)
        await harness.publish("turn.acted", ACTED)
        assert harness.worker.counts["gateway_expiries"] == 1
        assert harness.decisions() == []
        last = harness.payloads("seat.changed")[-1]
        assert (last["from"], last["to"]) == ("time_bank", "idle")


async def test_long_wait_for_a_confirm_is_an_outage() -> None:
    async with running_worker() as harness:
        await harness.start_turn()
        await harness.advance(1.5)
        harness.broker.hold_confirms()
        await harness.advance(9.5)
        harness.broker.release_confirms()
        await settle()
        await decided_at(harness)
        assert harness.decisions() == [("u1", "fold", "turn-timeout", TIMEOUT + 10 + 3)]


async def test_backlog_stops_no_clock_and_queue_order_decides(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    acknowledge, caught_up = MemoryConsumer.acknowledge, asyncio.Event()

    async def acknowledge_slowly(consumer: MemoryConsumer, tag: int, **options: bool) -> None:
        await caught_up.wait()
        await acknowledge(consumer, tag, **options)

    async with running_worker() as harness:
        for number in (1, 2):
            await harness.start_turn(f"u{number}", f"t{number}/1")
        await harness.advance(15)
        monkeypatch.setattr(MemoryConsumer, "acknowledge", acknowledge_slowly)
        await harness.advance(7.5)
        await harness.publish("turn.acted", ACTED)
        await harness.advance(2)
        await harness.publish("turn.acted", {**ACTED, "turn_id": "u2"}, subject="t2/1", seconds=19)
        await harness.advance(10)
        assert harness.outputs == []
        caught_up.set()
        await harness.advance(0.1)
        assert harness.decisions() == [("u2", "fold", "turn-timeout", TIMEOUT)]
        assert postponements(harness) == []


@pytest.mark.parametrize("delay", [0, 1.5, 10, 30])
async def test_worker_agrees_with_policy_test_about_a_delayed_start(delay: float) -> None:
    data = {**TURN, "turn_id": "u1", "connected": False}
    events = [[0, "turn.started", {**data, "arrives": delay}]]
    scenario = scenarios.Scenario.model_validate(
        {"name": "delayed", "events": events, "decisions": []}
    )
    async with running_worker() as harness:
        [expected] = [
            (output.at - scenarios.START) / SECOND
            for result in scenarios.run_events(scenario, Shard(harness.policies))
            for output in result.outputs
            if isinstance(output, DecisionMade)
        ]
        await harness.advance(delay)
        await harness.publish("turn.started", data, seconds=0)
        await decided_at(harness)
        assert harness.decisions() == [("u1", "fold", "grace-expired", expected)]
        assert expected == max(0, delay - 2) + 38


@pytest.mark.parametrize("size", [-10, -3600])
async def test_events_after_a_backward_step_are_not_outdated(size: int) -> None:
    async with running_worker() as harness:
        await harness.publish("player.connected", SESSION)
        await harness.start_turn("u0")
        await harness.advance(1)
        harness.worker_clock.step(size * SECOND)
        for name in ("player.disconnected", "player.connected"):
            await harness.advance(1)
            await harness.publish(name, SESSION)
        await harness.start_turn()
        assert harness.payloads("event.refused") == []
        await decided_at(harness)
        assert [payload["connected"] for payload in harness.payloads("decision.made")] == [True]
