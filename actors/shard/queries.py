"""The parts of the reply to `table.query`."""

from functools import lru_cache

from statecharts.base.time import SECOND, to_rfc3339
from statecharts.machine import forecast_deadline
from statecharts.messages.outputs import Allowance, SeatState
from statecharts.messages.payloads import MAX_TURN_SECONDS
from statecharts.model.context import ShardContext
from statecharts.model.presence import Presence
from statecharts.model.seat import Seat
from statecharts.policies.policy import Policies


@lru_cache(maxsize=1)
def describe_allowances(policies: Policies) -> tuple[Allowance, ...]:
    """Return a linear upper bound of each policy's allowance.

    The allowance is a convex function of the turn time, so it stays below the line between its
    values for the shortest and the longest turn.
    """
    longest = MAX_TURN_SECONDS * SECOND
    return tuple(
        Allowance(
            policy=name,
            seconds=policy.allowance(0) / SECOND,
            turn_time_factor=(policy.allowance(longest) - policy.allowance(0)) / longest,
        )
        for name, policy in policies.by_name.items()
    )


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
