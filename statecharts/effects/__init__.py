"""The effects that table rows name. Each updates the step and may append outputs.

An effect runs after the machine has set the new state; `row.source` is the previous one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from statecharts.effects import timeouts, timers, turns
from statecharts.model.step import Step
from statecharts.model.transitions import Transition

EFFECTS: Mapping[str, Callable[[Step, Transition], None]] = {
    effect.__name__: effect
    for effect in (
        timeouts.back_to_buffer,
        timeouts.come_back,
        timeouts.decide,
        timeouts.enter_buffer,
        timeouts.enter_grace,
        timeouts.enter_grace_at_once,
        timeouts.enter_returned,
        timeouts.hold,
        timeouts.hold_at_end,
        timeouts.keep,
        timeouts.leave_again,
        timeouts.leave_for_good,
        timeouts.start_bank,
        timers.extend_turn,
        timers.keep_extension,
        timers.move_deadlines,
        timers.move_turn_end,
        timers.start_clock,
        timers.stop_clock,
        turns.act,
        turns.act_elsewhere,
        turns.answer_at_once,
        turns.choose,
        turns.close_turn,
        turns.forget,
        turns.forget_and_go_on,
        turns.keep_choice,
        turns.leave,
        turns.note_status,
        turns.open_turn,
        turns.remember_turn,
        turns.tell_uncovered,
    )
}
