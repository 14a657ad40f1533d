"""A power cut rolls the streams back, while the queues keep every acknowledgement."""

from collections import Counter
from collections.abc import Awaitable, Callable

import pytest
from structlog.testing import capture_logs

from actors.broker.memory import MemoryTransport
from actors.broker.slots import routing_key
from actors.broker.topology import AUDIT, ENGINE_EVENTS
from actors.broker.transport import Message
from actors.worker.options import Options
from statecharts.base.time import SECOND, from_rfc3339
from statecharts.policies.policy import Policies, Policy
from tests.support.audit import audit_records
from tests.support.clients import until
from tests.support.telemetry import counts
from tests.support.workers import (
    JOURNAL,
    START,
    TURN,
    WorkerHarness,
    encode_event,
    running_worker,
    settle,
)

ROLLED_BACK = "journal_rolled_back"


async def cut_power(harness: WorkerHarness, synced: dict[str, int]) -> None:
    """Replace the worker after a second, with the streams as they were at `synced`."""
    await harness.kill()
    harness.broker.roll_back(synced)
    await harness.advance(1)
    harness.start()
    await harness.worker.ready.wait()
    await settle()


def gaps(harness: WorkerHarness) -> Counter[str]:
    return counts(harness.worker.metrics.gaps)


async def test_no_turn_is_decided_twice_wherever_the_journal_ends() -> None:
    lost, total = 0, 1
    while lost <= total:
        async with running_worker() as harness:
            before = harness.broker.sync()[JOURNAL]
            for number in range(3):
                await harness.start_turn(f"u{number}", f"t{number}/1", turn_seconds=0.2)
                await harness.advance(0.1)
            await harness.advance(3.2)
            assert len(harness.decisions()) == 3
            synced = harness.broker.sync()
            total = synced[JOURNAL] - before
            await cut_power(harness, synced | {JOURNAL: synced[JOURNAL] - lost})
            await harness.advance(8)
            assert len(set(harness.decisions())) == 3
            assert gaps(harness) == ({ROLLED_BACK: 1} if lost else {})
        lost += 1


async def test_deadlines_of_one_tick_get_the_same_decisions_again() -> None:
    """A tick's later commits acknowledge nothing, so their loss cannot be noticed."""
    async with running_worker(Options(commit_batch_size=1)) as harness:
        for number in range(3):
            await harness.start_turn(
                f"u{number}", f"t{number}/1", turn_seconds=0.5, to_call=0, connected=False
            )
        await harness.advance(0.55)
        decided, synced = harness.decisions(), harness.broker.sync()
        assert len(decided) == 3
        await harness.kill()
        await harness.publish(
            "player.connected", {"player_id": "p1", "session_id": "s"}, subject="t2/1"
        )
        await cut_power(harness, synced | {JOURNAL: synced[JOURNAL] - 1})
        await harness.advance(8)
        assert Counter(harness.decisions())[decided[2]] == 2
        assert set(harness.decisions()) == set(decided)


async def extend(harness: WorkerHarness) -> None:
    await harness.publish("turn.extended", {"turn_id": "u1", "seconds": 60})


async def pause(harness: WorkerHarness) -> None:
    await harness.publish("table.paused", {}, subject="t1")


@pytest.mark.parametrize("lost_event", [extend, pause, WorkerHarness.disconnect_player])
async def test_open_turn_is_left_to_the_engine_with_its_allowance(
    lost_event: Callable[[WorkerHarness], Awaitable[None]],
) -> None:
    async with running_worker() as harness:
        await harness.start_turn(turn_seconds=2)
        synced = harness.broker.sync()
        await lost_event(harness)
        await harness.advance(1)
        await cut_power(harness, synced)
        # The dropped turn must stay dropped for a later owner, and for a repeated start.
        await harness.kill()
        harness.start()
        await settle()
        start = {**TURN, "turn_id": "u1", "turn_seconds": 2}
        await harness.publish("turn.started", start, seconds=0)
        await harness.advance(12)
        assert (harness.decisions(), harness.payloads("turn.uncovered")) == ([], [])
        assert not gaps(harness)


async def test_event_that_expires_during_a_handover_is_not_taken_for_a_rollback() -> None:
    async with running_worker(Options(commit_interval_seconds=0.01)) as harness:
        await harness.start_turn(turn_seconds=1)
        await harness.advance(0.1)
        backend = await MemoryTransport(harness.broker).connect()
        body = encode_event("turn.extended", "x", {"turn_id": "u1", "seconds": 1})
        await backend.publish(Message(ENGINE_EVENTS, routing_key("t1"), body, expires=0.5))
        await backend.close()
        await harness.advance(0.1)
        await harness.publish("hand.ended", {"hand_id": "h"}, subject="t2")  # Awaits a commit.
        await cut_power(harness, harness.broker.sync())
        await harness.advance(8)
        assert (gaps(harness), len(harness.decisions())) == ({}, 1)


