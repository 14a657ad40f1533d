"""Builders for outgoing messages: outputs, dead letters and republished events."""

import dataclasses
import re
from collections.abc import Iterable
from contextlib import suppress

import pydantic_core
from msgspec.structs import replace
from pydantic_core import to_json

from actors.broker.slots import BROADCAST_KEY, GROUPS, SLOTS, routing_key, slot_of
from actors.broker.topology import DEAD_LETTER_EXCHANGE, DECISIONS
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery, Headers, Message
from actors.worker import roles
from statecharts.base.time import to_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.outputs import (
    DecisionMade,
    EventRefused,
    Output,
    SeatChanged,
    gateway_key,
)
from statecharts.messages.payloads import Role

REROUTED = "seatwarden-rerouted"
"""Header that marks a rerouted event, which is refused if it reaches the wrong shard again."""
TRUNCATED = "seatwarden-truncated"
"""Header with the original size of a body that was cut to `TRUNCATED_BYTES`."""
TRUNCATED_BYTES = 4096
_SENDER = "seatwarden-sender"
"""Header with the `source` of a truncated body, which may have been in the discarded part."""

PUBLISHER = "publisher"
"""Dead-letter header with the authenticated broker user that published the event."""

_TABLE_KEYS = {*GROUPS, *map(str, range(SLOTS))}
_SOURCE = re.compile(rb'"source"\s*:\s*("(?:[^"\\]|\\.){1,2048}+")')


def output_message(output: Output, gateways: Iterable[str] = ()) -> Message:
    """Return the message that publishes an output, with a copy for each of these gateways."""
    # `seat.changed` is sent without AMQP's `mandatory` flag, because subscribing to it is optional.
    # With the flag, the broker would return each message that has no subscriber, which doubles the
    # cost of a publish.
    mandatory = not isinstance(output, SeatChanged)
    bcc = tuple(map(gateway_key, gateways))
    event = output.cloudevent()
    if isinstance(output, DecisionMade) and output.is_batched:
        body = to_json([event])
        return Message(DECISIONS, output.routing_key, body, batches.CONTENT_TYPE, id=event["id"])
    return Message(
        DECISIONS, output.routing_key, to_json(event), id=event["id"], mandatory=mandatory, bcc=bcc
    )


def merge_batches(messages: Iterable[Message]) -> list[Message]:
    """Join each engine's batches of decisions into as few as the size limits allow.

    A joined batch takes the place and the id of its first decision, so no decision is delayed.
    """
    groups: list[list[Message]] = []
    open_batches: dict[str, tuple[list[Message], int]] = {}
    for message in messages:
        if message.exchange != DECISIONS or message.content_type != batches.CONTENT_TYPE:
            groups.append([message])
            continue
        group, size = open_batches.get(message.routing_key, ([], 0))
        size += len(message.body)
        is_full = len(group) >= batches.MAX_EVENTS or size > batches.MAX_BYTES
        if not group or is_full:
            group = []
            size = len(message.body)
            groups.append(group)
        group.append(message)
        open_batches[message.routing_key] = group, size
    return [_join(group) for group in groups]


def _join(group: list[Message]) -> Message:
    if len(group) == 1:
        return group[0]
    body = b"[%b]" % b",".join(message.body[1:-1] for message in group)
    return dataclasses.replace(group[0], body=body)


def refusal_message(notice: EventRefused, refused: Delivery) -> Message:
    """Return the message that sends a refusal to its publisher's queue.

    The refusal is sent to an engine only if the refused message came through the engines' exchange.
    Otherwise a gateway could send an invalid event with an engine's source and turn id, and the
    engine would give that turn up when it received the refusal.
    """
    if roles.role_of(refused) is Role.ENGINE:
        return output_message(notice)
    gateways = [notice.recipient] if notice.recipient else []
    return output_message(notice.model_copy(update={"recipient": None}), gateways)


def size_limit(body: bytes) -> int:
    """Return the maximum size of an event or batch that starts like `body`."""
    if batches.is_batch(body[: batches.MAX_BYTES]):
        return batches.MAX_BYTES
    return events.MAX_BYTES


def sanitize(delivery: Delivery, service_user: str) -> Delivery:
    """Resolve a new delivery's publisher, and truncate it if it is oversized."""
    return truncate_oversized(roles.resolve_publisher(delivery, service_user))


