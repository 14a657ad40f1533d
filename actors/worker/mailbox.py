"""A shard's buffer of unprocessed deliveries, and the rules for draining it in commit batches."""

import asyncio
from collections import deque
from collections.abc import Iterable

from actors.broker.transport import Delivery
from actors.worker.messages import sanitize
from actors.worker.options import Options
from actors.worker.ticks import is_tick

BATCH_BUDGET_SECONDS = 0.03
"""How long processing one batch should block the event loop at most."""
MIN_BATCH_SIZE = 16
SMOOTHING = 0.25
"""The weight of the latest batch in the moving average of the time per step."""


class Mailbox:
    """Unprocessed deliveries in queue order."""

    def __init__(self, options: Options) -> None:
        self.wakeup = asyncio.Event()
        """Set on every delivery and cleared by the consumer."""
        self.urgent = asyncio.Event()
        """Set by a tick or a full batch, neither of which waits for the commit interval."""
        self._full_batch = min(options.commit_batch_size, options.prefetch - options.max_retained)
        self.last_tag = 0
        """The tag of the latest delivery."""
        self._publishers = options.publishers
        self._received: deque[Delivery] = deque()

    def __len__(self) -> int:
        return len(self._received)

    def put(self, delivery: Delivery) -> None:
        """Append a delivery."""
        self._received.append(sanitize(delivery, self._publishers))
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

    def put_back(self, received: Iterable[Delivery]) -> None:
        """Return deliveries to the front of the mailbox, preserving their order."""
        self._received.extendleft(reversed([*received]))


class AdaptiveBatcher:
    """Chooses the size of commit batches.

    Ticks are only sent and received between batches. Large batches on a slow machine would delay
    them long enough to look like an outage, so the batch size adapts to the measured speed.

    Args:
        max_events: The initial and maximum batch size.
    """

    def __init__(self, max_events: int) -> None:
        self.size = max_events
        """The current limit on events per batch."""
        self._max_events = max_events
        self._average: float | None = None

    def record_duration(self, seconds: float, steps: int) -> None:
        """Adjust the batch size after processing `steps` events and deadlines in `seconds`.

        `seconds` must exclude the commit, because slow commits call for larger batches.
        """
        if steps < min(MIN_BATCH_SIZE, self._max_events):
            return
        per_step = seconds / steps
        before = per_step if self._average is None else self._average
        self._average = before + SMOOTHING * (per_step - before)
        fitting = int(BATCH_BUDGET_SECONDS / self._average) if self._average else self._max_events
        self.size = min(self._max_events, max(MIN_BATCH_SIZE, fitting))
