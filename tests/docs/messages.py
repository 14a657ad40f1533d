"""Generate deploy/docs/messages.md from the models: `python -m tests.docs.messages`."""

import sys
from collections.abc import Collection, Iterator
from typing import Literal, get_args, get_origin

from pydantic import BaseModel
from pydantic.fields import FieldInfo

from actors.contract.messages import OUTPUTS, describe_model
from statecharts.messages.outputs import (
    Allowance,
    DecisionMade,
    Output,
    SeatState,
    TableState,
    TurnOutput,
)
from statecharts.messages.payloads import EVENT_TYPES, TURN_MODELS, EventType, Scope, TurnStarted

HEADER = """\
# Messages

<!-- Generated from the messages' docstrings by `make schemas`. -->

This page lists the fields in the `data` of each message. The [protocol](protocol.md) says when to
send each event, and what to do with each output. For the fields' types and limits, run
`seatwarden schema TYPE`, or read the [JSON Schemas](../../actors/contract/files)."""
SUBJECTS = {
    Scope.SEAT: "Its `subject` is `<table>/<seat>`.",
    Scope.TABLE: "Its `subject` is `<table>`.",
    Scope.GLOBAL: "It has no `subject`.",
}
SHARED_FIELDS = TurnOutput.model_fields.keys() - TurnOutput.unpublished


def render_reference() -> str:
    """Return the Markdown reference of all events and outputs."""
    blocks = [HEADER, "## Events"]
    for event_type in EVENT_TYPES.values():
        blocks += _describe_event(event_type)
    blocks += ["## Outputs", "Every output about a turn has these fields:"]
    blocks.append(_output_table(TurnOutput, TurnOutput.unpublished))
    for output in OUTPUTS.values():
        blocks += _describe_output(output)
        if output is TableState:
            for name, entry in (("seats", SeatState), ("allowances", Allowance)):
                blocks += [
                    f"#### An entry of `{name}`",
                    describe_model(entry),
                    _output_table(entry),
                ]
    return "\n\n".join(blocks) + "\n"


def _describe_event(event_type: EventType) -> Iterator[str]:
    model = event_type.model
    senders = " or ".join(sorted(f"the {role.value}" for role in event_type.roles))
    yield f"### `{event_type.name}`"
    yield describe_model(model)
    yield f"This event is sent by {senders}. {SUBJECTS[event_type.scope]}"
    if model.model_fields:
        yield _event_table(model)
    if model is TurnStarted:
        for kind, turn in TURN_MODELS.items():
            yield f"#### With `kind: {kind}`"
            yield describe_model(turn)
            yield _event_table(turn, TurnStarted.model_fields)


def _describe_output(output: type[Output]) -> Iterator[str]:
    hidden = output.unpublished
    description = describe_model(output)
    if issubclass(output, TurnOutput):
        hidden = hidden | SHARED_FIELDS
        description += " It has the [fields of a turn](#outputs), and these:"
    yield f"### `{output.name}`"
    yield description
    table = _output_table(output, hidden)
    if output is DecisionMade:
        # `DecisionMade.data` adds this field, so the model does not list it.
        table += "\n| `deadline` | The deadline that expired, which is also the message's `time`. |"
    yield table


def _event_table(model: type[BaseModel], hidden: Collection[str] = ()) -> str:
    rows = ["| Field | Required | Description |", "| --- | --- | --- |"]
    for name, is_required, description in _fields(model, hidden):
        rows.append(f"| `{name}` | {'Yes' if is_required else 'No'} | {description} |")
    return "\n".join(rows)


def _output_table(model: type[BaseModel], hidden: Collection[str] = ()) -> str:
    rows = ["| Field | Description |", "| --- | --- |"]
    rows += [f"| `{name}` | {description} |" for name, _, description in _fields(model, hidden)]
    return "\n".join(rows)


def _fields(model: type[BaseModel], hidden: Collection[str]) -> Iterator[tuple[str, bool, str]]:
    for name, field in model.model_fields.items():
        if name not in hidden:
            assert field.description, f"{model.__name__}.{name} needs a docstring"
            description = " ".join(field.description.split()) + _describe_choices(field)
            yield field.serialization_alias or name, field.is_required(), description


def _describe_choices(field: FieldInfo) -> str:
    if get_origin(field.annotation) is not Literal:
        return ""
    choices = [f"`{choice}`" for choice in get_args(field.annotation)]
    if all(choice in str(field.description) for choice in choices):
        return ""
    *others, last = choices
    text = f" It is {', '.join(others)} or {last}."
    if not field.is_required():
        text += f" The default is `{field.default}`."
    return text


if __name__ == "__main__":
    sys.stdout.write(render_reference())
