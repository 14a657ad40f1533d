"""The documented examples match their schemas and the behaviour of a shard."""

import json
from typing import Any

import pytest

from actors import policy as policies
from actors.broker.transport import Delivery
from actors.contract import asyncapi, examples, files
from actors.contract.messages import NAMES, OUTPUTS
from actors.policy import simulate
from actors.shard.result import Disposition
from actors.shard.shard import Shard, build_refusal_notice
from actors.worker.refusals import dead_letter
from statecharts.messages.batches import Batch
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import decode
from statecharts.messages.outputs import EventRefused
from statecharts.messages.payloads import EVENT_TYPES, full_type
from tests.support.schemas import is_valid, load_schema, strict_validator


def new_shard() -> Shard:
    return Shard(policies.load_bundled())


def encode(event: Any) -> bytes:
    return json.dumps(event).encode()


@pytest.mark.parametrize("name", NAMES)
def test_examples_match_their_schema(name: str) -> None:
    schema = load_schema(name)
    assert schema["examples"]
    assert len(schema["description"]) > 10
    for example in schema["examples"]:
        assert [error.message for error in strict_validator(name).iter_errors(example)] == []


@pytest.mark.parametrize(
    "event", examples.EVENTS, ids=lambda event: f"{event['type']} {event['id']}"
)
def test_input_example_is_accepted(event: dict[str, Any]) -> None:
    decoded = decode(encode(event))
    assert full_type(decoded.name) == event["type"]
    result = new_shard().apply(decoded, decoded.timestamp)
    assert result.disposition is not Disposition.REFUSED


def test_every_event_in_the_sequence_is_applied() -> None:
    shard = new_shard()
    for event in examples.EVENTS:
        decoded = decode(encode(event))
        shard.fire(decoded.timestamp)
        result = shard.apply(decoded, decoded.timestamp)
        assert result.disposition is Disposition.APPLIED, (event["id"], result.reason)


def test_sequence_produces_the_output_examples() -> None:
    lines = [encode(event) for event in examples.EVENTS]
    published = [output.encode() for output in simulate.run_outputs(lines, new_shard())]
    counts = {"seat.changed": 2, "decision.made": 2, "turn.uncovered": 1}
    for name, count in counts.items():
        for example in examples.OUTPUT_EXAMPLES[name][:count]:
            assert example.encode() in published


def test_batch_example_is_accepted() -> None:
    [example] = load_schema("batch")["examples"]
    batch = Batch(encode(example))
    shard = new_shard()
    for index in range(len(batch)):
        event = batch.event(index)
        assert shard.apply(event, event.timestamp).disposition is not Disposition.REFUSED


def test_dead_letter_example_matches_the_worker() -> None:
    message = asyncapi.document()["components"]["messages"]["deadLetter"]
    [example] = message["examples"]
    body = encode(example["payload"])
    assert not is_valid(example["payload"])
    with pytest.raises(EventRefusedError) as raised:
        decode(body)
    [notice, _] = examples.OUTPUT_EXAMPLES["event.refused"]
    delivery = Delivery(1, "", "", body)
    letter = dead_letter(delivery, raised.value, notice.at)
    assert letter.headers == example["headers"]
    assert letter.body == body
    assert isinstance(notice, EventRefused)
    built = build_refusal_notice(raised.value, notice.at, notice.body_digest)
    assert built.model_copy(update={"refused_user": notice.refused_user}) == notice
    assert raised.value.code is RefusalCode.INVALID


def test_asyncapi_includes_all_examples() -> None:
    document = json.loads(files.read(files.ASYNCAPI_FILE))
    messages = {item["name"]: item for item in document["components"]["messages"].values()}
    for name in (*EVENT_TYPES, *OUTPUTS):
        payloads = [item["payload"] for item in messages[full_type(name)]["examples"]]
        assert payloads == load_schema(name)["examples"]
