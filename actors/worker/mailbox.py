"""A shard's buffer of unprocessed deliveries, and the rules for draining it in commit batches."""

import asyncio
import math
from collections import deque
from collections.abc import Iterable

from msgspec import Struct

from actors.broker.clock import Clock
from actors.broker.transport import Delivery
from actors.worker.messages import truncate_oversized
from actors.worker.options import Options
from actors.worker.ticks import is_tick

BATCH_BUDGET_SECONDS = 0.03
"""How long processing one batch should block the event loop at most."""
MIN_BATCH_SIZE = 16
SMOOTHING = 0.25
"""The weight of the latest batch in the moving average of the time per step."""


class StallDetector:
    """Detects that the process was frozen or starved of CPU.

    Messages that waited during a stall would otherwise appear to have just arrived.

    Args:
        clock: The worker's clock.
        threshold: A gap of more than this many seconds between beats is a stall.
    """

    def __init__(self, clock: Clock, threshold: float) -> None:
        self._clock = clock
        self._threshold = threshold
        self._loop = asyncio.get_running_loop()
        self._last = self._loop.time()
        self._stall_ended = 0

    def beat(self) -> int:
        """Record that the process is running. Return when the last stall ended, or 0."""
        now = self._loop.time()
        if now - self._last > self._threshold:
            self._stall_ended = self._clock.now()
        self._last = now
        return self._stall_ended

    async def run(self) -> None:
        """Beat until cancelled. Return immediately if the threshold is infinite."""
        while self._threshold < math.inf:
            self.beat()
            await asyncio.sleep(self._threshold / 2)


class Received(Struct, frozen=True, gc=False):
    """A delivery and when the worker received it, in microseconds since the epoch.

    The time is recorded on receipt, so that waiting in the mailbox cannot make an event late.
    """

    at: int
    stall_ended: int
    """When the worker's last stall ended, or 0. The delivery may have waited during the stall."""
    delivery: Delivery


class Mailbox:
    """Unprocessed deliveries in queue order."""

    def __init__(self, clock: Clock, stall_detector: StallDetector, options: Options) -> None:
        self.wakeup = asyncio.Event()
        """Set on every delivery and cleared by the consumer."""
        self.urgent = asyncio.Event()
        """Set by a tick, a query or a full batch, none of which waits for the commit interval."""
        self._full_batch = min(options.commit_batch_size, options.prefetch - options.max_retained)
        self._clock = clock
        self._stall_detector = stall_detector
        self._received: deque[Received] = deque()

    def __len__(self) -> int:
        return len(self._received)

    def put(self, delivery: Delivery) -> None:
        """Append a delivery."""
        delivery = truncate_oversized(delivery)
        self._received.append(Received(self._clock.now(), self._stall_detector.beat(), delivery))
        self.wakeup.set()
        if is_tick(delivery) or delivery.reply_to or len(self._received) >= self._full_batch:
            self.urgent.set()

    @property
    def first(self) -> Delivery:
        """The oldest delivery. The mailbox must not be empty."""
        return self._received[0].delivery

    def pop(self) -> Received:
        """Remove and return the oldest delivery."""
        return self._received.popleft()

    def put_back(self, received: Iterable[Received]) -> None:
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
