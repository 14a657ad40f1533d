"""Generate JSON Schemas from the message models.

Input schemas accept what the decoder accepts, apart from `EXTRA_CONSTRAINTS`. Output schemas take
their types from the models; the examples determine which fields are optional or nullable.
"""

from collections.abc import Mapping
from typing import Any

from pydantic import TypeAdapter

from actors.contract import examples
from actors.contract.messages import BATCH, DEAD_LETTER, OUTPUTS, Schema, describe_model
from statecharts.base import money
from statecharts.base.time import RFC3339_PATTERN, SECOND
from statecharts.messages.batches import MAX_EVENTS
from statecharts.messages.errors import STALE_AFTER, RejectionCode
from statecharts.messages.events import BLANK, MAX_BYTES, MAX_DEPTH, TABLE_ID_PATTERN
from statecharts.messages.outputs import (
    SOURCE,
    ConnectionStorm,
    EventRefused,
    Output,
    TableState,
    TurnOutput,
)
from statecharts.messages.payloads import (
    EVENT_TYPES,
    MAX_STRING_LENGTH,
    TURN_MODELS,
    EventType,
    Payload,
    Scope,
    TurnStarted,
    full_type,
)

_DIALECT = "https://json-schema.org/draft/2020-12/schema"

_SPECVERSION: Schema = {"const": "1.0", "description": "The version of CloudEvents."}
EXTRA_CONSTRAINTS = (
    f"an event has at most {MAX_BYTES // 1024} KiB and {MAX_DEPTH} levels of nesting",
    f"keys and strings have at most {MAX_STRING_LENGTH} characters, even in unknown fields",
    "a timestamp is a valid date and time in the years 1970 to 8999, with no leap second",
    "an integer is not written as 100.0 or 1e2",
    f"a decimal string has at most {money.MAX_DIGITS} digits and {money.MAX_LENGTH} decimal places",
    "`data_base64` holds a valid payload",
    "`contributed` does not exceed the sum of `pots`",
    "a chosen card is one that the player holds (`unknown-card`)",
    f"`turn.started` arrives within {STALE_AFTER // SECOND} seconds of its `time` (`stale`)",
    "the player in a betting turn has chips (`no-decision-to-make`)",
    "`policy` names a loaded policy",
)
"""Rules for input events that JSON Schema cannot express."""

_INPUT_TIME: Schema = {
    "type": "string",
    "format": "date-time",
    "pattern": f"^{RFC3339_PATTERN}$",
}

_BLANK: Schema = {"enum": list(BLANK)}
_TEXT: Schema = {"type": "string", "minLength": 1, "maxLength": MAX_STRING_LENGTH}

_SUBJECTS: dict[Scope, Schema] = {
    Scope.SEAT: {
        "type": "string",
        "pattern": f"^{TABLE_ID_PATTERN}/(10|[0-9])$",
        "description": "`<table_id>/<seat>`, seats 0 to 10.",
    },
    Scope.TABLE: {
        "type": "string",
        "pattern": f"^{TABLE_ID_PATTERN}$",
        "description": "`<table_id>`.",
    },
}

_OUTPUT_TIME: Schema = {
    "type": "string",
    "format": "date-time",
    "pattern": r"^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\.[0-9]{6}Z$",
}
"""In UTC, always with six fractional digits."""

_MODEL_FIELDS = {"from": "from_", "deadline": "at"}
"""Wire field names that differ from the model attribute."""

_OUTPUT_ENVELOPE: Schema = {
    "specversion": _SPECVERSION,
    "id": {
        "type": "string",
        "minLength": 1,
        "description": "Unchanged if the message is published again. Use it to discard duplicates.",
    },
    "source": {"const": SOURCE, "description": "The service."},
}

_TRACE: Schema = {
    "traceparent": {
        "type": "string",
        "pattern": "^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$",
        "description": "W3C Trace Context of the event or turn that caused this message.",
    },
    "tracestate": {"type": "string", "description": "W3C Trace Context vendor data."},
}


def all_schemas() -> dict[str, Schema]:
    """Return the schema of every message, by name."""
    return {
        **{name: input_schema(name) for name in EVENT_TYPES},
        **{name: output_schema(name) for name in OUTPUTS},
        BATCH: batch_schema(),
        DEAD_LETTER: dead_letter_schema(),
    }


