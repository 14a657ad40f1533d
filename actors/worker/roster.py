"""The roster: which workers are running, and which shards are live on each.

Every worker appends a heartbeat to one stream and reads everyone's. The broker's consumer counts
would not do, because they include the workers of a lost node long after those have gone or moved.
The roster guides rebalancing and readiness, and shortens restores. Ownership never depends on it.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

import msgspec

from actors.broker.topology import HEARTBEATS
from actors.broker.transport import Connection, Delivery, Message, close_consumer

HEARTBEAT_SECONDS = 1.0
EXPIRY_HEARTBEATS = 3
"""A worker leaves the roster after this many intervals without a heartbeat."""
MAX_UNREAD = 10
"""Subscribe again after this many unread heartbeats: RabbitMQ can drop a reader silently."""
PREFETCH = 1000


class Heartbeat(msgspec.Struct, frozen=True):
    """A worker's report of its live shards."""

    worker: str
    live: dict[int, int]
    """The `restore_offset` of each live shard's journal."""


class Roster:
    """One worker's view of the others.

    Args:
        worker: An id that is unique to this worker.
        on_change: Called after each heartbeat that is read.
    """

    def __init__(self, worker: str, on_change: Callable[[], None]) -> None:
        self._worker = worker
        self._on_change = on_change
        self._latest: dict[str, tuple[float, list[int]]] = {}
        self.restore_offsets: dict[int, int] = {}
        """The last offset reported for each shard, which outlives its owner."""
        self._unread = 0
        self._last_tag = 0

    @property
    def peers(self) -> list[list[int]]:
        """The live shards of each other worker with a recent heartbeat."""
        oldest = asyncio.get_running_loop().time() - EXPIRY_HEARTBEATS * HEARTBEAT_SECONDS
        self._latest = {key: entry for key, entry in self._latest.items() if entry[0] > oldest}
        return [shards for _, shards in self._latest.values()]

    def is_live_elsewhere(self, shard: int) -> bool:
        """Return whether another worker reports that the shard is live."""
        return any(shard in shards for shards in self.peers)

    async def run(self, connection: Connection, live_shards: Callable[[], dict[int, int]]) -> None:
        """Publish and read heartbeats until cancelled.

        Raises:
            ConnectionLostError: If the connection closes.
        """
        while True:
            self._unread = self._last_tag = 0
            reader = await connection.read(HEARTBEATS, self._read, since="next", prefetch=PREFETCH)
            while self._unread < MAX_UNREAD:
                body = msgspec.json.encode(Heartbeat(self._worker, live_shards()))
                await connection.publish(Message("", HEARTBEATS, body, "application/json"))
                self._unread += 1
                await asyncio.sleep(HEARTBEAT_SECONDS)
                tag, self._last_tag = self._last_tag, 0
                if tag:
                    await reader.acknowledge(tag, multiple=True)
            await close_consumer(reader)

    def _read(self, delivery: Delivery) -> None:
        self._unread, self._last_tag = 0, delivery.tag
        with suppress(ValueError, RecursionError):  # Not a heartbeat.
            heartbeat = msgspec.json.decode(delivery.body, type=Heartbeat)
            self.restore_offsets |= heartbeat.live
            if heartbeat.worker != self._worker:
                now = asyncio.get_running_loop().time()
                self._latest[heartbeat.worker] = now, [*heartbeat.live]
        self._on_change()
