"""Detect dead gateways from their heartbeats. Times are microseconds since the Unix epoch.

A heartbeat's TTL runs from its arrival, so expiry does not depend on the gateway's clock.
"""

import math
from collections.abc import Iterable
from enum import IntEnum
from typing import NamedTuple

from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND, from_seconds
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import GatewayHeartbeat
from statecharts.model.context import Outage, skip_outages
from statecharts.model.presence import SessionStatus
from statecharts.model.seat import Seat

MAX_GATEWAYS = 1024
"""The number of gateways whose heartbeats, or whose resets, are remembered."""
CLOCK_STEP_EVIDENCE = 5 * SECOND
"""Outdated heartbeats that keep pace with time for this long mean that a clock was set back."""


class GatewayStatus(IntEnum):
    """The status of a gateway. Unless it is live, it may have suspended sessions."""

    LIVE = 1
    RESET = 2  # not monitored until its next heartbeat
    EXPIRED = 3


class Gateway(NamedTuple):
    """A gateway and its last heartbeat."""

    source: str
    event_id: str
    timestamp: int
    seen_at: int
    """The heartbeat's effective time, but at most one TTL before its arrival."""
    ttl: int
    expires_at: int | None
    previous_seen_at: int | None = None
    """`seen_at` of the preceding heartbeat, for a reset that this one has overtaken."""
    status: GatewayStatus = GatewayStatus.LIVE
    outdated: tuple[int, int] | None = None
    """The timestamp and delay of the first in a series of equally delayed, outdated heartbeats."""


