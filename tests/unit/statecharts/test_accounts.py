"""Storing players' accounts at a table.

An account tracks a player's use of grace time and other limits at a table.
"""

from statecharts.model import accounts
from statecharts.model.accounts import MAX_ACCOUNTS, Account

FIRST, SECOND = Account(player=1, spent=5), Account(player=2, spent=7)


def test_store_keeps_other_accounts() -> None:
    updated = Account(player=1, spent=9)
    assert accounts.store((FIRST, SECOND), updated) == (SECOND, updated)


def test_store_drops_an_empty_account() -> None:
    assert accounts.store((FIRST, SECOND), Account(player=1)) == (SECOND,)


def test_store_evicts_the_oldest_account() -> None:
    oldest, *others, newest = (Account(player, spent=1) for player in range(MAX_ACCOUNTS + 1))
    assert accounts.store((oldest, *others), newest) == (*others, newest)
