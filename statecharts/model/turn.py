"""The state of one turn. `model.clock` explains instants and readings.

A step works on its own copy of the turn, which is why actions can assign to the fields.
"""

from __future__ import annotations

from msgspec import Struct

from statecharts.base.states import Impairment
from statecharts.base.time import Instant, Reading
from statecharts.messages.outputs import DecisionMade
from statecharts.messages.traces import TraceContext
from statecharts.model.accounts import Account
from statecharts.model.clock import START, TurnClock
from statecharts.model.presence import Presence
from statecharts.model.stored import Stored
from statecharts.policies.policy import Policy


class Stakes(Stored, frozen=True):
    """The amounts of a betting turn. The integers share one unit."""

    to_call: int | str | None = None
    """The amount to call as the engine sent it, or None if this is not a betting turn."""
    bet: int = 0
    """The amount to call."""
    contributed: int = 0
    """The player's contribution to the pot, as the policy counts it."""
    pot: int = 0
    """The main or total pot, whichever the policy uses to select the grace period."""
    big_blind: int = 0
    protection_left: int | None = None
    """Remaining uses of all-in protection, if the engine reports them."""


class CardChoice(Stored, frozen=True):
    """A card chosen for a discard. A `card` of None withdraws the previous choice."""

    hand: int
    turn: int | None
    card: str | None
    source: str
    date: int
    is_initial: bool = False
    """Whether it came with `turn.started`."""


class Grace(Stored, frozen=True):
    """The extra time after the buffer. All times are readings."""

    start: Reading
    """When the state `grace` was entered. An action dated earlier has used none of it."""
    end: Reading
    charged: tuple[Reading, Reading] | None = None
    """The part that counts against the player's limits, or None if all of it is free."""
    return_end: Reading | None = None
    """The deadline after a reconnect, if the policy has set one."""
    is_settled: bool = False
    """Whether a reconnect has fixed `end`. Later ones do not move it."""
    extension: int = 0
    """The time that the engine has added since the extra time started."""
    extended_until: Reading = START
    """When that time runs out. It is used first, and meanwhile the grace period stands still."""


class Turn(Struct, array_like=True, gc=False):
    """An open turn, or a decided one that the engine has not yet closed. See also `Stored`."""

    # What the engine reported
    turn_id: str
    hand_id: str
    player_id: str
    kind: str
    policy: Policy
    engine: str
    """The source of `turn.started`, which receives the messages about this turn."""
    date: Instant
    """The timestamp of `turn.started`, capped at its arrival time."""
    skew: int
    """How far the engine's clock is known to be ahead of the shard's."""
    checksum: int
    """A hash of the payload of `turn.started`."""
    fingerprint: int
    """A hash of its payload and timestamp."""
    engine_connected: bool | None
    """The engine's view of the connection, used while the player has no known session."""
    stakes: Stakes
    turn_time: int
    """The initial length of the turn timer."""

    # Timers, as readings of `clock` or durations on it
    clock: TurnClock
    deadline: Reading | None = None
    """When the current state times out, or None once the turn is decided."""
    extension: int = 0
    """The time that the engine has added. It is used first, and meanwhile the bank stands still."""
    bank: int = 0
    """The length of the time bank."""
    in_bank: bool = False
    """Whether the time bank has started."""
    buffer: int = 0
    """The length of this turn's buffer, once it has started."""
    minimum_end: Reading = START
    """The end of the minimum time to act after a reconnect within the turn time."""
    grace: Grace | None = None

    # Presence
    presence_at_end: Presence = Presence.CONNECTED
    """What has been reported about the end of the turn. It changes only in the player's favour."""
    disconnects: int = 0
    """How often the player ceased to be connected, including at the start of the turn."""
    reconnects: int = 0
    """The number of sessions that the player opened."""

    # The operator's failures, which `model.impairment` records
    clock_fault: Impairment | None = None
    """Why the service first stopped or moved the turn's clock, if it has."""
    impairment: Impairment | None = None
    """The failure that impaired the turn, if any. It is set once and never cleared."""

    cards: tuple[str, ...] = ()
    choice: CardChoice | None = None
    trace: TraceContext | None = None
    """The trace context of `turn.started`, which the turn's outputs carry."""

    # Results
    bank_used: int = 0
    decision: DecisionMade | None = None
    """The decision, kept for queries until the engine closes the turn."""
    refund: Account | None = None
    """The player's account before this turn was charged to it."""
    is_shadow: bool = False
    """Whether the engine has announced that it will not apply the decision."""
    batch_decision: bool = False
    """Whether the engine has asked for the decision in a batch."""
    cut_off_at: Instant | None = None
    """When the clock stopped because the operator had cut the player off. It does so once."""
    bank_before_extension: int = 0
    """How much of the time bank had run when the engine last extended the turn."""
    is_outdated: bool = False
    """Whether the decision has missed a pause or an extension that was still on its way."""
    early_choice: CardChoice | None = None
    """What `choice` would be without the choices made since the discard timer started."""

    @property
    def is_cut_off(self) -> bool:
        """Whether the operator has cut the player off (see `model.impairment`)."""
        return self.cut_off_at is not None

    @property
    def timer_end(self) -> Reading:
        """The reading at which the turn timer and its extensions expire."""
        return START + self.turn_time + self.extension

    @property
    def end(self) -> Reading:
        """The reading at the *end of the turn*: of the turn timer, or the time bank if it runs."""
        if self.in_bank:
            return self.timer_end + self.bank
        return self.timer_end

    @property
    def buffer_end(self) -> Reading:
        """The reading at which the buffer ends, once it has started."""
        return self.end + self.buffer
