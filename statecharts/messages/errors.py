"""Why a message is refused: a code, what was wrong, and whom it concerns if that is known."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from pydantic import ValidationError

from statecharts.base.time import SECOND
from statecharts.messages.traces import Trace

STALE_AFTER = 600 * SECOND
"""A `turn.started` whose `time` lies further back when it arrives is refused; in microseconds."""


class Code(StrEnum):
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
class Identity:
    """As much of a message's identity as could be read."""

    source: str | None = None
    id: str | None = None
    table_id: str | None = None
    seat: int | None = None
    hand_id: str | None = None
    turn_id: str | None = None
    player_id: str | None = None
    trace: Trace | None = None


@dataclass(slots=True)
class Refusal(Exception):
    """A message that is not applied; nothing has changed by it."""

    code: Code
    detail: str
    identity: Identity = field(default_factory=Identity)

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}"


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
