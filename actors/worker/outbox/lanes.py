"""A lane: the unconfirmed messages of one channel, and the order in which they are sent.

A message is `put` into a lane, is *in flight* once `take` has returned it, and leaves when it is
`settle`d. If the broker rejects it, it waits in `failed` for `retry_failed`.

Messages are sent in commit order, with a limited number in flight. An urgent message may overtake
the others, so that countdowns cannot delay a decision, but its first attempt is never overtaken.
"""

import asyncio
import math
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter

from actors.broker.transport import Message
from actors.worker.outbox.routing import REFUSAL_LANES, is_urgent

URGENT_WINDOW = 128
"""The most decisions or republished events in flight per lane."""
MAX_WINDOW = 16
"""The limit for other messages, which compete with ticks and journal records for the event loop."""
REFUSAL_WINDOW = 2
"""The limit for refusals and dead letters, which any publisher can cause in any number."""


@dataclass(slots=True, eq=False)
class Copy:
    """A committed message, or one recipient's copy of it. Times are `StallDetector.uptime`."""

    number: int
    """The message's sequence number within its shard."""
    message: Message
    committed_at: int
    sent_at: float = math.inf
    """When it was first sent, or last moved up in its channel."""
    position: int = 0
    """Its place among all shards' messages, which shows what is ahead of it in a shared channel."""
    failures: int = 0
    was_returned: bool = False
    """Whether the last attempt found no queue. It is then kept until the worker has restored it."""


class _SendQueue:
    """Messages that are sent in order, with at most `window` in flight."""

    def __init__(self, window: int) -> None:
        self._window = window
        self.waiting: deque[Copy] = deque()
        self.in_flight: dict[Copy, None] = {}
        """An ordered set."""

    def __len__(self) -> int:
        return len(self.waiting) + len(self.in_flight)

    def take(self, before: float = math.inf) -> list[Copy]:
        """Return the waiting messages with numbers below `before` that fit into the window."""
        taken = []
        while self.waiting and len(self.in_flight) < self._window:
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
        answered: The highest position that the broker has answered on the channel.
    """

    def __init__(self, name: str, recipient: str | None, answered: int) -> None:
        self.name = name
        self.recipient = recipient
        self.answered = answered
        """How far the broker had answered the channel at the last check."""
        self.is_stalled = False
        self.failed: list[Copy] = []
        """The messages that await their next retry."""
        self.tasks: set[asyncio.Task[None]] = set()
        """The tasks that wait for the confirms of the messages in flight."""
        self._urgent = _SendQueue(URGENT_WINDOW)
        self._others = _SendQueue(REFUSAL_WINDOW if name in REFUSAL_LANES else MAX_WINDOW)
        self._retries = _SendQueue(MAX_WINDOW)
        self._queues = (self._urgent, self._others, self._retries)

    def __len__(self) -> int:
        return len(self.failed) + sum(len(queue) for queue in self._queues)

    @property
    def label(self) -> str:
        """The lane's `recipient` in logs and metrics."""
        return self.recipient or self.name

    @property
    def has_first_attempts(self) -> bool:
        """Whether the broker has yet to answer any message for the first time."""
        return bool(self._urgent or self._others)

    def put(self, copy: Copy) -> None:
        """Queue a message for its first attempt."""
        if is_urgent(copy.message):
            self._urgent.waiting.append(copy)
        else:
            self._others.waiting.append(copy)

    def take(self, *, only_urgent: bool) -> list[Copy]:
        """Return the messages to publish next, in order, and count them as in flight.

        Retries are never held back. They may be decisions, and their wait would look like a stall.
        """
        copies = self._urgent.take()
        if not only_urgent:
            next_urgent = self._urgent.waiting[0].number if self._urgent.waiting else math.inf
            copies += self._others.take(before=next_urgent)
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
        return chain(self._urgent.in_flight, self._others.in_flight)

    def sent(self) -> Iterator[Copy]:
        """Yield the messages that have been sent at least once."""
        yield from self.failed
        yield from self._retries.waiting
        for queue in self._queues:
            yield from queue.in_flight

    def clear(self) -> list[Copy]:
        """Stop waiting for confirms, and remove and return all messages in order."""
        copies = [*self.sent(), *self._urgent.waiting, *self._others.waiting]
        for task in self.tasks:
            task.cancel()
        for queue in self._queues:
            queue.waiting.clear()
            queue.in_flight.clear()
        self.failed.clear()
        return sorted(copies, key=attrgetter("number"))
