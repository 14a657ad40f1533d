"""The one value that a shard returns for each input. Times are Unix microseconds.

The result determines what the worker does next. The worker publishes the result's outputs, journals
the seats and tables that the result names, and derives timelines and metrics from the result's
steps.
"""

from enum import StrEnum

from msgspec import Struct, field

from actors.shard.holds import HoldChange
from actors.shard.snapshots import Key, SeatKey
from statecharts.machine import Outcome
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import Event
from statecharts.messages.outputs import Output, TurnUncovered
from statecharts.model.seat import Seat
from statecharts.model.table import Table
from statecharts.policies.policy import Policy


class Disposition(StrEnum):
    """How an event was handled."""

    APPLIED = "applied"
    IGNORED = "ignored"
    REFUSED = "refused"


class TableEvent(Struct, frozen=True):
    """An event about a whole table, such as `hand.ended`, was applied."""

    event: Event
    at: int
    date: int


class Refusal(Struct, frozen=True):
    """A message was refused."""

    error: EventRefusedError
    at: int
    user: str | None
    """The broker user that published it, if known."""
    event: Event | None = None
    """None if the message never reached the shard."""
    failed_seat: SeatKey | None = None
    """The seat whose step failed with an internal error, if that was the cause."""
    table: Table = Table()
    """The state of the event's table, if the shard refused it."""

    @property
    def key(self) -> SeatKey | None:
        """The seat that the refusal concerns, if any."""
        table_id = self.error.identity.table_id
        number = self.error.identity.seat
        if table_id is None or number is None:
            return self.failed_seat
        return (table_id, number)


class Abandonment(Struct, frozen=True):
    """The shard gave up an undecided turn, and notified the engine that it must end the turn.

    That happens after an internal error at the seat, or if the table stays paused and idle for so
    long that the seat is evicted.
    """

    before: Seat
    notice: TurnUncovered

    @property
    def key(self) -> SeatKey:
        """The turn's seat."""
        return self.before.table_id, self.before.number


class PolicyReplacement(Struct, frozen=True):
    """The turn that the previous step opened runs under its `if_uncovered` policy."""

    key: SeatKey
    replaced: Policy
    """The turn's own policy."""
    reason: str
    """Why that policy does not cover the turn."""


class GatewayExpiry(Struct, frozen=True):
    """A gateway has become silent. The steps of the seats that have its sessions come next."""

    source: str


class Eviction(Struct, frozen=True):
    """Idle seats and tables were removed from memory."""

    keys: list[Key]


ShardStep = (
    Outcome
    | TableEvent
    | Refusal
    | Abandonment
    | PolicyReplacement
    | GatewayExpiry
    | HoldChange
    | Eviction
    | Exception
)
"""A step of a seat's statechart, something else that the shard did, or an internal error."""


class Result(Struct):
    """What a shard did with an event, a tick or an outage."""

    steps: list[ShardStep] = field(default_factory=list)
    """In the order in which they were taken."""
    outputs: list[Output] = field(default_factory=list)
    """The messages to publish, in order."""
    changed: list[Key] = field(default_factory=list)
    """The seats and tables that must be saved before the outputs are published. Keys may repeat."""
    disposition: Disposition = Disposition.APPLIED
    reason: str | None = None
    """Why the event was ignored or refused."""
    refusal: EventRefusedError | None = None
    """The error, if the event was refused. The last output is then its `event.refused`."""
