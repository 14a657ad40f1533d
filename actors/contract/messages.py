"""Which messages there are, and what each is for."""

from __future__ import annotations

import inspect
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

from statecharts.base.states import Trigger
from statecharts.messages.outputs import (
    ConnectionStorm,
    DecisionMade,
    EventRefused,
    Output,
    SeatAdvice,
    SeatChanged,
    TurnUncovered,
)
from statecharts.messages.payloads import OF_A_TABLE, PAYLOADS, Payload, TurnStarted

Schema = dict[str, Any]
About = Literal["seat", "table", "all"]


class Input(NamedTuple):
    """A message that gateways and engines publish."""

    name: str
    model: type[Payload]
    about: About
    """What its subject names."""


_MODELS: Mapping[Trigger, type[Payload]] = {Trigger.TURN_STARTED: TurnStarted, **PAYLOADS}
INPUTS: Mapping[str, Input] = {
    name.value: Input(
        name.value,
        model,
        "all" if name is Trigger.GATEWAY_RESET else "table" if name in OF_A_TABLE else "seat",
    )
    for name, model in _MODELS.items()
}
OUTPUTS: Mapping[str, type[Output]] = {
    output.name: output
    for output in (
        DecisionMade,
        SeatChanged,
        SeatAdvice,
        ConnectionStorm,
        TurnUncovered,
        EventRefused,
    )
}
BATCH = "batch"
"""Many inputs in one message."""
DEAD_LETTER = "dead-letter"
"""The headers of a refused message."""
NAMES = (*INPUTS, BATCH, *OUTPUTS, DEAD_LETTER)


def full_type(name: str) -> str:
    """Return the `type` of the CloudEvent.

    >>> full_type("turn.started")
    'seatwarden.turn.started.v1'
    """
    return f"seatwarden.{name}.v1"


def describe_model(thing: type) -> str:
    """Return a class's docstring as one line of text."""
    return " ".join(inspect.cleandoc(thing.__doc__ or "").split())