class GatewayMonitor:
    """Tracks the gateways that send heartbeats. It has no access to seats."""

    def __init__(self, gateways: Iterable[Gateway] = ()) -> None:
        """Create a monitor, optionally from a snapshot."""
        self._gateways = {gateway.source: gateway for gateway in gateways}
        self._no_expiry_before: float = 0
        """A lower bound, so that the gateways are searched about once per TTL."""

    def snapshot(self) -> tuple[Gateway, ...]:
        """Return all known gateways."""
        return tuple(self._gateways.values())

    def is_down(self, source: str) -> bool:
        """Return whether a gateway has expired or been reset since its last heartbeat."""
        gateway = self._gateways.get(source)
        return gateway is not None and gateway.status is not GatewayStatus.LIVE

    def record_heartbeat(self, event: Event, arrival: int, outages: tuple[Outage, ...]) -> bool:
        """Renew a gateway's TTL. Return False if the heartbeat is a duplicate or outdated.

        Raises:
            EventRejectedError: If `MAX_GATEWAYS` other gateways are live.
        """
        timestamp, last = event.timestamp, self._gateways.get(event.source)
        if last is None:
            self._make_room(event)
        elif timestamp <= last.timestamp:
            delay = arrival - timestamp
            if last.outdated is None or abs(delay - last.outdated[1]) > SECOND:
                self._store(last._replace(outdated=(timestamp, delay)))
                return False
            if timestamp < last.outdated[0] + CLOCK_STEP_EVIDENCE:
                return False
        ttl = from_seconds(event.payload(GatewayHeartbeat).ttl_seconds)
        seen_at = max(min(timestamp, arrival), arrival - ttl)
        expires_at = skip_outages(arrival, outages) + ttl
        previous = last.seen_at if last and last.status is GatewayStatus.LIVE else None
        self._store(Gateway(event.source, event.id, timestamp, seen_at, ttl, expires_at, previous))
        return True

    def record_connect(self, source: str, arrival: int, outages: tuple[Outage, ...]) -> None:
        """Schedule another expiry if an expired gateway has opened a session."""
        gateway = self._gateways.get(source)
        if gateway and gateway.status is GatewayStatus.EXPIRED and gateway.expires_at is None:
            self._store(gateway._replace(expires_at=skip_outages(arrival, outages) + gateway.ttl))

    def record_reset(self, event: Event, effective_time: int) -> int:
        """Stop monitoring a gateway that was reset, and return when its sessions ended.

        A gateway that restarts within its TTL lost its sessions at the crash, not at the reset.
        """
        gateway = self._gateways.get(event.gateway)
        if gateway is None:
            return effective_time
        if event.timestamp <= gateway.timestamp:
            return min(effective_time, gateway.previous_seen_at or effective_time)
        outdated_until = event.timestamp - 1  # the old process's heartbeats may be in transit
        self._store(
            gateway._replace(timestamp=outdated_until, status=GatewayStatus.RESET, expires_at=None)
        )
        return gateway.seen_at if gateway.status is GatewayStatus.LIVE else effective_time

    def apply_outage(self, outage: Outage) -> None:
        """Restart the TTLs at the end of an outage, which gives gateways time to reconnect."""
        for gateway in self.snapshot():
            if gateway.expires_at is not None and gateway.expires_at >= outage.start:
                self._store(gateway._replace(expires_at=outage.end + gateway.ttl))

    def next_expiry(self, before: float = math.inf) -> tuple[int, str] | None:
        """Return the earliest expiry strictly before a time, with its gateway, or None."""
        if before <= self._no_expiry_before:
            return None
        expiries = (
            (gateway.expires_at, source)
            for source, gateway in self._gateways.items()
            if gateway.expires_at is not None
        )
        earliest = min(expiries, default=None)
        self._no_expiry_before = math.inf if earliest is None else earliest[0]
        return earliest if self._no_expiry_before < before else None

    def is_expiring(self, before: int, outages: tuple[Outage, ...]) -> bool:
        """Return whether a TTL that no outage has restarted ends before a time.

        The exclusion keeps a series of short outages from hiding a dead gateway indefinitely.
        """
        restarted_at = max((outage.end for outage in outages), default=0)
        return self.next_expiry(before) is not None and any(
            restarted_at + gateway.ttl < (gateway.expires_at or 0) < before
            for gateway in self._gateways.values()
        )

    def pending_expiry(self, seat: Seat, at: int) -> int:
        """Return when the seat's gateways that are silent since its turn ended expire, or `at`."""
        if (turn := seat.turn) is None or turn.ended_at is None:
            return at
        sources = {item.source for item in seat.sessions if item.status is SessionStatus.LIVE}
        silent = (item for item in self.snapshot() if item.seen_at <= turn.ended_at)
        expiries = (item.expires_at or at for item in silent if digest64(item.source) in sources)
        limit = at + from_seconds(turn.policy.disconnect_report_seconds)
        return max((expiry for expiry in expiries if expiry <= limit), default=at)

    def expire(self, source: str) -> Event:
        """Mark a gateway as expired. Return the input for its seats, dated at its heartbeat."""
        gateway = self._gateways[source]
        self._store(gateway._replace(status=GatewayStatus.EXPIRED, expires_at=None))
        data = GatewayHeartbeat.model_construct(ttl_seconds=gateway.ttl / SECOND)
        return Event(
            gateway.event_id, source, Trigger.GATEWAY_EXPIRED, gateway.seen_at, "", None, data
        )

    def _store(self, gateway: Gateway) -> None:
        self._gateways[gateway.source] = gateway
        if gateway.expires_at is not None:
            self._no_expiry_before = min(self._no_expiry_before, gateway.expires_at)

    def _make_room(self, event: Event) -> None:
        """Forget the gateway that has been down the longest, if the table is full."""
        if len(self._gateways) < MAX_GATEWAYS:
            return
        down = [(item.seen_at, item.source) for item in self.snapshot() if item.expires_at is None]
        if not down:
            detail = f"source: {MAX_GATEWAYS} gateways are already live; use one source per gateway"
            raise EventRejectedError(RejectionCode.INVALID, detail, event.identity)
        del self._gateways[min(down)[1]]


def merge_gateways(gateways: Iterable[Gateway]) -> tuple[Gateway, ...]:
    """Merge several shards' gateways, keeping any expiry or recovery that one still needs."""
    merged: dict[str, Gateway] = {}
    for gateway in sorted(gateways, key=lambda gateway: gateway.seen_at):
        older = merged.get(gateway.source, gateway)
        merged[gateway.source] = gateway._replace(
            status=max(gateway.status, older.status),
            expires_at=gateway.expires_at or older.expires_at,
        )
    return tuple(merged.values())
