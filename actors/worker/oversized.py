"""Deliveries that exceed the size limits, of which only the start is kept, and then refused."""

import re

import pydantic_core
from msgspec.structs import replace

from actors.broker.transport import Delivery
from statecharts.messages import batches, events
from statecharts.messages.errors import EventRefusedError, RefusalCode

TRUNCATED = "seatwarden-truncated"
"""Header with the original size of a body that was cut to `TRUNCATED_BYTES`."""
TRUNCATED_BYTES = 4096
_SENDER = "seatwarden-sender"
"""Header with the `source` of a truncated body, which may have been in the discarded part."""
_SOURCE = re.compile(rb'"source"\s*:\s*("(?:[^"\\]|\\.){1,2048}+")')


def truncate_oversized(delivery: Delivery) -> Delivery:
    """Keep only the start of an oversized body, so that it fills neither memory nor the journal."""
    body = delivery.body
    if len(body) <= events.MAX_BYTES or len(body) <= _size_limit(body):
        return delivery
    headers = {**delivery.headers, TRUNCATED: len(body), _SENDER: find_sender(delivery) or ""}
    return replace(delivery, body=body[:TRUNCATED_BYTES], headers=headers)


def check_complete(delivery: Delivery) -> None:
    """Raise `EventRefusedError` if `truncate_oversized` has cut a delivery's body."""
    size = delivery.headers.get(TRUNCATED)
    if isinstance(size, int):
        detail = f"the message has {size} bytes; the limit is {_size_limit(delivery.body)}"
        raise EventRefusedError(RefusalCode.TOO_LARGE, detail)


def find_sender(delivery: Delivery) -> str | None:
    """Return the first `source` in a body that could not be parsed, to address its refusal."""
    if sender := delivery.headers.get(_SENDER):
        return str(sender)[:TRUNCATED_BYTES]
    match = _SOURCE.search(delivery.body, 0, batches.MAX_BYTES)
    if match is None:
        return None
    try:
        return str(pydantic_core.from_json(match[1]))
    except ValueError:
        return None


def _size_limit(body: bytes) -> int:
    """Return the maximum size of an event or batch that starts like `body`."""
    if batches.is_batch(body[: batches.MAX_BYTES]):
        return batches.MAX_BYTES
    return events.MAX_BYTES
