"""Detect disconnects and reconnects that are reported after a turn has timed out.

An engine closes a turn as soon as it is decided, so such a *late report* misses the turn's
timeline. The recorder therefore remembers each seat's recent timeouts. A report that concerns one
of those timeouts gets its own audit record, which readers merge into the turn's record. Decisions
never depend on this module. Times are microseconds since the Unix epoch.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from actors.contract import audit
from actors.contract.audit import Missed
from actors.shard.published import user_of
from actors.timeline.timeline import publisher_fields
from statecharts.base.digests import digest64, digest128
from statecharts.base.states import OPEN_STATES, Trigger
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.outputs import to_cloudevent
from statecharts.messages.payloads import PlayerConnected
from statecharts.model import entitlements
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
BY_ENGINE = ("engine", "fallback")
"""The values of `by` with which an engine reports its own timeout."""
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
        return to_cloudevent(type_, id_, self.at, subject, dict(self._data()))

    def _data(self) -> audit.LateDisconnectData | audit.LateReconnectData:
        turn = audit.TurnIdentity(
            table_id=self.table_id,
            seat=self.seat,
            hand_id=self.timeout.hand_id,
            turn_id=self.timeout.turn_id,
            player_id=self.timeout.player_id,
            started_at=to_rfc3339(self.timeout.started_at),
        )
        if self.missed is None:
            return audit.LateReconnectData(
                **turn,
                trigger=self.trigger,
                gateway=self.gateway,
                reconnected_at=to_rfc3339(self.date),
                **publisher_fields(self.user),
            )
        return audit.LateDisconnectData(
            **turn,
            trigger=self.trigger,
            gateway=self.gateway,
            disconnected_at=to_rfc3339(self.date),
            missed=self.missed,
            by_operator=self.by_operator,
            **publisher_fields(self.user),
        )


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


def merge(turn: audit.TimelineRecord, reports: Iterable[audit.LateRecord]) -> audit.TimelineRecord:
    """Return a turn's record with its late disconnect and its late reconnect as further entries.

    Anyone with the archiver's database role could forge a report, so a report's effect is limited:

    - It adds only its own entry, and changes nothing else in the record.
    - It is added only to a turn that timed out.
    - A disconnect is added only if the player appeared connected at the timeout.
    """
    data = turn["data"].copy()
    own = [report for report in reports if _identify(report["data"]) == _identify(data)]
    late = sorted(_select_entries(data, own), key=lambda entry: entry["at"])
    data["entries"] = [*data["entries"], *late]
    return {**turn, "data": data}


def _identify(turn: audit.TurnIdentity) -> tuple[object, ...]:
    # The player is left out, because their id may have been erased from only one of two records.
    return turn["table_id"], turn["seat"], turn["hand_id"], turn["turn_id"], turn["started_at"]


def _select_entries(
    data: audit.TurnData, reports: list[audit.LateRecord]
) -> Iterator[audit.LateDisconnectEntry | audit.LateReconnectEntry]:
    """Yield the entries for at most one late disconnect and one late reconnect.

    The disconnect is the first that was reported. The reconnect is the first that happened no later
    than the turn's deadline or, if there is no such reconnect, the first that was reported.

    A reconnect that arrived before the turn closed is usually in the timeline already, as an event.
    If it is there, it gets no second entry. The exception is a player who appeared connected both
    at the timeout and in the turn's facts, because the event alone would then not show that the
    player had been away.
    """
    timeout = _find_recorded_timeout(data)
    if timeout is None:
        return
    timed_out_at, is_connected = timeout

    disconnects = [report for report in reports if report["type"] == DISCONNECT_TYPE]
    if disconnects and is_connected:
        yield disconnect_entry(disconnects[0])

    reconnects = [reconnect_entry(item) for item in reports if item["type"] == RECONNECT_TYPE]
    if reconnects:
        in_time = (entry for entry in reconnects if entry["reconnected_at"] <= timed_out_at)
        reconnect = next(in_time, reconnects[0])
        stayed_connected = is_connected and _ends_connected(data)
        if stayed_connected or not _shows_reconnect(data, reconnect):
            yield reconnect


def _find_recorded_timeout(data: audit.TurnData) -> tuple[str, bool] | None:
    """Return when a turn timed out, and whether the player appeared connected then.

    The timeout is the service's decision or else the engine's own. Return None if there is neither.
    """
    for entry in data["entries"]:
        if entry["kind"] == "decision":
            return entry["deadline"], "connected_timeout" in data

    events = (entry for entry in data["entries"] if entry["kind"] == "event")
    for event in events:
        if event.get("payload", {}).get("by") in BY_ENGINE and event["verdict"] == "applied":
            return event["effective_time"], _ends_connected(data)
    return None


def _ends_connected(data: audit.TurnData) -> bool:
    facts = data["facts"]
    return facts is not None and facts["presence"] == Presence.CONNECTED


def _shows_reconnect(data: audit.TurnData, reconnect: audit.LateReconnectEntry) -> bool:
    # Compare the date too, because all the events in a batch have the same arrival time.
    return any(
        entry["kind"] == "event"
        and entry["type"] == Trigger.PLAYER_CONNECTED
        and entry["arrival"] == reconnect["at"]
        and entry["effective_time"] == reconnect["reconnected_at"]
        for entry in data["entries"]
    )


def disconnect_entry(report: audit.LateDisconnectRecord) -> audit.LateDisconnectEntry:
    """Return a late disconnect as an entry of its turn's timeline."""
    data = report["data"]
    return {
        "kind": "late_disconnect",
        "at": report["time"],
        "trigger": data["trigger"],
        "gateway": data["gateway"],
        "disconnected_at": data["disconnected_at"],
        "missed": data["missed"],
        "by_operator": data["by_operator"],
        **publisher_fields(data.get("user")),
    }


def reconnect_entry(report: audit.LateReconnectRecord) -> audit.LateReconnectEntry:
    """Return a late reconnect as an entry of its turn's timeline."""
    data = report["data"]
    return {
        "kind": "late_reconnect",
        "at": report["time"],
        "trigger": data.get("trigger", Trigger.PLAYER_CONNECTED.value),
        "gateway": data["gateway"],
        "reconnected_at": data["reconnected_at"],
        **publisher_fields(data.get("user")),
    }
