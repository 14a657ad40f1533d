"""The schemas by the validator that most use in JavaScript: it says of messages what ours says."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from actors.contract.messages import INPUTS, NAMES
from tests.unit.contract.node import ask
from tests.unit.contract.validating import name_of, schema_of
from tests.unit.contract.wrong import WRONG

TOO_LARGE_FOR_ITS_NUMBERS = 10**18


def is_exact(value: Any) -> bool:
    """Say whether JavaScript reads a message as it is written."""
    if isinstance(value, dict | list):
        return all(map(is_exact, value.values() if isinstance(value, dict) else value))
    return bool(value != TOO_LARGE_FOR_ITS_NUMBERS)


def test_ajv_takes_the_schemas_and_their_examples(javascript: Path) -> None:
    schemas = {name: schema_of(name) for name in NAMES}
    given = {
        name: {"schema": schema, "messages": schema["examples"]} for name, schema in schemas.items()
    }
    told = ask(javascript, "schemas", json.dumps(given))
    assert told == {name: [True] * len(schemas[name]["examples"]) for name in NAMES}


def test_ajv_refuses_what_the_decoder_refuses(javascript: Path) -> None:
    wrong = [event for _, event in WRONG if name_of(event) and is_exact(event)]
    assert len(wrong) > 0.9 * len(WRONG)
    given = {
        name: {
            "schema": schema_of(name),
            "messages": [event for event in wrong if name_of(event) == name],
        }
        for name in INPUTS
    }
    told = ask(javascript, "schemas", json.dumps(given))
    taken = [
        event
        for name, valid in told.items()
        for event, is_valid in zip(given[name]["messages"], valid, strict=True)
        if is_valid
    ]
    assert taken == []
