"""What would be decided for a seat if nobody said a word more.

The seat is stepped through its own deadlines by the kernel itself, so this cannot differ from what
is decided then.  Nothing is changed: a step works on a copy.
"""

from __future__ import annotations

from statecharts.machine import step
from statecharts.messages.outputs import DecisionMade
from statecharts.model.context import Surroundings
from statecharts.model.seat import Seat
from statecharts.model.step import WakeUp

MAX_STEPS = 32
"""The longest way has turn time, bank, buffer, a storm's hold and the grace, some of them moved."""


def outlook(seat: Seat, around: Surroundings) -> DecisionMade | None:
    """Return the decision that the seat's deadlines lead to; its `at` is when it would be due.

    None where none of ours would be: no turn is open, it is decided already, its clock stands still
    while the table is paused, or the policy leaves it to the engine.  `around` is what is known now
    of table and shard.  Other seats are left aside: no step of theirs changes what is decided here,
    unless the same player sits in two seats of a table and both have a claim on one account.
    """
    for _ in range(MAX_STEPS):
        turn, due = seat.turn, seat.deadline
        if turn is None or due is None:
            return None
        outcome = step(seat, WakeUp(due, due, seat.wakes_for), due, due, turn.policy, around)
        for output in outcome.outputs:
            if isinstance(output, DecisionMade):
                return output
        if outcome.table is not None:
            around = around._replace(table=outcome.table)
        if outcome.seat.deadline == due and outcome.seat.wakes_for is seat.wakes_for:
            return None  # it stands still
        seat = outcome.seat
    return None
