"""Grace period eligibility and duration. Times and durations are in microseconds."""

from statecharts.base.digests import digest64
from statecharts.base.time import from_seconds
from statecharts.model import accounts
from statecharts.model.accounts import Account, Accounts
from statecharts.model.presence import Sessions, is_connected, last_disconnected_session
from statecharts.model.seat import Turn


def qualifies_for_grace(turn: Turn) -> bool:
    """Return whether the bet and pot entitle a disconnected player to grace (clause I.ii.B)."""
    policy = turn.policy
    return (
        turn.kind == "betting"
        and bool(policy.grace)
        and (policy.grace_eligibility == "nothing" or turn.contributed > 0)
        and (turn.bet > 0 or policy.free_check != "at_turn_end")
    )


def duration(turn: Turn, account: Account) -> int:
    """Return the length of the grace period, after applying the budget and other limits."""
    policy = turn.policy
    period = policy.grace_period(turn.pot, turn.big_blind, turn.turn_time)
    if _hand_limit_reached(turn, account):
        return 0
    if (limit := _consecutive_limit(turn, account)) is not None:
        period = min(period, limit)
    if policy.budget is None:
        return period
    return min(period, account.remaining(policy.budget, digest64(turn.hand_id)))


def is_available(turn: Turn, account: Account) -> bool:
    """Return whether a player who disconnects at the end of the turn gets any grace time."""
    return qualifies_for_grace(turn) and duration(turn, account) > 0


def budget_left(table_accounts: Accounts, turn: Turn) -> int | None:
    """Return the acting player's remaining grace budget, or None if the policy has no budget."""
    budget = turn.policy.budget
    if budget is None:
        return None
    return accounts.find(table_accounts, digest64(turn.player_id)).remaining(
        budget, digest64(turn.hand_id)
    )


def protection_left(account: Account, turn: Turn) -> int | None:
    """Return the remaining uses of all-in protection, or None if the policy does not offer it.

    A count that the engine sent in `turn.started` takes precedence over the player's account.
    """
    protection = turn.policy.all_in_protection
    if protection is None:
        return None
    if turn.protection_left is not None:
        return turn.protection_left
    return max(0, protection.uses - len(account.protection_uses))


def disconnected_at(turn: Turn, sessions: Sessions) -> int:
    """Return when the player disconnected, or the start of the turn if that is unknown."""
    session = last_disconnected_session(sessions, digest64(turn.player_id))
    return turn.started if session is None else session.since


def end_after_disconnect(disconnect_time: int, turn: Turn, account: Account) -> int:
    """Return the end of a grace period that starts at the disconnect.

    Time already charged to the budget in an earlier turn is not charged again.
    """
    policy = turn.policy
    if _hand_limit_reached(turn, account):
        return disconnect_time
    period = policy.grace_period(turn.pot, turn.big_blind, turn.turn_time)
    end = shift_by_pauses(turn, disconnect_time) + period
    if policy.budget is None:
        return end
    remaining = account.remaining(policy.budget, digest64(turn.hand_id))
    return min(end, shift_by_pauses(turn, max(disconnect_time, account.charged_until)) + remaining)


def shift_by_pauses(turn: Turn, since: int) -> int:
    """Return `since` plus the time that the table has spent paused after it."""
    if turn.paused_at is not None:
        since = min(since, turn.paused_at)
    return since + sum(max(0, end - max(start, since)) for start, end in turn.pauses)


def is_used_up(turn: Turn, account: Account, turn_end: int, sessions: Sessions) -> bool:
    """Return whether the player has no grace time left at the end of the turn."""
    policy = turn.policy
    if _hand_limit_reached(turn, account) or _consecutive_limit(turn, account) == 0:
        return True
    if policy.grace_starts_at == "disconnect":
        return end_after_disconnect(disconnected_at(turn, sessions), turn, account) <= turn_end
    return policy.budget is not None and not account.remaining(
        policy.budget, digest64(turn.hand_id)
    )


def has_reconnected(account: Account, sessions: Sessions) -> bool:
    """Return whether a player is connected, or has been since their last disconnected turn."""
    return is_connected(sessions, account.player, engine_connected=False) or any(
        (session.connected_at or 0) > account.disconnected_turn_at
        for session in sessions
        if session.player == account.player
    )


def _consecutive_limit(turn: Turn, account: Account) -> int | None:
    """Return the longest grace period after the player's consecutive disconnected turns."""
    limits = turn.policy.consecutive_grace_seconds
    if not limits:
        return None
    return from_seconds(limits[min(account.disconnected_turns, len(limits) - 1)])


def _hand_limit_reached(turn: Turn, account: Account) -> bool:
    """Return whether the player has had all the grace periods allowed in this hand."""
    limit = turn.policy.grace_uses_per_hand
    return limit is not None and account.for_hand(digest64(turn.hand_id)).hand_uses >= limit
