"""Admission: is an input new, valid and about the open turn, and which signal is it, if any?

Events can be repeated, delayed and reordered. Admission deals with that, so the statechart only
receives signals that concern its current turn. A *signal* is one of the few inputs that the chart
responds to, such as `START` or `TIMEOUT` (`base.states.Signal`). An input has one of four results:

- It is *refused* with `EventRefusedError`, and its publisher is notified.
- It is *ignored*, as a duplicate is.
- It is *recorded*, because it matters later: a session, a card choice or a pause.
- It becomes a *signal* for the chart, and may be recorded too.

Admission never changes the chart's state or produces a message. It works on the step's copy of the
seat, which `machine.step` discards if the input is refused or ignored.

`results` lists every result, and `_HANDLERS` below leads to the module for each event type. In
those modules, a `_classify` function judges the input and changes nothing. Its caller, an `admit`
function, records the input in the seat and returns the final result.

An event's *source* is the engine or gateway that published it. The clocks of different sources may
disagree, so dates are compared within one source unless a function says otherwise. The terms for
time are defined in actors/README.md, under "Time".
"""

from collections.abc import Callable, Mapping

from statecharts.admission import departures, discards, sessions, timing, turns
from statecharts.admission.results import Admission
from statecharts.base.states import PRESENCE_TRIGGERS, Trigger
from statecharts.messages.events import Event
from statecharts.model.step import Held, Step, TimerFired

__all__ = ["Admission", "admit"]

_HANDLERS: Mapping[Trigger, Callable[[Step], Admission]] = {
    Trigger.TURN_STARTED: turns.admit_start,
    Trigger.TURN_ACTED: turns.admit_action,
    Trigger.TURN_CANCELLED: turns.admit_cancellation,
    Trigger.HAND_ENDED: turns.admit_hand_end,
    Trigger.TURN_EXTENDED: timing.admit_extension,
    Trigger.TABLE_PAUSED: timing.admit_pause,
    Trigger.TABLE_RESUMED: timing.admit_pause,
    Trigger.CARD_CHOSEN: discards.admit_choice,
    Trigger.SEAT_VACATED: departures.admit_departure,
    Trigger.TABLE_CLOSED: departures.admit_departure,
    **dict.fromkeys(PRESENCE_TRIGGERS, sessions.admit_presence),
}
"""How each event type is admitted. The others, such as `protection.reset`, affect no seat."""


def admit(step: Step) -> Admission:
    """Classify a step's input and record its data.

    Args:
        step: The input, and the copy of the seat in which to record it.

    Returns:
        What the input means to the seat.

    Raises:
        EventRefusedError: If the event cannot be applied.
    """
    cause = step.cause
    if isinstance(cause, Event):
        if handler := _HANDLERS.get(cause.name):
            return handler(step)
        return Admission.NOT_AFFECTED
    if isinstance(cause, TimerFired):
        return timing.admit_timer(step)
    if isinstance(cause, Held):
        return timing.admit_holds(step, cause)
    return timing.admit_outage(step, cause)
