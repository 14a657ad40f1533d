"""Holding messages against the schemas that are in the package."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

from jsonschema import Draft202012Validator, ValidationError
from jsonschema.validators import extend

from actors.contract import files
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import decode
from statecharts.messages.payloads import EVENT_TYPES, full_type

Schema = Mapping[str, Any]
NAMES_BY_TYPE = {full_type(name): name for name in EVENT_TYPES}


def _pattern(_: Any, pattern: str, instance: Any, __: Any) -> Iterator[ValidationError]:
    """Match as ECMA-262 does, which JSON Schema names: `$` is the very end."""
    if isinstance(instance, str) and not re.search(pattern.replace("$", r"\Z"), instance):
        yield ValidationError(f"{instance!r} does not match {pattern!r}")


_Validator: Any = extend(  # type: ignore[no-untyped-call] # the stubs have no types for it
    Draft202012Validator, {"pattern": _pattern}
)


def validator(schema: Schema) -> Any:
    """Return what holds messages against a schema, which must be one itself."""
    Draft202012Validator.check_schema(schema)
    return _Validator(schema)


def load_schema(name: str) -> dict[str, Any]:
    """Return the schema of a message as it lies in the package."""
    read: dict[str, Any] = json.loads(files.read(files.file_name(name)))
    return read


@cache
def message_validator(name: str) -> Any:
    return validator(load_schema(name))


@cache
def strict_validator(name: str) -> Any:
    """Return the same for a schema to which nothing may be added: so nothing is forgotten in it."""
    return validator(_closed(load_schema(name)))


def _closed(value: Any) -> Any:
    if isinstance(value, list):
        return [_closed(one) for one in value]
    if not isinstance(value, dict):
        return value
    made = {name: one if name == "examples" else _closed(one) for name, one in value.items()}
    if value.get("type") == "object" and "properties" in value:
        made["additionalProperties"] = False
    return made


def event_name(event: Any) -> str | None:
    """Return which message to us it is, if its type is one of ours."""
    type_ = event.get("type") if isinstance(event, dict) else None
    return NAMES_BY_TYPE.get(type_) if isinstance(type_, str) else None


def is_valid(event: Any) -> bool:
    """Say whether a message to us is valid: there is a schema for its type, which it fits."""
    name = event_name(event)
    return name is not None and bool(message_validator(name).is_valid(event))


def decoding_error(body: bytes) -> EventRejectedError | None:
    """Return why the decoder does not take a message; None if it does."""
    try:
        decode(body)
    except EventRejectedError as refusal:
        return refusal
    return None
