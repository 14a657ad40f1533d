"""Detect disconnects that are reported after the turn they affected has timed out.

A seat remembers its recent timeouts of players who appeared connected. If a report then shows that
a player was disconnected, it gets its own audit record, which readers merge into the turn's record.
Decisions never depend on this. Times are microseconds since the Unix epoch.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Literal, NamedTuple

from statecharts.base.digests import digest64, digest128
from statecharts.base.states import OPEN_STATES, Trigger
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.outputs import to_cloudevent
from statecharts.model import entitlements
from statecharts.model.presence import (
    Presence,
    SessionEnd,
    Sessions,
    find_presence,
    last_ended_session,
)
from statecharts.model.step import Step
from statecharts.model.stored import Stored

TYPE = "seatwarden.turn.late_disconnect.v1"
ENTRY_KIND = "late_disconnect"
ID_FIELDS = ("table_id", "seat", "hand_id", "turn_id", "player_id")
_ENTRY_FIELDS = ("trigger", "gateway", "disconnected_at", "missed", "user")
MAX_TIMEOUTS = 8
"""The number of timeouts remembered per seat."""
RETENTION = 900 * SECOND
"""How long a timeout is remembered."""

Record = Mapping[str, Any]
Missed = Literal["grace", "protection", "nothing"]
"""What the player would have received if the report had arrived in time."""

TOO_LATE: Mapping[str, str] = {
    "grace": "too late for a grace period",
    "protection": "too late for all-in protection",
    "nothing": "after the turn had timed out",
}


class Timeout(Stored, frozen=True):
    """A turn that timed out while the player appeared connected."""

    hand_id: str
    turn_id: str
    player_id: str
    started_at: int
    ended_at: int
    """When the player's time ran out."""
    grace_after: int | None = None
    """A disconnect after this time would have earned a grace period. None if none would."""
    unprotected_reasons: tuple[str, ...] | None = None
    """The disconnect reasons that all-in protection excludes. None if it was not available."""

    def find_disconnect(self, sessions: Sessions) -> SessionEnd | None:
        """Return the end of the last session, if all had ended when the player's time ran out."""
        player = digest64(self.player_id)
        earlier = [item for item in sessions if (item.connected_at or 0) <= self.ended_at]
        if find_presence(earlier, player, None, self.ended_at) is Presence.CONNECTED:
            return None
        session = last_ended_session(earlier, player)
        return session.end if session else None

    def missed(self, end: SessionEnd) -> Missed:
        """Return what this disconnect entitled the player to."""
        if self.grace_after is not None and end.date > self.grace_after:
            return "grace"
        excluded = self.unprotected_reasons
        return "nothing" if excluded is None or end.reason in excluded else "protection"


class LateDisconnect(NamedTuple):
    """A report that arrived at `at` and ended the last session of a player who had timed out."""

    table_id: str
    seat: int
    at: int
    timeout: Timeout
    trigger: str
    gateway: str
    disconnected_at: int
    missed: Missed
    user: str | None = None
    """The broker user that published the report, if known."""

    @property
    def id(self) -> str:
        """A deterministic id. A turn has at most one late disconnect."""
        timeout = self.timeout
        return digest128(TYPE, self.table_id, self.seat, timeout.turn_id, timeout.ended_at)

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        data = {
            "table_id": self.table_id,
            "seat": self.seat,
            "hand_id": self.timeout.hand_id,
            "turn_id": self.timeout.turn_id,
            "player_id": self.timeout.player_id,
            "started_at": to_rfc3339(self.timeout.started_at),
            "trigger": self.trigger,
            "gateway": self.gateway,
            "disconnected_at": to_rfc3339(self.disconnected_at),
            "missed": self.missed,
            **({} if self.user is None else {"user": self.user}),
        }
        return to_cloudevent(TYPE, self.id, self.at, f"{self.table_id}/{self.seat}", data)


def find_timeout(outcome: Outcome) -> Timeout | None:
    """Describe the turn that a step timed out, if it did so while the player appeared connected."""
    seat, turn, context = outcome.before, outcome.before.turn, outcome.context
    if turn is None or outcome.trigger is not Trigger.DEADLINE or outcome.seat.state in OPEN_STATES:
        return None
    if turn.is_shadow:  # The engine's timer is in charge, so the player misses nothing.
        return None
    step = Step(seat, outcome.cause, outcome.at, outcome.at, turn.policy, context, context.table)
    presence = seat.presence() if turn.grace else entitlements.presence_at_end(step)
    if presence is not Presence.CONNECTED:
        return None
    ended_at = outcome.at if turn.grace else turn.clock.instant(turn.end)
    protection, excluded, grace_after = turn.policy.all_in_protection, None, None
    if protection and entitlements.has_protection(step):
        excluded = tuple(protection.not_for_reasons)
    if not turn.grace and (length := entitlements.grace_length(step)):
        grace_after = 0 if turn.policy.disconnected_before_turn == "same" else turn.clock.started
        if turn.policy.grace_starts_at == "disconnect":
            grace_after = max(grace_after, ended_at - length)
    ids = turn.hand_id, turn.turn_id, turn.player_id
    return Timeout(*ids, turn.clock.started, ended_at, grace_after, excluded)


def merge(turn: Record, reports: Iterable[Record]) -> dict[str, Any]:
    """Return a turn's record with its first late disconnect, if it has one, as a further entry.

    The archiver's database role can forge a report. So a report adds only its own fields, and only
    to a turn that timed out while the player appeared connected.
    """
    data = turn["data"]
    for report in reports if "connected_timeout" in data else ():
        # The player is not compared, because one of the records may have been erased.
        if all(report["data"][name] == data[name] for name in (*ID_FIELDS[:-1], "started_at")):
            fields = {name: item for name, item in report["data"].items() if name in _ENTRY_FIELDS}
            entry = {"kind": ENTRY_KIND, "at": report["time"], **fields}
            return {**turn, "data": {**data, "entries": [*data["entries"], entry]}}
    return {**turn}
