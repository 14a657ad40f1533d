"""Refusal codes, and readable messages for validation errors."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from pydantic import ValidationError

from statecharts.base.time import SECOND
from statecharts.messages.traces import TraceContext

STALE_AFTER = 600 * SECOND
"""The age, in microseconds, above which a `turn.started` is refused when it arrives."""


_MESSAGES = {
    "model_type": "must be an object",
    "dict_type": "must be an object",
    "tuple_type": "must be a list",
    "list_type": "must be a list",
    "string_type": "must be a string",
    "missing": "is missing",
    "extra_forbidden": "unknown key",
    "too_short": "must have at least {min_length} item(s), but has {actual_length}",
    "too_long": "must have at most {max_length} item(s), but has {actual_length}",
}
"""Replacements for pydantic messages that name Python types."""


class RefusalCode(StrEnum):
    """Why an event was refused. `deploy/docs/protocol.md` gives the fix for each code."""

    MALFORMED = "malformed"
    UNKNOWN_TYPE = "unknown-type"
    INVALID = "invalid"
    TOO_LARGE = "too-large"
    UNKNOWN_CARD = "unknown-card"
    STALE = "stale"
    TURN_ID_REUSED = "turn-id-reused"
    HAND_ID_REUSED = "hand-id-reused"
    OUT_OF_ORDER = "out-of-order"
    NO_DECISION_TO_MAKE = "no-decision-to-make"
    FORBIDDEN_PUBLISHER = "forbidden-publisher"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class EventIdentity:
    """The ids of an event. An id is None if it is absent or unreadable."""

    source: str | None = None
    id: str | None = None
    table_id: str | None = None
    seat: int | None = None
    hand_id: str | None = None
    turn_id: str | None = None
    player_id: str | None = None
    trace: TraceContext | None = None


@dataclass(slots=True)
class EventRefusedError(Exception):
    """An event was refused.

    Attributes:
        code: The machine-readable reason.
        detail: A description of the problem, for the publisher.
        identity: The ids of the event.
        omitted_problems: The problems that `detail` only counts.
    """

    code: RefusalCode
    detail: str
    identity: EventIdentity = field(default_factory=EventIdentity)
    omitted_problems: list[str] = field(default_factory=list)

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
    """Return the messages of `format_errors`, each paired with its path."""
    details = error.errors(include_url=False, include_input=False)
    paths = [detail["loc"] for detail in details]
    messages = []
    for path, detail in zip(paths, details, strict=True):
        # If a list's items are invalid, pydantic also reports the list as too short. Skip that
        # misleading error.
        if detail["type"] == "too_short" and any(_is_within(other, path) for other in paths):
            continue
        location = ".".join(str(part) for part in path) or root
        messages.append((path, f"{location}: {_format_message(detail)}"))
    return messages


def _is_within(path: tuple[str | int, ...], parent: tuple[str | int, ...]) -> bool:
    return path != parent and path[: len(parent)] == parent


def _format_message(detail: Mapping[str, Any]) -> str:
    """Return the text of one error without pydantic's prefix."""
    if template := _MESSAGES.get(detail["type"]):
        return template.format(**detail.get("ctx", {}))
    return str(detail["msg"]).removeprefix("Value error, ")
