"""The effects that the table's rows name: what a step changes in the seat, and what it publishes.

One small function for each name; no clock, no I/O.  The machine has already set the new state when
an effect runs; the row tells the old one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from statecharts.effects.timeouts import (
    back_to_buffer,
    come_back,
    decide,
    enter_buffer,
    enter_grace,
    enter_grace_at_once,
    enter_returned,
    hold,
    hold_at_end,
    keep,
    leave_again,
    leave_for_good,
    start_bank,
)
from statecharts.effects.timers import (
    extend_turn,
    keep_extension,
    move_deadlines,
    move_turn_end,
    start_clock,
    stop_clock,
)
from statecharts.effects.turns import (
    act,
    act_elsewhere,
    answer_at_once,
    choose,
    close_turn,
    forget,
    forget_and_go_on,
    keep_choice,
    leave,
    note_status,
    open_turn,
    remember_turn,
    tell_uncovered,
)
from statecharts.model.step import Step
from statecharts.model.transitions import Row

EFFECTS: Mapping[str, Callable[[Step, Row], None]] = {
    effect.__name__: effect
    for effect in (
        open_turn, tell_uncovered, start_bank, enter_buffer, enter_grace, enter_grace_at_once,
        enter_returned, decide, move_turn_end, move_deadlines, keep, come_back, leave_again,
        leave_for_good, back_to_buffer, choose, keep_choice, close_turn, remember_turn, leave,
        forget, forget_and_go_on, extend_turn, keep_extension, stop_clock, start_clock,
        act, act_elsewhere, note_status, answer_at_once, hold, hold_at_end,
    )
}  # fmt: skip
