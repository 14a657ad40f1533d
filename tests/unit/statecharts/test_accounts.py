"""Storing players' accounts at a table.

An account tracks a player's use of grace time and other limits at a table.
"""

import pytest

from statecharts.base.time import SECOND
from statecharts.model import accounts
from statecharts.model.accounts import MAX_ACCOUNTS, Account
from statecharts.policies.fields import Budget

FIRST = Account(player=1, spent=5)
OTHER = Account(player=2, spent=7)
PER_HAND = Budget(seconds=40, per="hand")
REFILLED = Budget(seconds=40, per="sitting", refill_every_hands=3, refill_seconds=10)


def test_store_keeps_other_accounts() -> None:
    updated = Account(player=1, spent=9)
    assert accounts.store((FIRST, OTHER), updated) == (OTHER, updated)


def test_store_drops_an_empty_account() -> None:
    assert accounts.store((FIRST, OTHER), Account(player=1)) == (OTHER,)


def test_store_evicts_the_oldest_account() -> None:
    oldest, *others, newest = (Account(player, spent=1) for player in range(MAX_ACCOUNTS + 1))
    assert accounts.store((oldest, *others), newest) == (*others, newest)


def test_timeouts_in_one_hand_count_as_one_hand() -> None:
    account = Account(player=1).after_timeout(7).after_timeout(7).after_timeout(8)
    assert (account.timeouts, account.timeout_hands) == (3, 2)


def test_departure_resets_the_counts_and_a_budget_per_sitting() -> None:
    account = Account(player=1, spent=5, per_sitting=True, hands=2)
    account = account.after_absence(7).after_timeout(7).after_disconnected_turn(100)
    assert account.after_departure() == Account(player=1)


def test_departure_keeps_a_budget_per_table() -> None:
    account = Account(player=1, spent=5, hands=2)
    assert account.after_departure() == account


def test_charges_in_one_hand_add_up() -> None:
    account = Account(player=1, hand=7, hand_spent=10 * SECOND)
    account = account.charge(PER_HAND, hand=7, turn_start=0, cost=5 * SECOND)
    assert account.remaining(PER_HAND, hand=7) == 25 * SECOND


def test_charge_cannot_exceed_what_is_left() -> None:
    account = Account(player=1).charge(PER_HAND, hand=7, turn_start=0, cost=50 * SECOND)
    assert account.hand_spent == 40 * SECOND


def test_budget_that_a_new_policy_has_lowered_is_not_negative() -> None:
    account = Account(player=1, hand=7, hand_spent=50 * SECOND)
    assert account.remaining(PER_HAND, hand=7) == 0


@pytest.mark.parametrize(("ended_at", "hands"), [(99, 0), (100, 0), (101, 1)])
def test_refill_counts_the_hands_since_the_first_charge(ended_at: int, hands: int) -> None:
    account = Account(player=1).charge(REFILLED, hand=7, turn_start=100, cost=SECOND)
    account = account.charge(REFILLED, hand=7, turn_start=200, cost=SECOND)
    [counted] = accounts.count_hand((account,), None, ended_at)
    assert counted.hands == hands


def test_charge_does_not_repeat_a_refill() -> None:
    account = Account(player=1, spent=30 * SECOND, hands=4)
    account = account.charge(REFILLED, hand=7, turn_start=0, cost=5 * SECOND)
    assert account.remaining(REFILLED, hand=7) == 15 * SECOND
    assert account.hands == 1


def test_protection_reset_clears_only_earlier_uses() -> None:
    account = Account(player=1, protection_uses=(99, 100, 101))
    [reset] = accounts.reset_protection((account,), None, 100)
    assert reset.protection_uses == (100, 101)
