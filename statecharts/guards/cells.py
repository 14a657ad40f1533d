"""The cells of the table, by state and trigger, in which an answer can come."""

from __future__ import annotations

from statecharts.chart import ACTING, DISCARDING, GRACE, OPEN, RETURNED, TIME_BANK, WITH_TURN
from statecharts.model.transitions import State, Trigger


def with_turn(state: State, _: Trigger) -> bool:
    """A turn is open, or decided and not yet closed."""
    return state in WITH_TURN


def undecided(state: State, _: Trigger) -> bool:
    """Nothing is decided yet."""
    return state in OPEN


def may_bet(state: State, _: Trigger) -> bool:
    """The turn may be one to bet."""
    return state is not DISCARDING


def in_turn_time(state: State, _: Trigger) -> bool:
    """The turn time or the time bank runs."""
    return state in (ACTING, TIME_BANK)


def in_discard(state: State, _: Trigger) -> bool:
    """The discard timer runs."""
    return state is DISCARDING


def by_a_return(state: State, trigger: Trigger) -> bool:
    """He who was away can turn out to be connected by the word of a return alone."""
    return state not in (GRACE, RETURNED) or trigger is Trigger.PLAYER_CONNECTED


def somebody_else(state: State, trigger: Trigger) -> bool:
    """A table's closing concerns every open turn."""
    return state not in WITH_TURN or trigger is not Trigger.TABLE_CLOSED


def told_by_seat(_: State, trigger: Trigger) -> bool:
    """The closings of a table are remembered with the table, not in its seats."""
    return trigger is not Trigger.TABLE_CLOSED
