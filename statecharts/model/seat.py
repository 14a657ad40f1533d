"""The state of a seat, and its snapshot.

Only a step modifies a seat, and it works on a copy. Times are microseconds since the Unix epoch.
Ids that are never published are stored as digests. Seats contain no reference cycles, so they are
exempt from garbage collection, whose cost would grow with their number.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from msgspec import Struct, ValidationError, convert, to_builtins

from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.messages.outputs import DecisionMade
from statecharts.messages.traces import TraceContext
from statecharts.model.presence import Sessions
from statecharts.policies.policy import Policy

MAX_TURNS = 32
MAX_SOURCES = 8
MAX_CHOICES = 16
MAX_EXTENSIONS = 64
MAX_STATUSES = 16
MAX_PAUSES = 16

FINGERPRINT_MASK = 0xFFFF
"""The bits of an entry in `Seat.closed_turns` that hold the fingerprint of the turn's start."""
NEVER_STARTED = 0
"""The fingerprint of a turn that was closed before its start arrived."""


class Choice(NamedTuple):
    """A card chosen for a discard. A `card` of None withdraws the previous choice."""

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
    """Extra time that the engine has granted for a turn."""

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
    effective_time: int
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
    for status in reversed(statuses):
        if status.player == player:
            return status.away
    return False


class PresenceSnapshot(NamedTuple):
    """The acting player's sessions at time `at`. Late reports count only in the player's favour."""

    at: int
    sessions: Sessions
    starts_bank: bool = False
    """Whether it decides if the time bank starts, for which being connected is favourable."""
    reconnected: bool = False
    """Whether a new session was reported after `at`, which suggests that these had been lost."""


class Turn(Struct, frozen=True, array_like=True, gc=False):
    """An open turn, or a decided one that the engine has not yet closed."""

    turn_id: str
    hand_id: str
    player_id: str
    kind: str
    policy: Policy
    engine: str
    """The source that receives the messages about this turn."""
    source: int
    timestamp: int
    """The timestamp of `turn.started`, by its source's clock."""
    started: int
    """The effective time of `turn.started`, from which the turn timer counts."""
    deadline: int | None
    """When the current state times out, or None once the turn is decided."""
    engine_connected: bool | None = None
    """The engine's view of the connection, used while the player has no known session."""
    to_call: int | str | None = None
    """The amount to call as the engine sent it, or None if this is not a betting turn."""
    bet: int = 0
    """The amount to call as an integer, in the unit of `contributed`, `pot` and `big_blind`."""
    contributed: int = 0
    """The player's contribution to the pot, as the policy counts it."""
    pot: int = 0
    """The main or total pot, whichever the policy uses to select the grace period."""
    big_blind: int = 0
    cards: tuple[str, ...] = ()
    choice: Choice | None = None
    bank: int = 0
    """The time bank available in this turn."""
    bank_started: int | None = None
    """When the time bank started."""
    bank_credit: int = 0
    """Time added by outages and pauses, which is not charged to the time bank."""
    bank_used: int = 0
    end_snapshots: tuple[PresenceSnapshot, ...] = ()
    """Presence snapshots at the turn end, kept while late reports may still correct them.

    After an outage they also cover the original turn end and time bank start.
    """
    ended_at: int | None = None
    """When the turn time, including any time bank, ran out."""
    timer_end: int | None = None
    """`ended_at` plus the pauses since. A late extension counts from here."""
    reconnect_deadline: int | None = None
    """The end of the minimum time to act after the latest reconnect within the turn time."""
    grace_end: int | None = None
    has_returned: bool = False
    turn_time: int = 0
    """The initial length of the turn timer."""
    grace_started: bool = False
    """Whether this turn's grace period has started."""
    grace_uses: int = 0
    """How many times the player has entered this grace period."""
    charged_from: int | None = None
    """When the grace period starts to use the player's budget."""
    protection_left: int | None = None
    """Remaining uses of all-in protection, if the engine reports them."""
    is_held: bool = False
    """Whether a disconnect storm has already postponed the decision."""
    away_action_at: int | None = None
    """When to act for a player who is marked away."""
    paused_at: int | None = None
    """When the current table pause began."""

    pauses: tuple[tuple[int, int], ...] = ()
    """Start and end times of recent table pauses."""
    trace: TraceContext | None = None
    """Trace context of the step that opened the turn; timeouts continue it."""
    checksum: int = 0
    """A hash of the payload of `turn.started`."""
    fingerprint: int = NEVER_STARTED
    """A hash of the payload and the time of `turn.started`."""
    decision: DecisionMade | None = None
    """The decision, kept for queries until the engine closes the turn."""

    @property
    def next_deadline(self) -> int | None:
        """When the next timer fires, or None if the turn is decided or the table is paused."""
        if self.paused_at is not None:
            return None
        return self.deadline if self.away_action_at is None else self.away_action_at


