"""Which events belong to a shard, and republishing the others to their own shards."""

from contextlib import suppress

import pydantic_core
from msgspec.structs import replace

from actors.broker.slots import (
    BROADCAST_KEY,
    GROUPS,
    SLOTS,
    is_routed_correctly,
    routing_key,
    slot_of,
)
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery, Headers, Message
from actors.worker import roles
from statecharts.messages import batches, events
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import Role

REROUTED = "seatwarden-rerouted"
"""Header that marks a rerouted event, which is refused if it reaches the wrong shard again."""
_TABLE_KEYS = {*GROUPS, *map(str, range(SLOTS))}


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


def belongs_to(event: Event, delivery: Delivery, slots: range) -> bool:
    """Return whether an event was routed correctly to the shard with `slots`."""
    if not is_routed_correctly(delivery.routing_key, event.table_id):
        return False
    # Test the table's slot too, because a CC header can deliver a correctly keyed message to any
    # other shard.
    return not event.table_id or slot_of(event.table_id) in slots


def reroute(event: Event, delivery: Delivery) -> Message:
    """Return a message that republishes an event to its table's slot, or else to all shards.

    Raises:
        EventRefusedError: If the event has been rerouted before.
    """
    if REROUTED in delivery.headers:
        detail = "routing key: rerouted to the wrong shard; run `seatwarden topology check`"
        raise EventRefusedError(RefusalCode.INVALID, detail, event.identity)
    return _republish(delivery, delivery.body, routing_key(event.table_id), {REROUTED: 1})


def unbatch(delivery: Delivery, element: bytes) -> Message:
    """Return a message that republishes one element of a batch to its slot or slot group."""
    # Replace an unknown routing key with slot 0. A batch that a CC header routed here can have a
    # key that no queue is bound to, and the outbox would retry such a message forever.
    key = delivery.routing_key
    is_broadcast = key == BROADCAST_KEY and roles.role_of(delivery) is Role.GATEWAY
    if not is_broadcast and key not in _TABLE_KEYS:
        key = "0"
    return _republish(delivery, element, key, {})


def _republish(delivery: Delivery, body: bytes, key: str, headers: Headers) -> Message:
    """Return a message that keeps the publisher's role and user. The delivery must have a role."""
    headers = {**headers, ORIGINAL_PUBLISHER_HEADER: delivery.user or ""}
    return Message(delivery.exchange, key, body, headers=headers)
