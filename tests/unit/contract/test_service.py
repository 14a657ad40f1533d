"""Run the documented examples through a worker on the in-memory broker."""

import json
from typing import Any

from actors import policy as policies
from actors.broker.slots import routing_key
from actors.contract import asyncapi, examples
from actors.contract.messages import OUTPUTS
from actors.policy import simulate
from actors.shard.shard import Shard
from actors.worker.options import Options
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from statecharts.messages.payloads import full_type
from tests.support.schemas import strict_validator
from tests.support.workers import START, WorkerHarness, exchange_for, running_worker

FIRST_EVENT_TIME = from_rfc3339(examples.EVENTS[0]["time"])
NAMES = {full_type(name): name for name in OUTPUTS}


def shift_time(event: dict[str, Any]) -> dict[str, Any]:
    """Shift an example's time so that the sequence begins at the test clock's start."""
    offset = from_rfc3339(event["time"]) - FIRST_EVENT_TIME
    return {**event, "time": to_rfc3339(START + offset)}


EVENTS = [shift_time(event) for event in examples.EVENTS]


def assert_valid(outputs: list[dict[str, Any]]) -> None:
    for event in outputs:
        errors = [
            error.message for error in strict_validator(NAMES[event["type"]]).iter_errors(event)
        ]
        assert errors == [], event


def without_lateness(event: dict[str, Any]) -> dict[str, Any]:
    data = {name: item for name, item in event["data"].items() if name != "late_ms"}
    return {**event, "data": data}


async def publish_examples(harness: WorkerHarness) -> None:
    for event in EVENTS:
        wait = from_rfc3339(event["time"]) - harness.clock.now()
        await harness.advance(wait / SECOND)
        key = routing_key(event.get("subject", "").partition("/")[0])
        await harness.publish_raw(json.dumps(event).encode(), key, exchange_for(event["type"]))
    await harness.advance(1)


async def test_worker_and_simulator_produce_the_same_outputs() -> None:
    async with running_worker(Options(all_changes=True)) as harness:
        await publish_examples(harness)
        assert harness.dead_letters() == []
        assert_valid(harness.outputs)
        lines = [json.dumps(event).encode() for event in EVENTS]
        simulated = [
            item.cloudevent()
            for item in simulate.run_outputs(lines, Shard(policies.load_bundled()))
        ]
        assert [*map(without_lateness, harness.outputs)] == [*map(without_lateness, simulated)]
        assert {NAMES[item["type"]] for item in harness.outputs} == {
            "decision.made", "seat.changed", "turn.uncovered",
        }  # fmt: skip


async def test_batch_and_dead_letter_examples() -> None:
    async with running_worker() as harness:
        offset = from_rfc3339(examples.BATCH[-1]["time"]) - FIRST_EVENT_TIME
        await harness.advance(offset / SECOND)
        await harness.publish_raw(
            json.dumps([*map(shift_time, examples.BATCH)]).encode(), routing_key("t1")
        )
        assert harness.outputs == []  # Routine state changes are not published.
        letter = asyncapi.document()["components"]["messages"]["deadLetter"]["examples"][0]
        await harness.publish_raw(json.dumps(letter["payload"]).encode(), routing_key("t1"))
        [notice] = harness.outputs
        assert_valid(harness.outputs)
        [example, _] = examples.OUTPUT_EXAMPLES["event.refused"]
        assert {**notice["data"], "refused_user": "engine"} == example.data()  # no user here
        [dead_letter] = harness.dead_letters()
        assert strict_validator("dead-letter").is_valid(dict(dead_letter.headers))
        await harness.advance(54)  # The 20 s turn, a 30 s time bank and the buffer.
        [decision] = harness.payloads("decision.made")
        assert decision["turn_id"] == "h77-13"
        assert_valid(harness.outputs)
