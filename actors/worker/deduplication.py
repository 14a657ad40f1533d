"""Recognize the deliveries that a shard has already processed."""

from collections import OrderedDict
from hashlib import blake2b

from actors.broker.transport import Delivery
from actors.worker.journal import Record


def dedup_key(delivery: Delivery) -> str:
    """Return the digest by which a redelivery is recognized."""
    digest = blake2b(f"{delivery.exchange}\0{delivery.routing_key}\0".encode(), digest_size=8)
    digest.update(delivery.body)
    return digest.hexdigest()


class Deduplicator:
    """The keys of a shard's recent deliveries. The journal stores them with their effects.

    Args:
        restored: The state read from the journal.
        prefetch: The most deliveries that this worker can leave unacknowledged.
    """

    def __init__(self, restored: Record, prefetch: int) -> None:
        self.window = max(prefetch, restored.dedup_window)
        """The number of keys to retain. It is the most deliveries that can be redelivered."""
        self.uncommitted: list[str] = []
        """The keys that the next journal record must include."""
        self._recent = OrderedDict.fromkeys(restored.dedup_keys)
        """Oldest first."""

    def register(self, delivery: Delivery) -> bool:
        """Mark a delivery as processed, and return False if it is a duplicate.

        Only the broker's redelivery counts as a duplicate here. If a publisher sends an event
        twice, the statechart recognizes the second copy.
        """
        key = dedup_key(delivery)
        is_duplicate = delivery.redelivered and key in self._recent
        self._recent[key] = None
        self._recent.move_to_end(key)
        if len(self._recent) > self.window:
            self._recent.popitem(last=False)
        self.uncommitted.append(key)
        return not is_duplicate

    def take_uncommitted(self) -> tuple[str, ...]:
        """Return the keys that have been registered since the last call."""
        keys = tuple(self.uncommitted)
        self.uncommitted = []
        return keys

    def has_processed(self, delivery: Delivery) -> bool:
        """Return whether a recent delivery had the same key."""
        return dedup_key(delivery) in self._recent
