"""The history of a turn: its events, transitions and decision, in processing order.

A seat actor holds the history of its current turn. Snapshots include it, so it survives a failover.
Entries are compact tuples, which `timeline` converts to an audit record when the turn is decided or
closed. Times are microseconds since the Unix epoch.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import starmap
from typing import Any, Literal, NamedTuple, get_args

from msgspec import Struct
from msgspec.structs import astuple, replace

from statecharts.model.seat import Turn

MAX_ENTRIES = 64
PROTECTED_ENTRIES = MAX_ENTRIES // 2
"""The number of leading entries that are never dropped."""

Verdict = Literal["applied", "ignored", "refused"]
Payload = Mapping[str, Any]
"""The recorded fields of an event's `data`. Lists are stored as tuples."""


class EventEntry(NamedTuple):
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


class TransitionEntry(NamedTuple):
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


class OutageEntry(NamedTuple):
    """An outage from `start` to `end` that postponed the deadline to `until`."""

    at: int
    start: int | None
    end: int | None
    until: int | None


class DecisionEntry(NamedTuple):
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


class AdviceEntry(NamedTuple):
    """Advice to sit a player out or vacate their seat after repeated automatic decisions."""

    at: int
    advice: str
    when: str
    decisions: int
    hands: int


class UncoveredEntry(NamedTuple):
    """A notice that the service will not decide this turn."""

    at: int
    reason: str


Entry = EventEntry | TransitionEntry | OutageEntry | DecisionEntry | AdviceEntry | UncoveredEntry


class SessionSummary(NamedTuple):
    """One of the player's sessions at one instant. `id` is a digest of the session id."""

    id: int
    timestamp: int
    since: int
    status: int
    """A `SessionStatus` value."""


class TurnHistory(NamedTuple):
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
        kept = [*self.entries, *entries]
        dropped = max(0, len(kept) - MAX_ENTRIES)
        while len(kept) > MAX_ENTRIES:
            middle = range(PROTECTED_ENTRIES, len(kept) - 1)
            del kept[min(middle, key=lambda index: _importance(kept[index]))]
        return self._replace(entries=tuple(kept), omitted=self.omitted + dropped)


class TurnStart(Struct, frozen=True, gc=False):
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


# -- Serialization

_KINDS: Mapping[str, type[Entry]] = {
    kind.__name__.removesuffix("Entry"): kind for kind in get_args(Entry)
}
_TAGS = {kind: tag for tag, kind in _KINDS.items()}
_PAYLOAD_INDEX = EventEntry._fields.index("payload")


def dump(history: TurnHistory | TurnStart) -> list[Any]:
    """Convert a history to JSON-serializable values."""
    if isinstance(history, TurnStart):
        return [*astuple(history)]
    *header, sessions, entries, omitted, end_sessions, timed_out_at = history
    tagged = [[_TAGS[type(entry)], *entry] for entry in entries]
    return [*header, sessions, tagged, omitted, end_sessions, timed_out_at]


def load(data: list[Any]) -> TurnHistory | TurnStart | None:
    """Rebuild a history from the output of `dump`, or return None if it is unreadable.

    An unreadable history must not prevent the turn from being restored and decided.
    """
    try:
        if len(data) == len(TurnStart.__struct_fields__):
            return replace(TurnStart(*data), values=tuple(map(_freeze, data[-1])))
        history = TurnHistory._make(data)
        name, digest = history.policy
        return history._replace(
            policy=(name, digest),
            sessions=tuple(map(SessionSummary._make, history.sessions)),
            entries=tuple(starmap(_load_entry, history.entries)),
            end_sessions=tuple(map(SessionSummary._make, history.end_sessions)),
        )
    except (AttributeError, IndexError, KeyError, TypeError, ValueError):
        return None


def _load_entry(kind: str, *values: Any) -> Entry:  # noqa: ANN401 - the fields of any entry
    if _KINDS[kind] is EventEntry:
        payload = {name: _freeze(value) for name, value in values[_PAYLOAD_INDEX].items()}
        values = (*values[:_PAYLOAD_INDEX], payload)
    return _KINDS[kind](*values)


def _freeze(value: object) -> object:
    return tuple(value) if isinstance(value, list) else value
