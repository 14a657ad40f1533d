"""What a worker is told about how to work: durations in seconds, as an operator sets them."""

from __future__ import annotations

import math
from dataclasses import dataclass

from actors.broker.topology import FIVE_YEARS, Retention
from actors.worker.permissions import Publishers

GATHER_SECONDS = 0.02
"""What a service has unless told otherwise; a worker without settings gathers nothing."""
STANDSTILL_SECONDS = 0.2
"""What a service has; a worker without settings takes no time for a standstill."""


@dataclass(frozen=True, slots=True)
class Options:
    """See `settings` for what each means and for the limits of each."""

    prefetch: int = 1000
    group: int = 256
    gather_seconds: float = 0.0
    broker_stamps: bool = False
    max_clock_lag: float = 2.0
    lease_seconds: float = 5.0
    shards: int = 8
    audit: Retention = FIVE_YEARS
    settle_seconds: float = 3.0
    all_changes: bool = False
    give_up_seconds: float = 300.0
    publishers: Publishers | None = None
    standstill_seconds: float = math.inf
    """Who has not run for so long has stood still: what he finds then may have come long before."""
