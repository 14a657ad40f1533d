"""Commit batching.

A tick is a timer message that a worker sends through a shard's queue.
"""

from typing import Any

import pytest

from actors.shard.shard import Shard
from actors.worker.lease import MAX_BATCH_TIME
from actors.worker.options import Options
from statecharts.base.time import SECOND, from_seconds
from tests.support.telemetry import counts
from tests.support.workers import QUEUE, running_worker


@pytest.mark.parametrize(("batch_size", "prefetch"), [(3, 1000), (256, 4)])
async def test_full_batch_skips_the_commit_interval(
    batch_size: int, prefetch: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Options, "prefetch", prefetch)
    options = Options(commit_interval_seconds=0.5, commit_batch_size=batch_size)
    async with running_worker(options) as harness:
        for number in range(3):
            await harness.start_turn(f"u{number}", f"t{number}/1")
        assert counts(harness.worker.metrics.events)["turn.started", "applied"] == 3


async def test_commit_interval_delays_events_but_not_deadlines() -> None:
    async with running_worker(Options(commit_interval_seconds=0.5, all_changes=True)) as harness:
        await harness.advance(1.7)
        events = harness.worker.metrics.events
        await harness.start_turn("u0")
        for seat in range(1, 4):
            await harness.start_turn(f"u{seat}", f"t{seat + 1}/1", turn_seconds=20 + seat / 10)
        assert counts(events)["turn.started", "applied"] == 1
        await harness.advance(0.5)
        assert counts(events)["turn.started", "applied"] == 4
        await harness.advance(26)
        late = {
            payload["turn_id"]: payload["late_ms"] for payload in harness.payloads("decision.made")
        }
        assert late.keys() == {"u0", "u1", "u2", "u3"}
        assert max(late.values()) <= 100  # Ticks do not wait for the commit interval.


@pytest.mark.parametrize("cause", ["tick", "output", "handover"])
async def test_events_without_outputs_share_the_next_commit(cause: str) -> None:
    async with running_worker(Options(commit_interval_seconds=0.1)) as harness:
        await harness.advance(1.2)
        events = harness.worker.metrics.events
        for number in range(3):
            await harness.start_turn(f"u{number}", f"t{number}/1")
            await harness.advance(0.15)
        assert counts(events)["turn.started", "applied"] == 0
        if cause == "tick":
            await harness.advance(0.5)
        elif cause == "output":
            await harness.publish_raw(b"{", "55")
        else:
            await harness.stop()
            assert harness.broker.depth(QUEUE) == 1
        assert counts(events)["turn.started", "applied"] == 3


async def test_commit_interval_does_not_make_an_action_late() -> None:
    async with running_worker(Options(commit_interval_seconds=0.15)) as harness:
        await harness.advance(1.7)
        clock, interval = harness.clock, from_seconds(0.15)
        boundary = (clock.now() // interval + 20) * interval
        turn_end = boundary - from_seconds(0.02)
        await harness.start_turn("u0", turn_seconds=(turn_end - clock.now()) / SECOND)
        await harness.advance((turn_end - clock.now()) / SECOND - 0.05)
        await harness.start_turn("u1", "t2/1")  # Starts a batch, so the next event must wait.
        await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "u0"})
        assert counts(harness.worker.metrics.events)["turn.acted", "applied"] == 0
        await harness.advance(5)
        assert counts(harness.worker.metrics.events)["turn.acted", "applied"] == 1
        assert harness.payloads("seat.changed") == []  # The turn did not time out.


@pytest.mark.parametrize(("step_time", "batches"), [(0, 1), (MAX_BATCH_TIME // 4, 3)])
async def test_slow_machine_commits_smaller_batches(
    step_time: int, batches: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_worker() as harness:
        apply = Shard.apply

        def apply_slowly(*arguments: Any) -> object:
            harness.clock.advance(step_time)
            return apply(*arguments)

        await harness.kill()
        for number in range(40):
            await harness.start_turn(f"u{number}", f"t{number}/1")
        monkeypatch.setattr(Shard, "apply", apply_slowly)
        sizes: list[float] = []
        monkeypatch.setattr(harness.worker.metrics.commit_batch_size, "observe", sizes.append)
        harness.start()
        await harness.worker.ready.wait()
        assert len([size for size in sizes if size > 2]) == batches