def truncate_oversized(delivery: Delivery) -> Delivery:
    """Keep only the start of an oversized body, so that it fills neither memory nor the journal."""
    body = delivery.body
    if len(body) <= events.MAX_BYTES or len(body) <= size_limit(body):
        return delivery
    headers = {**delivery.headers, TRUNCATED: len(body), _SENDER: find_sender(delivery) or ""}
    return replace(delivery, body=body[:TRUNCATED_BYTES], headers=headers)


def check_complete(delivery: Delivery) -> None:
    """Raise `EventRefusedError` if `truncate_oversized` has cut a delivery's body."""
    size = delivery.headers.get(TRUNCATED)
    if isinstance(size, int):
        detail = f"the message has {size} bytes; the limit is {size_limit(delivery.body)}"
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


def dead_letter(delivery: Delivery, refusal: EventRefusedError, received: int) -> Message:
    """Return a dead letter with the body, truncated if oversized, and the refusal.

    Args:
        delivery: The refused delivery.
        refusal: The error code and details.
        received: When the worker processed the delivery, in microseconds since the epoch.
    """
    headers: dict[str, str | int] = {
        "code": refusal.code.value,
        "detail": refusal.detail,
        "received": to_rfc3339(received),
    }
    if delivery.user is not None:
        headers[PUBLISHER] = delivery.user
    # An oversized element of a batch has not been truncated yet.
    delivery = truncate_oversized(delivery)
    size = delivery.headers.get(TRUNCATED)
    if isinstance(size, int):
        headers[TRUNCATED] = size
        headers["detail"] = f"{refusal.detail} (truncated to {TRUNCATED_BYTES} bytes)"
    body = delivery.body
    content_type = batches.CONTENT_TYPE if batches.is_batch(body) else events.CONTENT_TYPE
    return Message(DEAD_LETTER_EXCHANGE, refusal.code.value, body, content_type, headers=headers)


def select_owned(delivery: Delivery, slots: range) -> Delivery | None:
    """Return the part of a delivery that belongs to the shard with `slots`, or None.

    A batch can be routed to a group of slots (see `broker.slots`), and every shard that owns a part
    of the group then receives it. Each element belongs to exactly one of those shards: the shard of
    its table. An unreadable or misrouted element belongs to the shard of the group's first slot.
    """
    group = GROUPS.get(delivery.routing_key)
    if group is None or (group[0] in slots and group[-1] in slots):
        return delivery
    try:
        elements = batches.split(delivery.body)
    except EventRefusedError:  # A single event, or a batch that is refused as a whole.
        if _slot_in_group(delivery.body, group) in slots:
            return delivery
        return None
    owned = [element for element in elements if _slot_in_group(element, group) in slots]
    if not owned:
        return None
    return replace(delivery, body=b"[%b]" % b",".join(owned))


def _slot_in_group(body: bytes, group: range) -> int:
    with suppress(ValueError, EventRefusedError):
        events.check_size(body)
        match pydantic_core.from_json(body):
            case {"subject": str(subject)}:
                table_id, _, _ = subject.partition("/")
                slot = slot_of(table_id)
                if slot in group:
                    return slot
    return group[0]


def unbatch(delivery: Delivery, element: bytes) -> Message:
    """Return a message that republishes one element of a batch to its slot or slot group."""
    # Replace an unknown routing key with slot 0. A batch that a CC header routed here can have a
    # key that no queue is bound to, and the outbox would retry such a message forever.
    key = delivery.routing_key
    is_broadcast = key == BROADCAST_KEY and roles.role_of(delivery) is Role.GATEWAY
    if not is_broadcast and key not in _TABLE_KEYS:
        key = "0"
    return _republish(delivery, element, key, {})


def reroute(delivery: Delivery, table_id: str) -> Message:
    """Return a message that republishes an event to its table's slot, or else to all shards."""
    return _republish(delivery, delivery.body, routing_key(table_id), {REROUTED: 1})


def _republish(delivery: Delivery, body: bytes, key: str, headers: Headers) -> Message:
    """Return a message that keeps the publisher's role and user. The delivery must have a role."""
    headers = {**headers, ORIGINAL_PUBLISHER_HEADER: delivery.user or ""}
    return Message(delivery.exchange, key, body, headers=headers)
