"""One dead letter: the bytes that were refused, why, and what can be read of them all the same."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import pydantic_core

from actors.broker.slots import TO_ALL, routing_key
from actors.broker.transport import Delivery
from actors.worker.messages import FIRST_REFUSED, PUBLISHER, REDRIVEN
from statecharts.base.digests import long
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.events import TABLE

_ATTRIBUTES = ("id", "source", "type", "time", "subject")
_TABLE = re.compile(TABLE, re.ASCII)
_RESET = f"seatwarden.{Trigger.GATEWAY_RESET}.v1"
_ANY_SLOT = "0.unreadable"
"""Where a message goes whose table cannot be read: it is refused by whichever shard takes it."""


@dataclass(frozen=True, slots=True)
class Letter:
    """A dead letter as it lies in the queue."""

    tag: int
    """Its place among those that were taken together, from 1."""
    name: str
    """What it is known by: a digest, the same at each look, and for a copy of it."""
    body: bytes
    code: str
    """Empty, as the others are, if whoever put it there did not say."""
    detail: str
    received: str
    """When the service refused it, RFC 3339."""
    redriven: int
    """How often it has been redriven."""
    first_refused: str
    """When the service refused it for the first time, RFC 3339; empty where that is not known."""
    publisher: str
    """Who has published its event, if the broker vouched for him."""
    event: Any = field(repr=False)
    """The JSON of the body; None if it is none."""
    attributes: dict[str, str] = field(repr=False)
    """Those of `id`, `source`, `type`, `time`, `subject` that can be read."""

    @property
    def table(self) -> str | None:
        """The table that it is about, if it is about one and that can be read."""
        return _table(self.attributes)

    @property
    def instant(self) -> int | None:
        """When it was refused, in microseconds since 1970; None if it does not say."""
        try:
            return from_rfc3339(self.received)
        except ValueError:
            return None

    @property
    def content_type(self) -> str:
        """What it is published again as."""
        return batches.CONTENT_TYPE if batches.is_batch(self.body) else events.CONTENT_TYPE

    @property
    def routing_key(self) -> str:
        """The key by which it is published again; of a batch, that of its first event."""
        first = self.event[0] if isinstance(self.event, list) and self.event else None
        attributes = self.attributes if first is None else _attributes(first)
        if attributes.get("type") == _RESET:
            return TO_ALL
        table = _table(attributes)
        return routing_key(table) if table else _ANY_SLOT


def read(delivery: Delivery) -> Letter:
    """Read a dead letter, whatever it holds."""
    code, detail, received = (_text(delivery, name) for name in ("code", "detail", "received"))
    times = delivery.headers.get(REDRIVEN)
    redriven = times if isinstance(times, int) else 0
    try:
        event = pydantic_core.from_json(delivery.body, allow_inf_nan=False)
    except ValueError:
        event = None
    return Letter(
        tag=delivery.tag,
        name=long(code, received, delivery.body.hex())[:12],
        body=delivery.body,
        code=code,
        detail=detail,
        received=received,
        redriven=redriven,
        first_refused=_first(delivery) if redriven else received,
        publisher=_text(delivery, PUBLISHER),
        event=event,
        attributes=_attributes(event),
    )


def _attributes(event: object) -> dict[str, str]:
    known = event if isinstance(event, dict) else {}
    return {name: known[name] for name in _ATTRIBUTES if isinstance(known.get(name), str)}


def _table(attributes: Mapping[str, str]) -> str | None:
    table = attributes.get("subject", "").partition("/")[0]
    return table if _TABLE.fullmatch(table) else None


def _first(delivery: Delivery) -> str:
    """Return the stamp in the header; "" for what is none, which a publisher may have put there."""
    given = _text(delivery, FIRST_REFUSED)
    try:
        from_rfc3339(given)
    except ValueError:
        return ""
    return given


def _text(delivery: Delivery, header: str) -> str:
    value = delivery.headers.get(header)
    return value if isinstance(value, str) else ""
