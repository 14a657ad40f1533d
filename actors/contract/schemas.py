"""Generate JSON Schemas from the message models and `schemas.yaml`.

Input schemas accept what the decoder accepts, except that they cannot check the rules in
`EXTRA_CONSTRAINTS`. Output schemas describe what the models serialize. Audit schemas describe the
types in the module `audit`.
"""

import ast
import inspect
import json
from collections import ChainMap, defaultdict
from collections.abc import Mapping
from functools import cache
from itertools import pairwise
from typing import Any

import msgspec
from pydantic import BaseModel
from pydantic.json_schema import JsonSchemaMode

from actors.contract import audit, examples
from actors.contract.messages import (
    BATCH,
    DEAD_LETTER,
    OUTPUTS,
    Schema,
    describe_model,
    load_template,
)
from statecharts.base import money
from statecharts.base.time import RFC3339_PATTERN, SECOND
from statecharts.messages.batches import MAX_EVENTS
from statecharts.messages.errors import STALE_AFTER, RefusalCode
from statecharts.messages.events import BLANK, MAX_BYTES, MAX_DEPTH, TABLE_ID_PATTERN
from statecharts.messages.outputs import SOURCE, TIMESTAMP_SCHEMA, DecisionMade, Output, TurnOutput
from statecharts.messages.payloads import (
    EVENT_TYPES,
    MAX_STRING_LENGTH,
    TURN_MODELS,
    EventType,
    Payload,
    TurnStarted,
    full_type,
)

_DIALECT = "https://json-schema.org/draft/2020-12/schema"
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

_BLANK: Schema = {"enum": list(BLANK)}
_PARTS = load_template(
    "schemas.yaml",
    BLANK=_BLANK,
    CODES=list(RefusalCode),
    MAX_EVENTS=MAX_EVENTS,
    MAX_STRING_LENGTH=MAX_STRING_LENGTH,
    OUTPUT_TIME=TIMESTAMP_SCHEMA,
    SEAT=json.dumps(f"^{TABLE_ID_PATTERN}/(10|[0-9])$"),
    SOURCE=SOURCE,
    TABLE=json.dumps(f"^{TABLE_ID_PATTERN}$"),
    TIME=json.dumps(f"^{RFC3339_PATTERN}$"),
)
_REQUIRED = ["specversion", "id", "source", "type", "time"]


def audit_schemas() -> dict[str, Schema]:
    """Return the schema of every audit record that is not an output, by name."""
    return {
        name: {"$schema": _DIALECT, "title": name, **_struct_schema(record)}
        for name, record in audit.RECORDS.items()
    }


def message_schemas() -> dict[str, Schema]:
    """Return the schema of every message, by name."""
    inputs = {name: _input_schema(name) for name in EVENT_TYPES}
    schemas = {}
    for name, body in inputs.items():
        schemas[name] = _document(body, examples.input_examples(name))
    for name in OUTPUTS:
        samples = [output.cloudevent() for output in examples.OUTPUT_EXAMPLES[name]]
        schemas[name] = _document(_output_schema(name), samples)

    batch = {**_PARTS["batch"], "items": {"oneOf": list(inputs.values())}}
    schemas[BATCH] = _document(batch, [examples.BATCH])
    schemas[DEAD_LETTER] = _document(_PARTS["dead_letter"], [examples.DEAD_LETTER])
    return schemas


def _document(body: Schema, samples: list[Any]) -> Schema:
    return {"$schema": _DIALECT, **body, "examples": samples}


def _input_schema(name: str) -> Schema:
    event_type = EVENT_TYPES[name]
    data, needs_data = _input_data(event_type)
    subject = _PARTS["input_subjects"].get(event_type.scope.name)
    attributes = {**_PARTS["input_attributes"], "subject": subject, "data": _or_blank(data)}
    required = ["subject"] if subject else []
    schema = _event_schema(name, event_type.model, attributes, required)

    # The payload is in `data` or in `data_base64`, and never in both.
    sources = _PARTS["payload_sources"]
    if needs_data:
        schema["oneOf"] = sources
    else:
        schema["not"] = {"allOf": sources}
    return schema


def _output_schema(name: str) -> Schema:
    output = OUTPUTS[name]
    has_turn = issubclass(output, TurnOutput)
    subject = _PARTS["output_subjects"].get("turn" if has_turn else name)
    attributes = {**_PARTS["output_attributes"], "subject": subject, "data": _output_data(output)}
    required = ["datacontenttype", "data"]
    if has_turn:
        required.append("subject")
    return _event_schema(name, output, attributes, required)


def _event_schema(name: str, model: type, attributes: Schema, required: list[str]) -> Schema:
    """Return the schema of a CloudEvent, which allows further attributes."""
    type_ = {"const": full_type(name), "description": "The message type."}
    return {
        "title": full_type(name),
        "description": describe_model(model),
        "type": "object",
        "required": _REQUIRED + required,
        "properties": {"type": type_} | {key: item for key, item in attributes.items() if item},
    }


