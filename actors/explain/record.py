"""A turn's audit record as typed, immutable values. `actors.contract.audit` describes the fields.

This is the only module that reads a record's JSON. It declares just the fields that explanations
use, and accepts any other field or kind of entry, because a later release may have added it.

Times are RFC 3339 strings, which sort in time order. Durations are in microseconds, unless their
name gives another unit.
"""

from collections.abc import Mapping
from functools import cached_property, lru_cache
from typing import Annotated, Any, Literal, get_args

import msgspec
from msgspec import UNSET, Meta, Struct, UnsetType, field

from actors.contract.audit import Missed
from statecharts.base.states import GRACE_STATES, OPEN_STATES, State, Trigger
from statecharts.base.time import from_rfc3339
from statecharts.model.presence import LEFT, Presence

Json = Mapping[str, Any]
"""An output, or a record of any type, as JSON types."""
HIDDEN_CARD = "[hidden until the hand ends]"
HIDDEN_OTHER_CARD = "[another card, hidden until the hand ends]"
"""Stands for a discarded card that is not the decision's."""
# Without the bounds, a forged number could overflow when it is converted for printing.
_Integer = Annotated[int, Meta(ge=-(2**62), le=2**62)]
_Number = Annotated[float, Meta(ge=-1e18, le=1e18)]
_Amount = int | str


class Time(str):
    """A valid RFC 3339 timestamp."""

    __slots__ = ()


parse_time = lru_cache(maxsize=1024)(from_rfc3339)
"""`from_rfc3339` with a cache, because a record repeats the same few times."""


def elapsed(start: str, end: str) -> int:
    """Return the microseconds between two RFC 3339 timestamps."""
    return parse_time(end) - parse_time(start)


# -- Entries


class Payload(Struct, frozen=True):
    """The recorded fields of an event."""

    hand_id: str | None = None
    turn_id: str | None = None
    player_id: str | None = None
    turn_seconds: _Number | None = None
    kind: str = "betting"
    variant: str | None = None
    policy: str | None = None
    if_uncovered: str | None = None
    connected: bool | None = None
    to_call: _Amount | None = None
    contributed: _Amount | None = None
    contributed_voluntarily: _Amount | None = None
    pots: tuple[_Amount, ...] = ()
    big_blind: _Amount | None = None
    time_bank_seconds: _Number = 0
    chosen: str | None = None
    shadow: bool = False
    action: str | None = None
    by: Literal["player", "decision", "engine", "fallback"] | None = None
    card: str | UnsetType | None = UNSET
    """None withdraws a choice. A choice's card is unset if the player does not hold it."""
    seconds: _Number = 0
    session_id: str | None = None
    sole: bool = False
    reason: str | None = None


class _Entry(Struct, frozen=True, tag_field="kind"):
    """An entry. Its time `at` gives it its place in the timeline."""


class Event(_Entry, frozen=True, tag="event"):
    """An incoming event. `at` is its arrival."""

    type: str | None
    source: str
    time: Time | None
    at: Time = field(name="arrival")
    effective_time: Time
    verdict: str
    transition_id: str | None
    reason: str | None
    payload: Payload
    code: str | None = None
    user: str | None = None
    presence: str | None = None

    @property
    def sent_at(self) -> str:
        """The publisher's time. The recorder does not know it for an event from before the turn."""
        return self.time or self.effective_time

    @property
    def is_leave(self) -> bool:
        """Whether the event reports that a player has left the table."""
        return self.type == Trigger.PLAYER_DISCONNECTED and self.payload.reason == LEFT


class Transition(_Entry, frozen=True, tag="transition"):
    """A change of the seat's state or deadline."""

    at: Time
    source: str = field(name="from")
    to: str
    trigger: str
    until: Time | None
    transition_id: str
    reason: str | None
    presence: str
    budget_left_ms: _Integer | None = None
    time_bank_used_ms: _Integer = 0
    late_ms: _Integer | None = None


class Decision(_Entry, frozen=True, tag="decision"):
    """The service's decision."""

    action: str
    rule: str
    basis: str
    clause: str | None
    deadline: Time
    processed_at: Time
    late_ms: _Integer
    connected: bool
    card: str | None = None
    budget_left_ms: _Integer | None = None
    protection_left: _Integer | None = None
    protection_denied_for: str | None = None

    @property
    def at(self) -> str:
        """The deadline."""
        return self.deadline


