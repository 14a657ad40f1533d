"""The timeline of a turn: its events, transitions and decision, in processing order.

The recorder holds the timeline of each open turn. The journal stores the timeline, so it survives a
handover. Most timelines are discarded without being written to the audit stream. So the entries
that every turn has are stored compactly, with times in microseconds since the Unix epoch. The rarer
entries (`JsonEntry`) are stored as they appear in the audit record.

A timeline is written to the audit stream when its turn is decided or left to the engine, and again
when the engine closes the turn. The second record may only add to the first, which
`actors.archive.turns` checks.
"""

from collections.abc import Mapping
from typing import Any, cast

from msgspec import ValidationError, convert, to_builtins
from msgspec.structs import replace

from actors.contract import audit
from actors.contract.audit import (
    ALREADY_CHOSEN,
    ALREADY_LEFT,
    ALREADY_PAUSED,
    CHOICE_NOT_COUNTED,
    LEFT_TO_ENGINE,
    MAX_ENTRIES,
    PROTECTED_ENTRIES,
    session_digest,
)
from statecharts.admission import Admission
from statecharts.base.digests import digest128
from statecharts.base.states import GRACE_STATES, Trigger
from statecharts.base.time import MILLISECOND, to_rfc3339
from statecharts.chart import TRANSITIONS
from statecharts.machine import ABANDONED
from statecharts.messages.outputs import to_cloudevent
from statecharts.model.presence import LEFT, Presence, SessionStatus
from statecharts.model.seat import Seat
from statecharts.model.stored import Stored
from statecharts.policies.rules import CITED_DIGEST

NAME = "turn.timeline"
TYPE = f"seatwarden.{NAME}.v1"
NO_POLICY = ("", "")
"""The policy of a turn whose start was refused or never seen."""

_REASONS = {
    ABANDONED: "the service gave up the turn",
    LEFT_TO_ENGINE: "only recorded, because the turn is left to the engine",
    ALREADY_PAUSED: "the table was already paused when the turn's start arrived",
    CHOICE_NOT_COUNTED: "the discard timer had already started",
    ALREADY_LEFT: "the player had already left the table when the turn's start arrived",
    ALREADY_CHOSEN: "the card had already been chosen when the turn's start arrived",
    **{admission.id: admission.description for admission in Admission},
    **{transition.id: transition.branches[-1].description for transition in TRANSITIONS},
}
_CITATIONS = {transition.id: transition.branches[-1].clause for transition in TRANSITIONS}


class _Entry(Stored, frozen=True, tag=True):
    """An entry. Its encoding starts with the name of its class."""


class EventEntry(_Entry, frozen=True):
    """An incoming event and how the seat handled it.

    `name` and `timestamp` are None for a message that was refused before it reached the shard. The
    entry for a pause, leave or card choice from before the turn is reconstructed. Its `timestamp`
    is None too, and its `arrival` is that of the turn's start.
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
    verdict: audit.Verdict
    transition: str | None
    """The id of the `Admission` that applied or ignored the event, if any."""
    reason: str | None
    """Why the event was not applied, if `transition` is None."""
    code: str | None
    presence: Presence | None
    """For a connection event, the player's presence afterwards."""
    payload: Mapping[str, Any]
    """An `audit.Payload`.

    It is not declared as one, because a restore would then drop the fields of a later release.
    """
    user: str | None = None
    """The broker user that published the event, if known."""

    @classmethod
    def reconstruct(
        cls,
        name: Trigger,
        transition: str,
        payload: Mapping[str, Any],
        *,
        source: str,
        date: int,
        arrival: int,
    ) -> EventEntry:
        """Return the entry for an applied event of which the shard has kept only a few facts."""
        return cls(
            name=name.value,
            id="?",
            source=source,
            timestamp=None,
            arrival=arrival,
            effective_time=min(date, arrival),
            verdict="applied",
            transition=transition,
            reason=None,
            code=None,
            presence=None,
            payload=payload,
        )

    def publish(self) -> audit.Event:
        """Return the entry as it appears in the audit record."""
        presence = self.presence
        return audit.Event(
            type=self.name,
            id=self.id,
            source=self.source,
            user=self.user,
            time=optional_time(self.timestamp),
            at=to_rfc3339(self.arrival),
            effective_time=to_rfc3339(self.effective_time),
            verdict=self.verdict,
            transition_id=self.transition,
            reason=self.reason or _REASONS.get(self.transition or ""),
            code=self.code,
            connected=None if presence is None else presence is Presence.CONNECTED,
            presence=presence,
            payload=cast("audit.Payload", self.payload),
        )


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
    time_bank_used_ms: int | None = None

    def publish(self) -> audit.Transition:
        """Return the entry as it appears in the audit record."""
        processed_at = self.processed_at
        return audit.Transition(
            at=to_rfc3339(self.at),
            source=self.source,
            to=self.target,
            trigger=self.trigger,
            until=optional_time(self.until),
            transition_id=self.transition,
            reason=_REASONS.get(self.transition),
            citation=_CITATIONS.get(self.transition),
            connected=self.presence is Presence.CONNECTED,
            presence=self.presence,
            budget_left_ms=self.budget_left_ms,
            time_bank_used_ms=self.time_bank_used_ms,
            processed_at=optional_time(processed_at),
            late_ms=None if processed_at is None else lateness_ms(self.at, processed_at),
        )


