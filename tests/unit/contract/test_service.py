"""The examples go through a whole worker on the embedded broker, each at its time and address."""

from __future__ import annotations

import json
from typing import Any

from actors import policy as policies
from actors.broker.slots import TO_ALL, routing_key
from actors.contract import asyncapi, examples
from actors.contract.messages import OUTPUTS, full_type
from actors.policy import simulate
from actors.shard.shard import Shard
from actors.worker.options import Options
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from tests.support.schemas import closed
from tests.support.workers import START, House, a_house

BEGINS = from_rfc3339(examples.STORY[0]["time"])
NAMES = {full_type(name): name for name in OUTPUTS}


def moved(event: dict[str, Any]) -> dict[str, Any]:
    """Return an event of the story at a time that the house's clock has."""
    later = from_rfc3339(event["time"]) - BEGINS
    return {**event, "time": to_rfc3339(START + later)}


STORY = [moved(event) for event in examples.STORY]


def key_of(event: dict[str, Any]) -> str:
    return routing_key(event["subject"].partition("/")[0]) if "subject" in event else TO_ALL


def check(told: list[dict[str, Any]]) -> None:
    for event in told:
        faults = [error.message for error in closed(NAMES[event["type"]]).iter_errors(event)]
        assert faults == [], event


def without_lateness(event: dict[str, Any]) -> dict[str, Any]:
    data = {name: one for name, one in event["data"].items() if name != "late_ms"}
    return {**event, "data": data}


async def play(house: House) -> None:
    for event in STORY:
        wait = from_rfc3339(event["time"]) - house.clock.now()
        await house.pass_time(wait / SECOND)
        await house.publish_raw(json.dumps(event).encode(), key_of(event))
    await house.pass_time(1)


async def test_the_story_is_answered_as_the_simulator_answers_it() -> None:
    async with a_house(Options(all_changes=True)) as house:
        await play(house)
        assert house.dead_letters() == []
        check(house.told)
        lines = [json.dumps(event).encode() for event in STORY]
        simulated = [one.cloudevent() for one in simulate.outputs(lines, Shard(policies.bundled()))]
        assert [*map(without_lateness, house.told)] == [*map(without_lateness, simulated)]
        assert {NAMES[one["type"]] for one in house.told} == {
            "decision.made", "seat.changed", "turn.uncovered",
        }  # fmt: skip


async def test_the_examples_of_a_batch_and_of_a_refused_message_go_through() -> None:
    async with a_house() as house:
        later = from_rfc3339(examples.BATCH[-1]["time"]) - BEGINS
        await house.pass_time(later / SECOND)
        await house.publish_raw(
            json.dumps([*map(moved, examples.BATCH)]).encode(), key_of(STORY[0])
        )
        assert house.told == []  # an action of a turn that nobody knows, and a turn that begins
        letter = asyncapi.document()["components"]["messages"]["deadLetter"]["examples"][0]
        await house.publish_raw(json.dumps(letter["payload"]).encode(), key_of(STORY[0]))
        [refused] = house.told
        check(house.told)
        [example, _] = examples.OF_OUTPUTS["event.refused"]
        assert refused["data"] == example.data()
        [dead] = house.dead_letters()
        assert closed("dead-letter").is_valid(dict(dead.headers))
        await house.pass_time(51)  # 20 s, and his time bank of 30
        [decision] = house.of_type("decision.made")
        assert decision["turn_id"] == "h77-13"
        check(house.told)
