"""Time as a shard sees it: ticks, probes and arrival times.

A shard's owner sends a tick through the shard's own queue every second, and 1 ms after each
deadline. Everything that reached the broker earlier is ahead of the tick, so a backlog is always
processed before overdue deadlines fire. A gap between ticks indicates an outage.

A probe is an empty message sent by a standby worker. The worker that receives it is the queue's
active consumer.

Times are in microseconds since the epoch.
"""

import json
from collections import deque
from dataclasses import dataclass

from actors.broker.topology import PROBE_TYPE
from actors.broker.transport import Delivery, Message
from statecharts.base.time import MILLISECOND, SECOND

TICK_TYPE = "seatwarden.tick"
PROBE_TTL_SECONDS = 1.0
"""The TTL of a probe."""
TICK_INTERVAL = SECOND
AFTER_DEADLINE = MILLISECOND
MAX_IN_FLIGHT = 1000
OFFSET_SAMPLES = 8
"""The number of recent ticks used to estimate the offset from the broker's clock."""
MAX_BYTES = 256
MAX_CLOCK_SKEW = 2 * SECOND
"""A timestamp further ahead of the worker's clock than this is not trusted."""
STEP_BACK_TICKS = 3
"""This many consecutive ticks far behind the watermark mean that a clock stepped back."""
LATE_TICK = SECOND // 5
"""A tick in flight for longer than this indicates a backlog."""


@dataclass(frozen=True, slots=True)
class Tick:
    """A tick's unique id and send time."""

    nonce: str
    sent: int

    def message(self, queue: str) -> Message:
        """Return the tick as a message addressed directly to `queue`."""
        body = json.dumps({"nonce": self.nonce, "sent": self.sent}).encode()
        return Message("", queue, body, content_type="application/json", kind=TICK_TYPE)


def is_tick(delivery: Delivery) -> bool:
    """Return whether a delivery is a tick. Unlike events, ticks use the default exchange."""
    return delivery.exchange == "" and delivery.kind == TICK_TYPE


def probe_message(queue: str) -> Message:
    """Return a probe for a queue."""
    return Message("", queue, b"", "application/json", PROBE_TYPE, expires=PROBE_TTL_SECONDS)


def decode_tick(delivery: Delivery) -> Tick | None:
    """Decode a tick, or return None if it is malformed."""
    if len(delivery.body) > MAX_BYTES:
        return None
    try:
        body = json.loads(delivery.body)
        return Tick(str(body["nonce"]), int(body["sent"]))
    except (ValueError, TypeError, KeyError, OverflowError):
        return None


class Ticker:
    """Schedules a lease's ticks and tracks those in flight.

    Args:
        prefix: Distinguishes this lease's ticks from all others.
    """

    def __init__(self, prefix: str) -> None:
        self._prefix = prefix
        self._count = 0
        self._in_flight: deque[Tick] = deque(maxlen=MAX_IN_FLIGHT)
        self._last_sent = 0
        self.has_returned = False
        """Whether any tick has completed the round trip."""
        self._offsets: deque[int] = deque(maxlen=OFFSET_SAMPLES)
        """Send time minus arrival time for recent ticks."""

    @property
    def has_in_flight(self) -> bool:
        """Whether a tick is in flight."""
        return bool(self._in_flight)

    @property
    def oldest(self) -> int | None:
        """The send time of the oldest tick in flight."""
        return self._in_flight[0].sent if self._in_flight else None

    @property
    def next_periodic(self) -> int:
        """When the next periodic tick is due."""
        return self._last_sent + TICK_INTERVAL

    def due(self, deadline: int | None) -> int:
        """Return when to send the next tick, given the shard's earliest deadline."""
        if self._in_flight or deadline is None:
            return self.next_periodic
        ahead = max(self._offsets, default=0)
        return min(self.next_periodic, deadline + AFTER_DEADLINE + ahead)

    def record_arrival(self, tick: Tick, arrival: int) -> None:
        """Update the clock offset from the arrival time of one of this lease's ticks.

        Without this correction, a worker whose clock is ahead of the broker's would send the tick
        for a deadline too early and repeat it until the deadline.
        """
        self._offsets.append(tick.sent - arrival)

    def next(self, now: int) -> Tick:
        """Create a tick and mark it as in flight."""
        self._count += 1
        self._last_sent = now
        tick = Tick(f"{self._prefix}-{self._count}", now)
        self._in_flight.append(tick)
        return tick

    def mark_received(self, tick: Tick) -> bool:
        """Mark a tick and all older ones as received. Return False if it was not in flight."""
        if tick not in self._in_flight:
            return False
        while self._in_flight.popleft() != tick:
            continue
        self.has_returned = True
        return True


