"""Fuzz target: any bytes must either decode without loss or be refused with a code."""

import json
from base64 import b64decode
from typing import Any

import pydantic_core

from actors.shard.shard import build_refusal_notice
from statecharts.base.time import from_rfc3339
from statecharts.messages.batches import MAX_EVENTS, Batch, is_batch
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event, decode


class FuzzError(AssertionError):
    """An input violated an invariant."""


def check(body: bytes) -> str:
    """Decode a message and return its event type or refusal code. Any exception is a bug."""
    return _check_batch(body) if is_batch(body) else _check_event(body)


def _check_event(body: bytes) -> str:
    try:
        event = decode(body)
    except EventRefusedError as error:
        return _check_refusal(error)
    _check_lossless(event, body)
    return event.name.value


def _check_batch(body: bytes) -> str:
    try:
        batch = Batch(body)
    except EventRefusedError as error:
        return f"batch {_check_refusal(error)}"
    if not 1 <= len(batch) <= MAX_EVENTS:
        raise FuzzError(f"{len(batch)} events")
    elements = batch.elements
    _check_elements(body, elements)
    for index, element in enumerate(elements):
        alone = _decode_or_refuse(lambda element=element: decode(element))
        batched = _decode_or_refuse(lambda index=index: batch.event(index))
        if alone != batched:
            raise FuzzError(f"alone {alone}, in its batch {batched}")
        if isinstance(batched, Event):
            _check_lossless(batched, element)
    return "batch"


def _decode_or_refuse(read: Any) -> Event | RefusalCode:
    try:
        event: Event = read()
    except EventRefusedError as error:
        _check_refusal(error)
        return error.code
    return event


def _check_elements(body: bytes, elements: list[bytes]) -> None:
    """Check that valid JSON is split into its elements, and invalid JSON without losing bytes."""
    try:
        parsed = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError:
        remaining = body
        for element in elements:
            at = remaining.find(element)
            if not element or at < 0 or remaining[:at].strip(b" \t\n\r[,"):
                raise FuzzError(f"lost before {element[:40]!r}") from None
            remaining = remaining[at + len(element) :]
        if remaining.strip(b" \t\n\r]"):
            raise FuzzError(f"lost at the end: {remaining[:40]!r}") from None
        return
    if [pydantic_core.from_json(element) for element in elements] != parsed:
        raise FuzzError("the elements differ from the JSON array")


def _check_refusal(error: EventRefusedError) -> str:
    """Check that the error yields a valid refusal notice, and return its code."""
    if error.code not in set(RefusalCode) or error.code is RefusalCode.FAILED or not error.detail:
        raise FuzzError(f"refused with {error.code!r}, {error.detail!r}")
    notice = json.loads(build_refusal_notice(error, 0, "digest").encode())["data"]
    if (notice["code"], notice["detail"]) != (error.code, error.detail):
        raise FuzzError(f"refusal notice differs: {notice}")
    return error.code.value


def _check_lossless(event: Event, body: bytes) -> None:
    """Compare a decoded event with the result of an independent JSON parser."""
    original = json.loads(body)
    envelope = (original["id"], original["source"], original["type"])
    if envelope != (event.id, event.source, f"seatwarden.{event.name}.v1"):
        raise FuzzError(f"{envelope} became {event}")
    if from_rfc3339(original["time"]) != event.timestamp:
        raise FuzzError(f"{original['time']} became {event.timestamp}")
    subject = event.table_id if event.seat is None else f"{event.table_id}/{event.seat}"
    if event.table_id and original["subject"] != subject:
        raise FuzzError(f"{original['subject']!r} became {subject!r}")
    data = original.get("data") or json.loads(b64decode(original.get("data_base64") or "e30="))
    data = {name: value for name, value in (data or {}).items() if value not in (None, "")}
    for name in type(event.data).model_fields:
        if name in data and _normalize(data[name]) != (decoded := getattr(event.data, name)):
            raise FuzzError(f"{name}: {data[name]!r} became {decoded!r}")
    if decode(body) != event:
        raise FuzzError("decoding is not deterministic")


def _normalize(value: Any) -> Any:
    return tuple(value) if isinstance(value, list) else value
