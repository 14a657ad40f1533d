"""Detect disconnects that are reported after the turn they affected has timed out.

A seat remembers its recent timeouts of players who appeared connected. If a report then shows that
a player was disconnected, it gets its own audit record, which readers merge into the turn's record.
Decisions never depend on this. Times are microseconds since the Unix epoch.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Literal, NamedTuple

from statecharts.base.digests import digest64, digest128
from statecharts.base.states import State
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.messages.outputs import SOURCE
from statecharts.model import accounts, grace
from statecharts.model.accounts import Account, Accounts
from statecharts.model.presence import Session, Sessions, is_connected, last_disconnected_session
from statecharts.model.seat import Seat, Turn

TYPE = "seatwarden.turn.late_disconnect.v1"
ENTRY_KIND = "late_disconnect"
ID_FIELDS = ("table_id", "seat", "hand_id", "turn_id", "player_id")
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


class Timeout(NamedTuple):
    """A turn that timed out while the player appeared connected."""

    hand_id: str
    turn_id: str
    player_id: str
    started_at: int
    ended_at: int
    """When the player's time ran out."""
    sessions: Sessions
    """The player's sessions at that time, corrected by later reports."""
    grace_after: int | None = None
    """A disconnect after this time would have earned a grace period. None if none would."""
    unprotected_reasons: tuple[str, ...] | None = None
    """The disconnect reasons that all-in protection excludes. None if it was not available."""

    def find_disconnect(self) -> Session | None:
        """Return the last session to end, if all had ended when the player's time ran out."""
        player = digest64(self.player_id)
        if is_connected(self.sessions, player, None):
            return None
        session = last_disconnected_session(self.sessions, player)
        return session if session is not None and session.since <= self.ended_at else None

    def missed(self, session: Session) -> Missed:
        """Return what the end of this session entitled the player to."""
        if self.grace_after is not None and session.since > self.grace_after:
            return "grace"
        excluded = self.unprotected_reasons
        return "nothing" if excluded is None or session.reason in excluded else "protection"


class LateReport(NamedTuple):
    """A report that arrived at `at` and ended the last session of a player who had timed out."""

    table_id: str
    seat: int
    at: int
    timeout: Timeout
    trigger: str
    gateway: str
    disconnected_at: int
    missed: Missed

    @property
    def id(self) -> str:
        """A deterministic id. A turn has at most one late report."""
        timeout = self.timeout
        return digest128(TYPE, self.table_id, self.seat, timeout.turn_id, timeout.ended_at)

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        return {
            "specversion": "1.0",
            "id": self.id,
            "source": SOURCE,
            "type": TYPE,
            "time": to_rfc3339(self.at),
            "subject": f"{self.table_id}/{self.seat}",
            "datacontenttype": "application/json",
            "data": {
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
            },
        }


def build_timeout(
    seat: Seat, turn: Turn, deadline: int, table_accounts: Accounts
) -> Timeout | None:
    """Describe a turn at its last deadline, or return None if the player was disconnected."""
    ended_at, sessions = deadline, seat.sessions
    if seat.state is State.BUFFER and turn.end_snapshots:
        ended_at, sessions = turn.end_snapshots[-1].at, turn.end_snapshots[-1].sessions
    player = digest64(turn.player_id)
    sessions = tuple(session for session in sessions if session.player == player)
    if not is_connected(sessions, player, turn.engine_connected):
        return None
    account, protection = accounts.find(table_accounts, player), turn.policy.all_in_protection
    excluded = None
    if protection and turn.bet and turn.contributed and grace.protection_left(account, turn):
        excluded = tuple(protection.not_for_reasons)
    after = _grace_after(turn, account, ended_at)
    ids = turn.hand_id, turn.turn_id, turn.player_id
    return Timeout(*ids, turn.started, ended_at, sessions, after, excluded)


def _grace_after(turn: Turn, account: Account, ended_at: int) -> int | None:
    if turn.grace_started or turn.has_returned or not grace.is_available(turn, account):
        return None
    after = 0 if turn.policy.disconnected_before_turn == "same" else turn.started
    if turn.policy.grace_starts_at == "disconnect":
        after = max(after, ended_at - grace.duration(turn, account))
    return after


class LateReportIndex:
    """The audit records of late reports, by turn."""

    def __init__(self) -> None:
        """Create an empty index."""
        self._entries: dict[tuple[object, ...], Record] = {}

    def update(self, reports: Iterable[Record]) -> None:
        """Add records of the type `TYPE`. Duplicates have no effect."""
        for report in reports:
            fields = dict(report["data"])
            key = tuple(fields.pop(name) for name in ID_FIELDS)
            self._entries[key] = {"kind": ENTRY_KIND, "at": report["time"], **fields}

    def find(self, data: Record) -> Record | None:
        """Return the late report for a turn as a history entry, if there is one."""
        return self._entries.get(tuple(data[name] for name in ID_FIELDS))

    def merge(self, record: Record) -> dict[str, Any]:
        """Return a turn's record with any late report added to its entries and player message."""
        data = record["data"]
        if (late := self.find(data)) is None:
            return {**record}
        reason = (
            "Your connection had been lost by then, but this was detected"
            f" {TOO_LATE[late['missed']]}."
        )
        entries = [
            {**entry, "player_message": f"{entry['player_message']} {reason}"}
            if entry["kind"] == "decision"
            else entry
            for entry in data["entries"]
        ]
        return {**record, "data": {**data, "entries": [*entries, late]}}
