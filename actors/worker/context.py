"""What a worker shares with its shards."""

import asyncio
from dataclasses import dataclass, field

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.transport import (
    Connection,
)
from actors.worker.live_stream import LiveStream
from actors.worker.options import Options
from actors.worker.publisher import OutputPublisher
from actors.worker.replies import ReplyPublisher
from actors.worker.storm import DeferredReports, Storm
from actors.worker.telemetry.metrics import Metrics
from statecharts.policies.policy import Policies


@dataclass(slots=True)
class ActivePolicies:
    """The active policies, shared by a worker's shards and read at the start of each batch."""

    policies: Policies


@dataclass(frozen=True, slots=True)
class WorkerContext:
    """The dependencies shared by a worker's shards."""

    connection: Connection
    active: ActivePolicies
    clock: Clock
    options: Options
    log: FilteringBoundLogger
    metrics: Metrics
    name: str
    outputs: OutputPublisher
    replies: ReplyPublisher
    heartbeat_stream: LiveStream
    storm: Storm
    reports: DeferredReports
    poison_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held while a shard processes suspected poison messages."""
    releasing: set[int] = field(default_factory=set)
    """The shards that are being handed over in a rebalance."""
