"""The actor that owns one seat. The shard's queue is its mailbox."""

from dataclasses import dataclass

from actors.shard.history import TurnHistory
from actors.shard.late_reports import Timeout
from actors.shard.storms import Player
from statecharts import machine
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.model.context import ShardContext
from statecharts.model.seat import Seat
from statecharts.model.step import OutageDetected, TimerFired
from statecharts.policies.policy import Policy


@dataclass(slots=True)
class SeatActor:
    """Holds a seat and processes one input at a time. A failed step leaves the seat unchanged."""

    seat: Seat
    last_arrival: int
    """Arrival time of the last event, in microseconds since the Unix epoch."""
    history: TurnHistory | None = None
    """History of the current turn, if the shard records histories."""
    timeouts: tuple[Timeout, ...] = ()
    """Recent timeouts for which a disconnect may still be reported."""
    player: Player | None = None
    """The player as last counted by the storm detector."""

    def has_turn(self, turn_id: str) -> bool:
        """Return whether this is the seat's current turn."""
        return self.seat.turn is not None and self.seat.turn.turn_id == turn_id

    def handle(
        self,
        event: Event | TimerFired | OutageDetected,
        at: int,
        effective_time: int,
        policy: Policy,
        context: ShardContext,
    ) -> Outcome:
        """Run `machine.step` and keep the resulting seat.

        Raises:
            EventRejectedError: If the transition table rejects the event.
        """
        if isinstance(event, Event):
            self.last_arrival = at
        outcome = machine.step(self.seat, event, at, effective_time, policy, context)
        self.seat = outcome.seat
        return outcome

    def abandon(self, at: int) -> Outcome | None:
        """Close any undecided turn after an internal error and leave it to the engine."""
        outcome = machine.abandon(self.seat, at)
        if outcome is not None:
            self.seat = outcome.seat
        return outcome
