"""The schemas in words: of each message its fields, for people who read a page."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

from actors.contract import files
from actors.contract.messages import BATCH, DEAD_LETTER, INPUTS, NAMES, Schema
from actors.contract.schemas import EXTRA_CONSTRAINTS

_NULL = {"type": "null"}


@cache
def contract() -> dict[str, Any]:
    """Return all messages, as JSON types: `parts` are the fields, for a turn by its `kind`."""
    return {"messages": [_message(name) for name in NAMES], "not_said": [*EXTRA_CONSTRAINTS]}


def _message(name: str) -> dict[str, Any]:
    file = files.file_of(name)
    schema = json.loads(files.read(file))
    properties = schema.get("properties", {})
    return {
        "name": name,
        "type": properties.get("type", {}).get("const"),
        "is_input": name in INPUTS or name == BATCH,
        "description": schema["description"],
        "subject": properties.get("subject", {}).get("description"),
        "parts": _parts(name, schema),
        "examples": schema["examples"],
        "schema": f"/schemas/{file}",
    }


def _parts(name: str, schema: Schema) -> list[dict[str, Any]]:
    if name == BATCH:
        return []
    data = schema if name == DEAD_LETTER else schema["properties"]["data"]
    kinds = data.get("oneOf")
    if kinds is None:
        own = next((one for one in data.get("anyOf", ()) if one != _NULL), data)
        return [{"title": None, "fields": _fields(own)}]
    return [
        {"title": f"kind: {one['properties']['kind']['const']}", "fields": _fields(one)}
        for one in kinds
    ]


def _fields(schema: Schema) -> list[dict[str, Any]]:
    """Return the fields of an object; those of an object within it by `its.name`."""
    found = []
    for name, one in schema.get("properties", {}).items():
        found.append(
            {
                "name": name,
                "is_required": name in schema.get("required", ()),
                "value": words(one),
                "description": one.get("description", ""),
            }
        )
        found += [{**inner, "name": f"{name}.{inner['name']}"} for inner in _fields(one)]
    return found


def words(schema: Mapping[str, Any]) -> str:
    """Say what a value may be.

    >>> words({"type": "integer", "minimum": 1, "maximum": 10})
    'integer from 1 to 10'
    >>> words({"anyOf": [{"type": "string", "maxLength": 8}, {"type": "null"}]})
    'text of up to 8 characters, or null'
    """
    if "anyOf" in schema and "type" not in schema:
        *others, last = map(words, schema["anyOf"])
        return f"{', '.join(others)}, or {last}"
    if "const" in schema:
        return f"`{schema['const']}`"
    if "enum" in schema:
        return " or ".join(f"`{one}`" for one in schema["enum"])
    type_ = schema["type"]
    if isinstance(type_, list):
        return "amount" if "minimum" not in schema or not schema["minimum"] else "amount above 0"
    return _BY_TYPE[type_](schema)


def _number(schema: Mapping[str, Any]) -> str:
    low, high = schema.get("minimum"), schema.get("maximum")
    if low is not None and high is not None:
        span = f" from {low} to {high}"
    elif "exclusiveMinimum" in schema:
        span = f" above {schema['exclusiveMinimum']}" + (f", up to {high}" if high else "")
    else:
        span = "" if low is None else f" from {low}"
    return f"{schema['type']}{span}"


def _text(schema: Mapping[str, Any]) -> str:
    if schema.get("format") == "date-time":
        return "stamp (RFC 3339)"
    least, most = schema.get("minLength"), schema.get("maxLength")
    if most is None:
        return "text" if least is None else "text, not empty"
    return f"text of {least} to {most} characters" if least else f"text of up to {most} characters"


def _list(schema: Mapping[str, Any]) -> str:
    least, most = schema.get("minItems"), schema.get("maxItems")
    span = f" from {least} to {most}" if most else f" {least} or more" if least else ""
    distinct = ", all different" if schema.get("uniqueItems") else ""
    return f"list of{span}: {words(schema['items'])}{distinct}"


_BY_TYPE: Mapping[str, Callable[[Mapping[str, Any]], str]] = {
    "string": _text,
    "integer": _number,
    "number": _number,
    "boolean": lambda _: "true or false",
    "array": _list,
    "object": lambda _: "object",
    "null": lambda _: "null",
}
