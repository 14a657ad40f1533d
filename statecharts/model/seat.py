"""The state of a seat, and its versioned snapshot.

Only a step modifies a seat, and it works on a copy. Times are microseconds since the Unix epoch.
Ids that are never published are stored as digests.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, NamedTuple

from pydantic import SkipValidation, TypeAdapter

from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.messages.traces import TraceContext
from statecharts.model.presence import PresenceSnapshot, Sessions
from statecharts.policies.policy import Policy

SNAPSHOT_VERSION = 4

MAX_TURNS = 32
MAX_SOURCES = 8
MAX_CHOICES = 16
MAX_EXTENSIONS = 64
MAX_STATUSES = 16
MAX_PAUSES = 16


class Choice(NamedTuple):
    """A card chosen for the discard of a hand; `card` None withdraws what was chosen before."""

    hand: int
    turn: int | None
    card: str | None
    source: int
    timestamp: int
    effective_time: int

    def is_same(self, other: Choice) -> bool:
        """Return whether two choices are equal apart from their arrival time."""
        return self[:-1] == other[:-1]


class Extension(NamedTuple):
    """Extra time for a turn. Despite its name, `seconds` is in microseconds."""

    turn: int
    source: int
    timestamp: int
    duration: int


class Departure(NamedTuple):
    """A report that a player left this seat."""

    player: int
    source: int
    timestamp: int


class AwayStatus(NamedTuple):
    """A report that a player marked themselves away, or came back."""

    player: int
    source: int
    timestamp: int
    away: bool


AwayStatuses = tuple[AwayStatus, ...]


def is_newer_status(statuses: AwayStatuses, update: AwayStatus) -> bool:
    """Return whether a status supersedes the last from its source. On a tie, "back" wins."""
    return not any(
        status[:2] == update[:2]
        and (status.timestamp, not status.away) >= (update.timestamp, not update.away)
        for status in statuses
    )


def with_status(statuses: AwayStatuses, update: AwayStatus) -> AwayStatuses:
    """Add a status, replacing the previous one for the same player and source."""
    others = tuple(status for status in statuses if status[:2] != update[:2])
    return (*others, update)[-MAX_STATUSES:]


def is_marked_away(statuses: AwayStatuses, player: int) -> bool:
    """Return whether the last status received marks the player as away."""
    return next((status.away for status in reversed(statuses) if status.player == player), False)


def clear_away(statuses: AwayStatuses, player: int | None) -> AwayStatuses:
    """Clear the away flag of one player, or of all if None, keeping the timestamps."""
    return tuple(
        status._replace(away=False) if player in (None, status.player) else status
        for status in statuses
    )


class Turn(NamedTuple):
    """An open turn, or a decided one that the engine has not yet closed."""

    turn_id: str
    hand_id: str
    player_id: str
    kind: str
    policy: SkipValidation[Policy]
    source: int
    timestamp: int
    """`time` of the start, by its source's clock."""
    started: int
    """Reference time of the start, from which the turn time counts."""
    deadline: int | None
    """When the present state ends; None once decided."""
    engine_connected: bool | None = None
    to_call: int | str | None = None
    """As the engine gave it; None for a discard."""
    bet: int = 0
    """`to_call`, `contributed`, `pot` and `big_blind` as integers of one unit."""
    contributed: int = 0
    """The player's contribution to the pot, as the policy counts it."""
    pot: int = 0
    """The pot that counts under the policy."""
    big_blind: int = 0
    cards: tuple[str, ...] = ()
    choice: Choice | None = None
    bank: int = 0
    """The time bank given with the turn."""
    bank_started: int | None = None
    """When the bank began to run."""
    bank_credit: int = 0
    """Time of an interruption, which is not charged to the bank."""
    bank_used: int = 0
    end_snapshots: tuple[PresenceSnapshot, ...] = ()
    """Presence snapshots at the turn end, kept while late reports may still correct them.

    After an outage they also cover the original turn end and time bank start.
    """
    buffer_end: int | None = None
    grace_end: int | None = None
    has_returned: bool = False
    turn_time: int = 0
    """The time that the turn was given, in microseconds."""
    grace_started: bool = False
    """The grace of this turn has begun."""
    grace_uses: int = 0
    """How many times the player has entered this grace period."""
    charged_from: int | None = None
    """When the grace period starts to use the player's budget."""
    protection_left: int | None = None
    """Remaining uses of all-in protection, if the engine reports them."""
    is_held: bool = False
    """Whether a storm has already postponed the decision."""
    away_action_at: int | None = None
    """When to act for a player who is marked away."""
    paused_at: int | None = None
    """When the current table pause began."""

    pauses: tuple[tuple[int, int], ...] = ()
    """Start and end times of recent table pauses."""
    trace: TraceContext | None = None
    """Trace context of the step that opened the turn; timeouts continue it."""

    @property
    def next_deadline(self) -> int | None:
        """When the seat changes by itself; None once decided, and while the table is paused."""
        if self.paused_at is not None:
            return None
        return self.deadline if self.away_action_at is None else self.away_action_at