def input_schema(name: str) -> Schema:
    """Return the CloudEvent schema of an input event, such as `turn.started`."""
    event_type = EVENT_TYPES[name]
    data, needs_data = _input_data(event_type)
    subject = _SUBJECTS.get(event_type.scope)
    properties: Schema = {
        "specversion": _SPECVERSION,
        "id": {**_TEXT, "description": "Unique per `source`. A retry must use the same id."},
        "source": {
            **_TEXT,
            "description": "The publisher, as a URI reference such as `/engines/ring-3`.",
        },
        "type": _type_attribute(full_type(name)),
        "time": {
            **_INPUT_TIME,
            "description": "When the event occurred, in RFC 3339 format with a UTC offset.",
        },
        **({} if subject is None else {"subject": subject}),
        "traceparent": {
            "description": "W3C Trace Context, propagated to outputs. Ignored if invalid."
        },
        "tracestate": {"description": "W3C Trace Context vendor data, propagated to outputs."},
        "arrival": {
            **_or_blank(_INPUT_TIME),
            "description": "The arrival time in simulations (default: `time`). Workers ignore it.",
        },
        "data": _or_blank(data),
        "data_base64": {
            "type": ["string", "null"],
            "description": "The payload as Base64-encoded JSON, instead of `data`.",
        },
    }
    required = ["specversion", "id", "source", "type", "time"]
    required += [] if subject is None else ["subject"]
    sources = [
        {"required": ["data"], "properties": {"data": {"type": "object"}}},
        {"required": ["data_base64"], "properties": {"data_base64": {"not": _BLANK}}},
    ]
    schema = _object_schema(
        full_type(name),
        describe_model(event_type.model),
        properties,
        required,
        examples.input_examples(name),
    )
    return schema | ({"oneOf": sources} if needs_data else {"not": {"allOf": sources}})


def batch_schema() -> Schema:
    """Return the schema of a batch of input events."""
    schemas = [input_schema(name) for name in EVENT_TYPES]
    for schema in schemas:
        del schema["$schema"], schema["examples"]
    return {
        "$schema": _DIALECT,
        "title": BATCH,
        "description": "An array of events for one slot or slot group. Each table's events are "
        "processed in order, and rejecting one does not affect the others.",
        "type": "array",
        "minItems": 1,
        "maxItems": MAX_EVENTS,
        "items": {"oneOf": schemas},
        "examples": [examples.BATCH],
    }


def output_schema(name: str) -> Schema:
    """Return the CloudEvent schema of an output, such as `decision.made`."""
    output = OUTPUTS[name]
    required = [*_OUTPUT_ENVELOPE, "type", "time", "datacontenttype", "data"]
    properties: Schema = {
        **_OUTPUT_ENVELOPE,
        "type": _type_attribute(full_type(name)),
        "time": {**_OUTPUT_TIME, "description": "When the message took effect."},
        **_output_subject(output),
        **_TRACE,
        "datacontenttype": {"const": "application/json", "description": "The format of `data`."},
        "data": _output_data(output),
    }
    if issubclass(output, TurnOutput):
        required.append("subject")
    samples = [item.cloudevent() for item in examples.OUTPUT_EXAMPLES[name]]
    return _object_schema(full_type(name), describe_model(output), properties, required, samples)


def dead_letter_schema() -> Schema:
    """Return the schema of a dead letter's headers."""
    code = _simplify(TypeAdapter(RejectionCode).json_schema())
    return _object_schema(
        DEAD_LETTER,
        "The headers of a rejected message. Its body is the original message body.",
        {
            "code": {**code, "description": "The machine-readable reason."},
            "detail": {"type": "string", "description": "A description of the problem."},
            "received": {**_OUTPUT_TIME, "description": "When the message was rejected."},
            "seatwarden-redriven": {
                "type": "integer",
                "minimum": 1,
                "description": "How many times it was redriven from the dead-letter queue.",
            },
        },
        ["code", "detail", "received"],
        [examples.DEAD_LETTER],
    )


def _input_data(event_type: EventType) -> tuple[Schema, bool]:
    """Return the payload schema and whether the payload is required."""
    if event_type.model is TurnStarted:
        kinds = [_payload(model) for model in TURN_MODELS.values()]
        return {"description": "The fields depend on `kind`.", "oneOf": kinds}, True
    data = _payload(event_type.model)
    del data["description"]  # The envelope already has it.
    return data, bool(data.get("required"))


def _payload(model: type[Payload]) -> Schema:
    schema = _simplify(model.model_json_schema())
    for name in schema["properties"].keys() - schema.get("required", ()):
        schema["properties"][name] = _or_blank(_non_nullable(schema["properties"][name]))
    return schema


