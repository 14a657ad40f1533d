"""The schemas of what the service publishes: types of the models, names of what is written.

`Output.data` writes an output; which names it writes, and which of them may be missing or null, is
seen from the examples.
"""

from __future__ import annotations

from typing import Any

from actors.contract import examples, shaping
from actors.contract.messages import DEAD_LETTER, OUTPUTS, Schema, full_type, said_of
from statecharts.messages.errors import Code
from statecharts.messages.events import TABLE
from statecharts.messages.outputs import SOURCE, ConnectionStorm, EventRefused, OfATurn, Output

STAMP: Schema = {
    "type": "string",
    "format": "date-time",
    "pattern": r"^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\.[0-9]{6}Z$",
}
"""In UTC, always with six digits."""
_FIELDS = {"from": "from_", "deadline": "at"}
"""Names in the data that are not those of the model."""
_ENVELOPE: Schema = {
    "specversion": shaping.VERSION,
    "id": {
        "type": "string",
        "minLength": 1,
        "description": "The same for the same message, published again: drop repeats by it.",
    },
    "source": {"const": SOURCE, "description": "The service."},
}
_TRACE: Schema = {
    "traceparent": {
        "type": "string",
        "pattern": "^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$",
        "description": "W3C Trace Context of the event, or the turn, that has led to it.",
    },
    "tracestate": {"type": "string", "description": "W3C Trace Context, as it came."},
}


def of_output(name: str) -> Schema:
    """Return the schema of a message, the whole CloudEvent."""
    output = OUTPUTS[name]
    required = [*_ENVELOPE, "type", "time", "datacontenttype", "data"]
    properties: Schema = {
        **_ENVELOPE,
        "type": shaping.type_(full_type(name)),
        "time": {**STAMP, "description": "When it was due."},
        **_subject(output),
        **_TRACE,
        "datacontenttype": {"const": "application/json", "description": "Of `data`."},
        "data": _data(output),
    }
    if issubclass(output, OfATurn):
        required.append("subject")
    told = [one.cloudevent() for one in examples.OF_OUTPUTS[name]]
    return shaping.message(full_type(name), said_of(output), properties, required, told)


def dead_letter() -> Schema:
    """Return the schema of a dead letter's headers."""
    code = shaping.of_annotation(Code)
    return shaping.message(
        DEAD_LETTER,
        "The headers of a message that was refused; its body is the bytes that came.",
        {
            "code": {**code, "description": "Why, for programs."},
            "detail": {"type": "string", "description": "What is wrong, in words."},
            "received": {**STAMP, "description": "When it was refused."},
            "seatwarden-redriven": {
                "type": "integer",
                "minimum": 1,
                "description": "How often it has been redriven from here.",
            },
        },
        ["code", "detail", "received"],
        [examples.DEAD_LETTER],
    )


def _subject(output: type[Output]) -> Schema:
    if issubclass(output, ConnectionStorm):
        return {}
    if issubclass(output, EventRefused):
        said = "`<table_id>/<seat>` of the refused message, as much of it as could be read."
        return {"subject": {"type": "string", "description": said}}
    pattern = f"^{TABLE}/(10|[1-9])$"
    return {
        "subject": {"type": "string", "pattern": pattern, "description": "`<table_id>/<seat>`."}
    }


def _data(output: type[Output]) -> Schema:
    written = [(one, one.data()) for one in examples.OF_OUTPUTS[output.name]]
    longest = max((data for _, data in written), key=len)
    names = dict.fromkeys([*longest, *(name for _, data in written for name in data)])
    return {
        "type": "object",
        "required": [name for name in names if all(name in data for _, data in written)],
        "properties": {name: _property(output, name, written) for name in names},
    }


def _property(output: type[Output], name: str, written: list[tuple[Any, dict[str, Any]]]) -> Schema:
    field = _FIELDS.get(name, name)
    of_model = shaping.plain(output.model_json_schema(by_alias=False))["properties"][field]
    of_model.pop("default", None)
    values = [
        (getattr(one, field), data[name]) for one, data in written if data.get(name) is not None
    ]
    if any(isinstance(value, int) and isinstance(spelt, str) for value, spelt in values):
        of_model = {**STAMP, "description": of_model["description"]}
    can_be_null = any(name in data and data[name] is None for _, data in written)
    return shaping.or_null(of_model) if can_be_null else _never_null(of_model)


def _never_null(schema: Schema) -> Schema:
    """Return a schema without null: where there is nothing to tell, the field is left out."""
    if "anyOf" not in schema:
        return schema
    branches = [one for one in schema["anyOf"] if one != {"type": "null"}]
    rest = {name: one for name, one in schema.items() if name != "anyOf"}
    return {**branches[0], **rest} if len(branches) == 1 else {"anyOf": branches, **rest}
