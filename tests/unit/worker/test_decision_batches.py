"""An engine that asks for batches gets each commit's decisions in one message."""

import json
from collections.abc import AsyncIterator

import pytest

from actors.broker.topology import AUDIT, DECISIONS
from actors.broker.transport import Binding, Message, Queue, Topology
from actors.worker.outputs import merge_batches
from statecharts.messages import batches
from statecharts.messages.payloads import Role
from tests.support.audit import audit_records
from tests.support.publishers import backend_topology
from tests.support.schemas import strict_validator
from tests.support.telemetry import counts
from tests.support.workers import TURN, WorkerHarness, running_worker


@pytest.fixture
async def harness() -> AsyncIterator[WorkerHarness]:
    async with running_worker() as running:
        for engine in "ab":
            await running.declare(backend_topology(Role.ENGINE, engine))
        binding = Binding("reader", DECISIONS, "decision.made.#")
        await running.declare(Topology(queues=(Queue("reader"),), bindings=(binding,)))
        yield running


async def start(harness: WorkerHarness, engine: str, turn: str, **fields: object) -> None:
    """Start a turn at its own table, which by default is decided in a batch after 1 s."""
    data = {**TURN, "turn_id": turn, "turn_seconds": 1, "to_call": 0, "connected": False}
    data |= {"batch_decision": True, **fields}
    await harness.publish("turn.started", data, subject=f"{turn}/1", attributes={"source": engine})


def shapes(harness: WorkerHarness, queue: str) -> list[str | list[str]]:
    """Return the turn ids of the decisions in a queue, nested like their messages."""
    result: list[str | list[str]] = []
    for message in harness.broker.messages(queue):
        if message.routing_key.startswith("decision.made."):
            is_batch = batches.is_batch(message.body)
            assert is_batch == (message.content_type == batches.CONTENT_TYPE)
            ids = [event["data"]["turn_id"] for event in batches.load_all(message.body)]
            result.append(ids if is_batch else ids[0])
    return result


async def test_shape_depends_on_the_request_and_not_on_the_load(harness: WorkerHarness) -> None:
    for engine, turn in (("a", "u1"), ("b", "u2"), ("a", "u3")):
        await start(harness, engine, turn)
    for turn in ("u4", "u5"):
        await start(harness, "b", turn, batch_decision=None)
    await start(harness, "a", "u6", turn_seconds=1.2)
    await harness.advance(1.1)
    assert shapes(harness, "engine.a") == [["u1", "u3"]]
    await harness.advance(0.2)
    assert shapes(harness, "engine.a") == [["u1", "u3"], ["u6"]]
    assert shapes(harness, "engine.b") == [["u2"], "u4", "u5"]
    assert shapes(harness, "reader") == [["u1", "u3"], ["u2"], "u4", "u5", ["u6"]]
    decisions = [event for event in harness.outputs if "decision.made" in event["type"]]
    assert all(map(strict_validator("decision.made").is_valid, decisions))
    audited = audit_records(harness.broker.messages(AUDIT), "decision.made")
    assert sorted(map(json.dumps, audited)) == sorted(map(json.dumps, decisions))
    lateness = "seatwarden_decision_lateness_seconds_count", {"until": "confirmed"}
    assert harness.worker.metrics.registry.get_sample_value(*lateness) == 6


async def test_next_owner_republishes_the_same_batch(harness: WorkerHarness) -> None:
    for turn in ("u1", "u2"):
        await start(harness, "a", turn)
    await start(harness, "a", "u3", turn_seconds=5)
    await harness.advance(1.05)
    await harness.kill()  # The confirm is not in the journal yet.
    harness.start()
    await harness.advance(15)
    assert shapes(harness, "reader") == [["u1", "u2"], ["u1", "u2"], ["u3"]]
    first, copy, _ = harness.broker.messages("reader")
    assert first == copy


async def test_each_unroutable_decision_is_counted() -> None:
    async with running_worker() as harness:
        harness.broker.remove("backend")
        for turn in ("u1", "u2"):
            await start(harness, "a", turn)
        await harness.advance(2)
        assert counts(harness.worker.metrics.unroutable).total() == 2


@pytest.mark.parametrize(("size", "lengths"), [(1, [256, 44]), (2600, [100, 100, 100])])
def test_batches_stay_within_the_limits(size: int, lengths: list[int]) -> None:
    events = [[number, "x" * size] for number in range(300)]
    merged = merge_batches(
        Message(DECISIONS, "key", json.dumps([event]).encode(), batches.CONTENT_TYPE)
        for event in events
    )
    assert [len(batches.split(message.body)) for message in merged] == lengths
    assert [event for message in merged for event in json.loads(message.body)] == events
