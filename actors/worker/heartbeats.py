"""Gateway heartbeats, which a worker reads and decodes once for all its shards.

Sending heartbeats through the shards' queues would cost one message per gateway and shard each
second. They come from one stream instead. Each shard applies a heartbeat where it would have been
in the shard's queue: behind the deliveries that had already arrived, and behind the ticks that were
still waiting in a backlog.

If the stream fails, the gateways expire, which can only give their players more time. No gateway is
forgotten until the stream is readable again (`GatewayMonitor.postpone_forgetting`).
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from statistics import median_low
from typing import NamedTuple

from msgspec.structs import replace
from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.slots import HEARTBEAT_KEY
from actors.broker.topology import GATEWAY_EVENTS, HEARTBEATS
from actors.broker.transport import Delivery, Transport, TransportError
from actors.worker.live_stream import RETRY_SECONDS, LiveStream
from actors.worker.roles import authorize
from actors.worker.telemetry.metrics import Metrics
from actors.worker.ticks import Ticker
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import Event, decode

MAX_WAITING = 10_000
"""The most heartbeats that wait for one shard.

Beyond this, the oldest are dropped. Their gateways may then expire, until the shard reaches a later
heartbeat.
"""
SKEW_SAMPLES = 3
"""The number of recent heartbeats from which the skew of a gateway's clock is estimated.

The median of three disregards one delayed or misdated heartbeat, and soon follows a corrected
clock.
"""
MAX_SOURCES = 10_000
"""The number of gateways whose skew is remembered. A publisher can invent any number of sources."""
LOG_INTERVAL = 10 * SECOND
"""The least time between two log lines about dropped messages."""


class DecodedHeartbeat(NamedTuple):
    """A valid heartbeat from an authorized publisher."""

    delivery: Delivery
    event: Event


class HeartbeatDecoder:
    """Decodes heartbeats and dates them on the worker's clock. Counts and drops anything else."""

    def __init__(self, log: FilteringBoundLogger, metrics: Metrics) -> None:
        self._log = log
        self._metrics = metrics
        self._logged_at = 0
        self._skews: dict[str, tuple[int, ...]] = {}
        """By gateway, how far its last timestamps were ahead. The least recently seen is first."""

    def decode(self, stored: Delivery, stored_after: int, now: int) -> DecodedHeartbeat | None:
        """Return a valid heartbeat, or None for any other message.

        Args:
            stored: A message from the stream.
            stored_after: A time before the broker stored it, in microseconds since the epoch.
            now: When it was read.
        """
        try:
            event = decode(stored.body)
        except EventRefusedError as error:
            self._drop(error.detail, now)
            return None
        except Exception:  # noqa: BLE001 - no message may stop the worker
            self._drop("unreadable", now)
            return None
        if event.name is not Trigger.GATEWAY_HEARTBEAT:
            self._drop(f"{event.name} from {event.source} needs another routing key", now)
            return None
        # Only the gateways' exchange is bound to the stream. Nothing but the body is kept, because
        # a publisher can choose the exchange, routing key and user that a stream reports.
        delivery = Delivery(stored.tag, GATEWAY_EVENTS, HEARTBEAT_KEY, stored.body)
        date = self._date(event, stored_after, now)
        dated = replace(authorize(event, delivery), timestamp=date, stored_after=stored_after)
        return DecodedHeartbeat(delivery, dated)

    def _drop(self, reason: str, now: int) -> None:
        self._metrics.dropped.inc()
        if abs(now - self._logged_at) >= LOG_INTERVAL:
            self._logged_at = now
            self._log.error("invalid_heartbeats_dropped", reason=reason)

    def _date(self, event: Event, stored_after: int, now: int) -> int:
        """Estimate when a heartbeat was sent, by correcting its timestamp for the gateway's skew.

        It is not enough to cap the timestamp at `now`. A delayed heartbeat from a gateway whose
        clock is ahead would then look new, which could hide a crash.

        An estimate before `stored_after` means that the gateway's clock has been set back. The old
        skew no longer applies then, so the capped timestamp is used.
        """
        recent = self._skews.pop(event.source, ())
        skew = event.timestamp - now
        self._skews[event.source] = (*recent, skew)[-SKEW_SAMPLES:]
        if len(self._skews) > MAX_SOURCES:
            least_recent = next(iter(self._skews))
            del self._skews[least_recent]

        estimate = event.timestamp - median_low(recent or (0,))
        latest = min(event.timestamp, now)
        if estimate < stored_after:
            return latest
        return min(estimate, latest)


class HeartbeatReader:
    """Reads the heartbeat stream, and passes each valid heartbeat to `on_heartbeat`."""

    def __init__(
        self,
        transport: Transport,
        clock: Clock,
        log: FilteringBoundLogger,
        metrics: Metrics,
        on_heartbeat: Callable[[DecodedHeartbeat], None],
    ) -> None:
        self.stream = LiveStream(HEARTBEATS, clock, self._read)
        self._transport = transport
        self._clock = clock
        self._log = log
        self._decoder = HeartbeatDecoder(log, metrics)
        self._on_heartbeat = on_heartbeat

    async def run(self) -> None:
        """Read the gateways' heartbeats on a connection of their own, until cancelled.

        If RabbitMQ cannot convert a message in a stream, it closes the connections of the stream's
        readers. A number in the header `x-basic-type` is enough to cause that. If heartbeats were
        read on the main connection, any gateway could thus end every worker's leases, as often as
        it liked.
        """
        while True:
            try:
                connection = await self._transport.connect()
                try:
                    await self.stream.run(connection)
                finally:
                    await connection.close()
            except TransportError as error:
                self._log.warning("heartbeats_interrupted", reason=str(error))
            await asyncio.sleep(RETRY_SECONDS)

    def _read(self, delivery: Delivery) -> None:
        # Drop a delayed heartbeat, which could make a crashed gateway seem live.
        if self.stream.is_delayed:
            return
        heartbeat = self._decoder.decode(delivery, self.stream.read_until, self._clock.now())
        if heartbeat:
            self._on_heartbeat(heartbeat)


class HeartbeatQueue:
    """The heartbeats that one lease has yet to apply."""

    def __init__(self, ticker: Ticker) -> None:
        self._ticker = ticker
        self._waiting: deque[tuple[int, int, DecodedHeartbeat]] = deque(maxlen=MAX_WAITING)

    def put(self, heartbeat: DecodedHeartbeat, last_tag: int) -> None:
        """Queue a heartbeat that arrived after the delivery with `last_tag`."""
        self._waiting.append((last_tag, self._ticker.confirmed, heartbeat))

    def pop_before(self, delivery: Delivery) -> Iterator[DecodedHeartbeat]:
        """Remove and yield the heartbeats that precede the shard's next delivery."""
        while self._waiting:
            tag, tick, heartbeat = self._waiting[0]
            if tag >= delivery.tag or tick > self._ticker.returned:
                return
            self._waiting.popleft()
            yield heartbeat
