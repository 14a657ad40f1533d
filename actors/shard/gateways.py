"""Detect dead gateways from their heartbeats. Times are microseconds since the Unix epoch.

A gateway sends regular heartbeats, each of which is valid for a time to live (TTL). If the TTL runs
out before the next heartbeat, the gateway *expires*. A gateway can also send a *reset*
(`gateway.reset`), which ends all the sessions that it opened before then. It does so when it shuts
down, and before it reports its sessions afresh, as after a restart.

A gateway is identified by the `source` of its events. From its first heartbeat, it has one of five
statuses:

| Status    | Meaning                                                                     |
| --------- | --------------------------------------------------------------------------- |
| `LIVE`    | Its latest heartbeat is still valid                                         |
| `SILENT`  | It expired without warning, so it has crashed, frozen or become unreachable |
| `RESET`   | It has sent a reset, and has one TTL in which to send another heartbeat     |
| `STOPPED` | It expired after a reset, as is expected after a normal shutdown            |
| `ACTIVE`  | It was not live, but has opened a session. It has one TTL for a heartbeat   |

These inputs change the status:

| From                         | Input                                  | To          |
| ---------------------------- | -------------------------------------- | ----------- |
| Any status, or unknown       | A new heartbeat                        | `LIVE`      |
| Any status                   | A reset dated after the last heartbeat | `RESET`     |
| `LIVE`, `ACTIVE`             | The TTL runs out                       | `SILENT`    |
| `RESET`                      | The TTL runs out                       | `STOPPED`   |
| `RESET`, `SILENT`, `STOPPED` | A player connects through the gateway  | `ACTIVE`    |
| `SILENT`, `STOPPED`          | `FORGET_AFTER` passes                  | (forgotten) |

A gateway *serves* while it is live and has a seated player. Only that shows that players get
through, because a gateway behind a failed proxy keeps sending heartbeats.

`Shard` passes these changes on to the seats. When a gateway expires, its live sessions are
*suspended*: nobody knows whether their players are connected. A new heartbeat resumes those
sessions, and they end if the gateway is forgotten. Unlike a silent gateway, a stopped gateway is
not logged as a failure. Nor does its silence impair the turns of players who had already
disconnected by themselves (`impairment.is_silent`).

Outages stop the clock on which TTLs run, as they stop a turn's clock. A TTL starts at about the
time when its heartbeat was sent, even if the gateway's clock is wrong: see `_start_of_ttl`.
"""

import math
from collections import Counter
from collections.abc import Iterable
from enum import IntEnum
from typing import NamedTuple

from msgspec.structs import replace

from actors.shard.published import PublishedEvent
from statecharts.base.states import Impairment, Trigger
from statecharts.base.time import SECOND, Instant, Reading, from_seconds
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import GatewayHeartbeat
from statecharts.model.clock import Interval, TurnClock
from statecharts.model.presence import (
    GATEWAY_FAILED,
    Session,
    SessionReset,
    SessionResets,
    SessionStatus,
)
from statecharts.model.stored import Stored

MAX_GATEWAYS = 1024
"""The number of gateways whose resets or heartbeats are remembered."""
MAX_RESETS = 4
"""The number of resets remembered per gateway."""
FORGET_AFTER = 300 * SECOND
"""How long after its expiry a gateway is forgotten, which ends its suspended sessions."""
TOGETHER = 5 * SECOND
"""Players whom a gateway loses within this time are lost together (`GatewayHeartbeat.lost`)."""
HEARTBEAT_DUE = 30 * SECOND
"""How long after reporting a session a gateway must have sent a heartbeat. The worker then logs an
error if none has arrived (`find_without_heartbeats`)."""
CLOCK_STEP_EVIDENCE = 5 * SECOND
"""How long outdated heartbeats must keep arriving with a constant delay to be accepted.

Such a series shows that the gateway is running, and that its clock has been set back.
"""


class GatewayStatus(IntEnum):
    """The status of a gateway. Unless it is live, it may have suspended sessions."""

    LIVE = 1
    RESET = 2  # it sent a reset, and has one TTL to send a heartbeat
    SILENT = 3
    ACTIVE = 4  # it was reset or expired, and has since opened a session but sent no heartbeat
    STOPPED = 5  # it expired after a reset


