"""Detect disconnects, reconnects and holds that become known after a turn has timed out.

An engine closes a turn as soon as it is decided, so such a *late report* misses the turn's
timeline. The recorder therefore remembers each seat's recent timeouts. A report that concerns one
of those timeouts gets its own audit record, which readers merge into the turn's record. Decisions
never depend on this module. Times are microseconds since the Unix epoch.
"""

from typing import Any, Final, NamedTuple

from msgspec import to_builtins
from msgspec.structs import asdict, replace

from actors.contract import audit
from actors.contract.audit import Missed
from actors.shard.published import user_of
from statecharts.base.digests import digest64, digest128
from statecharts.base.states import OPEN_STATES, Trigger
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.outputs import to_cloudevent
from statecharts.messages.payloads import PlayerConnected
from statecharts.model import entitlements
from statecharts.model.impairment import find_absence
from statecharts.model.presence import (
    LEFT,
    PING_INTERVAL,
    Presence,
    Session,
    SessionEnd,
    Sessions,
    find_presence,
    last_ended_session,
)
from statecharts.model.step import Step
from statecharts.model.stored import Stored

DISCONNECT_TYPE: Final = "seatwarden.turn.late_disconnect.v1"
RECONNECT_TYPE: Final = "seatwarden.turn.late_reconnect.v1"
HOLD_TYPE: Final = "seatwarden.turn.late_hold.v1"
MAX_TIMEOUTS = 8
"""The number of timeouts remembered per seat."""
RETENTION = 900 * SECOND
"""How long a timeout is remembered."""


class Timeout(Stored, frozen=True):
    """A turn that timed out."""

    hand_id: str
    turn_id: str
    player_id: str
    started_at: int
    ended_at: int
    """When the player's time ran out."""
    grace_after: int | None = None
    """A disconnect after this time would have earned grace. None if no disconnect would have."""
    unprotected_reasons: tuple[str, ...] | None = None
    """The disconnect reasons that all-in protection excludes. None if it was not available."""
    is_connected: bool = True
    """Whether the player appeared connected at `ended_at`, and no report has corrected that."""
    decided_at: int = 0
    """The decision's deadline or, if there was no decision, when the engine acted."""
    lost_at: int = 0
    """When the player's last session ended or was suspended. 0 if there is no such session."""
    reconnected_at: int | None = None
    """The date of the latest reconnect that was recorded, if there has been one."""
    is_lost: bool = False
    """Whether the player no longer appeared connected at `decided_at`."""
    is_absent: bool = False
    """Whether a hold would have waited for the player at `decided_at`."""

    def identify(self, table_id: str, seat: int) -> audit.TurnIdentity:
        """Return the fields that identify the turn in a record."""
        return audit.TurnIdentity(
            table_id=table_id,
            seat=seat,
            hand_id=self.hand_id,
            turn_id=self.turn_id,
            player_id=self.player_id,
            started_at=to_rfc3339(self.started_at),
        )

    def is_reconnect(self, session: Session, date: int) -> bool:
        """Return whether a session's connect is the player's return, and should be recorded."""
        if session.player != digest64(self.player_id):
            return False
        # The disconnect of this session arrived before its connect, so the player is not back.
        if not session.is_live and date <= self.lost_at:
            return False
        if self.reconnected_at is None:
            if self.is_lost or not self.is_connected:
                return True
            # A player who appeared connected may have left a dead socket that nobody had noticed.
            return self.started_at < date <= self.decided_at
        # A reconnect has already been recorded. If that one was after the deadline and this one was
        # in time, record this one too. That happens when a player gives up on a stalled gateway and
        # connects to another: the second gateway reports its connect before the stalled gateway
        # reports the earlier connect.
        return date <= self.decided_at < self.reconnected_at

    def find_disconnect(self, sessions: Sessions) -> SessionEnd | None:
        """Return how the player's last session ended, if they were disconnected at `ended_at`."""
        player = digest64(self.player_id)
        earlier = [item for item in sessions if (item.connected_at or 0) <= self.ended_at]
        if find_presence(earlier, player, None, self.ended_at) is Presence.CONNECTED:
            return None
        session = last_ended_session(earlier, player)
        return session.end if session else None

    def missed(self, end: SessionEnd) -> Missed:
        """Return what the player would have got, had this disconnect been reported in time."""
        if self.grace_after is not None and end.date > self.grace_after:
            return "grace"
        excluded = self.unprotected_reasons
        if excluded is None or end.reason in excluded:
            return "nothing"
        return "protection"


