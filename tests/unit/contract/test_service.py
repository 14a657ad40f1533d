"""The examples go through a whole worker on the embedded broker, each at its time and address."""

from __future__ import annotations

import json
from typing import Any

from actors import policy as policies
from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.contract import asyncapi, examples
from actors.contract.messages import OUTPUTS
from actors.policy import simulate
from actors.shard.shard import Shard
from actors.worker.options import Options
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from statecharts.messages.payloads import full_type
from tests.support.schemas import strict_validator
from tests.support.workers import START, WorkerHarness, running_worker

BEGINS = from_rfc3339(examples.EVENTS[0]["time"])
NAMES = {full_type(name): name for name in OUTPUTS}


def moved(event: dict[str, Any]) -> dict[str, Any]:
    """Return an event of the story at a time that the house's clock has."""
    later = from_rfc3339(event["time"]) - BEGINS
    return {**event, "time": to_rfc3339(START + later)}


STORY = [moved(event) for event in examples.EVENTS]


def key_of(event: dict[str, Any]) -> str:
    return routing_key(event["subject"].partition("/")[0]) if "subject" in event else BROADCAST_KEY


def check(told: list[dict[str, Any]]) -> None:
    for event in told:
        faults = [
            error.message for error in strict_validator(NAMES[event["type"]]).iter_errors(event)
        ]
        assert faults == [], event


def without_lateness(event: dict[str, Any]) -> dict[str, Any]:
    data = {name: one for name, one in event["data"].items() if name != "late_ms"}
    return {**event, "data": data}


async def play(house: WorkerHarness) -> None:
    for event in STORY:
        wait = from_rfc3339(event["time"]) - house.clock.now()
        await house.advance(wait / SECOND)
        await house.publish_raw(json.dumps(event).encode(), key_of(event))
    await house.advance(1)


async def test_the_story_is_answered_as_the_simulator_answers_it() -> None:
    async with running_worker(Options(all_changes=True)) as house:
        await play(house)
        assert house.dead_letters() == []
        check(house.outputs)
        lines = [json.dumps(event).encode() for event in STORY]
        simulated = [
            one.cloudevent() for one in simulate.run_outputs(lines, Shard(policies.load_bundled()))
        ]
        assert [*map(without_lateness, house.outputs)] == [*map(without_lateness, simulated)]
        assert {NAMES[one["type"]] for one in house.outputs} == {
            "decision.made", "seat.changed", "turn.uncovered",
        }  # fmt: skip


async def test_the_examples_of_a_batch_and_of_a_refused_message_go_through() -> None:
    async with running_worker() as house:
        later = from_rfc3339(examples.BATCH[-1]["time"]) - BEGINS
        await house.advance(later / SECOND)
        await house.publish_raw(
            json.dumps([*map(moved, examples.BATCH)]).encode(), key_of(STORY[0])
        )
        assert house.outputs == []  # an action of a turn that nobody knows, and a turn that begins
        letter = asyncapi.document()["components"]["messages"]["deadLetter"]["examples"][0]
        await house.publish_raw(json.dumps(letter["payload"]).encode(), key_of(STORY[0]))
        [refused] = house.outputs
        check(house.outputs)
        [example, _] = examples.OUTPUT_EXAMPLES["event.refused"]
        assert refused["data"] == example.data()
        [dead] = house.dead_letters()
        assert strict_validator("dead-letter").is_valid(dict(dead.headers))
        await house.advance(51)  # 20 s, and his time bank of 30
        [decision] = house.payloads("decision.made")
        assert decision["turn_id"] == "h77-13"
        check(house.outputs)
