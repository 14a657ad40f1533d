"""How long a grace lasts: the policy's ladder, what is left of the budget, and when it counts from.

Instants and times in microseconds.
"""

from __future__ import annotations

from statecharts.base.digests import digest64
from statecharts.model import accounts
from statecharts.model.accounts import Account, Accounts
from statecharts.model.presence import Sessions, last_disconnected_session
from statecharts.model.seat import Turn


def qualifies_for_grace(turn: Turn) -> bool:
    """Say whether there is a grace if he is away at the turn end (I.ii.B)."""
    policy = turn.policy
    return (
        turn.kind == "betting"
        and bool(policy.grace)
        and (policy.grace_eligibility == "nothing" or turn.contributed > 0)
        and (turn.bet > 0 or policy.free_check != "at_turn_end")
    )


def duration(turn: Turn, account: Account) -> int:
    """Return the grace of a turn, counted from where the policy says."""
    policy = turn.policy
    ladder = policy.grace_period(turn.pot, turn.big_blind, turn.turn_time)
    if _hand_limit_reached(turn, account):
        return 0
    if policy.budget is None:
        return ladder
    return min(ladder, account.remaining(policy.budget, digest64(turn.hand_id)))


def budget_left(known: Accounts, turn: Turn) -> int | None:
    """Return what is left of the budget of the player on turn; None where there is none."""
    budget = turn.policy.budget
    if budget is None:
        return None
    return accounts.find(known, digest64(turn.player_id)).remaining(budget, digest64(turn.hand_id))


def protection_left(account: Account, turn: Turn) -> int | None:
    """Return how often all-in protection is left; None where there is none.

    Where the engine has told it with the turn, that counts, less the use that this turn made.
    """
    protection = turn.policy.all_in_protection
    if protection is None:
        return None
    if turn.protection_left is not None:
        return turn.protection_left
    return max(0, protection.uses - len(account.protection_uses))


def disconnected_at(turn: Turn, sessions: Sessions) -> int:
    """Return when one who is away, with these sessions, has lost his connection."""
    loss = last_disconnected_session(sessions, digest64(turn.player_id))
    return turn.started if loss is None else loss.since


def end_after_disconnect(disconnect_time: int, turn: Turn, account: Account) -> int:
    """Return when a grace ends that counts from a loss; what was charged before is not, again."""
    policy = turn.policy
    if _hand_limit_reached(turn, account):
        return disconnect_time
    length = policy.grace_period(turn.pot, turn.big_blind, turn.turn_time)
    end = shift_by_pauses(turn, disconnect_time) + length
    if policy.budget is None:
        return end
    left = account.remaining(policy.budget, digest64(turn.hand_id))
    return min(end, shift_by_pauses(turn, max(disconnect_time, account.charged_until)) + left)


def shift_by_pauses(turn: Turn, since: int) -> int:
    """Return an instant, later by what the turn's clock has stood still since then."""
    if turn.paused_at is not None:
        since = min(since, turn.paused_at)
    return since + sum(max(0, end - max(start, since)) for start, end in turn.pauses)


def is_used_up(turn: Turn, account: Account, turn_end: int, sessions: Sessions) -> bool:
    """Say whether nothing of the grace is left at the turn end."""
    policy = turn.policy
    if _hand_limit_reached(turn, account):
        return True
    if policy.grace_starts_at == "disconnect":
        return end_after_disconnect(disconnected_at(turn, sessions), turn, account) <= turn_end
    return policy.budget is not None and not account.remaining(
        policy.budget, digest64(turn.hand_id)
    )


def _hand_limit_reached(turn: Turn, account: Account) -> bool:
    """Say whether as many turns of the hand as may have a grace have had one."""
    most = turn.policy.grace_uses_per_hand
    return most is not None and account.for_hand(digest64(turn.hand_id)).hand_uses >= most