class LateReport(NamedTuple):
    """A disconnect or reconnect that was reported at `at`, too late to affect a timeout."""

    table_id: str
    seat: int
    at: int
    timeout: Timeout
    trigger: str
    gateway: str
    user: str | None
    """The broker user that published the report, if known."""
    date: int
    """When the player's last session ended, or when their new one began."""
    missed: Missed | None = None
    """What the player missed because a disconnect was reported late. None for a reconnect."""
    by_operator: bool = False
    """Whether a gateway's failure or restart caused the disconnect."""

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        timeout = self.timeout
        type_ = RECONNECT_TYPE if self.missed is None else DISCONNECT_TYPE
        # `is_in_time` makes the id unique. A turn has at most three late reports: a disconnect, a
        # reconnect that happened in time, and a reconnect that happened after the deadline.
        is_in_time = self.missed is None and self.date <= timeout.decided_at
        id_ = digest128(
            type_, self.table_id, self.seat, timeout.turn_id, timeout.ended_at, is_in_time
        )
        subject = f"{self.table_id}/{self.seat}"
        return to_cloudevent(type_, id_, self.at, subject, to_builtins(self._data()))

    def _data(self) -> audit.LateDisconnectData | audit.LateReconnectData:
        turn = self.timeout.identify(self.table_id, self.seat)
        if self.missed is None:
            return audit.LateReconnectData(
                **asdict(turn),
                trigger=self.trigger,
                gateway=self.gateway,
                reconnected_at=to_rfc3339(self.date),
                in_time=self.date <= self.timeout.decided_at,
                user=self.user,
            )
        return audit.LateDisconnectData(
            **asdict(turn),
            trigger=self.trigger,
            gateway=self.gateway,
            disconnected_at=to_rfc3339(self.date),
            missed=self.missed,
            by_operator=self.by_operator,
            user=self.user,
        )


class LateHold(NamedTuple):
    """A hold that began at `at`, for a failure that may have kept a player out before a timeout."""

    turn: audit.TurnIdentity
    at: int

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        turn = self.turn
        id_ = digest128(HOLD_TYPE, turn.table_id, turn.seat, turn.turn_id, turn.started_at)
        subject = f"{turn.table_id}/{turn.seat}"
        return to_cloudevent(HOLD_TYPE, id_, self.at, subject, to_builtins(turn))


def find_timeout(outcome: Outcome) -> Timeout | None:
    """Describe the turn that a step timed out, if it did."""
    seat = outcome.before
    turn = seat.turn
    if turn is None or outcome.trigger is not Trigger.DEADLINE or outcome.seat.state in OPEN_STATES:
        return None
    if turn.is_shadow:  # The engine's timer is in charge, so the player misses nothing.
        return None

    ended_at = outcome.at if turn.grace else turn.clock.instant(turn.end)
    lost = last_ended_session(seat.sessions, seat.player)
    timeout = Timeout(
        hand_id=turn.hand_id,
        turn_id=turn.turn_id,
        player_id=turn.player_id,
        started_at=turn.clock.started,
        ended_at=ended_at,
        decided_at=outcome.at,
        lost_at=lost.since if lost else 0,
        is_lost=seat.presence() is not Presence.CONNECTED,
        is_absent=find_absence(seat) is not None,
    )

    context = outcome.context
    step = Step(seat, outcome.cause, outcome.at, outcome.at, turn.policy, context, context.table)
    presence = seat.presence() if turn.grace else entitlements.presence_at_end(step)
    if presence is not Presence.CONNECTED:
        return replace(timeout, is_connected=False)

    protection = turn.policy.all_in_protection
    if protection and entitlements.has_protection(step):
        timeout = replace(timeout, unprotected_reasons=tuple(protection.not_for_reasons))
    return replace(timeout, grace_after=_find_grace_after(step, ended_at))


