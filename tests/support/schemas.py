"""Validate messages against the bundled JSON Schemas."""

import json
import re
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

from jsonschema import Draft202012Validator, ValidationError
from jsonschema.validators import extend

from actors.contract import files
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import decode
from statecharts.messages.payloads import EVENT_TYPES, full_type

Schema = Mapping[str, Any]
NAMES_BY_TYPE = {full_type(name): name for name in EVENT_TYPES}


def _pattern(_: Any, pattern: str, instance: Any, __: Any) -> Iterator[ValidationError]:
    """Match with JSON Schema's ECMA-262 rules: `$` does not match before a trailing newline."""
    if isinstance(instance, str) and not re.search(pattern.replace("$", r"\Z"), instance):
        yield ValidationError(f"{instance!r} does not match {pattern!r}")


_Validator: Any = extend(  # type: ignore[no-untyped-call] # the stubs have no types for it
    Draft202012Validator, {"pattern": _pattern}
)


def validator(schema: Schema) -> Any:
    """Check a schema and return its validator."""
    Draft202012Validator.check_schema(schema)
    return _Validator(schema)


def load_schema(name: str) -> dict[str, Any]:
    """Load the bundled schema of a message type."""
    schema: dict[str, Any] = json.loads(files.read(files.file_name(name)))
    return schema


@cache
def message_validator(name: str) -> Any:
    return validator(load_schema(name))


@cache
def strict_validator(name: str) -> Any:
    """Return a validator that also rejects fields that the schema does not list."""
    return validator(_forbid_extras(load_schema(name)))


def _forbid_extras(value: Any) -> Any:
    if isinstance(value, list):
        return [_forbid_extras(item) for item in value]
    if not isinstance(value, dict):
        return value
    result = {
        name: item if name == "examples" else _forbid_extras(item) for name, item in value.items()
    }
    if value.get("type") == "object" and "properties" in value:
        result["additionalProperties"] = False
    return result


def event_name(event: Any) -> str | None:
    """Return the short name of an input event, or None if its type is unknown."""
    type_ = event.get("type") if isinstance(event, dict) else None
    return NAMES_BY_TYPE.get(type_) if isinstance(type_, str) else None


def is_valid(event: Any) -> bool:
    """Return whether an input event has a known type and matches its schema."""
    name = event_name(event)
    return name is not None and bool(message_validator(name).is_valid(event))


def decoding_error(body: bytes) -> EventRefusedError | None:
    """Return the error that decoding raises, or None if it succeeds."""
    try:
        decode(body)
    except EventRefusedError as error:
        return error
    return None
