"""Builders for outgoing messages: outputs, dead letters and republished events."""

import re
from collections.abc import Iterable
from contextlib import suppress

import pydantic_core
from msgspec.structs import replace
from pydantic_core import to_json

from actors.broker.slots import BROADCAST_KEY, GROUPS, SLOTS, routing_key, slot_of
from actors.broker.topology import DEAD_LETTER_EXCHANGE, DECISIONS, EVENTS
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery, Headers, Message
from actors.worker.permissions import Publishers
from statecharts.base.time import to_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.outputs import Output, SeatChanged, countdown_key

REROUTED = "seatwarden-rerouted"
"""Header that marks a rerouted event, which is refused if it reaches the wrong shard again."""
TRUNCATED = "seatwarden-truncated"
"""Header with the original size of a body that was cut to `TRUNCATED_BYTES`."""
TRUNCATED_BYTES = 4096
_SENDER = "seatwarden-sender"
"""Header with the `source` of a truncated body, which may have been in the discarded part."""

PUBLISHER = "publisher"
"""Dead-letter header with the authenticated broker user that published the event."""

_BOUND_PREFIXES = {*GROUPS, *map(str, range(SLOTS))}
_SOURCE = re.compile(rb'"source"\s*:\s*("(?:[^"\\]|\\.){1,2048}+")')


def output_message(output: Output, gateways: Iterable[str] = ()) -> Message:
    """Return the message that publishes an output, with a copy for each of these gateways."""
    # Subscribing to state changes is optional, and a return doubles the cost of a publish.
    mandatory = not isinstance(output, SeatChanged)
    bcc = tuple(map(countdown_key, gateways))
    event = output.cloudevent()
    return Message(
        DECISIONS, output.routing_key, to_json(event), id=event["id"], mandatory=mandatory, bcc=bcc
    )


def size_limit(body: bytes) -> int:
    """Return the maximum size of an event or batch that starts like `body`."""
    return batches.MAX_BYTES if batches.is_batch(body[: batches.MAX_BYTES]) else events.MAX_BYTES


def sanitize(delivery: Delivery, publishers: Publishers | None) -> Delivery:
    """Remove a new delivery's untrusted headers, and truncate it if it is oversized."""
    trusted = publishers.drop_untrusted_headers(delivery) if publishers else delivery
    return truncate_oversized(trusted)


def truncate_oversized(delivery: Delivery) -> Delivery:
    """Keep only the start of an oversized body, so that it fills neither memory nor the journal."""
    body = delivery.body
    if len(body) <= events.MAX_BYTES or len(body) <= size_limit(body):
        return delivery
    headers = {**delivery.headers, TRUNCATED: len(body), _SENDER: find_sender(delivery) or ""}
    return replace(delivery, body=body[:TRUNCATED_BYTES], headers=headers)


def find_sender(delivery: Delivery) -> str | None:
    """Return the first `source` in a body that could not be parsed, to address its refusal."""
    if sender := delivery.headers.get(_SENDER):
        return str(sender)[:TRUNCATED_BYTES]
    match = _SOURCE.search(delivery.body, 0, batches.MAX_BYTES)
    try:
        return str(pydantic_core.from_json(match[1])) if match else None
    except ValueError:
        return None


def dead_letter(
    delivery: Delivery,
    refusal: EventRefusedError,
    received: int,
    principal: str | None = None,
) -> Message:
    """Return a dead letter with the body, truncated if oversized, and the refusal.

    Args:
        delivery: The refused delivery.
        refusal: The error code and details.
        received: When the worker processed the delivery, in microseconds since the epoch.
        principal: The broker user that originally published the event, if known.
    """
    headers: dict[str, str | int] = {
        "code": refusal.code.value,
        "detail": refusal.detail,
        "received": to_rfc3339(received),
        **({} if principal is None else {PUBLISHER: principal}),
    }
    delivery = truncate_oversized(delivery)  # An element of a batch is still complete.
    if isinstance(size := delivery.headers.get(TRUNCATED), int):
        headers[TRUNCATED] = size
        headers["detail"] = f"{refusal.detail} (truncated to {TRUNCATED_BYTES} bytes)"
    body = delivery.body
    content_type = batches.CONTENT_TYPE if batches.is_batch(body) else events.CONTENT_TYPE
    return Message(DEAD_LETTER_EXCHANGE, refusal.code.value, body, content_type, headers=headers)


def select_owned(delivery: Delivery, slots: range) -> Delivery | None:
    """Return the part of a delivery that belongs to the shard with `slots`, or None.

    Shards that share a slot group each receive its messages. Every element belongs to exactly one
    of them: the owner of its table or, if it is unreadable or misrouted, of the group's first slot.
    """
    group = GROUPS.get(delivery.routing_key.partition(".")[0])
    if group is None or (group[0] in slots and group[-1] in slots):
        return delivery
    try:
        elements = batches.split(delivery.body)
    except EventRefusedError:  # A single event, or a batch that is refused as a whole.
        return delivery if _slot_in_group(delivery.body, group) in slots else None
    owned = [element for element in elements if _slot_in_group(element, group) in slots]
    return replace(delivery, body=b"[%b]" % b",".join(owned)) if owned else None


def _slot_in_group(body: bytes, group: range) -> int:
    with suppress(ValueError, EventRefusedError):
        events.check_size(body)
        match pydantic_core.from_json(body):
            case {"subject": str(subject)} if (slot := slot_of(subject.partition("/")[0])) in group:
                return slot
    return group[0]


def unbatch(delivery: Delivery, element: bytes, principal: str | None = None) -> Message:
    """Return a message that republishes one element of a batch to its slot or slot group."""
    headers = relay_headers(principal)
    # Keep only the slot: replacing invalid UTF-8 may have made the rest of the key too long.
    # A batch routed by a CC header can have an unbound key, which would be retried forever.
    slot = delivery.routing_key.partition(".")[0]
    key = f"{slot if slot in _BOUND_PREFIXES else 0}.split"
    return Message(EVENTS, slot if slot == BROADCAST_KEY else key, element, headers=headers)


def reroute(delivery: Delivery, table_id: str, principal: str | None = None) -> Message:
    """Return a message that republishes an event to its table's slot.

    An empty `table_id` addresses all shards.
    """
    key = routing_key(table_id) if table_id else BROADCAST_KEY
    headers = {REROUTED: 1, **relay_headers(principal)}
    return Message(EVENTS, key, delivery.body, headers=headers)


def relay_headers(principal: str | None) -> Headers:
    """Return the headers that identify the original publisher of a republished event."""
    return {} if principal is None else {ORIGINAL_PUBLISHER_HEADER: principal}