_EXPIRED = (GatewayStatus.SILENT, GatewayStatus.STOPPED)


class Gateway(Stored, frozen=True):
    """A gateway and its last heartbeat."""

    source: str
    event_id: str
    timestamp: int
    """The date of the last heartbeat or, after a reset, a date just before that reset. A heartbeat
    that is dated no later than this is *outdated*, and is normally ignored."""
    seen_at: int
    """When the gateway was last known to be running. An expiry suspends its sessions from then.

    This is the last heartbeat's date, but no earlier than one TTL before that heartbeat's TTL
    started. Otherwise a gateway whose clock is far behind would seem to have failed long before it
    did.
    """
    ttl: int
    expires_at: int
    """When the gateway expires or, if it has already expired, when it is forgotten."""
    previous_seen_at: int | None = None
    """`seen_at` as it was before the last heartbeat. A restarted gateway's first heartbeat can
    arrive before its reset, and `_restart` then dates the loss of the sessions from this value."""
    status: GatewayStatus = GatewayStatus.LIVE
    outdated: tuple[int, int] | None = None
    """The date and delay of the first in a series of equally delayed, outdated heartbeats. See
    `CLOCK_STEP_EVIDENCE`."""
    published: int | None = None
    """The last heartbeat's timestamp. Unlike the field `timestamp`, it may be in the future."""
    idle_since: int | None = None
    """When it last had a player, or 0 if it never had one. None while it has a player, or if its
    heartbeats do not say."""
    lost: int = 0
    """How many players it lost together as it emptied, until some gateway has two players again."""

    @property
    def served_at(self) -> int:
        """When it was last known to have a player, or 0."""
        return self.seen_at if self.idle_since is None else self.idle_since


class LastService(NamedTuple):
    """When a gateway last served, and the failure that ended that, if it was one."""

    at: int
    failure: Impairment | None
    failed_after: int = 0
    """The earliest time at which the failure can have begun."""


class Expiry(NamedTuple):
    """A gateway has become silent or stopped, or has been forgotten."""

    event: Event
    """The input for the seats that have the gateway's sessions, dated at its last heartbeat."""
    is_unexpected: bool
    """Whether it fell silent without having reported its shutdown."""


def _add_running_time(start: int, duration: int, outages: tuple[Interval, ...]) -> Instant:
    return TurnClock(Instant(start), outages).instant(Reading(duration))


def _backdate(date: int, seen_at: int, outages: tuple[Interval, ...]) -> int:
    """Move a reset's date back to its gateway's last heartbeat, but not across an outage.

    The worker reads no heartbeats during an outage. Suppose that an outage starts at 10 s, and the
    gateway stops at 60 s, while the outage continues. The last heartbeat that was read is from
    10 s. Dating the reset there would show the players as cut off for 50 s in which they were
    connected.
    """
    outage_ends = [end for start, end in outages if start < date]
    last_alive = max([seen_at, *outage_ends])
    return min(date, last_alive)


def _start_of_ttl(event: Event, sent_at: int, ttl: int, last_tick: int) -> int:
    """Return when a heartbeat's TTL starts.

    Normally that is when the heartbeat was sent, but no earlier than the last tick. Without that
    lower bound, a gateway whose clock is behind would be silent all the time.

    The last tick can be too late a bound, though. A heartbeat that the broker stored at 10 s may be
    read after the tick for 14 s. Starting its TTL at 14 s would keep a dead gateway's players
    connected, and deny them grace. So the bound is lowered, by at most one TTL, to a time at which
    the broker had not yet stored the heartbeat (`PublishedEvent.stored_after`).
    """
    earliest = last_tick
    if isinstance(event, PublishedEvent) and event.stored_after:
        stored_after = max(event.stored_after, last_tick - ttl)
        earliest = min(last_tick, stored_after)
    return max(sent_at, earliest)


