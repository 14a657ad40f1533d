"""The timeline of a turn: its events, transitions and decision, in processing order.

The recorder holds the timeline of each open turn. The journal stores it, so it survives a
failover. Most timelines are discarded, so what every turn has is stored compactly, with times in
microseconds since the Unix epoch. The rest is stored as it appears in the audit record.

A turn is written to the audit stream when it is decided or left to the engine, and again when the
engine closes it. The second record may only add to the first, which `actors.audit.turns` checks.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, TypedDict

from msgspec import ValidationError, convert
from msgspec.structs import replace

from statecharts.admission import Admission
from statecharts.base.digests import digest128
from statecharts.base.states import GRACE_STATES
from statecharts.base.time import MILLISECOND, to_rfc3339
from statecharts.chart import TRANSITIONS
from statecharts.machine import ABANDONED
from statecharts.messages.outputs import to_cloudevent
from statecharts.model.presence import Presence, SessionStatus
from statecharts.model.seat import Seat
from statecharts.model.stored import Stored
from statecharts.policies.rules import CITED_DIGEST

NAME = "turn.timeline"
TYPE = f"seatwarden.{NAME}.v1"
MAX_ENTRIES = 64
PROTECTED_ENTRIES = MAX_ENTRIES // 2
"""The number of leading entries that are never dropped."""
REFUSED, LOST = "refused", "lost"
"""The reasons in an `uncovered` entry for which the engine gets no `turn.uncovered`."""
NO_POLICY = ("", "")
"""The policy of a turn whose start was refused or never seen."""

Payload = Mapping[str, Any]
"""The recorded fields of an event's `data`, as JSON types."""

_REASONS = {
    ABANDONED: "the service gave up the turn",
    **{admission.id: admission.description for admission in Admission},
    **{transition.id: transition.branches[-1].description for transition in TRANSITIONS},
}
_CITATIONS = {transition.id: transition.branches[-1].clause for transition in TRANSITIONS}
_PRESENCE_FIELDS: Mapping[Presence | None, dict[str, Any]] = {
    presence: {"connected": presence is Presence.CONNECTED, "presence": presence.value}
    for presence in Presence
}


class _Entry(Stored, frozen=True, tag=True):
    """An entry. Its encoding starts with the name of its class."""


class EventEntry(_Entry, frozen=True):
    """An incoming event and how the seat handled it.

    `name` and `timestamp` are None for a message that was refused before it reached the shard.
    """

    name: str | None
    id: str
    source: str
    timestamp: int | None
    """The event time, set by the publisher."""
    arrival: int
    """When the worker took the event from its queue."""
    effective_time: int
    """The event time, corrected for clock skew. Never later than the arrival time."""
    verdict: Literal["applied", "ignored", "refused"]
    transition: str | None
    """The id of the `Admission` that applied or ignored the event, if any."""
    reason: str | None
    """Why the event was not applied, if `transition` is None."""
    code: str | None
    presence: Presence | None
    """For a connection event, the player's presence afterwards."""
    payload: Payload
    user: str | None = None
    """The broker user that published the event, if known."""

    def as_json(self) -> dict[str, Any]:
        """Return the entry as JSON types."""
        return {
            "kind": "event",
            "type": self.name,
            "id": self.id,
            "source": self.source,
            **optional("user", self.user),
            "time": None if self.timestamp is None else to_rfc3339(self.timestamp),
            "arrival": to_rfc3339(self.arrival),
            "effective_time": to_rfc3339(self.effective_time),
            "verdict": self.verdict,
            "transition_id": self.transition,
            "reason": self.reason or _REASONS.get(self.transition or ""),
            **optional("code", self.code),
            **_PRESENCE_FIELDS.get(self.presence, {}),
            "payload": self.payload,
        }


class TransitionEntry(_Entry, frozen=True):
    """A change of state or deadline. `processed_at` is set only if a timer caused it."""

    at: int
    source: str
    target: str
    trigger: str
    until: int | None
    transition: str
    presence: Presence
    processed_at: int | None
    budget_left_ms: int | None = None

    def as_json(self) -> dict[str, Any]:
        """Return the entry as JSON types."""
        return {
            "kind": "transition",
            "at": to_rfc3339(self.at),
            "from": str(self.source),
            "to": str(self.target),
            "trigger": str(self.trigger),
            "until": None if self.until is None else to_rfc3339(self.until),
            "transition_id": self.transition,
            "reason": _REASONS.get(self.transition),
            "citation": _CITATIONS.get(self.transition),
            **_PRESENCE_FIELDS[self.presence],
            **optional("budget_left_ms", self.budget_left_ms),
            **lateness(self.at, self.processed_at),
        }


class JsonEntry(_Entry, frozen=True):
    """An `outage`, `cut_off`, `decision` or `advice`, or a notice that the turn is `uncovered`."""

    kind: str
    fields: dict[str, Any]

    def as_json(self) -> dict[str, Any]:
        """Return the entry as JSON types."""
        return {"kind": self.kind, **self.fields}


Entry = EventEntry | TransitionEntry | JsonEntry


SessionUsers = tuple[tuple[int, str], ...]
"""The broker user that reported each of a seat's sessions, by the digest of its id."""


class SessionSummary(Stored, frozen=True):
    """One of the player's sessions at one instant. `id` is a digest of the session id."""

    id: int
    since: int
    status: int
    """A `SessionStatus` value."""
    user: str | None = None

    def as_json(self) -> dict[str, Any]:
        """Return the session as JSON types."""
        return {
            "session": session_digest(self.id),
            "status": SessionStatus(self.status).name.lower(),
            "since": to_rfc3339(self.since),
            **optional("user", self.user),
        }