class ArrivalTracker:
    """Determines when each message of a shard's queue reached the broker.

    A trusted broker timestamp is the arrival time. Without one, it is normally the time of
    receipt. During a backlog it is the event's own time, but no earlier than the preceding tick or
    the table's previous event. Other tables are ignored, so they cannot make an event late.
    See "Time" in deploy/clients/protocol.md.

    Args:
        watermark: The previous owner's watermark.
        now: The current time.
        trust_broker_timestamps: Whether the broker overwrites the `timestamp_in_ms` header.
    """

    def __init__(self, watermark: int, now: int, *, trust_broker_timestamps: bool) -> None:
        self._trust_broker_timestamps = trust_broker_timestamps
        self.watermark = watermark
        """The watermark: the lower bound for subsequent arrival times."""
        self.clock_moved_backwards = watermark > now + MAX_CLOCK_SKEW
        """Set when a clock error resets the watermark. The caller clears it."""
        if self.clock_moved_backwards:
            self.watermark = now
        self._ticks_behind = 0
        self.rejected_timestamps = 0
        """The number of broker timestamps rejected as too far in the future."""
        self._tick_sent: int | None = None
        self._in_backlog = True
        """True until a tick returns promptly."""
        self._last_prompt_tick = 0
        """The send time of the last tick that returned promptly."""

    def tick_sent(self, sent: int) -> None:
        """Record that a tick was sent."""
        if self._tick_sent is None:
            self._tick_sent = sent

    def tick_arrival(
        self,
        sent: int,
        header: object,
        now: int,
        *,
        own: bool,
        oldest_in_flight: int | None = None,
    ) -> int:
        """Return the arrival time of a tick.

        Args:
            sent: When the tick was sent.
            header: Its `timestamp_in_ms` header, if any.
            now: When it was received.
            own: Whether this lease sent it.
            oldest_in_flight: The send time of the oldest tick still in flight.
        """
        if own:
            self._tick_sent = oldest_in_flight
            self._in_backlog = now - sent > LATE_TICK
            if not self._in_backlog:
                self._last_prompt_tick = sent
        timestamp = self._trusted_timestamp(header, now)
        time = now if timestamp is None else timestamp
        if own:
            self._ticks_behind = (
                self._ticks_behind + 1 if time < self.watermark - MAX_CLOCK_SKEW else 0
            )
        if self._ticks_behind >= STEP_BACK_TICKS:
            self.watermark, self._ticks_behind, self.clock_moved_backwards = time, 0, True
        return self._advance(min(sent, now) if timestamp is None else timestamp)

    def event_arrival(
        self, event_time: int, header: object, now: int, *, last: int = 0, stall_ended: int = 0
    ) -> int:
        """Return the arrival time of an event.

        Args:
            event_time: The event's own time.
            header: Its `timestamp_in_ms` header, if any.
            now: When it was received.
            last: The arrival time of the table's previous event.
            stall_ended: When the worker last resumed after being frozen or starved of CPU, or 0.
        """
        timestamp = self._trusted_timestamp(header, now)
        if timestamp is not None:
            return self._advance(timestamp)
        late = self._tick_sent is not None and now > self._tick_sent + LATE_TICK
        if self._in_backlog or late or stall_ended > self._last_prompt_tick:
            return max(self.watermark, min(max(event_time, last), now))
        return self._advance(now)

    def skip(self, header: object, now: int) -> None:
        """Advance the watermark for a message that is not applied.

        Later arrival times must not depend on whether an owner skipped a duplicate or applied it.
        """
        self._advance(self._trusted_timestamp(header, now) or 0)

    def _trusted_timestamp(self, header: object, now: int) -> int | None:
        if not self._trust_broker_timestamps or not isinstance(header, int):
            return None
        if header * MILLISECOND > now + MAX_CLOCK_SKEW:
            self.rejected_timestamps += 1
            return now
        return header * MILLISECOND

    def _advance(self, arrival: int) -> int:
        self.watermark = max(self.watermark, arrival)
        return self.watermark