class JsonEntry(_Entry, frozen=True):
    """An entry of the kind `outage`, `cut_off`, `hold`, `decision`, `advice` or `uncovered`."""

    kind: str
    fields: dict[str, Any]

    @classmethod
    def of(cls, entry: audit.Entry) -> JsonEntry:
        """Return the stored form of an entry."""
        fields = to_builtins(entry)
        return cls(fields.pop("kind"), fields)

    def publish(self) -> audit.Entry:
        """Return the entry as JSON types, which are encoded just as its struct would be."""
        return cast("audit.Entry", {"kind": self.kind, **self.fields})


Entry = EventEntry | TransitionEntry | JsonEntry


SessionUsers = tuple[tuple[int, str], ...]
"""Pairs of a session id's digest and the broker user that reported the session."""


class SessionSummary(Stored, frozen=True):
    """One of the player's sessions at one instant. `id` is a digest of the session id."""

    id: int
    since: int
    status: int
    """A `SessionStatus` value."""
    user: str | None = None

    def publish(self) -> audit.Session:
        """Return the session as it appears in the audit record."""
        return audit.Session(
            digest=session_digest(self.id),
            status=SessionStatus(self.status).name.lower(),
            since=to_rfc3339(self.since),
            user=self.user,
        )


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
    connected_timeout: audit.ConnectedTimeout | None = None
    facts: audit.Facts | None = None
    at: int = 0
    """When the turn was decided, abandoned or closed. 0 until then."""
    grace_period: audit.GracePeriod | None = None
    cards: tuple[str, ...] = ()
    """The cards of a discard, against which choices are checked. They are never in the record."""
    replaced_policy: audit.ReplacedPolicy | None = None
    replay_of: audit.EarlierTurn | None = None
    follows: audit.EarlierTurn | None = None
    opened_us: int | None = None
    """When the engine that started the turn had opened the table, if it has reported that."""

    @property
    def id(self) -> str:
        """A deterministic id, derived from the turn, the time and the number of entries."""
        length = len(self.entries) + self.omitted
        return digest128(NAME, self.table_id, self.seat, self.turn_id, self.at, length)

    @property
    def start(self) -> EventEntry | None:
        """The event that started the turn, unless that was lost."""
        first = self.entries[0] if self.entries else None
        return first if isinstance(first, EventEntry) else None

    @property
    def start_fields(self) -> Mapping[str, Any]:
        """The recorded fields of the turn's start, which are empty if that was lost."""
        start = self.start
        return start.payload if start else {}

    def add(self, *entries: Entry) -> Timeline:
        """Return a copy with entries appended, dropping the least important beyond the limit."""
        kept = [*self.entries, *entries]
        omitted = self.omitted
        while len(kept) > MAX_ENTRIES:
            del kept[self._find_least_important(kept)]
            omitted += 1
        return replace(self, entries=tuple(kept), omitted=omitted)

    def _find_least_important(self, entries: list[Entry]) -> int:
        # Never drop the last two entries, which may be the event that closed the turn and the
        # transition that it caused.
        candidates = list(range(PROTECTED_ENTRIES, len(entries) - 2))
        if self.facts:
            late_change = _find_late_change(entries, self.facts.presence)
            if late_change in candidates:
                candidates.remove(late_change)
        leave = _find_final_leave(entries, self.player_id)
        # Keep the leave, or the record would suggest that the player lost their connection.
        if leave in candidates:
            candidates.remove(leave)
        return min(candidates, key=lambda index: _importance(entries[index]))

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        name, digest = self.policy
        turn = audit.TurnData(
            table_id=self.table_id,
            seat=self.seat,
            hand_id=self.hand_id,
            turn_id=self.turn_id,
            player_id=self.player_id,
            started_at=to_rfc3339(self.started_at),
            policy=audit.PolicyVersion(name=name, digest=digest),
            sessions=[session.publish() for session in self.sessions],
            entries=[entry.publish() for entry in self.entries],
            omitted_entries=self.omitted,
            recorded_facts=self.facts,
            connected_timeout=self.connected_timeout,
            grace_period=self.grace_period,
            replaced_policy=self.replaced_policy,
            replay_of=self.replay_of,
            follows=self.follows,
        )
        data = to_builtins(turn)
        if digest != CITED_DIGEST:
            for entry in data["entries"]:
                _remove_citation(entry)
        return to_cloudevent(TYPE, self.id, self.at, f"{self.table_id}/{self.seat}", data)