@dataclass(slots=True)
class Seat:
    """One seat of one table."""

    table_id: str
    number: int
    state: State = State.IDLE
    seq: int = 0
    """Counts up with everything published about this seat."""
    turn: Turn | None = None
    sessions: Sessions = ()
    closed_turns: tuple[int, ...] = ()
    latest_starts: tuple[tuple[int, int], ...] = ()
    """The latest start's stamp by source."""
    choices: tuple[Choice, ...] = ()
    """Recent card choices in arrival order, whether applied or not."""
    choices_from: int = 0
    """Choices up to this reference time belong to a player who has left."""
    departures: tuple[Departure, ...] = ()
    uncovered_hand: int | None = None
    """The last hand for which `turn.uncovered` was published."""
    player: int = 0
    """Digest of the player of the latest start; 0 before there was one."""
    extensions: tuple[Extension, ...] = ()
    """Recent turn extensions in arrival order, whether applied or not."""
    statuses: AwayStatuses = ()
    """The latest away status for each player and source."""

    def copy(self) -> Seat:
        """Return a seat that can be changed without changing this one."""
        return replace(self)

    def remember_closed(self, turn_id: str) -> None:
        """Store a turn's id so that it cannot be reopened."""
        if (digest := digest64(turn_id)) not in self.closed_turns:
            self.closed_turns = (*self.closed_turns, digest)[-MAX_TURNS:]

    def next_seq(self) -> int:
        """Increment and return the sequence number for the next output."""
        self.seq += 1
        return self.seq

    @property
    def last_player(self) -> int:
        """Digest of the seat's last known player, or 0."""
        if self.player or not self.statuses:
            return self.player
        return self.statuses[-1].player

    @property
    def timer_trigger(self) -> Trigger:
        """The trigger to fire at the deadline."""
        if self.turn is None or self.turn.away_action_at is None:
            return Trigger.DEADLINE
        return Trigger.AWAY_TIMER

    @property
    def deadline(self) -> int | None:
        """The one instant at which this seat changes by itself, if any."""
        return self.turn.next_deadline if self.turn else None


class SnapshotError(Exception):
    """A seat snapshot cannot be loaded."""


_SEAT = TypeAdapter(Seat)
_TURN = TypeAdapter(Turn)
_SEAT_FIELDS = tuple(field.name for field in fields(Seat))
_POLICY = Turn._fields.index("policy")


def dump(seat: Seat) -> tuple[Any, ...]:
    """Return a JSON-serializable snapshot: the version, then the seat's fields in order.

    A turn's policy is stored as its digest.
    """
    values = {name: getattr(seat, name) for name in _SEAT_FIELDS}
    if (turn := seat.turn) is not None:
        values["turn"] = (*turn[:_POLICY], turn.policy.digest, *turn[_POLICY + 1 :])
    return SNAPSHOT_VERSION, *values.values()


def load(snapshot: Sequence[Any], policies: Mapping[str, Policy]) -> Seat:
    """Restore a seat from the result of `dump`.

    Args:
        snapshot: The snapshot, possibly after a round trip through JSON.
        policies: Policies by digest, including that of the seat's turn.

    Raises:
        SnapshotError: If the snapshot is malformed, or its version or policy is unknown.
    """
    version, *values = snapshot
    if version != SNAPSHOT_VERSION:
        raise SnapshotError(f"snapshot version {version!r}, this program reads {SNAPSHOT_VERSION}")
    try:
        named = dict(zip(_SEAT_FIELDS, values, strict=True))
        turn = named.pop("turn")
        seat = _SEAT.validate_python(named)
        seat.turn = None if turn is None else _turn(turn, policies)
    except ValueError as error:
        raise SnapshotError(f"a snapshot that cannot be read: {error}") from None
    return seat


def _turn(snapshot: Sequence[Any], policies: Mapping[str, Policy]) -> Turn:
    turn = _TURN.validate_python(snapshot)
    digest = str(turn.policy)
    if digest not in policies:
        raise SnapshotError(
            f"turn {turn.turn_id!r} began under policy {digest}, which is not known here"
        )
    return turn._replace(policy=policies[digest])
