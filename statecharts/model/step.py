"""One step under way: what guards read and effects change.

The machine takes it for its model: its `state` is the seat's.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, ClassVar

from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.base.time import from_seconds
from statecharts.messages.events import Event
from statecharts.messages.outputs import Output
from statecharts.messages.traces import TraceContext
from statecharts.model import accounts
from statecharts.model.accounts import Account
from statecharts.model.context import ANY_GATEWAY, Outage, ShardContext, storm_hold_end
from statecharts.model.presence import Sessions, is_connected, last_disconnected_session
from statecharts.model.seat import AwayStatus, Choice, Extension, Seat, Turn
from statecharts.model.table import Table
from statecharts.model.transitions import TableEntry
from statecharts.policies.policy import Policy


@dataclass(frozen=True, slots=True)
class TimerFired:
    """The deadline `due` has come; `made` is the instant at which that was noticed."""

    due: int
    fired_at: int
    name: Trigger = Trigger.DEADLINE
    trace: ClassVar[TraceContext | None] = None


@dataclass(frozen=True, slots=True)
class OutageDetected:
    """An interruption, told to every seat with a deadline in it."""

    outage: Outage
    name: Trigger = Trigger.OUTAGE
    trace: ClassVar[TraceContext | None] = None


@dataclass(slots=True)
class Step:
    """A draft of the seat, what happens to it and when; `outputs` in the order of their `seq`."""

    seat: Seat
    event: Event | TimerFired | OutageDetected
    at: int
    """When it takes effect: the arrival of an event, the instant of a deadline."""
    effective_time: int
    """What its time counts from: its `time`, but never later than its arrival."""
    policy: Policy
    """For a turn that this step may open; an open turn has its own."""
    context: ShardContext
    table: Table
    """The table's facts as this step leaves them."""
    presence_changed: bool = False
    """Of a presence word: it has been written down."""
    answers: dict[str, str] = field(default_factory=dict)
    """The questions answered so far; what they read does not change before a line applies."""
    rescheduled_by: Trigger | None = None
    """What has moved a deadline that this step sets, apart from the row's change of state."""
    entry: TableEntry | None = None
    outputs: list[Output] = field(default_factory=list)

    @property
    def state(self) -> State:
        """The machine's state, which is the seat's."""
        return self.seat.state

    @state.setter
    def state(self, value: State) -> None:
        self.seat.state = value

    @property
    def turn(self) -> Turn:
        """The seat's turn, where the table has made sure that there is one."""
        assert self.seat.turn is not None  # noqa: S101 - the chart's states guarantee it
        return self.seat.turn

    @property
    def data(self) -> Any:  # noqa: ANN401 - the payload that the trigger names
        """The event's payload."""
        assert isinstance(self.event, Event)  # noqa: S101 - the table's cell guarantees it
        return self.event.data

    @property
    def timestamp(self) -> int:
        """The event's `time` by its source's clock."""
        assert isinstance(self.event, Event)  # noqa: S101 - as above
        return self.event.timestamp

    @property
    def source(self) -> int:
        """Digest of the event's source."""
        assert isinstance(self.event, Event)  # noqa: S101 - as above
        return digest64(self.event.source)

    @property
    def account(self) -> Account:
        """The account of the player on turn."""
        return accounts.find(self.table.accounts, digest64(self.turn.player_id))

    @account.setter
    def account(self, account: Account) -> None:
        self.table = self.table._replace(accounts=accounts.store(self.table.accounts, account))

    def choice(self, card: str | None) -> Choice:
        """The choice of a card that the event makes; None withdraws."""
        turn_id = getattr(self.data, "turn_id", None)
        return Choice(
            hand=digest64(self.data.hand_id),
            turn=None if turn_id is None else digest64(turn_id),
            card=card,
            source=self.source,
            timestamp=self.timestamp,
            effective_time=self.effective_time,
        )

    def extension(self) -> Extension:
        """The extension that the event makes."""
        return Extension(
            digest64(self.data.turn_id),
            self.source,
            self.timestamp,
            from_seconds(self.data.seconds),
        )

    def status(self, player: int, *, away: bool) -> AwayStatus:
        """What the event says of whether a player is away."""
        return AwayStatus(player, self.source, self.timestamp, away)

    def storm_hold_end(self) -> int | None:
        """Until when a storm holds what would be decided for the player now; None if none does."""
        turn = self.turn
        loss = last_disconnected_session(self.sessions(), digest64(turn.player_id))
        gateway = ANY_GATEWAY if loss is None else loss.source
        return storm_hold_end(self.context.storms, turn.policy, gateway, self.at)

    def is_connected(self) -> bool:
        """Whether the player on turn is connected, by all that is known now."""
        turn = self.turn
        return is_connected(self.sessions(), digest64(turn.player_id), turn.engine_connected)

    def sessions(self) -> Sessions:
        """The seat's sessions; at a deadline only those last heard of until then.

        Later words are known when a turn is heard of after its own end.
        """
        if isinstance(self.event, TimerFired):
            return tuple(one for one in self.seat.sessions if one.since <= self.at)
        return self.seat.sessions
