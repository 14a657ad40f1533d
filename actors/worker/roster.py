"""The roster: which workers are running, and which shards each one owns or waits for.

Every worker appends a report to one stream and reads everyone's. The broker's consumer counts
would not do, because they include the workers of a lost node long after those have gone or moved.
The roster guides rebalancing and readiness, and shortens restores. Ownership never depends on it.

No exchange is bound to the stream, so that a backend cannot pose as a worker.
"""

import asyncio
import itertools
from collections.abc import Callable
from typing import NamedTuple

import msgspec

from actors.broker.clock import Clock
from actors.broker.topology import ROSTER
from actors.broker.transport import Connection, Delivery
from actors.worker import live_stream

EXPIRY_REPORTS = 3
"""A worker leaves the roster after this many intervals without a report."""


class WorkerReport(msgspec.Struct, frozen=True):
    """A worker's report of its shards. It omits the shards that the worker is failing to run."""

    worker: str
    live: dict[int, int]
    """The `restore_offset` of each live shard's journal."""
    acquiring: list[int] = []
    """The shards that the worker is restoring, or whose backlog it is still clearing."""
    stalled: list[int] = []
    standby: dict[int, int] = {}
    """For each shard that the worker waits for, the number of its subscription."""
    requests: dict[int, str] = {}
    """The shards that the worker is ready to take over, and which owner should release each."""

    def owns(self, shard: int) -> bool:
        """Return whether the worker is the shard's active consumer."""
        return shard in self.live or shard in self.acquiring or shard in self.stalled


class _Peer(NamedTuple):
    reported_at: float
    """When its last report was read, on the event loop's clock."""
    report: WorkerReport


class Roster:
    """One worker's view of the others.

    Args:
        worker: An id that is unique to this worker.
        clock: The worker's clock.
        on_report: Called with each other worker's report.
    """

    def __init__(
        self, worker: str, clock: Clock, on_report: Callable[[WorkerReport], None]
    ) -> None:
        self.worker = worker
        self.subscription_numbers = itertools.count(1)
        """Numbers this worker's subscriptions, so that the others notice when it resubscribes."""
        self._stream = live_stream.LiveStream(ROSTER, clock, self._read)
        self._on_report = on_report
        self._latest: dict[str, _Peer] = {}
        self.restore_offsets: dict[int, int] = {}
        """The last `restore_offset` reported for each shard. It is kept after its owner stops."""

    @property
    def peers(self) -> dict[str, WorkerReport]:
        """The last report of each other worker, if it is recent."""
        oldest = asyncio.get_running_loop().time() - EXPIRY_REPORTS * live_stream.WRITE_SECONDS
        self._latest = {
            worker: peer for worker, peer in self._latest.items() if peer.reported_at > oldest
        }
        return {worker: peer.report for worker, peer in self._latest.items()}

    def have_all_reported(self, since: float) -> bool:
        """Return whether each of the `peers` has reported since a time on the loop's clock."""
        return all(self._latest[worker].reported_at >= since for worker in self.peers)

    def forget_peers(self) -> None:
        """Discard the reports after a lost connection, because the others may have lost theirs."""
        self._latest.clear()

    def standbys(self, shard: int) -> dict[str, int]:
        """Return the subscription number of each other worker that waits for a shard."""
        reports = self.peers.values()
        return {each.worker: each.standby[shard] for each in reports if shard in each.standby}

    def is_live_elsewhere(self, shard: int) -> bool:
        """Return whether another worker reports that the shard is live."""
        return any(shard in report.live for report in self.peers.values())

    async def run(self, connection: Connection, create_report: Callable[[], WorkerReport]) -> None:
        """Publish reports and read the stream until cancelled.

        Raises:
            NoReplicaError: If the stream cannot be read through this node.
            ConnectionLostError: If the connection closes.
        """

        def encode_report() -> bytes:
            report = create_report()
            self.restore_offsets |= report.live
            return msgspec.json.encode(report)

        await self._stream.run(connection, encode_report)

    def _read(self, delivery: Delivery) -> None:
        try:
            report = msgspec.json.decode(delivery.body, type=WorkerReport)
        except ValueError, RecursionError:
            return  # Not a report.
        self.restore_offsets |= report.live
        now = asyncio.get_running_loop().time()
        self._latest[report.worker] = _Peer(now, report)
        self._on_report(report)
