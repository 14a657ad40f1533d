"""The AsyncAPI document matches the broker topology."""

import json
from typing import Any

import pytest

from actors.broker.slots import routing_key
from actors.broker.topology import (
    DEAD_LETTERS,
    DECISIONS,
    EVENT_EXCHANGES,
    shared_topology,
)
from actors.contract import examples, files
from actors.contract.messages import NAMES


@pytest.fixture
def document() -> dict[str, Any]:
    parsed: dict[str, Any] = json.loads(files.read(files.ASYNCAPI_FILE))
    return parsed


def test_references_resolve(document: dict[str, Any]) -> None:
    def references(value: Any) -> list[str]:
        children = value.values() if isinstance(value, dict) else value
        own = [value["$ref"]] if isinstance(value, dict) and "$ref" in value else []
        return own + [
            reference
            for item in children
            if isinstance(item, dict | list)
            for reference in references(item)
        ]

    assert len(references(document)) > len(NAMES)
    for reference in references(document):
        node = document
        for part in reference.removeprefix("#/").split("/"):
            node = node[part]


def test_channels_match_the_topology(document: dict[str, Any]) -> None:
    exchanges = {item.name: "topic" for item in shared_topology().exchanges}
    queues = {item.name for item in shared_topology().queues}
    names = set()
    for channel in document["channels"].values():
        if channel["address"] is None:  # The requester chooses the reply address.
            continue
        binding = channel["bindings"]["amqp"]
        if binding["is"] == "queue":
            assert binding["queue"]["name"] in queues
            names.add(binding["queue"]["name"])
        else:
            assert binding["exchange"]["type"] == exchanges[binding["exchange"]["name"]]
            names.add(binding["exchange"]["name"])
    assert names == {*EVENT_EXCHANGES, DECISIONS, DEAD_LETTERS}


def test_addresses_match_the_routing_keys(document: dict[str, Any]) -> None:
    channels = document["channels"]
    for channel in (channels["engineEvents"], channels["gatewayEvents"]):
        slot = channel["parameters"]["slot"]["examples"][0]
        assert channel["address"].format(slot=slot) == routing_key("t1")
    for name, outputs in examples.OUTPUT_EXAMPLES.items():
        if name == "table.state":
            continue
        [channel] = [item for item in channels.values() if str(item["address"]).startswith(name)]
        for output in outputs:
            table, seat = output.table_id or "%", output.seat or "%"
            key = channel["address"].format(table=table, seat=seat, recipient="/e")
            assert key == output.model_copy(update={"recipient": "/e"}).routing_key