def _remove_citation(entry: dict[str, Any]) -> None:
    """Clear a clause number, which is valid only for the policy with the digest `CITED_DIGEST`."""
    if entry["kind"] == "decision":
        entry["clause"] = None
    elif entry["kind"] == "transition":
        entry["citation"] = None


def empty_timeline(seat: Seat) -> Timeline | None:
    """Return an empty timeline for a turn whose start was not recorded, or None without a turn."""
    turn = seat.turn
    if turn is None:
        return None
    return Timeline(
        table_id=seat.table_id,
        seat=seat.number,
        turn_id=turn.turn_id,
        hand_id=turn.hand_id,
        player_id=turn.player_id,
        started_at=turn.clock.started,
        policy=(turn.policy.name, turn.policy.digest),
    )


def _importance(entry: Entry) -> int:
    """Rank an entry. The lowest rank is dropped first, and the oldest entry within a rank."""
    match entry:
        case EventEntry(verdict="ignored" | "refused"):
            return 0
        case EventEntry() if entry.transition != CHOICE_NOT_COUNTED:
            return 1
        case TransitionEntry(processed_at=None):
            starts_extra_time = entry.source not in GRACE_STATES and entry.target in GRACE_STATES
            if not starts_extra_time:
                return 2  # Events can cause any number of these.
        case JsonEntry(kind="outage"):
            return 3
    return 4  # What `explain` cites, such as timeouts, the extra time's start and the decision.


def _find_late_change(entries: list[Entry], presence: str) -> int:
    """Return the index of the first event after the decision that changed the presence, or 0."""
    unchanged = (None, presence, Presence.UNKNOWN)
    is_decided = False
    for index, entry in enumerate(entries):
        if isinstance(entry, JsonEntry) and entry.kind == "decision":
            is_decided = True
        if is_decided and isinstance(entry, EventEntry) and entry.presence not in unchanged:
            return index
    return 0


def _find_final_leave(entries: list[Entry], player_id: str) -> int:
    """Return the index of the player's latest connect or disconnect if it is a leave, or else 0."""
    leave = 0
    for index, entry in enumerate(entries):
        if not isinstance(entry, EventEntry) or entry.verdict != "applied":
            continue
        if entry.presence and entry.payload.get("player_id") == player_id:
            leave = index if entry.payload.get("reason") == LEFT else 0
    return leave


def load(data: object) -> Timeline | None:
    """Rebuild a timeline from its decoded JSON, or return None if it is absent or unreadable.

    An unreadable timeline must not prevent the turn from being restored and decided.
    """
    try:
        return convert(data, Timeline | None)
    except ValidationError:
        return None


def lateness_ms(due: int, processed_at: int) -> int:
    """Return how many milliseconds late a timer fired."""
    return max(0, processed_at - due) // MILLISECOND


def optional_time(time: int | None) -> str | None:
    """Return a time in RFC 3339 format, or None if there is none."""
    return None if time is None else to_rfc3339(time)
