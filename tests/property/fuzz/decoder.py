"""Fuzz target: any bytes must either decode without loss or be rejected with a code."""

from __future__ import annotations

import json
from typing import Any

import pydantic_core

from actors.shard.shard import build_rejection_notice
from statecharts.base.time import from_rfc3339
from statecharts.messages.batches import MAX_EVENTS, Batch, is_batch
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event, decode


class FoundError(AssertionError):
    """Something that must not be."""


def check(body: bytes) -> str:
    """Decode a message, and return what came of it; raises FoundError, or what it has found."""
    return _of_batch(body) if is_batch(body) else _of_event(body)


def _of_event(body: bytes) -> str:
    try:
        event = decode(body)
    except EventRejectedError as refusal:
        return _refused(refusal)
    _check_lossless(event, body)
    return event.name.value


def _of_batch(body: bytes) -> str:
    try:
        batch = Batch(body)
    except EventRejectedError as refusal:
        return f"batch {_refused(refusal)}"
    if not 1 <= len(batch) <= MAX_EVENTS:
        raise FoundError(f"{len(batch)} events")
    elements = [batch.element(place) for place in range(len(batch))]
    _check_elements(body, elements)
    for place, element in enumerate(elements):
        alone = _verdict(lambda element=element: decode(element))
        together = _verdict(lambda place=place: batch.event(place))
        if alone != together:
            raise FoundError(f"alone {alone}, in its batch {together}")
        if isinstance(together, Event):
            _check_lossless(together, element)
    return "batch"


def _verdict(read: Any) -> Event | RejectionCode:
    try:
        event: Event = read()
    except EventRejectedError as refusal:
        _refused(refusal)
        return refusal.code
    return event


def _check_elements(body: bytes, elements: list[bytes]) -> None:
    """What is JSON is cut into what it holds; what is none is cut so that nothing is left out."""
    try:
        whole = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError:
        left = body
        for element in elements:
            at = left.find(element)
            if not element or at < 0 or left[:at].strip(b" \t\n\r[,"):
                raise FoundError(f"lost before {element[:40]!r}") from None
            left = left[at + len(element) :]
        if left.strip(b" \t\n\r]"):
            raise FoundError(f"lost at the end: {left[:40]!r}") from None
        return
    if [pydantic_core.from_json(element) for element in elements] != whole:
        raise FoundError("the elements are not those of the array")


def _refused(refusal: EventRejectedError) -> str:
    """Check that whoever has sent it can be told."""
    if (
        refusal.code not in set(RejectionCode)
        or refusal.code is RejectionCode.FAILED
        or not refusal.detail
    ):
        raise FoundError(f"refused with {refusal.code!r}, {refusal.detail!r}")
    told = json.loads(build_rejection_notice(refusal, 0, "digest").encode())["data"]
    if (told["code"], told["detail"]) != (refusal.code, refusal.detail):
        raise FoundError(f"told is {told}")
    return refusal.code.value


def _check_lossless(event: Event, body: bytes) -> None:
    """Compare an event with what another parser reads."""
    said = json.loads(body)
    envelope = (said["id"], said["source"], said["type"])
    if envelope != (event.id, event.source, f"seatwarden.{event.name}.v1"):
        raise FoundError(f"{envelope} became {event}")
    if from_rfc3339(said["time"]) != event.timestamp:
        raise FoundError(f"{said['time']} became {event.timestamp}")
    place = event.table_id if event.seat is None else f"{event.table_id}/{event.seat}"
    if event.table_id and said["subject"] != place:
        raise FoundError(f"{said['subject']!r} became {place!r}")
    data = said.get("data") or {}
    for name in type(event.data).model_fields:
        if name in data and _plain(data[name]) != (kept := getattr(event.data, name)):
            raise FoundError(f"{name}: {data[name]!r} became {kept!r}")
    if decode(body) != event:
        raise FoundError("the same bytes are another event the second time")


def _plain(value: Any) -> Any:
    return tuple(value) if isinstance(value, list) else value