class Seat(Struct, array_like=True, gc=False):
    """One seat of one table. All values are immutable, so a shallow copy is independent."""

    table_id: str
    number: int
    state: State = State.IDLE
    seq: int = 0
    """The sequence number of the last message published about this seat."""
    turn: Turn | None = None
    sessions: Sessions = ()
    closed_turns: tuple[int, ...] = ()
    """Recent turn id digests. To keep snapshots small, their low bits hold the fingerprint."""
    closed_early_at: int = 0
    """The latest timestamp of an event that closed a turn before its start arrived."""
    latest_starts: tuple[tuple[int, int], ...] = ()
    """Pairs of a source and the timestamp of its latest `turn.started`."""
    choices: tuple[Choice, ...] = ()
    """Recent card choices in arrival order, whether applied or not."""
    choices_from: int = 0
    """Choices up to this effective time belong to a player who has left."""
    departures: tuple[Departure, ...] = ()
    uncovered_hand: int | None = None
    """The last hand for which `turn.uncovered` was published."""
    player: int = 0
    """The player who had the latest turn, or 0 before the first turn."""
    extensions: tuple[Extension, ...] = ()
    """Recent turn extensions in arrival order, whether applied or not."""
    statuses: AwayStatuses = ()
    """The latest away status for each player and source."""

    def remember_closed(self, turn_id: str, fingerprint: int) -> None:
        """Store a turn's id so that it cannot be reopened."""
        entry = (digest64(turn_id) & ~FINGERPRINT_MASK) | fingerprint
        if entry not in self.closed_turns:
            self.closed_turns = (*self.closed_turns, entry)[-MAX_TURNS:]

    def closed_fingerprint(self, turn: int) -> int | None:
        """Return the fingerprint of the closed turn with this id digest, or None if unknown."""
        lowest, highest = turn & ~FINGERPRINT_MASK, turn | FINGERPRINT_MASK
        for entry in self.closed_turns:
            if lowest <= entry <= highest:
                return entry & FINGERPRINT_MASK
        return None

    def has_closed(self, turn_id: str) -> bool:
        """Return whether this is the id of a recently closed or decided turn."""
        return self.closed_fingerprint(digest64(turn_id)) is not None

    def has_seen(self, turn_id: str) -> bool:
        """Return whether this is the id of the current turn or of a recent one."""
        return (self.turn is not None and self.turn.turn_id == turn_id) or self.has_closed(turn_id)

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
        """When the seat's timer fires, or None if no timer is running."""
        return self.turn.next_deadline if self.turn else None


class SnapshotError(Exception):
    """A seat snapshot cannot be loaded."""


_TURN_INDEX = Seat.__struct_fields__.index("turn")


def dump(seat: Seat) -> list[Any]:
    """Return a JSON-serializable snapshot: the seat's fields, with a policy as its digest."""
    return [*to_builtins(seat, enc_hook=dump_model)]


def dump_model(model: Policy | DecisionMade) -> object:
    """Convert a turn's policy or decision. With this `enc_hook`, msgspec can encode a seat."""
    return model.digest if isinstance(model, Policy) else model.model_dump(mode="json")


def load(values: Sequence[Any], policies: Mapping[str, Policy]) -> Seat:
    """Restore a seat from its snapshot.

    Args:
        values: The result of `dump`, possibly after a round trip through JSON.
        policies: Policies by digest, including that of the seat's turn.

    Raises:
        SnapshotError: If the snapshot is malformed or its policy is unknown.
    """
    if len(values) != len(Seat.__struct_fields__):
        raise SnapshotError(f"invalid seat snapshot: it has {len(values)} fields")

    def load_model(model: type, value: object) -> Policy | DecisionMade:
        if model is DecisionMade:
            return DecisionMade.model_validate(value)
        if (policy := policies.get(str(value))) is None:
            turn_id = values[_TURN_INDEX][0]
            raise SnapshotError(f"turn {turn_id!r} began under policy {value}, which is not loaded")
        return policy

    try:
        return convert(values, Seat, dec_hook=load_model)
    except ValidationError as error:
        raise SnapshotError(f"invalid seat snapshot: {error}") from None
