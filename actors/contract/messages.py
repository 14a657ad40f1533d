"""The names of all messages in the contract. Inputs are declared in `EVENT_TYPES`."""

from collections.abc import Mapping
from typing import Any

from statecharts.messages.outputs import (
    ConnectionStorm,
    DecisionMade,
    EventRefused,
    Output,
    SeatAdvice,
    SeatChanged,
    TableState,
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
        ConnectionStorm,
        TurnUncovered,
        EventRefused,
        TableState,
    )
}
BATCH = "batch"
"""An array of input events in one message."""
DEAD_LETTER = "dead-letter"
"""The headers of a rejected message."""
NAMES = (*EVENT_TYPES, BATCH, *OUTPUTS, DEAD_LETTER)


def describe_model(model: type) -> str:
    """Return a class's docstring as a single line."""
    return " ".join((model.__doc__ or "").split())
