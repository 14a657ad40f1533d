"""The state of a seat, and its snapshot.

Only a step (`machine.step`) modifies a seat, and the step works on a copy. Besides its turn and
sessions, a seat keeps a bounded history, by which `admission` recognizes duplicate and reordered
events. An event's *source* is the engine or gateway that published it.

Times are microseconds since the Unix epoch. Ids that are never published are stored as digests.
Seats contain no reference cycles, so the garbage collector does not track them (`gc=False`).
Otherwise its cost would grow with the number of seats.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Any

from msgspec import Struct, ValidationError, convert, to_builtins

from statecharts.base.digests import digest64
from statecharts.base.states import State
from statecharts.base.time import Instant
from statecharts.messages.outputs import DecisionMade
from statecharts.model.presence import Presence, Sessions, find_presence
from statecharts.model.stored import Stored
from statecharts.model.table import PlayerEvent
from statecharts.model.turn import CardChoice, Discard, Turn
from statecharts.policies.policy import Policy

MAX_TURNS = 32
MAX_CHOICES = 16
MAX_EXTENSIONS = 64

FINGERPRINT_MASK = 0xFFFF
"""The bits of an entry in `Seat.closed_turns` that hold the turn's *fingerprint*.

That is a short hash of the turn's `turn.started`. It distinguishes a duplicate of that event from a
new turn that reuses the id.
"""
NEVER_STARTED = 0
"""The fingerprint of a turn that was closed before its start arrived."""


class Extension(Stored, frozen=True):
    """Extra time that the engine has granted for a turn."""

    turn: int
    source: str
    timestamp: int
    duration: int


class Seat(Struct, array_like=True, gc=False):
    """One seat of one table. To add a field, follow the rules in `Stored`."""

    table_id: str
    number: int
    state: State = State.IDLE
    seq: int = 0
    """The sequence number of the last message published about this seat."""
    turn: Turn | None = None
    player: int = 0
    """The player who had the latest turn, or 0 before the first turn."""
    sessions: Sessions = ()
    closed_turns: tuple[int, ...] = ()
    """The digests of the ids of recently closed or decided turns. To keep snapshots small, the low
    bits of each digest are replaced by the turn's fingerprint."""
    closed_early_at: int = 0
    """The latest timestamp of an event that closed a turn before its start arrived."""
    latest_starts: tuple[tuple[str, int], ...] = ()
    """Pairs of a source and the date of its latest `turn.started`."""
    choices: tuple[CardChoice, ...] = ()
    """Recent card choices in arrival order, including any for a discard that has not started."""
    choices_from: int = 0
    """Card choices up to this date are ignored, because they belong to a player who has left."""
    departures: tuple[PlayerEvent, ...] = ()
    extensions: tuple[Extension, ...] = ()
    """Recent turn extensions in arrival order, including any for a turn that has not started."""
    actions: tuple[PlayerEvent, ...] = ()
    """The latest `turn.acted` events. A player's own action resets their count of timeouts, on
    which advice is based. These entries keep a duplicate from resetting that count."""
    discard: Discard | None = None
    """The latest discard that a player made here, unless they have changed their choice since."""

    @property
    def deadline(self) -> Instant | None:
        """When the seat's timer fires, or None without an undecided turn or during a pause."""
        turn = self.turn
        if turn is None or turn.deadline is None or turn.clock.paused_at is not None:
            return None
        return turn.clock.instant(turn.deadline)

    def presence(self, at: float = math.inf) -> Presence:
        """Return the presence of the latest turn's player, disregarding disconnects after `at`."""
        engine_connected = self.turn.engine_connected if self.turn else None
        return find_presence(self.sessions, self.player, engine_connected, at)

    def next_seq(self) -> int:
        """Increment and return the sequence number for the next output."""
        self.seq += 1
        return self.seq

    def remember_closed(self, turn_id: str, fingerprint: int) -> None:
        """Store a turn's id so that it cannot be reopened."""
        entry = (digest64(turn_id) & ~FINGERPRINT_MASK) | fingerprint
        if entry not in self.closed_turns:
            self.closed_turns = (*self.closed_turns, entry)[-MAX_TURNS:]

    def closed_fingerprint(self, turn_id: str) -> int | None:
        """Return the fingerprint of a recently closed or decided turn, or None for another id."""
        turn = digest64(turn_id)
        lowest = turn & ~FINGERPRINT_MASK
        highest = turn | FINGERPRINT_MASK
        for entry in self.closed_turns:
            if lowest <= entry <= highest:
                return entry & FINGERPRINT_MASK
        return None

    def has_closed(self, turn_id: str) -> bool:
        """Return whether this is the id of a recently closed or decided turn."""
        return self.closed_fingerprint(turn_id) is not None

    def has_seen(self, turn_id: str) -> bool:
        """Return whether this is the id of the current turn or of a recent one."""
        return (self.turn is not None and self.turn.turn_id == turn_id) or self.has_closed(turn_id)


class SnapshotError(Exception):
    """A seat snapshot cannot be loaded."""


def dump(seat: Seat) -> list[Any]:
    """Return a JSON-serializable snapshot: the seat's fields, with a policy as its digest."""
    return list(to_builtins(seat, enc_hook=dump_model))


def dump_model(model: Policy | DecisionMade) -> object:
    """Convert a turn's policy or decision. With this `enc_hook`, msgspec can encode a seat."""
    if isinstance(model, Policy):
        return model.digest
    return vars(model)


def load(values: Sequence[Any], policies: Mapping[str, Policy]) -> Seat:
    """Restore a seat from its snapshot.

    Args:
        values: The result of `dump`, possibly after a round trip through JSON.
        policies: Policies by digest, including that of the seat's turn.

    Raises:
        SnapshotError: If the snapshot is malformed or its policy is unknown.
    """

    def load_model(model: type, value: object) -> Policy | DecisionMade:
        if model is DecisionMade:
            return DecisionMade.model_validate(value)
        policy = policies.get(str(value))
        if policy is None:
            turn_values = values[Seat.__struct_fields__.index("turn")]
            turn_id = turn_values[0]
            raise SnapshotError(f"turn {turn_id!r} began under policy {value}, which is not loaded")
        return policy

    try:
        return convert(values, Seat, dec_hook=load_model)
    except ValidationError as error:
        raise SnapshotError(f"invalid seat snapshot: {error}") from None
