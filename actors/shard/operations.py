"""Audit records of what operators do with dead letters.

The console must not write to the audit stream. So it and the commands send a request through a
shard's queue, and the worker writes the record, adding the broker user that sent it.
"""

from __future__ import annotations

from typing import Annotated, Any, Literal, NamedTuple

from pydantic import BaseModel, ConfigDict, Field, StringConstraints

from statecharts.base.digests import digest128
from statecharts.messages.outputs import to_cloudevent

KIND = "seatwarden.operation"
"""The AMQP type of a request."""
REDRIVE_TYPE = "seatwarden.dead_letters.redrive.v1"
DROP_TYPE = "seatwarden.dead_letters.drop.v1"
MAX_LETTERS = 20
"""The most dead letters in one request, which keeps it within the size limit of an event."""
MAX_FIELD_LENGTH = 100
MAX_TEXT_LENGTH = 256

Action = Literal["redrive", "drop"]
Text = Annotated[
    str, StringConstraints(strip_whitespace=True, min_length=1, max_length=MAX_TEXT_LENGTH)
]
_Field = Annotated[str, Field(max_length=MAX_FIELD_LENGTH)]


class Attribution(BaseModel):
    """The person who asked for an operation, and why."""

    model_config = ConfigDict(frozen=True)

    user: Text
    reason: Text


class AffectedLetter(BaseModel):
    """A dead letter's id and code, and the readable attributes of its event."""

    dead_letter_id: _Field
    code: _Field
    id: _Field | None = None
    source: _Field | None = None
    type: _Field | None = None
    subject: _Field | None = None


class Request(Attribution):
    """A request to record that dead letters are about to be redriven or dropped."""

    nonce: _Field
    """Distinguishes a repeated operation from a redelivered request."""
    action: Action
    dead_letters: Annotated[list[AffectedLetter], Field(min_length=1, max_length=MAX_LETTERS)]


class Operation(NamedTuple):
    """A request from the broker user `login`, processed at `at` (microseconds since the epoch)."""

    request: Request
    login: str | None
    at: int

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        request = self.request
        data = {**request.model_dump(exclude={"nonce", "action"}), "login": self.login}
        id_ = digest128(KIND, self.login or "", request.model_dump_json())
        type_ = REDRIVE_TYPE if request.action == "redrive" else DROP_TYPE
        return to_cloudevent(type_, id_, self.at, None, data)
