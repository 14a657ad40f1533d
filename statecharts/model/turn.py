"""The state of one turn. `model.clock` explains instants and readings.

A step works on its own copy of the turn, which is why actions can assign to the fields.
"""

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


class Discard(Stored, frozen=True):
    """A card that a player has discarded. The engine may have stopped before it saved that."""

    question: int
    """A digest of the hand, the player and their cards."""
    card: str


class Grace(Stored, frozen=True):
    """The *extra time* after the buffer: a grace period, or the minimum time after a reconnect.

    The extra time runs until `end`. The policy may give a player who reconnects more or less time
    than that (`actions.grant_time_to_act`). Normally the first reconnect moves `end` for good, and
    sets `is_settled`. But a reconnect that is dated before the end of the turn, and reported late,
    may belong to a session that is already dead. If that reconnect shortened `end`, the player's
    real return could come too late. So where it would shorten `end`, and always in an impaired
    turn, it sets the provisional `return_end` and settles nothing.

    All times are readings.
    """

    start: Reading
    """When the seat entered `grace`, the parent state of `disconnection_grace`.

    An action that is dated earlier uses no grace time.
    """
    end: Reading
    charged: tuple[Reading, Reading] | None = None
    """The start and end of the period that can be charged, or None if none of the time is
    charged."""
    return_end: Reading | None = None
    """A provisional deadline after a reconnect. The next disconnect withdraws it."""
    is_settled: bool = False
    """Whether a reconnect has fixed `end`, so that later reconnects do not move it."""
    extension: int = 0
    """The time that the engine has added since the extra time started."""
    extended_until: Reading = START
    """When the added time runs out. The player uses the added time before any more grace time."""


class Hold(Stored, frozen=True):
    """A period in which no player got through (`model.impairment`). Its times are instants."""

    start: int
    end: int
    """When a gateway was back or, if the hold still lasts, the latest time that it has reached."""
    cause: Impairment
    """How the last gateway was lost."""

    def shift(self, offset: int) -> Hold:
        """Return the same hold for a shard whose time has been moved by `offset`."""
        return Hold(self.start + offset, self.end + offset, self.cause)


class Turn(Struct, array_like=True, gc=False):
    """An open turn, or a decided turn that the engine has not yet closed.

    To add a field, follow the rules in `Stored`.
    """

    # What the engine reported
    turn_id: str
    hand_id: str
    player_id: str
    kind: str
    policy: Policy
    engine: str
    """The `source` of `turn.started`, which names the engine that gets this turn's messages."""
    date: Instant
    """The timestamp of `turn.started`, capped at its arrival time."""
    skew: int
    """How far the engine's clock is known to be ahead of the shard's. It is 0 unless the timestamp
    of `turn.started` was later than its arrival, or the shard's time has since been set back."""
    checksum: int
    """A hash of the payload of `turn.started`."""
    fingerprint: int
    """A short hash of the payload and timestamp of `turn.started`. The seat keeps it after the
    turn, to distinguish a duplicate start from a new turn that reuses the id."""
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
    """The time that the engine has added. The player uses it before any remaining time bank."""
    bank: int = 0
    """The length of the time bank."""
    in_bank: bool = False
    """Whether the time bank has started."""
    buffer: int = 0
    """The length of this turn's buffer, once it has started."""
    minimum_end: Reading = START
    """When the policy's `min_seconds_after_return` runs out, if the player reconnected while the
    turn timer or the time bank was running."""
    grace: Grace | None = None

    # Presence
    presence_at_end: Presence = Presence.CONNECTED
    """The player's presence at the end of the turn. Read it through `entitlements.presence_at_end`.

    `CONNECTED` means only that no absence has been recorded yet. A report can record an absence,
    which may earn a grace period, but cannot clear it. It is cleared only when an extension or the
    time bank moves the end of the turn.
    """
    disconnects: int = 0
    """How often the player ceased to be connected. Starting the turn unconnected counts as once."""
    reconnects: int = 0
    """The number of sessions that the player opened during the turn."""

    # The operator's failures, which `model.impairment` records
    clock_fault: Impairment | None = None
    """The first failure that has disturbed the timing of this turn, if any.

    Such a *clock fault* is an outage, a handover, a jump of the worker's clock, or a start, pause,
    resume or extension that arrived late. It also becomes the turn's `impairment`, unless the
    player is connected throughout the turn, or another failure has impaired the turn first.
    """
    impairment: Impairment | None = None
    """The failure that impaired the turn, if any. It is set once and never cleared."""

    cards: tuple[str, ...] = ()
    choice: CardChoice | None = None
    """In a discard turn, the player's latest choice of a card."""
    trace: TraceContext | None = None
    """The trace context of `turn.started`, which the turn's outputs carry."""

    # Results
    bank_used: int = 0
    decision: DecisionMade | None = None
    """The decision, kept for replies to `table.query` until the engine closes the turn."""
    refund: Account | None = None
    """The player's account before this turn's first charge, which `actions._refund` restores."""
    is_shadow: bool = False
    """Whether the engine has announced that it will not apply the decision."""
    batch_decision: bool = False
    """Whether the engine has asked for the decision in a batch."""
    cut_off_at: Instant | None = None
    """When the turn's cut-off stop began, or None. A turn gets at most one such stop."""
    bank_before_extension: int = 0
    """How much of the time bank had run when the engine last extended the turn."""
    is_outdated: bool = False
    """Whether a pause or an extension happened before the decision, but arrived too late to
    postpone it. If so, the turn is free."""
    early_choice: CardChoice | None = None
    """In a discard turn, the player's latest choice from before the turn timer started.

    A policy can make this choice count instead of `choice` for a disconnected player
    (`entitlements.needs_early_choice`).
    """
    holds: tuple[Hold, ...] = ()
    """The holds for which the turn has waited, in order."""

    @property
    def is_cut_off(self) -> bool:
        """Whether a gateway's failure or restart has cut the player off (`model.impairment`)."""
        return self.cut_off_at is not None

    @property
    def was_unreachable(self) -> bool:
        """Whether the clock was stopped because the player could not reach the room."""
        return self.is_cut_off or bool(self.holds)

    @property
    def timer_end(self) -> Reading:
        """The reading at which the turn timer and its extensions expire."""
        return START + self.turn_time + self.extension

    @property
    def end(self) -> Reading:
        """The reading at the *end of the turn*.

        This is the end of the time bank if that has started, and otherwise of the turn timer.
        """
        if self.in_bank:
            return self.timer_end + self.bank
        return self.timer_end

    @property
    def buffer_end(self) -> Reading:
        """The reading at which the buffer ends, once it has started."""
        return self.end + self.buffer
