"""Interoperability with the CloudEvents SDK for Python."""

import json
from collections.abc import Iterable
from datetime import datetime
from typing import Any

from cloudevents.core.bindings import amqp, rabbitmq
from cloudevents.core.bindings.rabbitmq import (
    RabbitMQMessage,
    from_structured,
    to_structured,
)
from cloudevents.core.formats.json import JSONFormat
from cloudevents.core.v1.event import CloudEvent
from msgspec import structs

from actors import policy as policies
from actors.broker import content_modes
from actors.broker.transport import Message
from actors.contract import examples
from actors.policy import simulate
from actors.shard.shard import Shard
from statecharts.messages.batches import Batch, is_batch
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import Output
from tests.support.schemas import is_valid

TRACE = {
    "traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
    "tracestate": "vendor=1,other=2",
}
EVENTS = [{**event, **TRACE} for event in examples.EVENTS]
EXTENSIONS = ("traceparent", "tracestate")


def outputs() -> list[Output]:
    """Return the outputs of the traced example sequence, followed by the documented outputs."""
    lines = [json.dumps(event).encode() for event in EVENTS]
    simulated = [*simulate.run_outputs(lines, Shard(policies.load_bundled()))]
    assert any(item.trace and item.trace.state for item in simulated)
    return [*simulated, *(item for group in examples.OUTPUT_EXAMPLES.values() for item in group)]


def decode_dict(event: dict[str, Any]) -> Event:
    return decode(json.dumps(event).encode())


def assert_equal_to_examples(events: Iterable[Event]) -> None:
    for decoded, original in zip(events, EVENTS, strict=True):
        assert decoded == structs.replace(decode_dict(original), trace=decoded.trace)
        assert decoded.trace == decode_dict(original).trace


def to_sdk_event(event: dict[str, Any]) -> CloudEvent:
    attributes = {name: item for name, item in event.items() if name != "data"}
    attributes["time"] = datetime.fromisoformat(event["time"])
    return CloudEvent(attributes, event.get("data"))


def test_decodes_sdk_events() -> None:
    messages = [to_structured(to_sdk_event(event), JSONFormat()) for event in EVENTS]
    assert {item.content_type for item in messages} == {Message("", "", b"").content_type}
    assert all(is_valid(json.loads(item.body)) for item in messages)
    assert_equal_to_examples(decode(item.body) for item in messages)


def test_decodes_binary_mode_sdk_events() -> None:
    for event in EVENTS:
        old = rabbitmq.to_binary(to_sdk_event(event), JSONFormat())
        new = amqp.to_binary(to_sdk_event(event), JSONFormat())
        for parts in ((old.body, old.headers), (new.application_data, new.application_properties)):
            assert decode(content_modes.to_structured(*parts)) == decode_dict(event)


def test_decodes_a_batch_of_sdk_events() -> None:
    """The SDK has no batch support, so the test builds the array."""
    serialized = [JSONFormat().write(to_sdk_event(event)) for event in EVENTS]
    body = b"[" + b", ".join(serialized) + b"]"
    assert is_batch(body)
    batch = Batch(body)
    assert_equal_to_examples(batch.event(index) for index in range(len(batch)))


def test_sdk_reads_outputs() -> None:
    for output in outputs():
        message = Message("", output.routing_key, output.encode())
        received = RabbitMQMessage({}, message.content_type, message.body)
        event = from_structured(received, JSONFormat(), CloudEvent)
        serialized = output.cloudevent()
        assert event.get_specversion() == "1.0"
        assert event.get_id() == serialized["id"]
        assert event.get_source() == "/seatwarden"
        assert event.get_type() == serialized["type"]
        assert event.get_time() == datetime.fromisoformat(serialized["time"])
        assert event.get_subject() == serialized.get("subject")
        assert event.get_datacontenttype() == "application/json"
        assert event.get_data() == output.data()
        for name in EXTENSIONS:
            assert event.get_extension(name) == serialized.get(name)
        # A round trip through the SDK changes only the timestamp's format.
        round_trip = json.loads(JSONFormat().write(event))
        timestamp = datetime.fromisoformat(round_trip.pop("time"))
        assert timestamp == datetime.fromisoformat(serialized.pop("time"))
        assert round_trip == serialized
