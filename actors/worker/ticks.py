"""The tick: how time comes to a shard through its own queue.

One message of the shard's own is always on its way through the queue.  It is sent when the next
deadline is due, 1 ms after it, so that an event of the same millisecond is in time, and at least
every second, however busy the shard is; what stands before it in the queue reached the broker
before it.  Where none stands in the queue for longer, nobody was there.

A probe asks who is served: who stands by sends one now and then, and whoever gets it is the owner.
"""

from __future__ import annotations

import json
from collections import deque
from dataclasses import dataclass

from actors.broker.transport import Delivery, Message
from statecharts.base.time import MILLISECOND, SECOND

KIND = "seatwarden.tick"
PROBE = "seatwarden.probe"
PROBE_SECONDS = 1.0
"""How long a probe waits to be read."""
EVERY = SECOND
AFTER_DEADLINE = MILLISECOND
MAX_AWAITED = 1000
AHEAD_OF = 8
"""So many ticks tell how far our clock is ahead of the broker's."""
MAX_BYTES = 256


@dataclass(frozen=True, slots=True)
class Tick:
    """One tick: who waits for it, and when it was sent (microseconds since 1970)."""

    nonce: str
    sent: int

    def message(self, queue: str) -> Message:
        """Return the message that brings it to the shard's own queue."""
        body = json.dumps({"nonce": self.nonce, "sent": self.sent}).encode()
        return Message("", queue, body, content_type="application/json", kind=KIND)


def is_tick(delivery: Delivery) -> bool:
    """Say whether a delivery is a tick: sent to the queue itself, as no event is."""
    return delivery.exchange == "" and delivery.kind == KIND


def is_probe(delivery: Delivery) -> bool:
    """Say whether a delivery is a probe: it says nothing, and whoever sends one loses nothing."""
    return delivery.kind == PROBE and not delivery.body


def probe(queue: str) -> Message:
    """Return the message that asks who is served by a queue."""
    return Message("", queue, b"", "application/json", PROBE, expires=PROBE_SECONDS)


def read(delivery: Delivery) -> Tick | None:
    """Read a tick; None if it is none of ours."""
    if len(delivery.body) > MAX_BYTES:
        return None
    try:
        body = json.loads(delivery.body)
        return Tick(str(body["nonce"]), int(body["sent"]))
    except (ValueError, TypeError, KeyError, OverflowError):
        return None


class Ticker:
    """When to send the next tick, and which one is awaited."""

    def __init__(self, prefix: str) -> None:
        """`prefix` tells this connection's ticks from any other's."""
        self._prefix = prefix
        self._count = 0
        self._awaited: deque[Tick] = deque(maxlen=MAX_AWAITED)
        self._last_sent = 0
        self.has_returned = False
        """Whether a tick has made its way through the queue."""
        self._ahead: deque[int] = deque(maxlen=AHEAD_OF)
        """How far the latest ticks were sent after the arrivals that they got."""

    @property
    def is_awaited(self) -> bool:
        """Whether a tick is on its way."""
        return bool(self._awaited)

    @property
    def oldest(self) -> int | None:
        """When the oldest one on its way was sent."""
        return self._awaited[0].sent if self._awaited else None

    @property
    def regular(self) -> int:
        """When to send the next one, whatever is due."""
        return self._last_sent + EVERY

    def due(self, deadline: int | None) -> int:
        """Return when to send a tick, for the soonest deadline of the shard."""
        if self._awaited or deadline is None:
            return self.regular
        ahead = max(self._ahead, default=0)
        return min(self.regular, deadline + AFTER_DEADLINE + ahead)

    def arrived(self, tick: Tick, arrival: int) -> None:
        """Take note of when a tick of ours arrived, by the clock that decides.

        If that is not ours, ours is ahead or behind: the tick for a deadline goes out accordingly,
        else it would come early, and another one after it, until the deadline.
        """
        self._ahead.append(tick.sent - arrival)

    def next(self, now: int) -> Tick:
        """Return the tick to send now."""
        self._count += 1
        self._last_sent = now
        tick = Tick(f"{self._prefix}-{self._count}", now)
        self._awaited.append(tick)
        return tick

    def is_back(self, tick: Tick) -> bool:
        """Take note that a tick came back, and that older ones went astray; False if not ours."""
        if tick not in self._awaited:
            return False
        while self._awaited.popleft() != tick:
            continue
        self.has_returned = True
        return True


