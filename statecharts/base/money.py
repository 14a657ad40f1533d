"""Amounts of money: integers in the currency's minor unit, or decimal strings, but never floats.

The amounts in a message are converted to integers at a common scale, so sums and comparisons are
exact for any number of decimal places.
"""

import re
from collections.abc import Mapping, Sequence
from decimal import MAX_EMAX, MIN_EMIN, Context, Decimal
from fractions import Fraction
from functools import lru_cache
from typing import Any, cast

MAX_DIGITS = 38
MAX_LENGTH = 256

_LIMIT = 10**MAX_DIGITS
_DECIMAL_PATTERN = r"(\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)|-0(\.0*)?)([eE][+-]?[0-9]{1,4})?"
_DECIMAL = re.compile(_DECIMAL_PATTERN, re.ASCII)
_EXACT = Context(prec=MAX_LENGTH, Emin=MIN_EMIN, Emax=MAX_EMAX, clamp=0, traps=[])
"""A decimal context that holds any amount without rounding. The default one has only 28 digits."""
_NEGATIVE = "must not be negative"
_OUT_OF_RANGE = (
    f"must be below 1E+{MAX_DIGITS}, with at most {MAX_DIGITS} significant digits"
    f" and {MAX_LENGTH} decimal places"
)

SCHEMA: Mapping[str, Any] = {
    "type": ["integer", "string"],
    "minimum": 0,
    "maximum": _LIMIT - 1,
    "maxLength": MAX_LENGTH,
    "pattern": f"^{_DECIMAL_PATTERN}$",
}
"""The JSON Schema of an amount. It cannot limit the numeric value of a decimal string."""


def validate_amount(amount: object) -> int | str:
    """Return a valid amount unchanged.

    Raises:
        ValueError: If it has the wrong type or format, is negative, or has too many digits.
    """
    if type(amount) is int:  # `isinstance` would accept a boolean.
        if amount < 0:
            raise ValueError(_NEGATIVE)
        if amount >= _LIMIT:
            raise ValueError(_OUT_OF_RANGE)
        return amount
    if isinstance(amount, str):
        _parse(amount)
        return amount

    msg = 'must be an integer in minor units or a decimal string such as "0.50"'
    if isinstance(amount, float):
        msg += ", not a JSON float"
    raise ValueError(msg)


@lru_cache(maxsize=1024)  # Each amount is read several times, and blinds recur.
def _parse(amount: str) -> tuple[int, int]:
    """Return a decimal string as an integer and its decimal places, or raise ValueError."""
    _check_syntax(amount)
    value = Decimal(amount)

    # A plain decimal of at most `MAX_DIGITS` digits is always within the limits, and keeps its
    # decimal places: "0.50" is 50 hundredths. Any other string, such as one with an exponent, is
    # stripped of its trailing zeros, so that they do not count towards the limits.
    without_point = amount.replace(".", "")
    if not without_point.isdigit() or len(without_point) > MAX_DIGITS:
        value = value.normalize(_EXACT)

    places = max(0, -int(value.as_tuple().exponent))
    scaled = value.scaleb(places, _EXACT)
    if scaled >= _LIMIT or places > MAX_LENGTH:
        raise ValueError(_OUT_OF_RANGE)
    return int(scaled), places


def _check_syntax(amount: str) -> None:
    """Enforce `SCHEMA`. `Decimal` alone would accept "NaN", "1_000" and non-ASCII digits."""
    if len(amount) > MAX_LENGTH:
        raise ValueError(_OUT_OF_RANGE)
    if _DECIMAL.fullmatch(amount):
        return
    if amount.startswith("-"):
        raise ValueError(_NEGATIVE)
    msg = 'must be a decimal such as "0.50" or "1E+2", with an exponent of at most 4 digits'
    raise ValueError(msg)


def is_zero(amount: int | str) -> bool:
    """Return whether an amount is zero."""
    if isinstance(amount, int):
        return amount == 0
    value, _ = _parse(amount)
    return value == 0


def add_same_unit_constraint(schema: dict[str, Any]) -> None:
    """Add to an object's JSON Schema, in place, that integers and strings must not be mixed.

    `to_integers` enforces the same rule for the amounts of a message.

    >>> schema = {"properties": {"pot": dict(SCHEMA), "seat": {"type": "integer"}}}
    >>> add_same_unit_constraint(schema)
    >>> list(schema["anyOf"][0]["properties"])
    ['pot']
    """
    units = {"All in minor units": _MINOR_UNITS, "All decimal strings": _DECIMAL_STRINGS}
    alternatives = []
    for title, unit in units.items():
        properties = {}
        for name, field in schema["properties"].items():
            if _has_amount(field):
                properties[name] = {"items": unit} if "items" in field else unit
        alternatives.append({"title": title, "properties": properties})
    schema["anyOf"] = alternatives


_MINOR_UNITS = {"not": {"type": "string", "minLength": 1}}
_DECIMAL_STRINGS = {"anyOf": [{"not": {"type": "integer"}}, {"const": 0}]}


def _has_amount(schema: Mapping[str, Any]) -> bool:
    """Return whether a schema describes an amount, an optional amount or a list of amounts."""
    if schema.get("type") == SCHEMA["type"]:
        return True
    if "items" in schema:
        return _has_amount(schema["items"])
    return any(_has_amount(option) for option in schema.get("anyOf", ()))


def to_integers(amounts: Sequence[int | str]) -> Sequence[int]:
    """Return amounts as integers, in the unit of the amount with the most decimal places.

    Raises:
        ValueError: If integers and decimal strings are mixed. The integer 0 may go with either.

    >>> to_integers(["0.5", "1.25", 0])
    [50, 125, 0]
    """
    if str not in map(type, amounts):
        return cast("Sequence[int]", amounts)
    if any(amount for amount in amounts if isinstance(amount, int)):
        msg = "integers (minor units) and decimal strings must not be mixed in one message"
        raise ValueError(msg)
    parsed = [_parse(str(amount)) for amount in amounts]
    scale = max(places for _, places in parsed)
    return [value * 10 ** (scale - places) for value, places in parsed]


def format_sum(amounts: Sequence[int | str]) -> str:
    """Format the exact sum of amounts in their own unit, with as many decimal places as any has.

    >>> format_sum([450, 120]), format_sum(["7.5", "0.70", 0]), format_sum(["0.05"])
    ('570', '8.20', '0.05')
    """
    total = sum(to_integers(amounts))
    places = max(_parse(str(amount))[1] for amount in amounts)
    if not places:
        return str(total)
    whole, fraction = divmod(total, 10**places)
    return f"{whole}.{fraction:0{places}}"


def in_big_blinds(pot: int, big_blind: int) -> str | None:
    """Format a pot in big blinds, with up to two decimal places. Both amounts share one unit.

    >>> in_big_blinds(1250, 100), in_big_blinds(100, 300), in_big_blinds(0, 0)
    ('12.5', '0.33', None)
    >>> len(in_big_blinds(10**37, 1))
    38
    """
    if not big_blind:
        return None
    rounded = round(Fraction(100 * pot, big_blind))
    whole, hundredths = divmod(rounded, 100)
    return f"{whole}.{hundredths:02}".rstrip("0").rstrip(".")
