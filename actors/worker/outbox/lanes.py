"""A lane: the unconfirmed messages of one channel, and the order in which they are sent.

A message is added to a lane by `put`, is *in flight* once `take` has returned it, and is removed by
`settle`. If the broker rejects the message, it waits in `failed` until `retry_failed` is called.

Messages are sent in commit order, with a limited number in flight. An *urgent* message, which is a
decision or a rerouted event, may overtake the others, so that countdowns cannot delay a decision.
An engine's batch of changes ranks next, because the engine needs it to charge a time bank. Then
come the gateways' batches, and last the single copies for observers. No message overtakes the first
attempt of one that ranks higher.
"""

import asyncio
import math
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter

from actors.broker.transport import Message
from actors.worker.outbox.changes import GATEWAY_BATCH_KEY
from actors.worker.outbox.routing import REFUSAL_LANES, is_change_batch, is_urgent

URGENT_WINDOW = 128
"""The most urgent messages in flight per lane, and also the most batches of each kind."""
MAX_WINDOW = 16
"""The most other messages in flight. They compete with ticks and commits for the event loop."""
GATEWAY_WINDOW = 4
"""The most batches for gateways in flight during a storm, or while decisions follow.

With 20 gateways, each commit of a storm has one message of decisions and 21 batches. A channel
sends in order, so later decisions wait for every batch in flight.
"""
REFUSAL_WINDOW = 2
"""The most refusals or dead letters in flight. Any publisher can cause any number of them."""


@dataclass(slots=True, eq=False)
class Copy:
    """A committed message, or one recipient's copy of it. Times are `StallDetector.uptime`."""

    number: int
    """The message's sequence number within its shard."""
    message: Message
    committed_at: int
    sent_at: float = math.inf
    """When it was first sent, or when `StallDetector.note_progress` last restarted its wait."""
    position: int = 0
    """Its place in the order in which all shards' messages were sent, since they share channels."""
    failures: int = 0
    was_returned: bool = False
    """Whether the last attempt found no queue. The copy then does not expire (`DROP_AFTER`).

    It waits for the worker to restore the queue.
    """


class _SendQueue:
    """Messages that are sent in order, with at most `window` in flight."""

    def __init__(self, window: int) -> None:
        self._window = window
        self.waiting: deque[Copy] = deque()
        self.in_flight: dict[Copy, None] = {}
        """An ordered set."""

    def __len__(self) -> int:
        return len(self.waiting) + len(self.in_flight)

    @property
    def next_number(self) -> float:
        """The number of the first waiting message, or infinity if there is none."""
        return self.waiting[0].number if self.waiting else math.inf

    def take(self, before: float = math.inf, max_window: float = math.inf) -> list[Copy]:
        """Return the waiting messages with numbers below `before` that fit into the window."""
        taken = []
        while self.waiting and len(self.in_flight) < min(self._window, max_window):
            if self.waiting[0].number >= before:
                break
            copy = self.waiting.popleft()
            self.in_flight[copy] = None
            taken.append(copy)
        return taken


class Lane:
    """The unconfirmed messages of one channel.

    Args:
        name: The name of the lane and its channel.
        recipient: The `source` of the engine or gateway, if the lane is isolated.
        answered: The highest `Copy.position` that the broker has *answered* on the channel, by
            confirming, rejecting or returning the message.
    """

    def __init__(self, name: str, recipient: str | None, answered: int) -> None:
        self.name = name
        self.recipient = recipient
        self.answered = answered
        """The highest position that the broker had answered at the last check for stalls."""
        self.is_stalled = False
        self.failed: list[Copy] = []
        """The messages that await their next retry."""
        self.tasks: set[asyncio.Task[None]] = set()
        """The tasks that wait for the confirms of the messages in flight."""
        self._urgent = _SendQueue(URGENT_WINDOW)
        self._batches = _SendQueue(URGENT_WINDOW)
        self._gateway_batches = _SendQueue(URGENT_WINDOW)
        self._others = _SendQueue(REFUSAL_WINDOW if name in REFUSAL_LANES else MAX_WINDOW)
        self._retries = _SendQueue(MAX_WINDOW)
        self._first_attempts = (self._urgent, self._batches, self._gateway_batches, self._others)
        self._queues = (*self._first_attempts, self._retries)

    def __len__(self) -> int:
        return len(self.failed) + sum(len(queue) for queue in self._queues)

    @property
    def label(self) -> str:
        """The lane's `recipient` in logs and metrics."""
        return self.recipient or self.name

    @property
    def has_first_attempts(self) -> bool:
        """Whether any message is waiting for its first attempt, or for the answer to it."""
        return any(self._first_attempts)

    def put(self, copy: Copy) -> None:
        """Queue a message for its first attempt."""
        if is_urgent(copy.message):
            self._urgent.waiting.append(copy)
        elif copy.message.routing_key == GATEWAY_BATCH_KEY:
            self._gateway_batches.waiting.append(copy)
        elif is_change_batch(copy.message):
            self._batches.waiting.append(copy)
        else:
            self._others.waiting.append(copy)

    def take(self, *, only_urgent: bool) -> list[Copy]:
        """Return the messages to publish next, in order, and count them as in flight.

        Retries are returned even with `only_urgent`. They may be decisions, and if they waited, the
        lane would seem to have stalled. So are batches of changes, or countdowns would go blank.
        """
        windows = (math.inf, MAX_WINDOW, GATEWAY_WINDOW, 0) if only_urgent else 4 * (math.inf,)
        copies = []
        before = math.inf
        for queue, window in zip(self._first_attempts, windows, strict=True):
            copies += queue.take(before, window)
            before = min(before, queue.next_number)
        copies += self._retries.take()
        return sorted(copies, key=attrgetter("number"))

    def settle(self, copy: Copy) -> None:
        """Remove a message that the broker has answered, which makes room in its window."""
        for queue in self._queues:
            queue.in_flight.pop(copy, None)

    def retry_failed(self) -> None:
        """Queue the failed messages for another attempt."""
        self._retries.waiting += self.failed
        self.failed.clear()

    def first_attempts_in_flight(self) -> Iterator[Copy]:
        """Return the messages that have been sent once and are not answered yet."""
        return chain.from_iterable(queue.in_flight for queue in self._first_attempts)

    def sent(self) -> Iterator[Copy]:
        """Yield the messages that have been sent at least once."""
        yield from self.failed
        yield from self._retries.waiting
        for queue in self._queues:
            yield from queue.in_flight

    def clear(self) -> list[Copy]:
        """Stop waiting for confirms, and remove and return all messages in order."""
        waiting = chain.from_iterable(queue.waiting for queue in self._first_attempts)
        copies = [*self.sent(), *waiting]
        for task in self.tasks:
            task.cancel()
        for queue in self._queues:
            queue.waiting.clear()
            queue.in_flight.clear()
        self.failed.clear()
        return sorted(copies, key=attrgetter("number"))
