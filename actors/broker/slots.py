"""Hash slots and routing keys.

Each table hashes to one of 256 slots, and each shard owns a range of slots. Publishers route by
slot, so they do not need to know how many shards there are. A *slot group* is a fixed range of 32
slots. A batch of events for several tables of one group has the group's routing key, and reaches
every shard that owns a part of that group.
"""

from zlib import crc32

SLOTS = 256
GROUP_SIZE = 32
GROUPS = {
    f"{first}-{first + GROUP_SIZE - 1}": range(first, first + GROUP_SIZE)
    for first in range(0, SLOTS, GROUP_SIZE)
}
"""The slot groups, by routing key."""
BROADCAST_KEY = "all"
"""The gateways' routing key that reaches every shard."""
HEARTBEAT_KEY = "heartbeat"
"""The routing key of gateway heartbeats. Each worker reads them once, for all its shards."""


def slot_of(table_id: str) -> int:
    """Return a table's slot.

    >>> slot_of("table-7"), slot_of("t1")
    (4, 55)
    """
    return crc32(table_id.encode()) % SLOTS


def routing_key(table_id: str) -> str:
    """Return the routing key of a table's events. An empty `table_id` is a broadcast."""
    return str(slot_of(table_id)) if table_id else BROADCAST_KEY


def is_routed_correctly(key: str, table_id: str) -> bool:
    """Return whether a routing key covers the table's slot. An empty `table_id` is a broadcast."""
    if table_id and key in GROUPS:
        return slot_of(table_id) in GROUPS[key]
    return key == routing_key(table_id)
