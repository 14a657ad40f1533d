"""Rejection codes, and readable messages for validation errors."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from pydantic import ValidationError

from statecharts.base.time import SECOND
from statecharts.messages.traces import TraceContext

STALE_AFTER = 600 * SECOND
"""A `turn.started` older than this on arrival is rejected, in microseconds."""


_MESSAGES = {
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
"""Replacements for pydantic messages that name Python types."""


class RejectionCode(StrEnum):
    """The refusal codes; `deploy/clients/README.md` says what to do about each."""

    MALFORMED = "malformed"
    UNKNOWN_TYPE = "unknown-type"
    INVALID = "invalid"
    TOO_LARGE = "too-large"
    UNKNOWN_CARD = "unknown-card"
    STALE = "stale"
    NO_DECISION_TO_MAKE = "no-decision-to-make"
    FORBIDDEN_PUBLISHER = "forbidden-publisher"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class EventIdentity:
    """As much of a message's identity as could be read."""

    source: str | None = None
    id: str | None = None
    table_id: str | None = None
    seat: int | None = None
    hand_id: str | None = None
    turn_id: str | None = None
    player_id: str | None = None
    trace: TraceContext | None = None


@dataclass(slots=True)
class EventRejectedError(Exception):
    """A message was rejected and had no effect."""

    code: RejectionCode
    detail: str
    identity: EventIdentity = field(default_factory=EventIdentity)

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}"


def format_errors(error: ValidationError, root: str) -> list[str]:
    """Format each validation error as `path: message`, omitting the input, which may be secret.

    Args:
        error: The error raised by pydantic.
        root: The path to show for an error in the value as a whole.
    """
    return [message for _, message in format_errors_with_paths(error, root)]


def format_errors_with_paths(
    error: ValidationError, root: str
) -> list[tuple[tuple[str | int, ...], str]]:
    """Return the messages of `faults`, each paired with its path."""
    details = error.errors(include_url=False, include_input=False)
    paths = [detail["loc"] for detail in details]
    return [
        (path, f"{'.'.join(map(str, path)) or root}: {_message(detail)}")
        for path, detail in zip(paths, details, strict=True)
        # A list whose entries are wrong counts as empty: that is not what is wrong with it.
        if detail["type"] != "too_short"
        or not any(other != path and other[: len(path)] == path for other in paths)
    ]


def _message(detail: Mapping[str, Any]) -> str:
    """Return the text of one error without pydantic's prefix."""
    context, message = detail.get("ctx", {}), str(detail["msg"])
    template = _MESSAGES.get(detail["type"])
    return template.format(**context) if template else message.removeprefix("Value error, ")
