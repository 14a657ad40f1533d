"""What a message says, as far as it can be read: also where the service would refuse it.

A refused event has meant something: that is noted too, so that one fault is not told as several.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import pydantic_core

from actors.contract.conformance.roles import Role, role_of
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.events import Event

_TYPE = re.compile(r"seatwarden\.(.+)\.v1")
_SUBJECT = re.compile(rf"({events.TABLE})(?:/(10|[1-9]))?", re.ASCII)
_IN = {name.value: name for name in Trigger}
_BINARY = re.compile(
    r"(?:cloudevents[:_]|ce[-_])(specversion|id|source|type|time|subject)", re.ASCII | re.IGNORECASE
)
"""Headers in which CloudEvents' binary mode puts the attributes, as its bindings spell them."""
_SHOWN = 80
"""Characters of an id or subject that are shown."""
_NOT_PUBLISHED = (Trigger.DEADLINE, Trigger.ANSWER, Trigger.INTERRUPTION)


@dataclass(frozen=True, slots=True)
class Caught:
    """A message as it was caught.  `arrival` is in microseconds since 1970."""

    body: bytes
    routing_key: str
    arrival: int
    persistent: bool | None = None
    """None where that is not known."""
    headers: Mapping[str, str | int] = field(default_factory=dict)
    is_moved: bool = False
    """Whether the service has moved it here from a wrong slot."""


@dataclass(frozen=True, slots=True)
class Word:
    """One event; what cannot be read of it is None."""

    caught: Caught
    raw: dict[str, Any]
    event: Event | None
    refusal: Refusal | None
    source: str | None
    id: str | None
    name: Trigger | None
    stamp: int | None
    table: str | None
    seat: int | None
    is_binary: bool = False
    """Whether its attributes are among the headers, and the body is the data alone."""

    @property
    def arrival(self) -> int:
        """When it arrived, in microseconds since 1970."""
        return self.caught.arrival

    @property
    def place(self) -> str:
        """The table and seat."""
        return f"{self.table}/{self.seat}"

    @property
    def role(self) -> Role:
        """Who publishes such an event."""
        return role_of(self.name)

    @property
    def data(self) -> dict[str, Any]:
        """The payload, empty where there is none."""
        data = self.raw.get("data")
        return data if isinstance(data, dict) else {}

    def text(self, field: str) -> str | None:
        """Return a field of the payload that is a text."""
        value = self.data.get(field)
        return value if isinstance(value, str) and value else None

    def __str__(self) -> str:
        """Name it, for somebody who looks for it in his log."""
        said = [self.name.value if self.name else "event", (self.id or "without id")[:_SHOWN]]
        if isinstance(subject := self.raw.get("subject"), str):
            said.append(f"at {subject[:_SHOWN]}")
        return " ".join(said)


def read(caught: Caught) -> list[Word] | Refusal:
    """Return the events of a message, of a batch all; a Refusal where none can be told apart."""
    if not batches.is_batch(caught.body):
        return [_word(caught, caught.body)]
    try:
        return [_word(caught, element) for element in batches.split(caught.body)]
    except Refusal as refusal:
        return refusal


def _word(caught: Caught, body: bytes) -> Word:
    refusal = event = None
    try:
        event = events.decode(body)
    except Refusal as fault:
        refusal = fault
    raw: object = None
    with suppress(ValueError):  # the refusal says so
        raw = pydantic_core.from_json(body, allow_inf_nan=False)
    known = raw if isinstance(raw, dict) else {}
    is_binary = "specversion" not in known and bool(attributes := _attributes(caught.headers))
    if is_binary:
        # Read as it was meant, so that nothing is told that follows from how it was sent.
        known = {**attributes, "data": raw}
        refusal = Refusal(Code.MALFORMED, "binary mode")
    table, seat = _place(known.get("subject"))
    return Word(
        caught, known, event, refusal,
        source=_text(known.get("source")),
        id=_text(known.get("id")),
        name=_name(known.get("type")),
        stamp=_stamp(known.get("time")),
        table=table,
        seat=seat,
        is_binary=is_binary,
    )  # fmt: skip


def _attributes(headers: Mapping[str, str | int]) -> dict[str, Any]:
    """Return the attributes among the headers; nothing, if there are not enough for an event."""
    found = {
        match[1].lower(): value
        for name, value in headers.items()
        if (match := _BINARY.fullmatch(name))
    }
    return found if {"specversion", "type"} & found.keys() else {}


def _text(value: object) -> str | None:
    return value if isinstance(value, str) and value else None


def _name(value: object) -> Trigger | None:
    match = _TYPE.fullmatch(value) if isinstance(value, str) else None
    name = _IN.get(match[1]) if match else None
    return None if name in _NOT_PUBLISHED else name


def _stamp(value: object) -> int | None:
    try:
        return from_rfc3339(value) if isinstance(value, str) else None
    except ValueError:
        return None


def _place(value: object) -> tuple[str | None, int | None]:
    match = _SUBJECT.fullmatch(value) if isinstance(value, str) else None
    if match is None:
        return None, None
    return match[1], int(match[2]) if match[2] else None
