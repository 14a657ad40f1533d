"""The names of all messages in the contract, and access to the data files that describe them."""

import json
from collections.abc import Mapping
from pathlib import Path
from string import Template
from typing import Any

import yaml

from statecharts.messages.outputs import (
    DecisionMade,
    EventRefused,
    Output,
    SeatAdvice,
    SeatChanged,
    TableState,
    TableTaken,
    TurnUncovered,
)
from statecharts.messages.payloads import EVENT_TYPES

Schema = dict[str, Any]

OUTPUTS: Mapping[str, type[Output]] = {
    output.name: output
    for output in (
        DecisionMade,
        SeatChanged,
        SeatAdvice,
        TurnUncovered,
        EventRefused,
        TableState,
        TableTaken,
    )
}
BATCH = "batch"
"""An array of input events in one message."""
DEAD_LETTER = "dead-letter"
"""The headers of a refused message."""
NAMES = (*EVENT_TYPES, BATCH, *OUTPUTS, DEAD_LETTER)


def describe_model(model: type) -> str:
    """Return a class's docstring as a single line."""
    return " ".join((model.__doc__ or "").split())


def load_template(file: str, **variables: object) -> Schema:
    """Load a YAML file of this package. Variables other than strings are inserted as JSON."""
    texts = {}
    for name, value in variables.items():
        texts[name] = value if isinstance(value, str) else json.dumps(value)
    template = Template(Path(__file__).with_name(file).read_text("utf-8"))
    document: Schema = yaml.safe_load(template.safe_substitute(texts))
    return document
