"""Whether the player on turn is connected, now and at the turn end."""

from __future__ import annotations

from collections.abc import Iterable

from statecharts.base.digests import short
from statecharts.chart import BUFFER
from statecharts.model.grace import grace_follows
from statecharts.model.presence import Attendance, is_connected
from statecharts.model.seat import Turn
from statecharts.model.step import Step


def word(step: Step) -> str:
    """Whether a word of presence told something new."""
    return "new" if step.word_is_new else "old"


def player(step: Step) -> str:
    """Whether the player on turn is connected now."""
    return "connected" if step.connected() else "away"


def turn_end(step: Step) -> str:
    """Whether he was connected at the turn end, by the stamps; settled when the buffer is over.

    Where an interruption has moved it: at its own instant and at the moved one.
    """
    there = was_there(step.turn, step.turn.at_end)
    return "connected" if there and all(there) else "away"


def own_end(step: Step) -> str:
    """Whether he was away at the turn end itself, before an interruption moved it.

    Where no grace could follow that is no matter.
    """
    here = step.turn
    if grace_follows(here) and not all(was_there(here, here.at_end)):
        return "away"
    return "there"


def silence(step: Step) -> str:
    """Whether who was connected at the turn end is decided for, or left to the engine."""
    if step.turn.policy.connected_but_silent != "engine":
        return "decided"
    there = turn_end(step) == "connected" if step.state is BUFFER else step.connected()
    return "left" if there else "decided"


def was_there(here: Turn, at_end: Iterable[Attendance]) -> list[bool]:
    """Whether he was connected, by each of these."""
    his = short(here.player_id)
    return [is_connected(there.sessions, his, here.told_connected) for there in at_end]