def _input_data(event_type: EventType) -> tuple[Schema, bool]:
    """Return the payload schema and whether the payload is required."""
    if event_type.model is TurnStarted:
        kinds = [_payload(model) for model in TURN_MODELS.values()]
        return {"description": "The fields depend on `kind`.", "oneOf": kinds}, True
    data = _payload(event_type.model)
    del data["description"]  # `_event_schema` gives the whole event this description.
    return data, bool(data.get("required"))


def _payload(model: type[Payload]) -> Schema:
    schema = _model_schema(model, "validation")
    for name in schema["properties"].keys() - schema.get("required", ()):
        schema["properties"][name] = _or_blank(_non_nullable(schema["properties"][name]))
    return schema


def _or_blank(schema: Schema) -> Schema:
    """Allow null and the empty string, keeping annotations at the top level."""
    inner = dict(schema)
    outer: Schema = {}
    for name in ("description", "default"):
        if name in inner:
            outer[name] = inner.pop(name)
    return {"anyOf": [inner, _BLANK], **outer}


def _output_data(output: type[Output]) -> Schema:
    schema = _model_schema(output, "serialization")
    fields = {
        name: item for name, item in schema["properties"].items() if name not in output.unpublished
    }
    required = [name for name in fields if name in schema["required"]]
    for name in fields.keys() - required:
        fields[name] = _non_nullable(fields[name])
        fields[name].pop("default", None)
    if output is DecisionMade:  # Its payload repeats the event's time.
        description = schema["properties"]["at"]["description"]
        fields["deadline"] = {**TIMESTAMP_SCHEMA, "description": description}
        required.append("deadline")
    return {"type": "object", "required": required, "properties": fields}


def _non_nullable(schema: Schema) -> Schema:
    """Remove null from a field's schema, for a field that is omitted when it has no value."""
    if "anyOf" not in schema:
        return schema
    branches = [item for item in schema["anyOf"] if item != {"type": "null"}]
    rest = {name: item for name, item in schema.items() if name != "anyOf"}
    if len(branches) == 1:
        return {**branches[0], **rest}
    return {"anyOf": branches, **rest}


def _struct_schema(record: type) -> Schema:
    schema = msgspec.json.schema(record)
    definitions = schema.pop("$defs")
    for name, definition in definitions.items():
        struct = getattr(audit, name)
        docstrings = ChainMap(*(_read_docstrings()[base.__name__] for base in struct.__mro__))
        properties = definition["properties"]
        for field in msgspec.structs.fields(struct):
            item = properties[field.encode_name]
            item.pop("default", None)
            if field.default is None and struct.__struct_config__.omit_defaults:
                item = _non_nullable(item)
            if field.name in docstrings:
                item["description"] = docstrings[field.name]
            properties[field.encode_name] = item
    return dict(_simplify(schema, _normalize(definitions)))


@cache
def _read_docstrings() -> dict[str, dict[str, str]]:
    """Return the docstrings of the audit records' fields by class. Python does not keep them."""
    docstrings = defaultdict[str, dict[str, str]](dict)
    for node in ast.parse(inspect.getsource(audit)).body:
        if not isinstance(node, ast.ClassDef):
            continue
        for statements in pairwise(node.body):
            match statements:
                case ast.AnnAssign(target=ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                    docstrings[node.name][name] = text
    return docstrings


def _normalize(value: Any) -> Any:  # noqa: ANN401 - any part of a schema
    """Write msgspec's schema in the same form as the messages' schemas."""
    if isinstance(value, list):
        return [_normalize(item) for item in value]
    if not isinstance(value, Mapping):
        return value
    result = {name: _normalize(item) for name, item in value.items() if name != "discriminator"}
    for bound in ("minimum", "maximum"):
        if abs(result.get(bound, 0)) == audit.MAX_NUMBER:
            del result[bound]
    if result.get("format") == "date-time":
        result |= TIMESTAMP_SCHEMA
    if "enum" in result:
        result["type"] = "string"
        if len(result["enum"]) == 1:
            [result["const"]] = result.pop("enum")
    return result


def _model_schema(model: type[BaseModel], mode: JsonSchemaMode) -> Schema:
    schema = model.model_json_schema(mode=mode)
    return dict(_simplify(schema, schema.get("$defs", {})))


def _simplify(value: Any, definitions: Schema) -> Any:  # noqa: ANN401 - any part of a schema
    """Remove pydantic's titles, and resolve references so that the schema can be embedded."""
    if isinstance(value, list | tuple):
        return [_simplify(item, definitions) for item in value]
    if not isinstance(value, Mapping):
        return value
    if "$ref" in value:
        target = value["$ref"].removeprefix("#/$defs/")
        value = {**definitions[target], **value}

    result: Schema = {}
    for name, item in value.items():
        is_generated_title = name == "title" and not item.startswith("All ")
        if is_generated_title or name in ("$defs", "$ref"):
            continue
        if name == "description":
            result[name] = " ".join(item.split())
        elif name == "properties":  # Its keys are field names, not schema keywords.
            result[name] = {key: _simplify(inner, definitions) for key, inner in item.items()}
        else:
            result[name] = _simplify(item, definitions)
    return result
