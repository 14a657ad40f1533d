"""Each message has examples; they fit their schema, and go through the service as they stand."""

from __future__ import annotations

import json
from typing import Any

import pytest

from actors import policy as policies
from actors.broker.transport import Delivery
from actors.contract import asyncapi, examples, files
from actors.contract.messages import INPUTS, NAMES, OUTPUTS, full_type
from actors.policy import simulate
from actors.shard.shard import Shard, Verdict, refused
from actors.worker.messages import dead_letter
from statecharts.messages.batches import Batch
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.events import decode
from statecharts.messages.outputs import EventRefused
from tests.support.schemas import closed, is_valid, schema_of


def shard() -> Shard:
    return Shard(policies.bundled())


def written(event: Any) -> bytes:
    return json.dumps(event).encode()


@pytest.mark.parametrize("name", NAMES)
def test_every_message_has_examples_that_fit_its_schema(name: str) -> None:
    schema = schema_of(name)
    assert schema["examples"]
    assert len(schema["description"]) > 10
    for example in schema["examples"]:
        assert [error.message for error in closed(name).iter_errors(example)] == []


@pytest.mark.parametrize(
    "event", examples.STORY, ids=lambda event: f"{event['type']} {event['id']}"
)
def test_an_example_of_an_input_is_decoded_and_taken_by_the_shard(event: dict[str, Any]) -> None:
    read = decode(written(event))
    assert full_type(read.name) == event["type"]
    answer = shard().apply(read, read.stamp)
    assert answer.verdict is not Verdict.REFUSED


def test_the_examples_together_are_a_story_of_which_each_word_counts() -> None:
    told = shard()
    for event in examples.STORY:
        read = decode(written(event))
        told.fire(read.stamp)
        answer = told.apply(read, read.stamp)
        assert answer.verdict is Verdict.APPLIED, (event["id"], answer.reason)
    assert not told.faults


def test_what_the_service_makes_of_the_story_are_the_examples_of_outputs() -> None:
    lines = [written(event) for event in examples.STORY]
    came = [output.encoded() for output in simulate.outputs(lines, shard())]
    assert [one for one in examples.OF_THE_STORY if one.encoded() not in came] == []
    assert set(examples.OF_THE_STORY) <= {
        one for ones in examples.OF_OUTPUTS.values() for one in ones
    }


def test_the_example_of_a_batch_is_one_and_its_events_go_through() -> None:
    [example] = schema_of("batch")["examples"]
    batch = Batch(written(example))
    told = shard()
    for place in range(len(batch)):
        event = batch.event(place)
        assert told.apply(event, event.stamp).verdict is not Verdict.REFUSED


def test_the_example_of_a_dead_letter_is_what_the_service_makes_of_its_message() -> None:
    message = asyncapi.document()["components"]["messages"]["deadLetter"]
    [example] = message["examples"]
    body = written(example["payload"])
    assert not is_valid(example["payload"])
    with pytest.raises(Refusal) as raised:
        decode(body)
    [of_refused, _] = examples.OF_OUTPUTS["event.refused"]
    delivery = Delivery(1, "", "", body, headers={"seatwarden-redriven": 1})
    letter = dead_letter(delivery, raised.value, of_refused.at)
    assert letter.headers == example["headers"]
    assert letter.body == body
    assert isinstance(of_refused, EventRefused)
    assert refused(raised.value, of_refused.at, of_refused.body) == of_refused
    assert raised.value.code is Code.INVALID


def test_every_input_and_output_has_an_example_in_the_document() -> None:
    document = json.loads(files.read(files.DOCUMENT))
    named = {one["name"]: one for one in document["components"]["messages"].values()}
    for name in (*INPUTS, *OUTPUTS):
        payloads = [one["payload"] for one in named[full_type(name)]["examples"]]
        assert payloads == schema_of(name)["examples"]
