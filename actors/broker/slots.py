"""Hash slots and routing keys.

Each table hashes to one of 256 slots, and each shard owns a range of slots. Publishers route by
slot, so they do not need to know how many shards there are.
"""

from zlib import crc32

SLOTS = 256
BROADCAST_KEY = "all"
"""The routing key that reaches every shard."""


def slot_of(table_id: str) -> int:
    """Return a table's slot.

    >>> slot_of("table-7"), slot_of("t1")
    (4, 55)
    """
    return crc32(table_id.encode()) % SLOTS


def routing_key(table_id: str) -> str:
    """Return the routing key for a table's events."""
    # Only the slot affects routing. The id is shortened to fit AMQP's limit of 255 bytes.
    return f"{slot_of(table_id)}.{table_id[:60].replace('.', '-')}"


def is_routed_correctly(key: str, table_id: str) -> bool:
    """Return whether a routing key has the table's slot. An empty `table_id` means a broadcast."""
    prefix = key.partition(".")[0]
    return prefix == (str(slot_of(table_id)) if table_id else BROADCAST_KEY)
