"""The AsyncAPI document matches the broker topology."""

from __future__ import annotations

import json
from typing import Any

import pytest

from actors.broker.slots import routing_key
from actors.broker.topology import DEAD_LETTERS, DECISIONS, EVENTS, shared_topology
from actors.contract import examples, files
from actors.contract.messages import NAMES


@pytest.fixture
def document() -> dict[str, Any]:
    read: dict[str, Any] = json.loads(files.read(files.ASYNCAPI_FILE))
    return read


def test_every_reference_leads_somewhere(document: dict[str, Any]) -> None:
    def references(value: Any) -> list[str]:
        inner = value.values() if isinstance(value, dict) else value
        own = [value["$ref"]] if isinstance(value, dict) and "$ref" in value else []
        return own + [
            found for one in inner if isinstance(one, dict | list) for found in references(one)
        ]

    assert len(references(document)) > len(NAMES)
    for reference in references(document):
        place = document
        for part in reference.removeprefix("#/").split("/"):
            place = place[part]


def test_the_channels_are_what_is_on_the_broker(document: dict[str, Any]) -> None:
    exchanges = {one.name: one.kind for one in shared_topology().exchanges}
    queues = {one.name for one in shared_topology().queues}
    named = set()
    for channel in document["channels"].values():
        bound = channel["bindings"]["amqp"]
        if bound["is"] == "queue":
            assert bound["queue"]["name"] in queues
            named.add(bound["queue"]["name"])
        else:
            assert bound["exchange"]["type"] == exchanges[bound["exchange"]["name"]]
            named.add(bound["exchange"]["name"])
    assert named == {EVENTS, DECISIONS, DEAD_LETTERS}


def test_the_addresses_are_the_routing_keys(document: dict[str, Any]) -> None:
    channels = document["channels"]
    slot, more = channels["events"]["parameters"]["slot"], channels["events"]["parameters"]["more"]
    key = channels["events"]["address"].format(slot=slot["examples"][0], more=more["examples"][0])
    assert key == routing_key("t1")
    for name, outputs in examples.OUTPUT_EXAMPLES.items():
        [channel] = [one for one in channels.values() if one["address"].startswith(f"{name}.")]
        for output in outputs:
            table, seat = output.table_id or "-", output.seat or "-"
            assert channel["address"].format(table=table, seat=seat) == output.routing_key
