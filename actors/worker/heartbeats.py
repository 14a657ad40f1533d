"""Gateway heartbeats, which a worker reads and decodes once for all its shards.

Sending them through the shards' queues would cost a message per gateway and shard each second.
They come from one stream instead, and each shard applies them where they would have been in its
queue: behind the deliveries that had arrived, and behind the ticks that were waiting in a backlog.
If the stream fails, gateways expire, which can only give their players more time.
"""

from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from actors.broker.transport import Delivery
from actors.worker.messages import sanitize
from actors.worker.permissions import Publishers, authorize
from actors.worker.ticks import Ticker
from statecharts.base.states import Trigger
from statecharts.messages.events import Event, decode

MAX_WAITING = 10_000
"""In a longer backlog the oldest are dropped, and their gateways expire until the later ones."""


class GatewayHeartbeat(NamedTuple):
    """A message with the routing key of heartbeats."""

    delivery: Delivery
    event: Event | None
    """None unless it is a valid heartbeat from an authorized publisher."""


def decode_heartbeat(
    delivery: Delivery, publishers: Publishers | None, stored_after: int, now: int
) -> GatewayHeartbeat:
    """Decode and authorize a message that was read at `now`, in microseconds since the epoch."""
    delivery = sanitize(delivery, publishers)
    with suppress(Exception):  # The first shard decodes it again, and reports the error.
        event = decode(delivery.body)
        if event.name is Trigger.GATEWAY_HEARTBEAT:
            event = authorize(event, delivery, publishers)
            # A shard may apply it a second later, and would date it then if its clock is ahead.
            event = replace(event, timestamp=min(event.timestamp, now), stored_after=stored_after)
            return GatewayHeartbeat(delivery, event)
    return GatewayHeartbeat(delivery, None)


class HeartbeatQueue:
    """The heartbeats that one lease has yet to apply."""

    def __init__(self, ticker: Ticker) -> None:
        self._ticker = ticker
        self._waiting: deque[tuple[int, int, GatewayHeartbeat]] = deque(maxlen=MAX_WAITING)

    def put(self, heartbeat: GatewayHeartbeat, last_tag: int) -> None:
        """Queue a heartbeat that arrived after the delivery with `last_tag`."""
        self._waiting.append((last_tag, self._ticker.confirmed, heartbeat))

    def pop_before(self, delivery: Delivery) -> Iterator[GatewayHeartbeat]:
        """Remove and yield the heartbeats that precede the shard's next delivery."""
        while self._waiting:
            tag, tick, heartbeat = self._waiting[0]
            if tag >= delivery.tag or tick > self._ticker.returned:
                return
            self._waiting.popleft()
            yield heartbeat
