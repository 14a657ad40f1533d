"""Whether the turn's clock runs, and whether its deadline is touched."""

from __future__ import annotations

from collections.abc import Iterable

from statecharts.base.digests import short
from statecharts.chart import BUFFER
from statecharts.model.grace import grace_follows, is_used_up, protection_left
from statecharts.model.presence import Attendance, Status, is_connected, latest_loss
from statecharts.model.seat import Turn
from statecharts.model.step import Interrupted, Step, WakeUp


def deadline(step: Step) -> str:
    """Whether the deadline that a wake-up names is the one that runs."""
    assert isinstance(step.event, WakeUp)  # noqa: S101 - asked in cells of that trigger alone
    return "due" if step.turn.runs_until == step.event.due else "moved"


def clock(step: Step) -> str:
    """Whether the turn's clock runs, or stands still since the table is paused."""
    return "runs" if step.turn.paused_at is None else "stands"


def interrupted(step: Step) -> str:
    """Whether the running deadline lies within the interruption."""
    assert isinstance(step.event, Interrupted)  # noqa: S101 - asked in cells of that trigger alone
    start, end = step.event.interruption
    running = step.turn.runs_until
    return "deadline" if running is not None and start <= running < end else "none"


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


def kind(step: Step) -> str:
    """What the turn is for."""
    return step.turn.kind


def price(step: Step) -> str:
    """Whether a check is available: `to_call` is 0."""
    return "bet" if step.turn.bet else "free"


def check(step: Step) -> str:
    """Whether a check is available, and taken for one who is away."""
    here = step.turn
    if here.bet:
        return "bet"
    return "refused" if here.policy.free_check == "never" else "taken"


def bank(step: Step) -> str:
    """Whether a time bank begins now (reading 3), or would have begun but for an interruption."""
    here = step.turn
    if not here.bank:
        return "none"
    while_away = here.policy.time_bank_while_away
    if step.connected() or while_away == "always":
        return "runs"
    began = [there for there in here.at_end if there.at == here.at_end[0].at]
    if any(was_there(here, began)):
        return "runs"
    has_money = while_away == "with_money_in_pot" and bool(here.contributed)
    follows = while_away == "in_grace_branch" and grace_follows(here)
    return "runs" if has_money or follows else "none"


def buffer(step: Step) -> str:
    """Whether he passes a buffer (T7): also one whom we take for connected (reading 1)."""
    here = step.turn
    if not here.policy.buffer or not grace_follows(here):
        return "skips"
    everyone = here.policy.buffer_for == "everyone" or here.at_end
    return "passes" if everyone or not step.connected() else "skips"


def grace(step: Step) -> str:
    """What the policy has for one who is away at the turn end: the grace, or why there is none."""
    here = step.turn
    if grace_follows(here) and not _was_away_before(step):
        used_up = is_used_up(here, step.account, step.at, step.sessions())
        return "used_up" if used_up else "his"
    if not here.bet:
        return "no_check" if here.policy.free_check == "never" else "check"
    if not here.policy.grace:
        return "none"
    return "away_before" if grace_follows(here) else "nothing"


def uses(step: Step) -> str:
    """Whether he may be away in the grace once more."""
    most = step.turn.policy.grace_uses_per_turn
    return "left" if most is None or step.turn.grace_uses < most else "none"


def protection(step: Step) -> str:
    """Whether all-in protection is left to one who is away: facing a bet, with money in the pot."""
    here = step.turn
    rule = here.policy.all_in_protection
    if rule is None or not here.bet or not here.contributed:
        return "none"
    loss = latest_loss(step.sessions(), short(here.player_id))
    if loss is not None and loss.reason in rule.not_for_reasons:
        return "none"
    return "left" if protection_left(step.account, here) else "none"


def storm(step: Step) -> str:
    """Whether a storm holds what would be decided for one who is away; once in a turn."""
    return "none" if step.turn.is_held or step.held_until() is None else "holds"


def _was_away_before(step: Step) -> bool:
    """Whether the policy gives him no grace because he left before his turn began (reading 8)."""
    here = step.turn
    if here.policy.away_before_turn == "same":
        return False
    his, sessions = short(here.player_id), step.seat.sessions
    loss = latest_loss(sessions, his)
    if loss is not None and loss.since > here.started:
        return False
    return not any(
        one.player == his and one.status is Status.LIVE and one.since > here.started
        for one in sessions
    )
