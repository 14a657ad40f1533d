"""The history of a turn: its events, transitions and decision, in processing order.

A seat actor holds the history of its current turn. Snapshots include it, so it survives a failover.
Entries are compact structs, which `timeline` converts to an audit record when the turn is decided
or closed. Times are microseconds since the Unix epoch.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

from msgspec import ValidationError, convert
from msgspec.structs import replace

from statecharts.base.states import GRACE_STATES
from statecharts.model.presence import Presence
from statecharts.model.stored import Stored
from statecharts.model.turn import Turn

MAX_ENTRIES = 64
PROTECTED_ENTRIES = MAX_ENTRIES // 2
"""The number of leading entries that are never dropped."""

Verdict = Literal["applied", "ignored", "refused"]
Payload = Mapping[str, Any]
"""The recorded fields of an event's `data`. Lists are stored as tuples."""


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
    """The event time, set by the producer."""
    arrival: int
    """When the worker took the event from its queue."""
    effective_time: int
    """The event time, corrected for clock skew. Never later than the arrival time."""
    verdict: Verdict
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


class OutageEntry(_Entry, frozen=True):
    """An outage from `start` to `end` that postponed the deadline to `until`."""

    at: int
    start: int
    end: int
    until: int | None


class DecisionEntry(_Entry, frozen=True):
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


class AdviceEntry(_Entry, frozen=True):
    """Advice to sit a player out or vacate their seat after repeated automatic decisions."""

    at: int
    advice: str
    when: str
    decisions: int
    hands: int


class UncoveredEntry(_Entry, frozen=True):
    """A notice that the service will not decide this turn."""

    at: int
    reason: str


Entry = EventEntry | TransitionEntry | OutageEntry | DecisionEntry | AdviceEntry | UncoveredEntry


class SessionSummary(Stored, frozen=True):
    """One of the player's sessions at one instant. `id` is a digest of the session id."""

    id: int
    since: int
    status: int
    """A `SessionStatus` value."""
    user: str | None = None


class Facts(Stored, frozen=True):
    """Totals for a turn up to its decision or closing. They hold even if entries were dropped."""

    presence: Presence
    disconnects: int
    reconnects: int
    extra_time: int
    """The time used after `turn_time` through a disconnect or reconnect, unless it is excused."""
    disconnected_at: int | None
    """When the player's last session ended, if they were not connected throughout."""
    lost_to_gateway: bool = False
    """Whether that session ended because its gateway was reset or fell silent."""
    gateway_failed: bool = False
    """Whether such a failure left the player without a connection at any time in the turn."""
    is_excused: bool = False
    """Whether a gateway's failure, an outage or a storm affected the time after the turn."""
    turn_time: int = 0
    """The turn timer, the engine's extensions, and the time bank if it started."""
    elapsed: int = 0
    """How long the turn's clock ran."""


class Tally(Stored, frozen=True):
    """What `Facts` need to know about the earlier steps of a turn."""

    gateway_failed: bool = False
    is_cut_off: bool = False
    """Whether a gateway's failure caused the latest disconnect or reconnect."""
    excused_from: int | None = None
    """The reading of the turn's clock after which extra time is the operator's doing."""
    late_extension: int = 0
    """The time that the engine added after the extra time had started."""


class TurnHistory(Stored, frozen=True):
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
    facts: Facts | None = None
    tally: Tally = Tally()

    def add(self, *entries: Entry) -> TurnHistory:
        """Return a copy with entries appended, dropping the least important beyond the limit."""
        kept, omitted = [*self.entries, *entries], self.omitted
        while len(kept) > MAX_ENTRIES:
            # The last two may be the event that closed the turn, and the closing itself.
            middle = [*range(PROTECTED_ENTRIES, len(kept) - 2)]
            if self.facts and (late := _find_late_change(kept, self.facts.presence)) in middle:
                middle.remove(late)
            del kept[min(middle, key=lambda index: _importance(kept[index]))]
            omitted += 1
        return replace(self, entries=tuple(kept), omitted=omitted)


def empty_history(turn: Turn) -> TurnHistory:
    """Return an empty history for a turn whose start was not recorded."""
    policy = (turn.policy.name, turn.policy.digest)
    return TurnHistory(turn.turn_id, turn.hand_id, turn.player_id, turn.clock.started, policy)


def _importance(entry: Entry) -> int:
    """Rank an entry. The lowest rank is dropped first, and the oldest entry within a rank."""
    match entry:
        case EventEntry():
            return int(entry.verdict == "applied")
        case TransitionEntry() if entry.processed_at is None and (
            entry.source in GRACE_STATES or entry.target not in GRACE_STATES
        ):
            return 2  # Events can cause any number of these.
        case OutageEntry():
            return 3
    return 4  # Timeouts, the start of the extra time and the decision, which `explain` cites.


def _find_late_change(entries: list[Entry], presence: Presence) -> int:
    """Return the index of the first connect or disconnect that missed the decision, or 0."""
    is_decided, unchanged = False, (None, presence, Presence.UNKNOWN)
    for index, entry in enumerate(entries):
        is_decided |= isinstance(entry, DecisionEntry)
        if is_decided and isinstance(entry, EventEntry) and entry.presence not in unchanged:
            return index
    return 0


def load(data: object) -> TurnHistory | None:
    """Rebuild a history from its decoded JSON, or return None if it is unreadable.

    An unreadable history must not prevent the turn from being restored and decided.
    """
    try:
        history = convert(data, TurnHistory)
    except ValidationError:
        return None
    return replace(history, entries=tuple(map(_freeze_payload, history.entries)))


def _freeze_payload(entry: Entry) -> Entry:
    if not isinstance(entry, EventEntry):
        return entry
    return replace(entry, payload={name: _freeze(value) for name, value in entry.payload.items()})


def _freeze(value: object) -> object:
    return tuple(value) if isinstance(value, list) else value