def _find_grace_after(step: Step, ended_at: int) -> int | None:
    """Return the date after which a disconnect would have earned grace, or None if never."""
    turn = step.turn
    if turn.grace:
        return None
    length = entitlements.grace_length(step)
    if not length:
        return None

    grace_after = 0
    if turn.policy.disconnected_before_turn == "no_grace":
        grace_after = turn.clock.started - PING_INTERVAL
    if turn.policy.grace_starts_at == "disconnect":
        grace_after = max(grace_after, ended_at - length)
    return grace_after


def follow(
    timeouts: tuple[Timeout, ...], outcome: Outcome
) -> tuple[tuple[Timeout, ...], list[LateReport]]:
    """Apply a presence event to a seat's timeouts.

    Returns:
        The timeouts to remember, and the audit records to write.
    """
    event = outcome.cause
    assert isinstance(event, Event)  # noqa: S101 - presence is reported by events
    opened = _find_opened(outcome, event)

    remaining = []
    reports = []
    for timeout in timeouts:
        if outcome.at > timeout.ended_at + RETENTION:
            continue
        report = LateReport(
            table_id=outcome.seat.table_id,
            seat=outcome.seat.number,
            at=outcome.at,
            timeout=timeout,
            trigger=event.name.value,
            gateway=event.gateway,
            user=user_of(event),
            date=outcome.date,
        )
        if end := _find_missed_disconnect(timeout, outcome, event):
            by_operator = end.is_by_operator or event.name is Trigger.GATEWAY_EXPIRED
            missed = timeout.missed(end)
            if end.reason == LEFT:
                report = report._replace(trigger=LEFT)
            reports.append(report._replace(date=end.date, missed=missed, by_operator=by_operator))
            remaining.append(replace(timeout, is_connected=False, lost_at=end.date))
        elif opened and timeout.is_reconnect(opened, outcome.date):
            reports.append(report)
            remaining.append(replace(timeout, reconnected_at=outcome.date))
        else:
            remaining.append(timeout)
    return tuple(remaining), reports


def _find_missed_disconnect(timeout: Timeout, outcome: Outcome, event: Event) -> SessionEnd | None:
    """Return a disconnect that an event reveals, if the player had appeared to be connected."""
    if timeout.is_connected and _happened_by(outcome, event, timeout.ended_at):
        return timeout.find_disconnect(outcome.seat.sessions)
    return None


def _happened_by(outcome: Outcome, event: Event, time: int) -> bool:
    """Return whether what an event reports is known to have happened by a time."""
    # A gateway's expiry is dated at the last heartbeat that the worker read. That date proves
    # nothing about a time within an outage: the worker read no heartbeats then, and the gateway may
    # have served its players throughout.
    is_inferred = event.name in (Trigger.GATEWAY_EXPIRED, Trigger.GATEWAY_FORGOTTEN)
    is_unobserved = any(start < time <= end for start, end in outcome.context.outages)
    return outcome.date <= time and not (is_inferred and is_unobserved)


def _find_opened(outcome: Outcome, event: Event) -> Session | None:
    """Return the session that a step's connect opened. A repeated connect opens none."""
    if not isinstance(event.data, PlayerConnected) or outcome.admission.is_ignored:
        return None
    key = digest64(event.data.session_id), digest64(event.data.player_id)
    if any((item.id, item.player) == key and item.is_live for item in outcome.before.sessions):
        return None
    return next((item for item in outcome.seat.sessions if (item.id, item.player) == key), None)
