"""What a worker is told about how to work: durations in seconds, as an operator sets them."""

from __future__ import annotations

import math
from dataclasses import dataclass

from actors.broker.topology import DEFAULT_RETENTION, Retention
from actors.worker.permissions import Publishers

COMMIT_INTERVAL_SECONDS = 0.02
"""What a service has unless told otherwise; a worker without settings gathers nothing."""
STALL_THRESHOLD_SECONDS = 0.2
"""What a service has; a worker without settings takes no time for a standstill."""


@dataclass(frozen=True, slots=True)
class Options:
    """See `settings` for what each means and for the limits of each."""

    prefetch: int = 1000
    commit_batch_size: int = 256
    commit_interval_seconds: float = 0.0
    trust_broker_timestamps: bool = False
    max_clock_lag: float = 2.0
    lease_seconds: float = 5.0
    shards: int = 8
    audit: Retention = DEFAULT_RETENTION
    outage_threshold_seconds: float = 3.0
    all_changes: bool = False
    reconnect_timeout_seconds: float = 300.0
    publishers: Publishers | None = None
    stall_threshold_seconds: float = math.inf
    """Who has not run for so long has stood still: what he finds then may have come long before."""