class Facts(TypedDict):
    """Totals for a turn up to its decision or closing. They hold even if entries were dropped.

    Counts and durations stop when a turn is left to the engine.
    """

    presence: str
    disconnects: int
    reconnects: int
    disconnected_at: str | None
    """When the player's last session ended, if they were not connected throughout."""
    lost_to_gateway: bool
    """Whether that session ended because its gateway was reset or fell silent."""
    turn_time_ms: int
    """The turn timer, the engine's extensions, and the time bank if it started."""
    elapsed_ms: int
    """How long the turn's clock ran."""
    extra_time_ms: int
    """The time used after the turn time through a disconnect or reconnect. 0 if impaired."""
    free_time_ms: int
    """If impaired: the time used beyond the turn timer and extensions, with a cut-off's stop."""
    impairment: str | None
    """The operator's failure that impaired the turn, if any: a value of `Impairment`."""


class Timeline(Stored, frozen=True):
    """An immutable, bounded timeline of one turn."""

    table_id: str
    seat: int
    turn_id: str
    hand_id: str
    player_id: str
    started_at: int
    policy: tuple[str, str]
    """The policy's name and digest."""
    sessions: tuple[SessionSummary, ...] = ()
    entries: tuple[Entry, ...] = ()
    omitted: int = 0
    """The number of entries dropped to stay within `MAX_ENTRIES`."""
    connected_timeout: dict[str, Any] | None = None
    """If the player counted as connected when their time ran out: `at`, and their `sessions`."""
    facts: Facts | None = None
    at: int = 0
    """When the turn was decided, abandoned or closed, once it is."""

    @property
    def id(self) -> str:
        """A deterministic id, derived from the turn, the time and the number of entries."""
        length = len(self.entries) + self.omitted
        return digest128(NAME, self.table_id, self.seat, self.turn_id, self.at, length)

    def add(self, *entries: Entry) -> Timeline:
        """Return a copy with entries appended, dropping the least important beyond the limit."""
        kept, omitted = [*self.entries, *entries], self.omitted
        while len(kept) > MAX_ENTRIES:
            # The last two may be the event that closed the turn, and the closing itself.
            middle = [*range(PROTECTED_ENTRIES, len(kept) - 2)]
            if self.facts and (late := _find_late_change(kept, self.facts["presence"])) in middle:
                middle.remove(late)
            del kept[min(middle, key=lambda index: _importance(kept[index]))]
            omitted += 1
        return replace(self, entries=tuple(kept), omitted=omitted)

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        name, digest = self.policy
        entries = [entry.as_json() for entry in self.entries]
        if digest != CITED_DIGEST:
            for entry in entries:
                entry |= {field: None for field in ("clause", "citation") if field in entry}
        data = {
            "table_id": self.table_id,
            "seat": self.seat,
            "hand_id": self.hand_id,
            "turn_id": self.turn_id,
            "player_id": self.player_id,
            "started_at": to_rfc3339(self.started_at),
            "policy": {"name": name, "digest": digest},
            "sessions": [session.as_json() for session in self.sessions],
            "entries": entries,
            "omitted_entries": self.omitted,
            "facts": self.facts,
            **optional("connected_timeout", self.connected_timeout),
        }
        return to_cloudevent(TYPE, self.id, self.at, f"{self.table_id}/{self.seat}", data)


def empty_timeline(seat: Seat) -> Timeline | None:
    """Return an empty timeline for a seat's turn, if any, whose start was not recorded."""
    if (turn := seat.turn) is None:
        return None
    ids = seat.table_id, seat.number, turn.turn_id, turn.hand_id, turn.player_id
    return Timeline(*ids, turn.clock.started, (turn.policy.name, turn.policy.digest))


def _importance(entry: Entry) -> int:
    """Rank an entry. The lowest rank is dropped first, and the oldest entry within a rank."""
    match entry:
        case EventEntry():
            return int(entry.verdict == "applied")
        case TransitionEntry() if entry.processed_at is None and (
            entry.source in GRACE_STATES or entry.target not in GRACE_STATES
        ):
            return 2  # Events can cause any number of these.
        case JsonEntry(kind="outage"):
            return 3
    return 4  # Timeouts, the start of the extra time and the decision, which `explain` cites.


def _find_late_change(entries: list[Entry], presence: str) -> int:
    """Return the index of the first connect or disconnect that missed the decision, or 0."""
    is_decided, unchanged = False, (None, presence, Presence.UNKNOWN)
    for index, entry in enumerate(entries):
        is_decided |= isinstance(entry, JsonEntry) and entry.kind == "decision"
        if is_decided and isinstance(entry, EventEntry) and entry.presence not in unchanged:
            return index
    return 0


def load(data: object) -> Timeline | None:
    """Rebuild a timeline from its decoded JSON, or return None if it is absent or unreadable.

    An unreadable timeline must not prevent the turn from being restored and decided.
    """
    try:
        return convert(data, Timeline | None)
    except ValidationError:
        return None


def entry_count(record: Mapping[str, Any]) -> int:
    """Return the number of entries in a record, including omitted ones."""
    data = record["data"]
    return len(data["entries"]) + int(data["omitted_entries"])


def session_digest(id_: int) -> str:
    """Format a session digest as hex, because 64 bits do not fit in a JSON number."""
    return f"{id_:016x}"


def lateness(at: int, processed_at: int | None) -> dict[str, Any]:
    """Return an entry's fields for when a timer due at `at` fired, if a timer caused it."""
    if processed_at is None:
        return {}
    late_ms = max(0, processed_at - at) // MILLISECOND
    return {"processed_at": to_rfc3339(processed_at), "late_ms": late_ms}


def optional(name: str, value: object) -> dict[str, Any]:
    """Return a field that is left out if it has no value."""
    return {} if value is None else {name: value}
