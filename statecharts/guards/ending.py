"""What the policy has for one whose turn time is over."""

from __future__ import annotations

from statecharts.base.digests import short
from statecharts.guards.presence import was_there
from statecharts.model.grace import grace_follows, is_used_up, protection_left
from statecharts.model.presence import Status, latest_loss
from statecharts.model.step import Step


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
