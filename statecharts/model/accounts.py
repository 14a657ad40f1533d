"""What is counted of a player over his turns at a table: budgets, uses, protection, decisions."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import NamedTuple

from statecharts.policies.fields import Budget

MAX_ACCOUNTS = 64
MAX_PROTECTION_USES = 64
"""Later uses than are allowed need not be kept; of fewer allowed, the latest are."""


class Account(NamedTuple):
    """One player's account at a table.  `player` and hands are digests, times microseconds."""

    player: int
    spent: int = 0
    """Of the budget that is not for one hand alone."""
    per_session: bool = False
    """It is for as long as he keeps his seat."""
    hands: int = 0
    """Hands that have ended since it was spent from, or last refilled."""
    charged_until: int = 0
    """Until when the time away has been charged."""
    hand: int = 0
    """Whose `hand_spent` and `hand_uses` are counted."""
    hand_spent: int = 0
    hand_uses: int = 0
    protection_uses: tuple[int, ...] = ()
    """When all-in protection was used."""
    decisions: int = 0
    """Made while he was away, since he last acted himself."""
    decided_hands: int = 0
    last_decided_hand: int = 0
    advised: tuple[int, ...] = ()
    """Which of the policy's advices have been given since then."""
    hands_from: int = 0
    """Hands count if they have ended after this: the start of the turn in which it was spent from
    when it was full."""

    def for_hand(self, hand: int) -> Account:
        """Return the account with what is counted for a hand: nothing yet, if it is a new one."""
        return self if self.hand == hand else self._replace(hand=hand, hand_spent=0, hand_uses=0)

    def remaining(self, budget: Budget, hand: int) -> int:
        """Return what is left of the budget in a hand, in microseconds."""
        if budget.per == "hand":
            return max(0, budget.capacity - self.for_hand(hand).hand_spent)
        return budget.remaining(self.spent, self.hands)

    def charge(self, budget: Budget, hand: int, turn_start: int, start: int, end: int) -> Account:
        """Return the account with the time from `start` to `end` taken from the budget.

        `turn` is when the turn began that takes it.
        """
        cost = min(max(0, end - start), self.remaining(budget, hand))
        charged = self.for_hand(hand)._replace(charged_until=max(self.charged_until, end))
        if budget.per == "hand":
            return charged._replace(hand_spent=charged.hand_spent + cost)
        was_full = budget.remaining(self.spent, self.hands) == budget.capacity
        return charged._replace(
            hands_from=turn_start if was_full else self.hands_from,
            spent=budget.capacity - budget.remaining(self.spent, self.hands) + cost,
            per_session=budget.per == "session",
            hands=budget.hands_since_refill(self.spent, self.hands),
        )


Accounts = tuple[Account, ...]


def find(accounts: Accounts, player: int) -> Account:
    """Return a player's account; a new one if he has none."""
    return next((one for one in accounts if one.player == player), Account(player))


def store(accounts: Accounts, account: Account) -> Accounts:
    """Return the accounts with one changed; the longest unchanged goes if there are too many."""
    others = tuple(one for one in accounts if one.player != account.player)
    if account == Account(account.player):
        return others
    return (*others, account)[-MAX_ACCOUNTS:]


def count_hand(accounts: Accounts, players: Collection[int] | None, ended: int) -> Accounts:
    """Return the accounts after a hand of these players; None: whose it was is not known.

    `ended` is its reference: what was spent after it does not come back by it.
    """
    return tuple(
        one._replace(hands=one.hands + 1)
        if ended > one.hands_from and (players is None or one.player in players)
        else one
        for one in accounts
    )


def reset_protection(accounts: Accounts, player: int | None, at: int) -> Accounts:
    """Return the accounts without the uses of all-in protection until `at`; None: of everybody."""
    return _each(
        accounts,
        player,
        lambda one: one._replace(
            protection_uses=tuple(use for use in one.protection_uses if use >= at)
        ),
    )


def end_session(accounts: Accounts, player: int) -> Accounts:
    """Return the accounts after a player has left his seat."""
    return _each(accounts, player, _after_session)


def _after_session(one: Account) -> Account:
    left = one._replace(decisions=0, decided_hands=0, last_decided_hand=0, advised=())
    return left._replace(spent=0, hands=0, per_session=False) if one.per_session else left


def _each(accounts: Accounts, player: int | None, change: Callable[[Account], Account]) -> Accounts:
    changed = accounts
    for one in accounts:
        if player in (None, one.player):
            changed = store(changed, change(one))
    return changed
