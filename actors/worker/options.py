"""Worker options."""

from dataclasses import dataclass
from typing import ClassVar

from actors.broker.topology import DEFAULT_RETENTION, Retention
from statecharts.base.time import SECOND
from statecharts.model.context import MAX_CLOCK_LAG

COMMIT_INTERVAL_SECONDS = 0.1
"""The default of `seatwarden run`. A bare `Options()` commits without delay."""


@dataclass(frozen=True, slots=True)
class Options:
    """A worker's configuration, described in deploy/docs/settings.md. Durations are in seconds."""

    prefetch: ClassVar[int] = 1000
    """The most unacknowledged deliveries per shard.

    It is not a setting, because lowering it is unsafe. After a lower value has been used, a queue
    can redeliver its messages in another order. `recovery.find_gap` would mistake that for a
    rollback of the journal, and the open turns would be dropped.
    """

    commit_batch_size: int = 256
    commit_interval_seconds: float = 0.0
    max_clock_lag: float = MAX_CLOCK_LAG / SECOND
    lease_seconds: float = 5.0
    shards: int = 8
    audit: Retention = DEFAULT_RETENTION
    audit_all_turns: bool = False
    outage_threshold_seconds: float = 3.0
    all_changes: bool = False
    reconnect_timeout_seconds: float = 300.0

    @property
    def max_deferred(self) -> int:
        """The most processed deliveries that stay unacknowledged between batches."""
        if not self.commit_interval_seconds:
            return 1
        return max(1, self.prefetch // 4)
