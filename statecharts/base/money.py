"""Amounts of money: integers in the currency's minor unit, or decimal strings, but never floats.

The amounts in a message are converted to integers at a common scale, so sums and comparisons are
exact for any number of decimal places.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from fractions import Fraction
from typing import Any

MAX_DIGITS = 18
MAX_LENGTH = 256

_DECIMAL_PATTERN = r"[0-9]+(\.[0-9]+)?"
_DECIMAL = re.compile(_DECIMAL_PATTERN, re.ASCII)

SCHEMA: Mapping[str, Any] = {
    "type": ["integer", "string"],
    "minimum": 0,
    "maximum": 10**MAX_DIGITS - 1,
    "maxLength": MAX_LENGTH,
    "pattern": f"^{_DECIMAL_PATTERN}$",
    "allOf": [{"pattern": rf"^[0.]*([0-9]\.?){{0,{MAX_DIGITS}}}$"}],
}
"""The JSON Schema of an amount.

A second pattern limits the significant digits, because some validators do not support lookahead.
"""
NULLABLE_SCHEMA: Mapping[str, Any] = {"anyOf": [SCHEMA, {"type": "null"}]}
POSITIVE_SCHEMA: Mapping[str, Any] = {
    **SCHEMA,
    "minimum": 1,
    "allOf": [*SCHEMA["allOf"], {"pattern": "[1-9]"}],
}


def validate_amount(amount: object) -> int | str:
    """Return a valid amount unchanged.

    Raises:
        ValueError: If it has the wrong type or format, is negative, or has too many digits.
    """
    if isinstance(amount, bool) or not isinstance(amount, int | str):
        msg = 'must be an integer in minor units or a decimal string such as "0.50"'
        raise ValueError(msg)  # noqa: TRY004 - pydantic reports ValueError as invalid input
    if isinstance(amount, int):
        if amount < 0:
            msg = "must not be negative"
            raise ValueError(msg)
        digits = str(amount) if amount < 10**MAX_DIGITS else "9" * (MAX_DIGITS + 1)
    else:
        if not _DECIMAL.fullmatch(amount):
            msg = 'must be digits with an optional fraction, such as "0.50"'
            raise ValueError(msg)
        digits = amount.replace(".", "").lstrip("0")
    if len(digits) > MAX_DIGITS:
        msg = f"must have at most {MAX_DIGITS} significant digits"
        raise ValueError(msg)
    return amount


def is_zero(amount: int | str) -> bool:
    """Return whether an amount is zero."""
    return not str(amount).strip("0.")


def validate_same_unit(amounts: Iterable[int | str]) -> None:
    """Raise ValueError if integers and decimal strings are mixed. The integer 0 fits either."""
    kinds = {type(amount) for amount in amounts if amount != 0}
    if len(kinds) > 1:
        msg = "integers (minor units) and decimal strings must not be mixed in one message"
        raise ValueError(msg)


def add_same_unit_constraint(schema: dict[str, Any]) -> None:
    """Add the rule enforced by `validate_same_unit` to an object's JSON Schema, in place.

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


_MINOR_UNITS = {"not": {"type": "string"}}
_DECIMAL_STRINGS = {"anyOf": [{"not": {"type": "integer"}}, {"const": 0}]}


def _has_amount(schema: Mapping[str, Any]) -> bool:
    """Return whether a schema describes an amount, an optional amount or a list of amounts."""
    inner = [schema.get("items", {}), *schema.get("anyOf", ())]
    return schema.get("type") == SCHEMA["type"] or any(map(_has_amount, filter(None, inner)))


def common_scale(amounts: Iterable[int | str]) -> int:
    """Return the largest number of decimal places among the amounts."""
    return max(
        (_decimal_places(amount) for amount in amounts if isinstance(amount, str)), default=0
    )


def to_integer(amount: int | str, scale: int) -> int:
    """Return the amount multiplied by `10 ** scale`, where `scale` comes from `common_scale`.

    >>> to_integer("0.5", 2), to_integer(0, 2), to_integer(150, 0)
    (50, 0, 150)
    """
    if isinstance(amount, int):
        return amount * _power_of_ten(scale)
    return int(amount.replace(".", "")) * _power_of_ten(scale - _decimal_places(amount))


def _power_of_ten(exponent: int) -> int:
    return int(10**exponent)


def _decimal_places(amount: str) -> int:
    return len(amount.partition(".")[2])


def in_big_blinds(pot: int, big_blind: int) -> Fraction:
    """Return the exact pot size in big blinds. Both amounts must be in the same unit."""
    return Fraction(pot, big_blind)
