"""The history of a turn: its events, transitions and decision, in processing order.

A seat actor holds the history of its current turn. Snapshots include it, so it survives a failover.
Entries are compact structs, which `timeline` converts to an audit record when the turn is decided
or closed. Times are microseconds since the Unix epoch.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

from msgspec import Struct, ValidationError, convert
from msgspec.structs import replace

from statecharts.model.seat import Turn

MAX_ENTRIES = 64
PROTECTED_ENTRIES = MAX_ENTRIES // 2
"""The number of leading entries that are never dropped."""

Verdict = Literal["applied", "ignored", "refused"]
Payload = Mapping[str, Any]
"""The recorded fields of an event's `data`. Lists are stored as tuples."""


class _Stored(Struct, frozen=True, array_like=True, tag=True, gc=False):
    """A value that snapshots encode as an array, starting with the name of its class."""


class EventEntry(_Stored, frozen=True):
    """An incoming event and how the seat handled it.

    `name` and `timestamp` are None for a message that was rejected before it reached the shard.
    """

    name: str | None
    id: str
    source: str
    timestamp: int | None
    """The event time, set by the producer."""
    arrival: int
    """The arrival time, which determines whether the event met a deadline."""
    processed_at: int | None
    """When the worker processed the event. None in a simulation."""
    effective_time: int
    """The event time, corrected for clock skew. Never later than the arrival time."""
    verdict: Verdict
    transition: str | None
    """The id of the transition table entry that applied or ignored the event, if any."""
    reason: str | None
    """Why the event was not applied, if `transition` is None."""
    code: str | None
    connected: bool | None
    """For a connection event, whether the player is connected afterwards."""
    payload: Payload


class TransitionEntry(_Stored, frozen=True):
    """A change of state or deadline. `processed_at` is set only if a timer caused it."""

    at: int
    source: str
    target: str
    trigger: str
    until: int | None
    transition: str
    connected: bool
    processed_at: int | None
    budget_left_ms: int | None = None


class OutageEntry(_Stored, frozen=True):
    """An outage from `start` to `end` that postponed the deadline to `until`."""

    at: int
    start: int | None
    end: int | None
    until: int | None


class DecisionEntry(_Stored, frozen=True):
    """The action decided for the player. `at` is the deadline."""

    at: int
    processed_at: int
    action: str
    card: str | None
    rule: str
    basis: str
    """`text` if the poker room published the rule, or `ours` if it is an assumption."""
    connected: bool
    budget_left_ms: int | None = None
    protection_left: int | None = None


class AdviceEntry(_Stored, frozen=True):
    """Advice to sit a player out or vacate their seat after repeated automatic decisions."""

    at: int
    advice: str
    when: str
    decisions: int
    hands: int


class UncoveredEntry(_Stored, frozen=True):
    """A notice that the service will not decide this turn."""

    at: int
    reason: str


Entry = EventEntry | TransitionEntry | OutageEntry | DecisionEntry | AdviceEntry | UncoveredEntry


class SessionSummary(_Stored, frozen=True):
    """One of the player's sessions at one instant. `id` is a digest of the session id."""

    id: int
    timestamp: int
    since: int
    status: int
    """A `SessionStatus` value."""


class TurnHistory(_Stored, frozen=True):
    """An immutable, bounded history of one turn."""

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
    end_sessions: tuple[SessionSummary, ...] = ()
    """The player's sessions when their time ran out, if they counted as connected."""
    timed_out_at: int | None = None
    """When the player's time ran out, if they counted as connected."""

    def add(self, *entries: Entry) -> TurnHistory:
        """Return a copy with entries appended, dropping the least important beyond the limit."""
        kept, omitted = [*self.entries, *entries], self.omitted
        while len(kept) > MAX_ENTRIES:
            middle = range(PROTECTED_ENTRIES, len(kept) - 1)
            del kept[min(middle, key=lambda index: _importance(kept[index]))]
            omitted += 1
        return replace(self, entries=tuple(kept), omitted=omitted)


class TurnStart(_Stored, frozen=True):
    """Stands in for the history of a turn in which nothing has happened since an ordinary start.

    It holds the parts of the start's `EventEntry` that the seat does not.
    """

    id: str
    source: str
    timestamp: int
    arrival: int
    processed_at: int | None
    transition: str
    values: tuple[Any, ...]
    """The values of the event type's `audit_fields`."""


def empty_history(turn: Turn) -> TurnHistory:
    """Return an empty history for a turn whose start was not recorded."""
    policy = (turn.policy.name, turn.policy.digest)
    return TurnHistory(turn.turn_id, turn.hand_id, turn.player_id, turn.started, policy)


def _importance(entry: Entry) -> int:
    """Rank an entry. The lowest rank is dropped first, and the oldest entry within a rank."""
    if not isinstance(entry, EventEntry):
        return 2
    return int(entry.verdict == "applied")


def load(data: object) -> TurnHistory | TurnStart | None:
    """Rebuild a history from its decoded JSON, or return None if it is unreadable.

    An unreadable history must not prevent the turn from being restored and decided.
    """
    try:
        history: TurnHistory | TurnStart = convert(data, TurnHistory | TurnStart)
    except ValidationError:
        return None
    if isinstance(history, TurnHistory):
        return replace(history, entries=tuple(map(_freeze_payload, history.entries)))
    return replace(history, values=tuple(map(_freeze, history.values)))


def _freeze_payload(entry: Entry) -> Entry:
    if not isinstance(entry, EventEntry):
        return entry
    return replace(entry, payload={name: _freeze(value) for name, value in entry.payload.items()})


def _freeze(value: object) -> object:
    return tuple(value) if isinstance(value, list) else value
