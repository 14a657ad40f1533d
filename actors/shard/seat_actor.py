"""The actor that owns one seat. Times are microseconds since the Unix epoch.

An actor receives one input at a time: an event, the expiry of its timer, or an outage. It takes the
seat through one step of the statechart (`statecharts.chart`) and returns what happened. Its mailbox
is the queue of its `Shard`, which also schedules its timer.
"""

from typing import Literal, NamedTuple

from msgspec import Struct

from actors.shard.result import Abandonment
from actors.shard.snapshots import SeatKey
from statecharts import machine
from statecharts.base.states import OPEN_STATES
from statecharts.base.time import to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.outputs import Output, SeatState
from statecharts.model.context import ShardContext
from statecharts.model.presence import Presence, SessionStatus
from statecharts.model.seat import Seat
from statecharts.model.step import Cause
from statecharts.policies.policy import Policy


class Response(NamedTuple):
    """The record of an actor's step, and the messages that it produced."""

    outcome: Outcome
    outputs: list[Output]


class SeatActor(Struct, gc=False):
    """Runs the statechart of one seat. Only the actor changes the seat."""

    seat: Seat
    last_arrival: int
    """When the last event for this seat arrived, from which its idle time counts. An event with a
    future timestamp sets it to a later value (`SeatStore.register_arrival`)."""

    @property
    def key(self) -> SeatKey:
        """The actor's address: its table id and seat number."""
        return self.seat.table_id, self.seat.number

    @property
    def is_vacant(self) -> bool:
        """Whether the seat has no turn or session that could affect a decision."""
        sessions = self.seat.sessions
        return not self.seat.turn and all(item.status is SessionStatus.GONE for item in sessions)

    def is_finished(self, closed_at: int) -> bool:
        """Return whether the seat has no turn or session that outlasts its table's closing.

        A gateway may report that a player has left just after the table closes. So a session that
        began before the closing, and has ended, is treated as over, whenever it ended.

        A session that began after the closing keeps the seat unfinished even if it has ended,
        because it may be for the table's next hand. A finished seat is soon evicted, with its
        sessions. The engine's `connected` in `turn.started` would then decide, so a disconnected
        player could count as connected in that hand, and get no grace period.
        """
        sessions = (item for item in self.seat.sessions if item.status is not SessionStatus.GONE)
        has_session = any(item.is_open or item.began > closed_at for item in sessions)
        return not self.seat.turn and not has_session

    def receive(
        self, cause: Cause, at: int, policy: Policy, context: ShardContext, *, with_routine: bool
    ) -> Response:
        """Take one step. If it raises an exception, the seat is unchanged.

        Args:
            cause: The input.
            at: An event's arrival time, the deadline that expired, or when an outage was detected.
            policy: The policy for a turn that this input starts.
            context: The state of the table and the shard.
            with_routine: Whether to also return messages for the changes of state that the engine
                can work out by itself (`Outcome.is_routine`).

        Raises:
            EventRefusedError: If the event cannot be applied.
        """
        outcome = machine.step(self.seat, cause, at, policy, context)
        # Build the messages before storing the seat. If building them fails, the seat must not be
        # left with a decision that is never published.
        outputs = outcome.messages(with_routine=with_routine)
        self.seat = outcome.seat
        return Response(outcome, outputs)

    def is_changed_by(self, event: Event, at: int, policy: Policy, context: ShardContext) -> bool:
        """Return whether `receive` would apply an event, instead of ignoring or refusing it."""
        try:
            return not machine.step(self.seat, event, at, policy, context).admission.is_ignored
        except Exception:  # noqa: BLE001 - `receive` raises it again, and its caller reports it
            return False

    def abandon(self, at: int, reason: Literal["failed", "expired"]) -> Abandonment | None:
        """Give up an undecided turn, which its engine must end. Return None if there is none."""
        before = self.seat
        if before.state not in OPEN_STATES:
            return None
        self.seat, notice = machine.abandon(before, at, reason)
        return Abandonment(before, notice)

    def describe(self, context: ShardContext, *, with_decision: bool) -> SeatState:
        """Return the seat's state, its deadlines and, if requested, its unapplied decision."""
        seat = self.seat
        turn = self.seat.turn
        if turn is None:
            return SeatState(seat=seat.number, state=seat.state, seq=seat.seq)

        act_by = machine.forecast_deadline(seat, context)
        decision = None
        if with_decision and turn.decision:
            decision = turn.decision.with_trace(turn.trace).cloudevent()
        return SeatState(
            seat=seat.number,
            state=seat.state,
            seq=seat.seq,
            hand_id=turn.hand_id,
            turn_id=turn.turn_id,
            player_id=turn.player_id,
            engine=turn.engine,
            connected=seat.presence() is Presence.CONNECTED,
            until=_format_deadline(seat.deadline),
            act_by=_format_deadline(act_by),
            decision=decision,
        )


def _format_deadline(deadline: int | None) -> str | None:
    if deadline is None:
        return None
    return to_rfc3339(deadline)
