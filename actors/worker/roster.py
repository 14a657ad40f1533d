"""The roster: which workers are running, and which shards are live on each.

Every worker appends a report to one stream and reads everyone's. The broker's consumer counts
would not do, because they include the workers of a lost node long after those have gone or moved.
The roster guides rebalancing and readiness, and shortens restores. Ownership never depends on it.

The stream also carries the gateways' heartbeats, and a worker's reports show how old they can be.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

import msgspec

from actors.broker.clock import Clock
from actors.broker.topology import HEARTBEATS
from actors.broker.transport import Connection, Delivery, Message, close_consumer

REPORT_SECONDS = 1.0
EXPIRY_REPORTS = 3
"""A worker leaves the roster after this many intervals without a report."""
MAX_UNREAD = 3
"""Subscribe again when this many own reports are unread: readers can be dropped silently."""
PREFETCH = 5000
"""Enough for all gateways' heartbeats between two acknowledgements."""


class WorkerReport(msgspec.Struct, frozen=True):
    """A worker's report of its live shards."""

    worker: str
    live: dict[int, int]
    """The `restore_offset` of each live shard's journal."""
    number: int = 0
    time: int = 0


class Roster:
    """One worker's view of the others.

    Args:
        worker: An id that is unique to this worker.
        clock: The worker's clock.
        on_change: Called after each worker's report that is read.
        on_gateway: Called with each message from a gateway, and a time before it was stored.
    """

    def __init__(
        self,
        worker: str,
        clock: Clock,
        on_change: Callable[[], None],
        on_gateway: Callable[[Delivery, int], None],
    ) -> None:
        self._worker = worker
        self._clock = clock
        self._on_change = on_change
        self._on_gateway = on_gateway
        self._latest: dict[str, tuple[float, list[int]]] = {}
        self.restore_offsets: dict[int, int] = {}
        """The last offset reported for each shard, which outlives its owner."""
        self._sent = self._read_back = 0
        """The numbers of this worker's last report, and of the last that it has read."""
        self._read_until = self._last_tag = 0

    @property
    def peers(self) -> list[list[int]]:
        """The live shards of each other worker with a recent report."""
        oldest = asyncio.get_running_loop().time() - EXPIRY_REPORTS * REPORT_SECONDS
        self._latest = {key: entry for key, entry in self._latest.items() if entry[0] > oldest}
        return [shards for _, shards in self._latest.values()]

    def is_live_elsewhere(self, shard: int) -> bool:
        """Return whether another worker reports that the shard is live."""
        return any(shard in shards for shards in self.peers)

    async def run(self, connection: Connection, live_shards: Callable[[], dict[int, int]]) -> None:
        """Publish reports and read the stream until cancelled.

        Raises:
            ConnectionLostError: If the connection closes.
        """
        while True:
            self._read_back, self._read_until, self._last_tag = self._sent, self._clock.now(), 0
            reader = await connection.consume(
                HEARTBEATS, self._read, since="next", prefetch=PREFETCH
            )
            while self._sent - self._read_back < MAX_UNREAD:
                self._sent += 1
                report = WorkerReport(self._worker, live_shards(), self._sent, self._clock.now())
                body = msgspec.json.encode(report)
                await connection.publish(Message("", HEARTBEATS, body, "application/json"))
                await asyncio.sleep(REPORT_SECONDS)
                tag, self._last_tag = self._last_tag, 0
                if tag:
                    await reader.acknowledge(tag, multiple=True)
            await close_consumer(reader)

    def _read(self, delivery: Delivery) -> None:
        self._last_tag = delivery.tag
        if delivery.exchange:  # Only the service may use the default exchange.
            if self._sent - self._read_back <= 1:  # A delayed heartbeat could hide a crash.
                self._on_gateway(delivery, self._read_until)
            return
        with suppress(ValueError, RecursionError):  # Not a report.
            report = msgspec.json.decode(delivery.body, type=WorkerReport)
            self.restore_offsets |= report.live
            if report.worker == self._worker:
                self._read_back, self._read_until = report.number, report.time
            else:
                now = asyncio.get_running_loop().time()
                self._latest[report.worker] = now, [*report.live]
        self._on_change()
