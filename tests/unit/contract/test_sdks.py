"""Interoperability with the CloudEvents SDK for Python."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime
from typing import Any

from cloudevents.core.bindings.rabbitmq import (
    RabbitMQMessage,
    from_structured,
    to_structured,
)
from cloudevents.core.formats.json import JSONFormat
from cloudevents.core.v1.event import CloudEvent

from actors import policy as policies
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
    """Return all that the service says of the story, in its trace, and the other examples."""
    lines = [json.dumps(event).encode() for event in EVENTS]
    said = [*simulate.run_outputs(lines, Shard(policies.load_bundled()))]
    assert any(one.trace and one.trace.state for one in said)
    return [*said, *(one for ones in examples.OUTPUT_EXAMPLES.values() for one in ones)]


def reads(event: dict[str, Any]) -> Event:
    return decode(json.dumps(event).encode())


def same(events: Iterable[Event]) -> None:
    """Hold decoded events against the story, whose stamps the SDKs may write otherwise."""
    for came, said in zip(events, EVENTS, strict=True):
        assert came == replace(reads(said), trace=came.trace)
        assert came.trace == reads(said).trace


def of_python(event: dict[str, Any]) -> CloudEvent:
    attributes = {name: one for name, one in event.items() if name != "data"}
    attributes["time"] = datetime.fromisoformat(event["time"])
    return CloudEvent(attributes, event.get("data"))


def test_what_the_python_sdk_writes_is_taken() -> None:
    messages = [to_structured(of_python(event), JSONFormat()) for event in EVENTS]
    assert {one.content_type for one in messages} == {Message("", "", b"").content_type}
    assert all(is_valid(json.loads(one.body)) for one in messages)
    same(decode(one.body) for one in messages)


def test_several_that_the_python_sdk_writes_are_a_batch() -> None:
    """It has no batches of its own: they are the events as it writes them, in an array."""
    written = [JSONFormat().write(of_python(event)) for event in EVENTS]
    body = b"[" + b", ".join(written) + b"]"
    assert is_batch(body)
    batch = Batch(body)
    same(batch.event(place) for place in range(len(batch)))


def test_the_python_sdk_reads_what_we_write() -> None:
    for output in outputs():
        message = Message("", output.routing_key, output.encode())
        taken = RabbitMQMessage({}, message.content_type, message.body)
        event = from_structured(taken, JSONFormat(), CloudEvent)
        written = output.cloudevent()
        assert event.get_specversion() == "1.0"
        assert event.get_id() == written["id"]
        assert event.get_source() == "/seatwarden"
        assert event.get_type() == written["type"]
        assert event.get_time() == datetime.fromisoformat(written["time"])
        assert event.get_subject() == written.get("subject")
        assert event.get_datacontenttype() == "application/json"
        assert event.get_data() == output.data()
        for name in EXTENSIONS:
            assert event.get_extension(name) == written.get(name)
        # Once more through it: written by the SDK it says the same.
        again = json.loads(JSONFormat().write(event))
        stamp = datetime.fromisoformat(again.pop("time"))
        assert stamp == datetime.fromisoformat(written.pop("time"))
        assert again == written