def _or_blank(schema: Schema) -> Schema:
    """Allow null and the empty string, keeping annotations at the top level."""
    inner = dict(schema)
    outer: Schema = {name: inner.pop(name) for name in ("description", "default") if name in inner}
    return {"anyOf": [inner, _BLANK], **outer}


def _output_subject(output: type[Output]) -> Schema:
    if issubclass(output, ConnectionStorm):
        return {}
    if issubclass(output, TableState):
        return {"subject": {"type": "string", "description": "`<table_id>`."}}
    if issubclass(output, EventRefused):
        description = "The rejected event's subject, if it was readable."
        return {"subject": {"type": "string", "description": description}}
    pattern = f"^{TABLE_ID_PATTERN}/(10|[0-9])$"
    return {
        "subject": {"type": "string", "pattern": pattern, "description": "`<table_id>/<seat>`."}
    }


def _output_data(output: type[Output]) -> Schema:
    samples = [(item, item.data()) for item in examples.OUTPUT_EXAMPLES[output.name]]
    longest = max((data for _, data in samples), key=len)
    names = dict.fromkeys([*longest, *(name for _, data in samples for name in data)])
    return {
        "type": "object",
        "required": [name for name in names if all(name in data for _, data in samples)],
        "properties": {name: _output_property(output, name, samples) for name in names},
    }


def _output_property(
    output: type[Output], name: str, samples: list[tuple[Any, dict[str, Any]]]
) -> Schema:
    field = _MODEL_FIELDS.get(name, name)
    schema = _simplify(output.model_json_schema(by_alias=False))["properties"][field]
    schema.pop("default", None)
    values = [
        (getattr(item, field), data[name]) for item, data in samples if data.get(name) is not None
    ]
    if any(isinstance(value, int) and isinstance(encoded, str) for value, encoded in values):
        schema = {**_OUTPUT_TIME, "description": schema["description"]}
    can_be_null = any(name in data and data[name] is None for _, data in samples)
    return _nullable(schema) if can_be_null else _non_nullable(schema)


def _non_nullable(schema: Schema) -> Schema:
    """Remove null from the schema of a field that is omitted instead."""
    if "anyOf" not in schema:
        return schema
    branches = [item for item in schema["anyOf"] if item != {"type": "null"}]
    rest = {name: item for name, item in schema.items() if name != "anyOf"}
    return {**branches[0], **rest} if len(branches) == 1 else {"anyOf": branches, **rest}


def _type_attribute(name: str) -> Schema:
    """Return the schema of the attribute `type`."""
    return {"const": name, "description": "The message type."}


def _simplify(schema: Mapping[str, Any]) -> Schema:
    """Inline references, so that the schema can be embedded, and drop pydantic's titles."""
    result: Schema = _simplify_value(schema, schema.get("$defs", {}))
    return result


def _simplify_value(value: Any, defs: Mapping[str, Any]) -> Any:  # noqa: ANN401 - any part of a schema
    if isinstance(value, list | tuple):
        return [_simplify_value(item, defs) for item in value]
    if not isinstance(value, Mapping):
        return value
    if (reference := value.get("$ref")) is not None:
        target = defs[reference.removeprefix("#/$defs/")]
        rest = {name: item for name, item in value.items() if name != "$ref"}
        return _simplify_value({**target, **rest}, defs)
    result: Schema = {}
    for name, item in value.items():
        if name == "description":
            result[name] = " ".join(item.split())
        elif name == "properties":  # Its keys are field names, not schema keywords.
            result[name] = {key: _simplify_value(inner, defs) for key, inner in item.items()}
        elif name not in ("$defs", "title") or (name == "title" and item.startswith("All ")):
            result[name] = _simplify_value(item, defs)
    return result


def _nullable(schema: Schema) -> Schema:
    """Allow null, keeping the description at the top level."""
    inner = {name: item for name, item in schema.items() if name != "description"}
    outer = {name: schema[name] for name in ("description",) if name in schema}
    branches = inner["anyOf"] if inner.keys() == {"anyOf"} else [inner]
    if {"type": "null"} in branches:
        return schema
    return {"anyOf": [*branches, {"type": "null"}], **outer}


def _object_schema(
    title: str,
    description: str,
    properties: Schema,
    required: list[str],
    examples: list[dict[str, Any]],
) -> Schema:
    """Return a top-level object schema that allows additional properties."""
    return {
        "$schema": _DIALECT,
        "title": title,
        "description": description,
        "type": "object",
        "required": required,
        "properties": properties,
        "examples": examples,
    }