@pytest.mark.parametrize("interval", [0, 0.01])
async def test_more_expiring_events_than_the_prefetch_are_not_taken_for_a_rollback(
    interval: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Options, "prefetch", 16)
    async with running_worker(Options(commit_interval_seconds=interval)) as harness:
        await harness.start_turn(turn_seconds=1)
        await harness.advance(0.1)
        backend = await MemoryTransport(harness.broker).connect()
        for number in range(50):
            body = encode_event("hand.ended", f"x{number}", {"hand_id": f"h{number}"}, subject="t2")
            await backend.publish(Message(ENGINE_EVENTS, routing_key("t2"), body, expires=60))
        await backend.close()
        await harness.advance(0.2)
        await cut_power(harness, harness.broker.sync())
        await harness.advance(8)
        assert (gaps(harness), len(harness.decisions())) == ({}, 1)


async def test_lost_resume_does_not_stop_the_table() -> None:
    async with running_worker() as harness:
        await pause(harness)
        synced = harness.broker.sync()
        await harness.publish("table.resumed", {}, subject="t1")
        await harness.advance(1)
        await cut_power(harness, synced)
        await harness.start_turn(turn_seconds=1)
        await harness.advance(8)
        assert len(harness.decisions()) == 1


async def test_repeated_pause_stops_the_table_again() -> None:
    """Recovery ends the pause, so its repetition must not be ignored as a duplicate."""
    async with running_worker() as harness:
        await pause(harness)
        synced = harness.broker.sync()
        await harness.advance(2)
        await cut_power(harness, synced)
        assert gaps(harness) == {ROLLED_BACK: 1}
        await harness.publish("table.paused", {}, subject="t1", seconds=0)
        await harness.start_turn(turn_seconds=1, to_call=0)
        await harness.advance(8)
        assert not harness.decisions()
        await harness.publish("table.resumed", {}, subject="t1")
        await harness.advance(8)
        assert len(harness.decisions()) == 1


async def test_lost_reset_of_protection_does_not_cost_it() -> None:
    policy = Policy.model_validate({"name": "a", "grace": [], "all_in_protection": {"uses": 1}})
    async with running_worker(policy_set=Policies({"a": policy}, "a")) as harness:
        await harness.start_turn("u1", turn_seconds=0.5, connected=False)
        await harness.advance(1)
        synced = harness.broker.sync()
        await harness.publish("protection.reset", {}, subject="t1")
        await harness.advance(1)
        await cut_power(harness, synced)
        await harness.advance(4)
        await harness.start_turn("u2", turn_seconds=0.5, connected=False)
        await harness.advance(1)
        first, second = dict.fromkeys(harness.decisions())
        assert first[1] == second[1] != "fold"


async def test_sequence_numbers_keep_increasing() -> None:
    async with running_worker(Options(all_changes=True)) as harness:
        await harness.start_turn("u1")
        synced = harness.broker.sync()
        for turn, subject in (("u2", "t1/1"), ("u3", "t2/1")):
            await harness.start_turn(turn, subject)
        await harness.advance(1)
        await cut_power(harness, synced)
        highest, harness.outputs = max(each["data"]["seq"] for each in harness.outputs), []
        for turn, subject in (("u4", "t1/1"), ("u5", "t2/1")):
            await harness.start_turn(turn, subject)
        assert [each["seq"] > highest for each in harness.payloads("seat.changed")] == [True] * 2


async def test_gap_is_logged_and_recorded_once() -> None:
    async with running_worker() as harness:
        await harness.advance(1)
        synced = harness.broker.sync()
        await harness.advance(2)
        with capture_logs() as log:
            await cut_power(harness, synced)
        [record] = audit_records(harness.broker.messages(AUDIT), "gap")
        period = [from_rfc3339(record["data"][name]) for name in ("since", "until")]
        assert period == [START + SECOND, START + 4 * SECOND]
        [line] = (line for line in log if line["event"] == "shard_data_lost")
        assert record["data"].items() <= line.items()


async def test_power_cut_just_after_installation_needs_no_operator() -> None:
    async with running_worker(shards=3) as harness:
        await harness.advance(1)
        harness.options = Options(shards=8)
        await cut_power(harness, dict.fromkeys(harness.broker.sync(), 0))
        assert (len(harness.worker.supervisors), gaps(harness)) == (3, {ROLLED_BACK: 3})
        await harness.start_turn(turn_seconds=1)
        await harness.advance(8)
        assert len(harness.decisions()) == 1


async def test_deleted_journal_is_a_rollback_to_its_start() -> None:
    async with running_worker() as harness:
        await harness.advance(1)
        harness.broker.delete(JOURNAL)
        await until(lambda: gaps(harness) and harness.worker.ready.is_set())
        assert gaps(harness) == {ROLLED_BACK: 1}
