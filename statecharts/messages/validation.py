"""What is wrong with an input, in words for who wrote it: where, and what it must be."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pydantic import ValidationError


def faults(error: ValidationError, root: str) -> list[str]:
    """Return `place: what is wrong` for each fault; `root` names the whole.

    What was sent is not repeated: it may be a secret.
    """
    return [what for _, what in placed(error, root)]


def placed(error: ValidationError, root: str) -> list[tuple[tuple[str | int, ...], str]]:
    """Do the same, each with its place."""
    found = error.errors(include_url=False, include_input=False)
    places = [fault["loc"] for fault in found]
    return [
        (place, f"{'.'.join(map(str, place)) or root}: {_message(fault)}")
        for place, fault in zip(places, found, strict=True)
        # A list whose entries are wrong counts as empty: that is not what is wrong with it.
        if fault["type"] != "too_short"
        or not any(other != place and other[: len(place)] == place for other in places)
    ]


_WORDS = {
    "model_type": "must be an object: names with values",
    "dict_type": "must be an object: names with values",
    "tuple_type": "must be a list",
    "list_type": "must be a list",
    "string_type": "must be text",
    "missing": "is missing",
    "extra_forbidden": "there is no such key",
    "too_short": "must have at least {min_length}, and has {actual_length}",
    "too_long": "must have at most {max_length}, and has {actual_length}",
}
"""In place of those that name classes and types of the program."""


def _message(fault: Mapping[str, Any]) -> str:
    """Return what is wrong, without words of the program that has found it."""
    given, message = fault.get("ctx", {}), str(fault["msg"])
    words = _WORDS.get(fault["type"])
    return words.format(**given) if words else message.removeprefix("Value error, ")
