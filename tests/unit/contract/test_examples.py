"""Each message has examples; they fit their schema, and go through the service as they stand."""

from __future__ import annotations

import json
from typing import Any

import pytest

from actors import policy as policies
from actors.broker.transport import Delivery
from actors.contract import asyncapi, examples, files
from actors.contract.messages import NAMES, OUTPUTS
from actors.policy import simulate
from actors.shard.shard import Shard, Verdict, build_rejection_notice
from actors.worker.messages import dead_letter
from statecharts.messages.batches import Batch
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import decode
from statecharts.messages.outputs import EventRefused
from statecharts.messages.payloads import EVENT_TYPES, full_type
from tests.support.schemas import is_valid, load_schema, strict_validator


def shard() -> Shard:
    return Shard(policies.load_bundled())


def written(event: Any) -> bytes:
    return json.dumps(event).encode()


@pytest.mark.parametrize("name", NAMES)
def test_every_message_has_examples_that_fit_its_schema(name: str) -> None:
    schema = load_schema(name)
    assert schema["examples"]
    assert len(schema["description"]) > 10
    for example in schema["examples"]:
        assert [error.message for error in strict_validator(name).iter_errors(example)] == []


@pytest.mark.parametrize(
    "event", examples.EVENTS, ids=lambda event: f"{event['type']} {event['id']}"
)
def test_an_example_of_an_input_is_decoded_and_taken_by_the_shard(event: dict[str, Any]) -> None:
    read = decode(written(event))
    assert full_type(read.name) == event["type"]
    answer = shard().apply(read, read.timestamp)
    assert answer.verdict is not Verdict.REJECTED


def test_the_examples_together_are_a_story_of_which_each_word_counts() -> None:
    told = shard()
    for event in examples.EVENTS:
        read = decode(written(event))
        told.fire(read.timestamp)
        answer = told.apply(read, read.timestamp)
        assert answer.verdict is Verdict.APPLIED, (event["id"], answer.reason)
    assert not told.internal_errors


def test_what_the_service_makes_of_the_story_are_the_examples_of_outputs() -> None:
    lines = [written(event) for event in examples.EVENTS]
    came = [output.encode() for output in simulate.run_outputs(lines, shard())]
    assert [one for one in examples.EXPECTED_OUTPUTS if one.encode() not in came] == []
    assert set(examples.EXPECTED_OUTPUTS) <= {
        one for ones in examples.OUTPUT_EXAMPLES.values() for one in ones
    }


def test_the_example_of_a_batch_is_one_and_its_events_go_through() -> None:
    [example] = load_schema("batch")["examples"]
    batch = Batch(written(example))
    told = shard()
    for place in range(len(batch)):
        event = batch.event(place)
        assert told.apply(event, event.timestamp).verdict is not Verdict.REJECTED


def test_the_example_of_a_dead_letter_is_what_the_service_makes_of_its_message() -> None:
    message = asyncapi.document()["components"]["messages"]["deadLetter"]
    [example] = message["examples"]
    body = written(example["payload"])
    assert not is_valid(example["payload"])
    with pytest.raises(EventRejectedError) as raised:
        decode(body)
    [of_refused, _] = examples.OUTPUT_EXAMPLES["event.refused"]
    delivery = Delivery(1, "", "", body, headers={"seatwarden-redriven": 1})
    letter = dead_letter(delivery, raised.value, of_refused.at)
    assert letter.headers == example["headers"]
    assert letter.body == body
    assert isinstance(of_refused, EventRefused)
    assert build_rejection_notice(raised.value, of_refused.at, of_refused.body_digest) == of_refused
    assert raised.value.code is RejectionCode.INVALID


def test_every_input_and_output_has_an_example_in_the_document() -> None:
    document = json.loads(files.read(files.ASYNCAPI_FILE))
    named = {one["name"]: one for one in document["components"]["messages"].values()}
    for name in (*EVENT_TYPES, *OUTPUTS):
        payloads = [one["payload"] for one in named[full_type(name)]["examples"]]
        assert payloads == load_schema(name)["examples"]
