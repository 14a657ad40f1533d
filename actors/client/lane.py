"""Where the events of one table wait, in their order."""

from __future__ import annotations

from asyncio import Future
from collections import deque
from dataclasses import dataclass, field

from actors.client.says import Said
from statecharts.messages import batches

_BRACKETS = 2


@dataclass(frozen=True, slots=True)
class Waiting:
    """An event that is not confirmed yet, and who waits for that."""

    said: Said
    confirmed: Future[str]


@dataclass(slots=True)
class Lane:
    """The events of one table.  Of a lane one message is on its way at a time."""

    key: str
    """The routing key."""
    waiting: deque[Waiting] = field(default_factory=deque)

    def message(self, *, as_batch: bool) -> tuple[int, bytes, str]:
        """Return what to send next: of how many events it consists, its bytes, its type.

        It stays the same until it is confirmed, if it is not asked for again.
        """
        first = self.waiting[0].said.body
        taken, size = 1, len(first) + _BRACKETS
        while as_batch and taken < min(len(self.waiting), batches.MAX_EVENTS):
            size += len(self.waiting[taken].said.body) + 1
            if size > batches.MAX_BYTES:
                break
            taken += 1
        if taken == 1:
            return 1, first, "application/cloudevents+json"
        bodies = [self.waiting[place].said.body for place in range(taken)]
        return taken, b"[" + b",".join(bodies) + b"]", batches.CONTENT_TYPE

    def confirm(self, events: int) -> None:
        """Let go of the first events, and tell who waits for them."""
        for _ in range(events):
            one = self.waiting.popleft()
            if not one.confirmed.done():
                one.confirmed.set_result(one.said.id)