class GatewayMonitor:
    """Tracks the gateways' heartbeats and resets. It has no access to seats."""

    def __init__(
        self, gateways: Iterable[Gateway] = (), resets: SessionResets | None = None
    ) -> None:
        """Create a monitor, optionally from a snapshot."""
        self._gateways = {gateway.source: gateway for gateway in gateways}
        self.resets = dict(resets or {})
        """The recent resets by gateway. They are kept to end any session that was opened before a
        reset, but is reported after it."""
        self.silent = find_sources(self.snapshot(), GatewayStatus.SILENT)
        """The sources of the silent gateways."""
        self.stopped = find_sources(self.snapshot(), GatewayStatus.STOPPED)
        """The sources of the stopped gateways."""
        self._emptied = frozenset(item.source for item in self.snapshot() if item.lost > 1)
        """The sources of the gateways whose loss of two or more players still counts."""
        self._no_expiry_before: float = 0
        """No gateway expires before this time, so until then `next_expiry` need not search."""

    def snapshot(self) -> tuple[Gateway, ...]:
        """Return all known gateways."""
        return tuple(self._gateways.values())

    def is_down(self, source: str) -> bool:
        """Return whether a gateway has expired or been reset since its last heartbeat."""
        gateway = self._gateways.get(source)
        return gateway is not None and gateway.status is not GatewayStatus.LIVE

    def is_serving(self) -> bool:
        """Return whether any gateway is live and has a player."""
        return any(
            gateway.status is GatewayStatus.LIVE and gateway.idle_since is None
            for gateway in self._gateways.values()
        )

    def find_last_service(self) -> LastService | None:
        """Return how the room lost its last players, while no gateway serves.

        Return None if no gateway that is still remembered has had a player.
        """
        gateways = self._gateways.values()
        last = max(gateways, key=lambda gateway: gateway.served_at, default=None)
        if last is None or not last.served_at:
            return None
        # Do not add up the gateways' losses. One player with a socket at each of two gateways would
        # then count as two.
        if self._emptied:
            # The gateway needed some seconds to notice that its sockets were dead.
            return LastService(last.served_at, Impairment.GATEWAY_RESET, last.served_at - TOGETHER)

        # The end of a gateway that had long been empty lost no player. It matters only if no other
        # gateway runs. Otherwise a deploy at night would make the turns of absent players wait.
        had_emptied = last.seen_at - last.served_at > TOGETHER
        entrances = gateways if had_emptied else [last]
        if any(gateway.status is GatewayStatus.LIVE for gateway in entrances):
            return LastService(last.served_at, None)
        seen_at = max(gateway.seen_at for gateway in entrances)
        if last.status in (GatewayStatus.RESET, GatewayStatus.STOPPED):
            return LastService(last.served_at, Impairment.GATEWAY_RESET, seen_at)
        return LastService(last.served_at, Impairment.GATEWAY_SILENT, seen_at)

    def has_lapsed(self, heartbeat: Event, arrival: int, outages: tuple[Interval, ...]) -> bool:
        """Return whether a live gateway's next heartbeat was sent after its last one had expired.

        Both the worker's clock (the arrival) and the gateway's clock (the timestamp) must show the
        gap. Neither suffices alone: a backlog makes the arrival late, and a forward step of the
        gateway's clock makes the timestamp late.
        """
        gateway = self._gateways.get(heartbeat.source)
        if gateway is None or gateway.status is not GatewayStatus.LIVE:
            return False
        if arrival <= gateway.expires_at:
            return False
        interval = heartbeat.timestamp - (gateway.published or gateway.timestamp)
        sent_at = gateway.timestamp + interval
        return sent_at > _add_running_time(gateway.timestamp, gateway.ttl, outages)

    def record_heartbeat(
        self, event: Event, arrival: int, date: int, last_tick: int, outages: tuple[Interval, ...]
    ) -> bool:
        """Renew a gateway's TTL. Return False if the heartbeat is a duplicate or outdated.

        Raises:
            EventRefusedError: If `MAX_GATEWAYS` other gateways are live.
        """
        last = self._gateways.get(event.source)
        if last is None:
            self._make_room(event)
        elif event.timestamp == last.published:
            # This is a duplicate. The test of dates below would miss it if its timestamp is in the
            # future, because each copy is then dated at its own arrival, and looks newer.
            return False
        elif date <= last.timestamp:
            # Ignore an outdated heartbeat, because a replayed one would revive a dead gateway. But
            # accept a steady series of them. Otherwise a live gateway would stay silent for an hour
            # after its clock was set back by an hour.
            series_start = self._record_outdated(last, date, delay=arrival - date)
            if date < series_start + CLOCK_STEP_EVIDENCE:
                return False

        heartbeat = event.payload(GatewayHeartbeat)
        ttl = from_seconds(heartbeat.ttl_seconds)
        start = _start_of_ttl(event, min(date, arrival), ttl, last_tick)
        previous_seen_at = None
        if last and last.status is GatewayStatus.LIVE:
            previous_seen_at = last.seen_at
        idle_since = None
        lost = last.lost if last else 0
        if heartbeat.players == 0:
            idle_since = last.served_at if last else 0
            # An idle gateway repeats its last loss, which must not count again once it is over.
            if last and last.idle_since is None:
                lost = max(lost, heartbeat.lost or 0)

        gateway = Gateway(
            source=event.source,
            event_id=event.id,
            timestamp=date,
            seen_at=max(date, start - ttl),
            ttl=ttl,
            expires_at=_add_running_time(start, ttl, outages),
            previous_seen_at=previous_seen_at,
            published=event.timestamp,
            idle_since=idle_since,
            lost=lost,
        )
        self._store(gateway)
        # One player can get through a failed proxy for a moment. If that ended the failure, their
        # loss would look like their own, and every absent player would then time out.
        if heartbeat.players not in (0, 1):
            self._end_losses(date)
        return True

    def _end_losses(self, served_at: int) -> None:
        """Stop counting the gateways' losses, because one of them has two players."""
        for source in self._emptied:
            gateway = self._gateways[source]
            # The serving gateway may have yet to notice a failure that has just emptied this one.
            if gateway.idle_since is None or served_at > gateway.idle_since + TOGETHER:
                self._store(replace(gateway, lost=0))

    def _record_outdated(self, gateway: Gateway, date: int, delay: int) -> int:
        """Continue or start a series of equally delayed heartbeats, and return its first date."""
        if gateway.outdated is not None:
            first_date, first_delay = gateway.outdated
            if abs(delay - first_delay) <= SECOND:
                return first_date
        self._store(replace(gateway, outdated=(date, delay)))
        return date

    def record_connect(self, source: str, arrival: int, outages: tuple[Interval, ...]) -> None:
        """Record that a gateway has a player, which its heartbeats may never get to report.

        A reset or expired gateway becomes `ACTIVE` for one TTL, and can then expire again.
        Otherwise, if it crashed before its next heartbeat, the new session would stay live.
        """
        gateway = self._gateways.get(source)
        if gateway is None:
            return
        if gateway.idle_since is not None:
            gateway = replace(gateway, idle_since=None)
            self._store(gateway)
        if gateway.status in (GatewayStatus.RESET, *_EXPIRED):
            expires_at = _add_running_time(arrival, gateway.ttl, outages)
            self._store(replace(gateway, status=GatewayStatus.ACTIVE, expires_at=expires_at))

    def record_reset(
        self, event: Event, arrival: int, date: int, outages: tuple[Interval, ...]
    ) -> bool:
        """Remember a `gateway.reset`. Return False if it is a duplicate."""
        source = event.gateway
        known = self.resets.get(source, ())
        if any(reset.timestamp == event.timestamp for reset in known):
            return False

        lost_at = self._restart(source, arrival, date, outages)
        reset = SessionReset.of(event, arrival, date, lost_at)
        resets = sorted([*known, reset], key=lambda item: item.date)

        # Remove the entry and insert it again, so that it is the last to be evicted.
        self.resets.pop(source, None)
        self.resets[source] = tuple(resets[-MAX_RESETS:])
        if len(self.resets) > MAX_GATEWAYS:
            oldest = next(iter(self.resets))
            del self.resets[oldest]
        return True

    def _restart(self, source: str, arrival: int, date: int, outages: tuple[Interval, ...]) -> int:
        """Give a gateway that was reset one TTL to come back, and return when its sessions ended.

        A gateway that crashes and restarts within its TTL lost its sessions at the crash, not at
        the reset. The time that is returned is therefore moved back to its last heartbeat.
        """
        gateway = self._gateways.get(source)
        if gateway is None:
            return date
        if date <= gateway.timestamp:
            return _backdate(date, gateway.previous_seen_at or date, outages)
        # Treat heartbeats from before the reset as outdated. One of them may still be in transit.
        # It would make the gateway live again, and the gateway's normal shutdown would then be
        # reported as a crash.
        outdated_until = date - 1
        expires_at = _add_running_time(arrival, gateway.ttl, outages)
        status = GatewayStatus.RESET
        self._store(
            replace(gateway, timestamp=outdated_until, status=status, expires_at=expires_at)
        )
        if gateway.status is GatewayStatus.LIVE:
            return _backdate(date, gateway.seen_at, outages)
        return date

    def postpone_forgetting(self, now: int) -> None:
        """Restart `FORGET_AFTER` for the expired gateways, while the worker cannot read heartbeats.

        Such a gateway may be healthy. The broker still confirms its heartbeats, so its client
        detects no fault, and will not report its sessions again. Forgetting the gateway would end
        those sessions, and its players would still count as disconnected once the worker can read
        heartbeats again.
        """
        for source in self.silent | self.stopped:
            self._store(replace(self._gateways[source], expires_at=now + FORGET_AFTER))

    def change_clock(self, old: TurnClock, new: TurnClock) -> None:
        """Move every gateway's expiry, so that an outage uses none of its remaining time.

        `old` and `new` are the clock on which TTLs run, without and with that outage.
        """
        for gateway in self.snapshot():
            expiry = old.reading(Instant(gateway.expires_at))
            expires_at = new.instant(expiry)
            if gateway.status not in _EXPIRED:
                # An outage starts at the last tick, so a TTL may have started during it. Count only
                # the part of the outage after the TTL's start. Adding all of it would hide a crash
                # for longer, and the gateway's players could time out as if they were connected.
                start = old.instant(Reading(expiry - gateway.ttl))
                expires_at = min(expires_at, _add_running_time(start, gateway.ttl, new.stops))
            self._store(replace(gateway, expires_at=expires_at))

    def next_expiry(self, before: float = math.inf) -> tuple[int, str] | None:
        """Return the earliest expiry strictly before a time, with its gateway, or None."""
        if before <= self._no_expiry_before:
            return None
        expiries = ((gateway.expires_at, source) for source, gateway in self._gateways.items())
        earliest = min(expiries, default=None)
        self._no_expiry_before = math.inf if earliest is None else earliest[0]
        if self._no_expiry_before < before:
            return earliest
        return None

    def expire(self, source: str, outages: tuple[Interval, ...]) -> Expiry:
        """Mark a gateway as silent or stopped or, if it already is, forget it."""
        gateway = self._gateways[source]
        is_unexpected = gateway.status in (GatewayStatus.LIVE, GatewayStatus.ACTIVE)
        if gateway.status in _EXPIRED:
            name = Trigger.GATEWAY_FORGOTTEN
            self._forget(source)
        else:
            name = Trigger.GATEWAY_EXPIRED
            expires_at = _add_running_time(gateway.expires_at, FORGET_AFTER, outages)
            status = GatewayStatus.SILENT if is_unexpected else GatewayStatus.STOPPED
            self._store(replace(gateway, status=status, expires_at=expires_at))
        data = GatewayHeartbeat.model_construct(ttl_seconds=gateway.ttl / SECOND)
        event = Event(gateway.event_id, source, name, gateway.seen_at, "", None, data)
        return Expiry(event, is_unexpected)

    def _store(self, gateway: Gateway) -> None:
        self._gateways[gateway.source] = gateway
        self._no_expiry_before = min(self._no_expiry_before, gateway.expires_at)
        is_silent = gateway.status is GatewayStatus.SILENT
        is_stopped = gateway.status is GatewayStatus.STOPPED
        self.silent = _update_sources(self.silent, gateway.source, is_member=is_silent)
        self.stopped = _update_sources(self.stopped, gateway.source, is_member=is_stopped)
        self._emptied = _update_sources(self._emptied, gateway.source, is_member=gateway.lost > 1)

    def _forget(self, source: str) -> None:
        del self._gateways[source]
        self.resets.pop(source, None)
        self.silent -= {source}
        self.stopped -= {source}
        self._emptied -= {source}

    def _make_room(self, event: Event) -> None:
        """Forget the gateway that expired first, if there are too many."""
        if len(self._gateways) < MAX_GATEWAYS:
            return
        expired = self.silent | self.stopped
        if not expired:
            detail = f"source: {MAX_GATEWAYS} gateways are already live; use one source per gateway"
            raise EventRefusedError(RefusalCode.INVALID, detail, event.identity)
        oldest = min(expired, key=lambda source: (self._gateways[source].seen_at, source))
        self._forget(oldest)


