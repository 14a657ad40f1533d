"""A shard's buffer of unprocessed deliveries."""

import asyncio
from collections import deque
from collections.abc import Iterator, Sequence

from actors.broker.transport import Delivery
from actors.worker.options import Options
from actors.worker.oversized import truncate_oversized
from actors.worker.roles import resolve_publisher
from actors.worker.ticks import is_tick


class Mailbox:
    """Unprocessed deliveries in queue order."""

    def __init__(self, options: Options, service_user: str) -> None:
        self.wakeup = asyncio.Event()
        """Set on every delivery and cleared by the consumer."""
        self.urgent = asyncio.Event()
        """Set by a tick or a full batch, neither of which waits for the commit interval."""
        self._full_batch = min(options.commit_batch_size, options.prefetch - options.max_deferred)
        self.last_tag = 0
        """The tag of the latest delivery."""
        self._service_user = service_user
        self._received: deque[Delivery] = deque()

    def __len__(self) -> int:
        return len(self._received)

    def __iter__(self) -> Iterator[Delivery]:
        return iter(self._received)

    def put(self, delivery: Delivery) -> None:
        """Append a delivery."""
        self._received.append(truncate_oversized(resolve_publisher(delivery, self._service_user)))
        self.last_tag = delivery.tag
        self.wakeup.set()
        if is_tick(delivery) or len(self._received) >= self._full_batch:
            self.urgent.set()

    @property
    def first(self) -> Delivery:
        """The oldest delivery. The mailbox must not be empty."""
        return self._received[0]

    def pop(self) -> Delivery:
        """Remove and return the oldest delivery."""
        return self._received.popleft()

    def put_back(self, received: Sequence[Delivery]) -> None:
        """Return deliveries to the front of the mailbox, preserving their order."""
        self._received.extendleft(reversed(received))
