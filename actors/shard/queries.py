"""The state of a seat, as reported in the reply to `table.query`."""

from statecharts.base.time import to_rfc3339
from statecharts.machine import forecast_deadline
from statecharts.messages.outputs import SeatState
from statecharts.model.context import ShardContext
from statecharts.model.presence import Presence
from statecharts.model.seat import Seat


def describe_seat(seat: Seat, context: ShardContext, *, with_decision: bool) -> SeatState:
    """Return a seat's state, deadlines and, if requested, its unapplied decision."""
    turn = seat.turn
    if turn is None:
        return SeatState(seat=seat.number, state=seat.state, seq=seat.seq)
    act_by = forecast_deadline(seat, context)
    decision = turn.decision if with_decision else None
    return SeatState(
        seat=seat.number,
        state=seat.state,
        seq=seat.seq,
        hand_id=turn.hand_id,
        turn_id=turn.turn_id,
        player_id=turn.player_id,
        engine=turn.engine,
        connected=seat.presence() is Presence.CONNECTED,
        until=None if seat.deadline is None else to_rfc3339(seat.deadline),
        act_by=None if act_by is None else to_rfc3339(act_by),
        decision=decision.with_trace(turn.trace).cloudevent() if decision else None,
    )