def _update_sources(sources: frozenset[str], source: str, *, is_member: bool) -> frozenset[str]:
    """Add or remove a source. The set is copied only if it changes, which is rare."""
    if is_member and source not in sources:
        return sources | {source}
    if not is_member and source in sources:
        return sources - {source}
    return sources


def find_without_heartbeats(
    sessions: Iterable[Session],
    gateways: Iterable[Gateway],
    resets: SessionResets,
    outages: tuple[Interval, ...],
    now: int,
) -> Counter[str]:
    """Count, by gateway, the sessions that were reported without heartbeats.

    This finds a gateway that reports sessions, but whose heartbeats do not arrive. The crash of
    such a gateway could not be detected. A gateway that has merely crashed or stopped is not
    included, because it reported its sessions before its last heartbeat expired.

    Args:
        sessions: A shard's sessions.
        gateways: The gateways whose heartbeats the shard remembers.
        resets: The resets that the shard remembers.
        outages: The shard's outages. The heartbeats from an outage are never read, whereas the
            reports of sessions wait in the shard's queue.
        now: The time of the shard's latest tick. The wall clock would not do, because in a backlog
            a heartbeat may still be waiting to be applied.
    """
    covered_until: dict[str, float] = {}
    for gateway in gateways:
        if gateway.status is GatewayStatus.LIVE:
            covered_until[gateway.source] = math.inf
        else:
            covered_until[gateway.source] = _add_running_time(gateway.seen_at, gateway.ttl, outages)

    def may_have_missed_heartbeats(session: Session) -> bool:
        # On a busy worker, a reset can overtake its gateway's last heartbeats, which are then
        # discarded as outdated. So a session from before a reset does not show that the gateway
        # sent no heartbeats.
        has_stopped = any(session.latest <= reset.date for reset in resets.get(session.source, ()))
        return has_stopped or any(start <= session.latest <= end for start, end in outages)

    def lacks_heartbeats(session: Session) -> bool:
        if session.latest <= covered_until.get(session.source, -math.inf):
            return False
        if _add_running_time(session.latest, HEARTBEAT_DUE, outages) > now:
            return False
        if session.is_open:
            return True
        return _has_just_ended(session, now) and not may_have_missed_heartbeats(session)

    return Counter(session.source for session in sessions if lacks_heartbeats(session))


def _has_just_ended(session: Session, now: int) -> bool:
    """Return whether a session ended too recently for its gateway to have been forgotten since.

    A forgotten gateway leaves no record of its heartbeats, so its old sessions would wrongly seem
    to have had none. The result is also False if the gateway's failure ended the session, or if the
    player has left the seat.
    """
    is_reset = session.end is not None and session.end.reason == GATEWAY_FAILED
    is_recent = now - session.latest < FORGET_AFTER - HEARTBEAT_DUE
    return is_recent and not is_reset and session.status is not SessionStatus.GONE


def find_sources(gateways: Iterable[Gateway], status: GatewayStatus) -> frozenset[str]:
    """Return the sources of the gateways that have a status."""
    return frozenset(item.source for item in gateways if item.status is status)