class Outage(_Entry, frozen=True, tag="outage"):
    """An outage or a handover. If it ends before it starts, the service's clock was set back."""

    at: Time
    start: Time
    end: Time
    until: Time | None


class CutOff(_Entry, frozen=True, tag="cut_off"):
    """A gateway's failure cut the player off, which stopped the turn's clock."""

    at: Time
    start: Time
    stop_ms: _Integer


class Hold(_Entry, frozen=True, tag="hold"):
    """No gateway was serving while the player was absent, which stopped the turn's clock."""

    at: Time
    cause: str
    start: Time
    end: Time
    until: Time | None


class Advice(_Entry, frozen=True, tag="advice"):
    """The policy's advice about a player who has timed out."""

    at: Time
    advice: str
    when: str
    decisions: _Integer
    hands: _Integer


class Uncovered(_Entry, frozen=True, tag="uncovered"):
    """The service left the turn to the engine."""

    at: Time
    reason: str


class LateDisconnect(_Entry, frozen=True, tag="late_disconnect"):
    """A disconnect that was reported after the turn had timed out."""

    at: Time
    trigger: str
    gateway: str
    disconnected_at: Time
    missed: Missed
    by_operator: bool

    @property
    def is_leave(self) -> bool:
        """Whether the player had left the table."""
        return self.trigger == LEFT


class LateReconnect(_Entry, frozen=True, tag="late_reconnect"):
    """A reconnect that was reported after the turn had timed out."""

    at: Time
    reconnected_at: Time


class Unknown(_Entry, frozen=True, tag="unknown"):
    """An entry of a kind that a later release has added."""

    name: str


KnownEntry = (
    Event
    | Transition
    | Decision
    | Outage
    | CutOff
    | Hold
    | Advice
    | Uncovered
    | LateDisconnect
    | LateReconnect
)
Entry = KnownEntry | Unknown
_KNOWN_KINDS = {kind.__struct_config__.tag for kind in get_args(KnownEntry)}


# -- The other parts of a record


class Policy(Struct, frozen=True):
    """A version of a policy. `reason` says what a replaced policy does not cover."""

    name: str
    digest: str
    reason: str = ""


class Session(Struct, frozen=True):
    """One of the player's connections at one instant."""

    digest: str = field(name="session")
    status: str
    since: Time
    user: str | None = None


class Facts(Struct, frozen=True):
    """A turn's totals, which are right even if the timeline omits entries."""

    presence: str
    disconnects: _Integer
    reconnects: _Integer
    disconnected_at: Time | None
    lost_to_gateway: bool
    turn_time_ms: _Integer
    elapsed_ms: _Integer
    extra_time_ms: _Integer
    free_time_ms: _Integer
    impairment: str | None
    held_ms: _Integer = 0
    stopped_ms: _Integer = 0


_NO_FACTS = Facts(Presence.CONNECTED, 0, 0, None, False, 0, 0, 0, 0, None)  # noqa: FBT003


class ConnectedTimeout(Struct, frozen=True):
    """The timeout of a player who counted as connected."""

    at: Time
    sessions: tuple[Session, ...]


class PotLimit(Struct, frozen=True):
    """One end of the range of pot sizes to which a tier of grace periods applies."""

    big_blinds: _Number
    inclusive: bool


class GracePeriod(Struct, frozen=True):
    """How the policy set the length of the grace period."""

    tier_ms: _Integer
    turn_time_factor: _Number | None
    pot_basis: str | None
    lower_limit: PotLimit | None
    upper_limit: PotLimit | None
    from_disconnect: bool
    limited_by: str | None
    allowed_ms: _Integer
    moved_ms: _Integer


class Comparison(Struct, frozen=True):
    """How the engine's timeout in a shadow turn compares with the policy."""

    result: str
    deadline: Time | None
    disconnected_at: Time | None
    returned_at: Time | None


class Link(Struct, frozen=True):
    """Another turn of the same hand, seat and player, and how it ended."""

    turn_id: str
    started_at: Time
    by: str | None = None
    action: str | None = "fold"
    """If a link does not say how its turn ended, that turn ended in a fold."""
    ended_at: Time | None = None


