"""Which turns reach the audit stream, and the format of its messages."""

import random
from compression import zstd
from unittest.mock import patch

import pytest

from actors.broker.topology import AUDIT, MAX_MESSAGE_BYTES
from actors.policy import parse
from actors.timeline.audit_messages import MAX_BYTES, decode, encode
from actors.timeline.timeline import MAX_ENTRIES
from actors.worker.journal import Record
from actors.worker.options import Options
from statecharts.policies.policy import Policies, Policy
from tests.support.audit import audit_records
from tests.support.recorded import RecordedShard
from tests.support.timelines import (
    DECISION_APPLIED,
    DISCARD,
    FOLDED,
    POLICIES,
    SESSION,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
)
from tests.support.workers import running_worker

PLAYED = {**DECISION_APPLIED, "by": "player"}
STARTED, ACTED = TimedEvent("turn.started", 0, TURN, id="s"), TimedEvent("turn.acted", 9, PLAYED)
LOST = TimedEvent("player.disconnected", 2, SESSION)
UNEVENTFUL = {
    "played": [FOLDED[0], STARTED, ACTED],
    "duplicate": [STARTED, STARTED, ACTED],
    "discard": [TimedEvent("turn.started", 0, DISCARD), ACTED],
    "unused time bank": [TimedEvent("turn.started", 0, {**TURN, "time_bank_seconds": 30}), ACTED],
}
EVENTFUL = {
    "time bank": [TimedEvent("turn.started", -15, {**TURN, "time_bank_seconds": 30}), ACTED],
    "decided": FOLDED,
    "returned": [STARTED, LOST, TimedEvent("player.connected", 3, SESSION), ACTED],
    "earlier disconnect": [LOST, TimedEvent("turn.started", 3, TURN), ACTED],
    "absent": [TimedEvent("turn.started", 0, {**TURN, "connected": False}), ACTED],
    "acted late": [STARTED, TimedEvent("turn.acted", 20.1, PLAYED)],
    "engine acted": [STARTED, TimedEvent("turn.acted", 9, {**PLAYED, "by": "engine"})],
    "refusal": [
        STARTED,
        TimedEvent("turn.started", 1, {**TURN, "turn_id": "x", "policy": "x"}),
        ACTED,
    ],
    "truncated": [*[STARTED] * MAX_ENTRIES, ACTED],
}


def selective_driver() -> ShardDriver:
    return ShardDriver(RecordedShard(POLICIES, all_turns=False))


@pytest.mark.parametrize("case", [*UNEVENTFUL, *EVENTFUL])
def test_only_eventful_turns_are_recorded_in_full_across_failovers(case: str) -> None:
    driver, events = selective_driver(), (UNEVENTFUL | EVENTFUL)[case]
    for event in events:
        driver.fail_over().send(event)
    everything = play(*events).records
    assert everything
    assert driver.finish().records == (everything if case in EVENTFUL else [])


@pytest.mark.parametrize(("start", "end", "records"), [(-9, -1, 0), (1, 5, 1), (1, 30, 1)])
def test_outage_during_a_turn_makes_it_eventful(start: int, end: int, records: int) -> None:
    driver = selective_driver().send(STARTED)
    assert len(driver.outage(start, end, detected=5).send(ACTED).records) == records


def test_turn_with_a_lost_timeline_is_recorded() -> None:
    driver = selective_driver().send(STARTED, LOST)
    driver.shard.fail_over(Record(driver.shard.snapshot()))
    assert driver.send(ACTED).records


@pytest.mark.parametrize("all_turns", [False, True])
async def test_setting_records_all_turns(*, all_turns: bool) -> None:
    async with running_worker(Options(audit_all_turns=all_turns)) as harness:
        await harness.start_turn()
        await harness.publish("turn.acted", {**PLAYED, "hand_id": "h1", "turn_id": "u1"})
        await harness.advance(1)
        assert len(harness.broker.messages(AUDIT)) == all_turns


@pytest.mark.parametrize("failover", [False, True])
async def test_decision_and_replaced_policy_are_audited_without_a_timeline(
    *, failover: bool
) -> None:
    night = parse("name: night\ngrace: [{seconds: 9}]\n", "night.yaml")
    async with running_worker() as harness:
        harness.worker.set_policies(Policies({"night": night}, "night"))
        await harness.start_turn(to_call=0, turn_seconds=1)
        harness.worker.set_policies(POLICIES)
        if failover:
            await harness.kill()
            harness.start()
        with patch("actors.timeline.entries._effect_entries", side_effect=RuntimeError):
            await harness.advance(15)
        audit = harness.broker.messages(AUDIT)
        last = [message for message in audit if audit_records([message], "decision")]
        [decision], [policy] = audit_records(last, "decision"), audit_records(last, "policy")
        assert decision in harness.outputs
        assert parse(policy["data"]["text"], "text").digest == night.digest


@pytest.mark.parametrize("policy", POLICIES.by_name.values(), ids=POLICIES.by_name)
def test_every_part_of_a_large_commit_has_the_policy(policy: Policy) -> None:
    record = {"data": {"policy": {"digest": policy.digest}, "padding": "x" * (MAX_BYTES // 2)}}
    first, second = (decode(part.body) for part in encode([record] * 2, POLICIES.by_digest))
    assert first == second == [first[0], record]
    assert parse(first[0]["data"]["text"], "text").model_dump() == policy.model_dump()


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        (b"[1, 2]", "frame"),
        (zstd.compress(b"[]")[:-1], "frame"),
        (zstd.compress(b"[]") * 2, "frame"),
        (zstd.compress(b"[]" + b" " * MAX_BYTES), "expand"),
        (zstd.compress(b"[]", options={zstd.CompressionParameter.content_size_flag: 0}), "expand"),
        (zstd.compress(b"{}"), "array"),
    ],
    ids=["plain", "truncated", "trailing", "too-large", "unknown-size", "object"],
)
def test_unreadable_message_raises_with_the_reason(body: bytes, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        decode(body)


def test_incompressible_timelines_fit_the_broker_limit() -> None:
    entries = ["start", random.Random(0).randbytes(MAX_MESSAGE_BYTES).hex(), "decision"]
    messages = encode([{"data": {"entries": entries, "omitted_entries": 0}}] * 2, {})
    shortened = {"data": {"entries": ["start", "decision"], "omitted_entries": 1}}
    assert [decode(message.body) for message in messages] == [[shortened]] * 2
