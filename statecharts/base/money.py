"""Amounts of money: integers in the currency's minor unit, or decimal strings, but never floats.

The amounts in a message are converted to integers at a common scale, so sums and comparisons are
exact for any number of decimal places.
"""

import re
from collections.abc import Mapping, Sequence
from fractions import Fraction
from functools import lru_cache
from typing import Any, cast

MAX_DIGITS = 38
MAX_LENGTH = 256

_LIMIT = 10**MAX_DIGITS
_DECIMAL_PATTERN = r"(\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)|-0(\.0*)?)([eE][+-]?[0-9]{1,4})?"
_DECIMAL = re.compile(_DECIMAL_PATTERN, re.ASCII)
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
"""The JSON Schema of an amount. It cannot express the limits on the value of a string."""


def validate_amount(amount: object) -> int | str:
    """Return a valid amount unchanged.

    Raises:
        ValueError: If it has the wrong type or format, is negative, or has too many digits.
    """
    if type(amount) is int:
        if not 0 <= amount < _LIMIT:
            raise ValueError(_NEGATIVE if amount < 0 else _OUT_OF_RANGE)
    elif isinstance(amount, str):
        _parse(amount)
    else:
        cause = ", not a JSON float" if isinstance(amount, float) else ""
        msg = f'must be an integer in minor units or a decimal string such as "0.50"{cause}'
        raise ValueError(msg)
    return amount


@lru_cache(maxsize=1024)  # Each amount is read several times, and blinds recur.
def _parse(amount: str) -> tuple[int, int]:
    """Return a decimal string as an integer and its decimal places, or raise ValueError."""
    whole, _, fraction = amount.partition(".")
    if len(plain := whole + fraction) <= MAX_DIGITS and plain.isascii() and plain.isdigit():
        return int(plain), len(fraction)  # A shortcut for the usual form.
    if len(amount) > MAX_LENGTH:
        raise ValueError(_OUT_OF_RANGE)
    if not _DECIMAL.fullmatch(amount):
        msg = 'must be a decimal such as "0.50" or "1E+2", with an exponent of at most 4 digits'
        raise ValueError(_NEGATIVE if amount.startswith("-") else msg)
    mantissa, _, exponent = amount.lower().partition("e")
    whole, _, fraction = mantissa.partition(".")
    padded = (whole + fraction).lstrip("+-0")
    if not (digits := padded.rstrip("0")):
        return 0, 0
    places = len(fraction) - int(exponent or 0) - (len(padded) - len(digits))
    zeros = max(0, -places)
    if len(digits) + zeros > MAX_DIGITS or places > MAX_LENGTH:
        raise ValueError(_OUT_OF_RANGE)
    return int(digits + "0" * zeros), max(0, places)


def is_zero(amount: int | str) -> bool:
    """Return whether an amount is zero."""
    return (amount if isinstance(amount, int) else _parse(amount)[0]) == 0


def add_same_unit_constraint(schema: dict[str, Any]) -> None:
    """Add the rule enforced by `to_integers` to an object's JSON Schema, in place.

    >>> schema = {"properties": {"pot": dict(SCHEMA), "seat": {"type": "integer"}}}
    >>> add_same_unit_constraint(schema)
    >>> [*schema["anyOf"][0]["properties"]]
    ['pot']
    """
    units = {"All in minor units": _MINOR_UNITS, "All decimal strings": _DECIMAL_STRINGS}
    schema["anyOf"] = [
        {
            "title": title,
            "properties": {
                name: {"items": unit} if "items" in property_ else unit
                for name, property_ in schema["properties"].items()
                if _has_amount(property_)
            },
        }
        for title, unit in units.items()
    ]


_MINOR_UNITS = {"not": {"type": "string", "minLength": 1}}
_DECIMAL_STRINGS = {"anyOf": [{"not": {"type": "integer"}}, {"const": 0}]}


def _has_amount(schema: Mapping[str, Any]) -> bool:
    """Return whether a schema describes an amount, an optional amount or a list of amounts."""
    inner = [schema.get("items", {}), *schema.get("anyOf", ())]
    return schema.get("type") == SCHEMA["type"] or any(map(_has_amount, filter(None, inner)))


def to_integers(amounts: Sequence[int | str]) -> Sequence[int]:
    """Return amounts as integers, scaled to the one with the most decimal places.

    Raises:
        ValueError: If integers and decimal strings are mixed. The integer 0 fits either.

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


def in_big_blinds(pot: int, big_blind: int) -> str | None:
    """Format a pot in big blinds, with up to two decimal places. Both have the same scale.

    >>> in_big_blinds(1250, 100), in_big_blinds(100, 300), in_big_blinds(0, 0)
    ('12.5', '0.33', None)
    >>> len(in_big_blinds(10**37, 1))
    38
    """
    if not big_blind:
        return None
    whole, hundredths = divmod(round(Fraction(100 * pot, big_blind)), 100)
    return f"{whole}.{hundredths:02}".rstrip("0").rstrip(".")
