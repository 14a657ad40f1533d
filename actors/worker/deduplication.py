"""Recognize the deliveries that a shard has already processed, and those that keep crashing it."""

from collections import OrderedDict
from collections.abc import Iterable
from hashlib import blake2b

from actors.broker.transport import Delivery
from actors.worker import ticks
from actors.worker.journal import Record

POISON_DELIVERY_COUNT = 3
"""A message redelivered this often is suspected of crashing workers (a poison message)."""
MAX_SUSPECTS = 4096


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
        """The number of keys to retain, which is the number of possible redeliveries."""
        self.attempts = dict(restored.attempts)
        """Unfinished attempts at suspected poison messages, by key."""
        self.uncommitted: list[str] = []
        """The keys that the next journal record must include."""
        self._recent = OrderedDict.fromkeys(restored.dedup_keys)
        """Oldest first."""

    def register(self, delivery: Delivery) -> bool:
        """Mark a delivery as processed, and return whether it had not been before.

        Only a redelivery is a duplicate. A publisher's own retry is left to the statechart.
        """
        key = dedup_key(delivery)
        is_duplicate = delivery.redelivered and key in self._recent
        self._recent[key] = None
        self._recent.move_to_end(key)
        if len(self._recent) > self.window:
            self._recent.popitem(last=False)
        self.uncommitted.append(key)
        self.attempts.pop(key, None)
        return not is_duplicate

    def take_uncommitted(self) -> tuple[str, ...]:
        """Return the keys that have been registered since the last call."""
        keys = tuple(self.uncommitted)
        self.uncommitted = []
        return keys

    def is_suspect(self, delivery: Delivery) -> bool:
        """Return whether a delivery is unprocessed and may have crashed previous owners."""
        count = delivery.headers.get("x-delivery-count")
        # Until the first redelivery, this header is whatever the publisher sent.
        if not delivery.redelivered or not isinstance(count, int) or count < POISON_DELIVERY_COUNT:
            return False
        return not ticks.is_tick(delivery) and dedup_key(delivery) not in self._recent

    def attempt_count(self, delivery: Delivery) -> int:
        """Return the number of unfinished attempts at a suspected poison message."""
        if not self.attempts:
            return 0  # The usual case, which saves hashing the body.
        return self.attempts.get(dedup_key(delivery), 0)

    def record_attempts(self, deliveries: Iterable[Delivery]) -> None:
        """Count one attempt for each distinct delivery."""
        distinct_keys = dict.fromkeys(dedup_key(delivery) for delivery in deliveries)
        for key in distinct_keys:
            earlier = self.attempts.pop(key, 0)  # Inserting it again makes it the newest.
            self.attempts[key] = earlier + 1
        while len(self.attempts) > MAX_SUSPECTS:
            oldest = next(iter(self.attempts))
            del self.attempts[oldest]
