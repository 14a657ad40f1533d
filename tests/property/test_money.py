"""Amount validation and arithmetic, checked against exact fractions."""

import decimal
import re
from fractions import Fraction
from typing import Any

from hypothesis import given
from hypothesis import strategies as st
from pydantic import ValidationError

from statecharts.base.money import is_zero, to_integers, validate_amount
from statecharts.messages.payloads import BettingTurn
from tests.property.harness import POLICIES
from tests.property.model import SECOND

DIGITS = st.text("0123456789", min_size=1, max_size=20)
DECIMALS = st.builds(
    lambda whole, fraction, tail: (f"{whole}.{fraction}" if fraction else whole) + tail,
    DIGITS,
    DIGITS | st.just(""),
    st.sampled_from(["", "", "0" * 40, "E+2", "e-08", "e20", "E-250"]),
)
EDGE_CASES = st.sampled_from(
    ["", ".", "1.", ".5", "+1", "-1", "-0", "1e3", "1,5", " 1", "1 ", "1\n", "٣", "５", "²", "0x1",
     "1_000", "NaN", "Infinity", "1.2.3", "0" * 250 + "1", "0." + "0" * 250 + "1", "9" * 38,
     "9" * 39, "1" + "0" * 37, "1" + "0" * 38, "0." + "9" * 39]
)  # fmt: skip
AMOUNTS = st.integers(-2, 10**39) | DECIMALS | EDGE_CASES | st.floats() | st.booleans() | st.none()


def is_amount(value: object) -> bool:
    """Apply the contract independently: not negative, no floats, at most 38 digits."""
    if type(value) not in (int, str) or not re.fullmatch(r"[-+0-9.eE]+", str(value)):
        return False
    try:
        exact = Fraction(str(value))
    except ValueError:
        return False
    scaled = exact * 10**256
    return 0 <= exact < 10**38 and scaled.denominator == 1 and len(str(scaled).strip("0")) <= 38


@given(AMOUNTS | st.text(st.characters(exclude_characters="-eE")))
def test_amount_validation(value: object) -> None:
    try:
        amount = validate_amount(value)
    except ValueError:
        assert not is_amount(value)
    else:
        assert is_amount(value)
        assert amount == value
        assert is_zero(amount) == (Fraction(amount) == 0)


@given(DECIMALS.filter(is_amount))
def test_amounts_are_exact_under_any_decimal_context(amount: str) -> None:
    every_signal = list(decimal.getcontext().traps)
    with decimal.localcontext(decimal.Context(prec=1, Emin=-1, Emax=1, traps=every_signal)):
        value, one = to_integers([amount, "1"])
    assert Fraction(value, one) == Fraction(amount)


MONEY = st.one_of(
    st.tuples(*[st.integers(0, 600)] * 4, st.lists(st.integers(0, 600), max_size=3)),
    st.tuples(*[DECIMALS] * 4, st.lists(DECIMALS, max_size=3)),
    st.tuples(*[st.sampled_from([0, "0.5", "0.50", "2.5", "1"])] * 4, st.just([])),
    st.tuples(*[AMOUNTS] * 4, st.lists(AMOUNTS, max_size=2)),
)


@given(MONEY)
def test_betting_turn_amounts_are_validated_and_exact(money: Any) -> None:
    to_call, contributed, pot, big_blind, side_pots = money
    values = [to_call, contributed, pot, big_blind, *side_pots]
    is_valid = (
        all(map(is_amount, values))
        and len({type(amount) for amount in values if amount != 0}) <= 1
        and Fraction(contributed) <= sum(map(Fraction, [pot, *side_pots]))
    )
    data = {"hand_id": "h", "turn_id": "t", "player_id": "p", "turn_seconds": 1, "format": "cash",
            "to_call": to_call, "contributed": contributed, "pots": [pot, *side_pots],
            "big_blind": big_blind}  # fmt: skip
    try:
        turn = BettingTurn.model_validate(data)
    except ValidationError:
        assert not is_valid
        return
    assert is_valid
    bet, own_chips, blind, *pots = to_integers(
        (turn.to_call, turn.contributed, turn.big_blind, *turn.pots)
    )
    total = sum(pots)
    exact = sum(map(Fraction, [pot, *side_pots]))
    assert (bet == 0, own_chips == 0) == (Fraction(to_call) == 0, Fraction(contributed) == 0)
    assert (blind == 0) == (Fraction(big_blind) == 0)
    assert total * Fraction(big_blind) == exact * blind
    grace = POLICIES.default.grace_period(total, blind, 0)
    assert grace == (15 if exact < 5 * Fraction(big_blind) else 25) * SECOND


@given(st.integers(1, 10**37), st.integers(-1, 1))
def test_grace_threshold_is_exact_for_large_blinds(blind: int, offset: int) -> None:
    pot = 5 * blind + offset
    grace = POLICIES.default.grace_period(pot, blind, 0)
    assert grace == (15 if offset < 0 else 25) * SECOND