class Timeline(Struct, frozen=True, dict=True):
    """A turn's record. The module `ending` defines the terms used here."""

    table_id: str
    seat: int
    hand_id: str
    turn_id: str
    player_id: str
    started_at: Time
    policy: Policy
    sessions: tuple[Session, ...]
    entries: tuple[Entry, ...]
    omitted_entries: _Integer
    recorded_facts: Facts | None = field(name="facts")
    connected_timeout: ConnectedTimeout | None = None
    grace_period: GracePeriod | None = None
    replaced_policy: Policy | None = None
    replay_of: Link | None = None
    follows: Link | None = None
    replay: Link | None = None
    same_ids: tuple[Time, ...] = ()
    comparison: Comparison | None = None

    def select[T](self, kind: type[T]) -> list[T]:
        """Return the entries of one kind."""
        return [entry for entry in self.entries if isinstance(entry, kind)]

    @property
    def facts(self) -> Facts:
        """The totals, which are zero for an uncovered turn that has only just started."""
        return self.recorded_facts or _NO_FACTS

    @cached_property
    def events(self) -> list[Event]:
        """The incoming events, including those that were ignored or refused."""
        return self.select(Event)

    @cached_property
    def transitions(self) -> list[Transition]:
        """The changes of state or deadline."""
        return self.select(Transition)

    @cached_property
    def decision(self) -> Decision | None:
        """The service's decision, whether or not it was applied."""
        return next((entry for entry in self.entries if isinstance(entry, Decision)), None)

    @property
    def until_decision(self) -> tuple[Entry, ...]:
        """The entries up to and including the decision, or all of them if there is none."""
        if self.decision is None:
            return self.entries
        return self.entries[: self.entries.index(self.decision) + 1]

    @property
    def after_decision(self) -> tuple[Entry, ...]:
        """The entries that follow the decision."""
        return self.entries[len(self.until_decision) :]

    @cached_property
    def opening(self) -> Event | None:
        """The event that started the turn. A timeline that could not be restored has none."""
        first = next(iter(self.entries), None)
        if not isinstance(first, Event) or first.type != Trigger.TURN_STARTED:
            return None
        # The start of a different turn is recorded with its ids only, and did not open this turn.
        return None if first.payload.turn_seconds is None else first

    @property
    def start(self) -> str:
        """When the turn started at the table.

        If the start was reported late, this is earlier than `started_at`, when the turn's clock
        started.
        """
        if self.opening:
            return min(self.started_at, self.opening.sent_at)
        return self.started_at

    @property
    def recorded_from(self) -> str:
        """When the service learned of the turn."""
        known = (entry.at for entry in self.entries if not isinstance(entry, Unknown))
        return next(known, self.started_at)

    @property
    def is_start_lost(self) -> bool:
        """Whether the service knows only the turn's end, which `started_at` then gives."""
        return bool(self.entries) and isinstance(self.entries[0], Uncovered)

    @property
    def deadlines(self) -> list[str | None]:
        """Each deadline that was set, with None where the timer stopped."""
        timed = (entry for entry in self.entries if isinstance(entry, Transition | Outage | Hold))
        return [entry.until for entry in timed]

    @property
    def extra_time(self) -> Transition | None:
        """The transition that first gave the player extra time, if any."""
        return next((entry for entry in self.transitions if entry.to in GRACE_STATES), None)

    @property
    def had_buffer(self) -> bool:
        """Whether the service waited for events in transit after the turn timer."""
        return any(entry.to == State.BUFFER for entry in self.transitions)

    @property
    def was_paused(self) -> bool:
        """Whether the record shows that a pause of the table stopped the turn's clock."""
        return any(entry.to in OPEN_STATES and entry.until is None for entry in self.transitions)

    def is_foreign(self, event: Event) -> bool:
        """Return whether an event is from another process than the engine that started the turn.

        The engine does not receive such an event. It sees only the event's effect on the service's
        deadlines and decision.
        """
        return self.opening is not None and event.source != self.opening.source


def read[T](value: object, kind: type[T]) -> T:
    """Convert JSON types to one of this module's types, or raise `ValueError`."""
    return msgspec.convert(value, kind, dec_hook=_read_time)  # type: ignore[arg-type]


def mark_unknown_entries(data: Json) -> Json:
    """Return a turn's data with each entry of an unknown kind in the form of `Unknown`."""
    entries = [
        entry if entry["kind"] in _KNOWN_KINDS else {"kind": "unknown", "name": entry["kind"]}
        for entry in data["entries"]
    ]
    return {**data, "entries": entries}


@lru_cache(maxsize=1024)
def _read_time(_: type, text: str) -> Time:
    parse_time(text)
    return Time(text)