AHEAD = 2 * SECOND
"""A stamp further ahead of our clock than this is not believed."""
BEHIND = 3
"""So many ticks in a row must be far behind the last arrival for that to be wrong."""
LATE_TICK = SECOND // 5
"""A tick that is on its way for so long stands, or has stood, behind a backlog."""


class Arrivals:
    """The arrivals of one queue, in microseconds since 1970."""

    def __init__(self, mark: int, now: int, *, broker_stamps: bool) -> None:
        """`mark` is the last arrival that an earlier owner has read.

        `broker_stamps`: the broker overwrites `timestamp_in_ms`, so that it can be believed.
        """
        self._broker_stamps = broker_stamps
        self.mark = mark
        """No message arrives before it."""
        self.has_stepped_back = mark > now + AHEAD
        """The last arrival was ahead of the time: whoever asks sets it back."""
        if self.has_stepped_back:
            self.mark = now
        self._behind = 0
        self.disbelieved = 0
        """How many stamps were too far ahead of our clock."""
        self._tick_sent: int | None = None
        self._reads_backlog = True
        """Until a tick is back in good time."""
        self._prompt = 0
        """When the latest such tick was sent."""

    def tick_sent(self, sent: int) -> None:
        """The one tick in the queue has been sent (again)."""
        if self._tick_sent is None:
            self._tick_sent = sent

    def of_tick(
        self, sent: int, stamp_in_ms: object, now: int, *, ours: bool, awaited: int | None = None
    ) -> int:
        """Return the arrival of a tick.

        `ours`: this lease has sent it.  `awaited` is when the oldest that is still on its way was.
        """
        if ours:
            self._tick_sent = awaited
            self._reads_backlog = now - sent > LATE_TICK
            if not self._reads_backlog:
                self._prompt = sent
        believed = self._believed(stamp_in_ms, now)
        time = now if believed is None else believed
        if ours:
            self._behind = self._behind + 1 if time < self.mark - AHEAD else 0
        if self._behind >= BEHIND:
            self.mark, self._behind, self.has_stepped_back = time, 0, True
        return self._marked(min(sent, now) if believed is None else believed)

    def of_event(
        self, stamp: int, stamp_in_ms: object, now: int, *, last: int = 0, awake_since: int = 0
    ) -> int:
        """Return the arrival of an event with the `time` `stamp`, received `now`.

        `last` is the arrival of the last event of its table; `awake_since`: see `mailbox.Received`.
        """
        believed = self._believed(stamp_in_ms, now)
        if believed is not None:
            return self._marked(believed)
        late = self._tick_sent is not None and now > self._tick_sent + LATE_TICK
        if self._reads_backlog or late or awake_since > self._prompt:
            return max(self.mark, min(max(stamp, last), now))
        return self._marked(now)

    def pass_over(self, stamp_in_ms: object, now: int) -> None:
        """Take note of the stamp of a message that is not applied: time is that far all the same.

        A later copy of what is known another owner may have had to take, with the same answer.
        """
        self._marked(self._believed(stamp_in_ms, now) or 0)

    def _believed(self, stamp_in_ms: object, now: int) -> int | None:
        if not self._broker_stamps or not isinstance(stamp_in_ms, int):
            return None
        if stamp_in_ms * MILLISECOND > now + AHEAD:
            self.disbelieved += 1
            return now
        return stamp_in_ms * MILLISECOND

    def _marked(self, arrival: int) -> int:
        self.mark = max(self.mark, arrival)
        return self.mark
