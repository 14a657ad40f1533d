"""The working state of one statechart step. Times are microseconds since the Unix epoch."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from functools import cache
from operator import itemgetter
from typing import ClassVar
from zlib import crc32

from msgspec import Struct, field, json

from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.base.time import from_seconds
from statecharts.messages.events import Event
from statecharts.messages.outputs import Output
from statecharts.messages.payloads import (
    CardChosen,
    DiscardTurn,
    Payload,
    PayloadT,
    SeatVacated,
    TurnExtended,
)
from statecharts.messages.traces import TraceContext
from statecharts.model import accounts
from statecharts.model.accounts import Account
from statecharts.model.context import ANY_GATEWAY, Outage, ShardContext, storm_hold_end
from statecharts.model.presence import (
    Sessions,
    SessionStatus,
    is_connected,
    last_disconnected_session,
)
from statecharts.model.seat import (
    FINGERPRINT_MASK,
    AwayStatus,
    Choice,
    Extension,
    PresenceSnapshot,
    Seat,
    Turn,
)
from statecharts.model.table import Table
from statecharts.policies.policy import Policy


@dataclass(frozen=True, slots=True)
class TimerFired:
    """The input for an expired deadline."""

    due: int
    """The deadline, from `Seat.deadline`."""
    fired_at: int
    """When the timer actually fired. It is used only to report lateness."""
    name: Trigger = Trigger.DEADLINE
    """The trigger, from `Seat.timer_trigger`."""
    trace: ClassVar[TraceContext | None] = None
    data: ClassVar[None] = None


@dataclass(frozen=True, slots=True)
class OutageDetected:
    """The input for a seat whose deadline falls within an outage."""

    outage: Outage
    name: Trigger = Trigger.OUTAGE
    trace: ClassVar[TraceContext | None] = None
    data: ClassVar[None] = None


class Step(Struct):
    """An input and a working copy of the seat. Guards read it and effects modify it."""

    seat: Seat
    event: Event | TimerFired | OutageDetected
    at: int
    """The event's arrival time, or the deadline that expired."""
    effective_time: int
    """The event's timestamp, capped at its arrival time."""
    policy: Policy
    """The policy for a turn that this step opens. An open turn keeps its own."""
    context: ShardContext
    table: Table
    """The table state, including changes made by this step."""
    opened_session: bool = False
    """Whether the event gave the acting player a live session that they did not have."""
    presence_changed: bool = False
    """Whether the event changed a session or a presence snapshot."""
    condition_results: dict[type[Enum], Enum] = field(default_factory=dict)
    """A cache of the guard conditions evaluated so far."""
    rescheduled_by: Trigger | None = None
    """Set by an effect that moves a deadline, so that the machine publishes `seat.changed`."""
    outputs: list[Output] = field(default_factory=list)
    """The messages to publish, in order."""

    @property
    def turn(self) -> Turn:
        """The current turn. It exists in every state except `idle`."""
        assert self.seat.turn is not None  # noqa: S101 - guaranteed by the state
        return self.seat.turn

    @property
    def account(self) -> Account:
        """The acting player's account."""
        return accounts.find(self.table.accounts, digest64(self.turn.player_id))

    @account.setter
    def account(self, account: Account) -> None:
        self.table = self.table._replace(accounts=accounts.store(self.table.accounts, account))

    @property
    def timer(self) -> TimerFired:
        """The timer that triggered this step."""
        assert isinstance(self.event, TimerFired)  # noqa: S101 - guaranteed by the trigger
        return self.event

    @property
    def outage(self) -> Outage:
        """The outage that triggered this step."""
        assert isinstance(self.event, OutageDetected)  # noqa: S101 - guaranteed by the trigger
        return self.event.outage

    @property
    def message(self) -> Event:
        """The incoming event that triggered this step."""
        assert isinstance(self.event, Event)  # noqa: S101 - guaranteed by the trigger
        return self.event

    @property
    def timestamp(self) -> int:
        """The event's timestamp by its source's clock, corrected if it was in the future."""
        return self.message.timestamp

    @property
    def source(self) -> int:
        """The digest of the event's source."""
        return digest64(self.message.source)

    @property
    def departing_player_id(self) -> str | None:
        """The player who vacated the seat, or None if the whole table closed."""
        payload = self.message.data
        return payload.player_id if isinstance(payload, SeatVacated) else None

    def payload(self, model: type[PayloadT]) -> PayloadT:
        """Return the event's payload, typed as `model`."""
        data = self.event.data
        assert isinstance(data, model)  # noqa: S101 - guaranteed by the trigger
        return data

    def start_hashes(self) -> tuple[int, int]:
        """Return the checksum and the fingerprint of a `turn.started` event, as in `Turn`.

        The event id is left out: a retry may have a new one, and an engine whose counters were
        reset repeats old ones. So is `connected`, which may change before a retry.
        """
        event = self.message
        fields = vars(event.data)
        bank = fields.get("time_bank_seconds") or 0  # an explicit 0 is decoded as 0.0
        checksum = crc32(json.encode((_hashed_fields(type(event.data))(fields), bank)))
        with_time = crc32(b"%d" % event.reported_time, checksum)
        return checksum, with_time % FINGERPRINT_MASK + 1  # 0 is `NEVER_STARTED`

    def as_choice(self, payload: CardChosen | DiscardTurn) -> Choice:
        """Convert the event to a card choice."""
        return Choice(
            hand=digest64(payload.hand_id),
            turn=None if payload.turn_id is None else digest64(payload.turn_id),
            card=payload.card if isinstance(payload, CardChosen) else payload.chosen,
            source=self.source,
            timestamp=self.timestamp,
            effective_time=self.effective_time,
        )

    def as_extension(self) -> Extension:
        """Convert the event to a turn extension."""
        payload = self.payload(TurnExtended)
        duration = from_seconds(payload.seconds)
        return Extension(
            digest64(payload.turn_id), self.source, self.message.reported_time, duration
        )

    def as_away_status(self, player: int) -> AwayStatus:
        """Convert the event to an away status. Any event but `player.away` clears the status."""
        away = self.event.name is Trigger.PLAYER_AWAY
        return AwayStatus(player, self.source, self.timestamp, self.effective_time, away)

    def storm_hold_end(self) -> int | None:
        """Return the end of the storm hold that applies if the acting player is disconnected."""
        if not self.turn.policy.storm.hold_seconds:
            return None
        session = last_disconnected_session(self.sessions(), digest64(self.turn.player_id))
        gateways = [live.source for live in self.live_sessions()] or [
            ANY_GATEWAY if session is None else session.source
        ]
        storms, policy = self.context.storms, self.turn.policy
        ends = (storm_hold_end(storms, policy, gateway, self.at) for gateway in gateways)
        return max(filter(None, ends), default=None)

    def live_sessions(self) -> Sessions:
        """Return the acting player's live sessions."""
        player = digest64(self.turn.player_id)
        return tuple(
            session
            for session in self.sessions()
            if session.player == player and session.status is SessionStatus.LIVE
        )

    def was_connected(self, snapshot: PresenceSnapshot) -> bool:
        """Return whether a snapshot shows a live session for the acting player."""
        turn = self.turn
        return is_connected(snapshot.sessions, digest64(turn.player_id), turn.engine_connected)

    def missed_turn_end(self) -> bool:
        """Return whether the player was disconnected at the turn end, or has reconnected since."""
        return any(
            snapshot.reconnected or not self.was_connected(snapshot)
            for snapshot in self.turn.end_snapshots
        )

    def is_connected(self) -> bool:
        """Return whether the acting player is connected."""
        turn = self.turn
        return is_connected(self.sessions(), digest64(turn.player_id), turn.engine_connected)

    def sessions(self) -> Sessions:
        """Return the seat's sessions, excluding any that changed after the expired deadline.

        Such sessions can exist when a `turn.started` event arrives after the turn's deadline.
        """
        if type(self.event) is TimerFired:
            return tuple(session for session in self.seat.sessions if session.since <= self.at)
        return self.seat.sessions


@cache
def _hashed_fields(model: type[Payload]) -> Callable[[dict[str, object]], object]:
    """Return a getter for a start's hashed values. Changing them needs a new journal version."""
    return itemgetter(*sorted(model.model_fields.keys() - {"connected", "time_bank_seconds"}))
