"""The roster: which workers are running, and which shards are live on each.

Every worker appends a report to one stream and reads everyone's. The broker's consumer counts
would not do, because they include the workers of a lost node long after those have gone or moved.
The roster guides rebalancing and readiness, and shortens restores. Ownership never depends on it.

No exchange is bound to the stream, so that a backend cannot pose as a worker.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import msgspec

from actors.broker.clock import Clock
from actors.broker.topology import ROSTER
from actors.broker.transport import Connection, Delivery
from actors.worker import live_stream

EXPIRY_REPORTS = 3
"""A worker leaves the roster after this many intervals without a report."""


class WorkerReport(msgspec.Struct, frozen=True):
    """A worker's report of its live shards."""

    worker: str
    live: dict[int, int]
    """The `restore_offset` of each live shard's journal."""


class _Peer(NamedTuple):
    reported_at: float
    """When its last report was read, on the event loop's clock."""
    live_shards: list[int]


class Roster:
    """One worker's view of the others.

    Args:
        worker: An id that is unique to this worker.
        clock: The worker's clock.
        on_change: Called after each other worker's report.
    """

    def __init__(self, worker: str, clock: Clock, on_change: Callable[[], None]) -> None:
        self._worker = worker
        self._stream = live_stream.LiveStream(ROSTER, clock, self._read)
        self._on_change = on_change
        self._latest: dict[str, _Peer] = {}
        self.restore_offsets: dict[int, int] = {}
        """The last offset reported for each shard, which outlives its owner."""

    @property
    def peers(self) -> list[list[int]]:
        """The live shards of each other worker with a recent report."""
        oldest = asyncio.get_running_loop().time() - EXPIRY_REPORTS * live_stream.WRITE_SECONDS
        self._latest = {
            worker: peer for worker, peer in self._latest.items() if peer.reported_at > oldest
        }
        return [peer.live_shards for peer in self._latest.values()]

    def is_live_elsewhere(self, shard: int) -> bool:
        """Return whether another worker reports that the shard is live."""
        return any(shard in shards for shards in self.peers)

    async def run(self, connection: Connection, live_shards: Callable[[], dict[int, int]]) -> None:
        """Publish reports and read the stream until cancelled.

        Raises:
            NoReplicaError: If the stream cannot be read through this node.
            ConnectionLostError: If the connection closes.
        """

        def report() -> bytes:
            live = live_shards()
            self.restore_offsets |= live
            return msgspec.json.encode(WorkerReport(self._worker, live))

        await self._stream.run(connection, report)

    def _read(self, delivery: Delivery) -> None:
        with suppress(ValueError, RecursionError):  # Not a report.
            report = msgspec.json.decode(delivery.body, type=WorkerReport)
            self.restore_offsets |= report.live
            now = asyncio.get_running_loop().time()
            self._latest[report.worker] = _Peer(now, list(report.live))
        self._on_change()
