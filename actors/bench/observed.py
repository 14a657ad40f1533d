"""A worker's connection, looked over the shoulder: when it took its events, how late it decided.

The port's own methods are called; what is added to a message is a comparison, and to a decision a
reading of its `time`.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple, cast

from actors.broker.clock import Clock
from actors.broker.topology import DECISIONS
from actors.broker.transport import Connection, Consumer, Delivery, Message, Published, Transport
from statecharts.base.time import MILLISECOND, from_rfc3339
from statecharts.messages.outputs import DecisionMade


class Mark(NamedTuple):
    """An instant of the monotonic clock, which all processes of a machine share; in seconds."""

    at: float
    processor: float
    """The processor time of this process until then."""
    events: int
    """Taken, committed and acknowledged until then."""


@dataclass
class Seen:
    """What a worker has done."""

    clock: Clock
    counted: Callable[[], int]
    """Tells how many events are committed."""
    marks: list[Mark] = field(default_factory=list)
    """The first delivery, and each acknowledgement behind which there were more events."""
    late_ms: list[float] = field(default_factory=list)
    """For each decision the time from when it was due until it was confirmed."""

    @property
    def events(self) -> int:
        """So many are taken, committed and acknowledged."""
        return self.marks[-1].events if self.marks else 0

    def delivered(self) -> None:
        """Take note of the first delivery."""
        self.marks.append(Mark(time.monotonic(), time.process_time(), 0))

    def acknowledged(self) -> None:
        """Take note of an acknowledgement."""
        events = self.counted()
        if events > self.events:
            self.marks.append(Mark(time.monotonic(), time.process_time(), events))

    def confirmed(self, decision: bytes) -> None:
        """Take note of a decision that the broker has."""
        due = from_rfc3339(json.loads(decision)["time"])
        self.late_ms.append((self.clock.now() - due) / MILLISECOND)


class Observed:
    """A transport, watched."""

    def __init__(self, transport: Transport, seen: Seen) -> None:
        """Tell `seen` of what goes on."""
        self._transport = transport
        self._seen = seen

    async def connect(self) -> Connection:
        connection = _Connection(await self._transport.connect(), self._seen)
        return cast("Connection", connection)


class _Watching:
    """Something of the port; what is not watched goes straight to it."""

    def __init__(self, watched: object, seen: Seen) -> None:
        self._watched = watched
        self._seen = seen

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - whatever the port has
        return getattr(self._watched, name)


class _Connection(_Watching):
    _watched: Connection

    async def consume(
        self, queue: str, deliver: Callable[[Delivery], None], *, prefetch: int
    ) -> Consumer:
        seen = self._seen

        def watched(delivery: Delivery) -> None:
            if not seen.marks:
                seen.delivered()
            deliver(delivery)

        consumer = await self._watched.consume(queue, watched, prefetch=prefetch)
        return cast("Consumer", _Consumer(consumer, seen))

    async def publish(self, message: Message) -> Published:
        answer = await self._watched.publish(message)
        is_decision = message.routing_key.startswith(DecisionMade.name)
        if is_decision and message.exchange == DECISIONS and answer is Published.CONFIRMED:
            self._seen.confirmed(message.body)
        return answer


class _Consumer(_Watching):
    _watched: Consumer

    async def acknowledge(self, tag: int, *, multiple: bool = False) -> None:
        await self._watched.acknowledge(tag, multiple=multiple)
        self._seen.acknowledged()
