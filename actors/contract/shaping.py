"""What all schemas have in common: made plain, and put into the envelope of a CloudEvent."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pydantic import TypeAdapter

from actors.contract.messages import Schema

DIALECT = "https://json-schema.org/draft/2020-12/schema"
VERSION: Schema = {"const": "1.0", "description": "The version of CloudEvents."}


def type_(name: str) -> Schema:
    """Return the schema of the attribute `type`."""
    return {"const": name, "description": "Which message it is."}


def of_annotation(annotation: Any) -> Schema:  # noqa: ANN401 - whatever a model's field has
    """Return the schema of a field's type, without names of the program in it."""
    return plain(TypeAdapter(annotation).json_schema())


def plain(schema: Mapping[str, Any]) -> Schema:
    """Return a schema of pydantic's in which every reference is written out, and no title stands.

    References would have to lead elsewhere in each document that a schema becomes a part of.
    """
    made: Schema = _plain(schema, schema.get("$defs", {}))
    return made


def _plain(value: Any, defs: Mapping[str, Any]) -> Any:  # noqa: ANN401 - any part of a schema
    if isinstance(value, list | tuple):
        return [_plain(one, defs) for one in value]
    if not isinstance(value, Mapping):
        return value
    if (reference := value.get("$ref")) is not None:
        found = defs[reference.removeprefix("#/$defs/")]
        rest = {name: one for name, one in value.items() if name != "$ref"}
        return _plain({**found, **rest}, defs)
    made: Schema = {}
    for name, one in value.items():
        if name == "description":
            made[name] = " ".join(one.split())
        elif name == "properties":  # whose names are not keywords
            made[name] = {key: _plain(inner, defs) for key, inner in one.items()}
        elif name not in ("$defs", "title") or (name == "title" and one.startswith("All ")):
            made[name] = _plain(one, defs)
    return made


def or_null(schema: Schema) -> Schema:
    """Return the schema of what may be null too; its description stays outside."""
    inner = {name: one for name, one in schema.items() if name != "description"}
    outer = {name: schema[name] for name in ("description",) if name in schema}
    branches = inner["anyOf"] if inner.keys() == {"anyOf"} else [inner]
    if {"type": "null"} in branches:
        return schema
    return {"anyOf": [*branches, {"type": "null"}], **outer}


def message(
    title: str,
    description: str,
    properties: Schema,
    required: list[str],
    examples: list[dict[str, Any]],
) -> Schema:
    """Return the schema of a whole message: a JSON object, to which attributes may be added."""
    return {
        "$schema": DIALECT,
        "title": title,
        "description": description,
        "type": "object",
        "required": required,
        "properties": properties,
        "examples": examples,
    }
