"""Read the values that people type into the console's forms.

The pages send each value as it was typed, so this is the only place that interprets it. A value
that could mean two things is refused. Every `ValueError` here has a message for the person who
typed the value, which the page shows at the field.
"""

import math
import re

from statecharts.base.time import from_rfc3339

_PLAIN = re.compile(r"(?P<whole>\d*)([.,](?P<fraction>\d*))?", re.ASCII)
_GROUPED = re.compile(
    r"(?P<whole>[1-9]\d{0,2}(?P<separator>[.,' ])\d{3}((?P=separator)\d{3})*)"
    r"((?!(?P=separator))[.,](?P<fraction>\d+))?",
    re.ASCII,
)
_AMBIGUOUS = re.compile(r"(?P<before>[1-9]\d{0,2})(?P<separator>[.,])(?P<after>\d{3})", re.ASCII)
_SCIENTIFIC = re.compile(r"(\d+\.?\d*|\.\d+)[eE][+-]?\d{1,4}", re.ASCII)
_SEPARATORS = {",": "comma", ".": "point"}
_TIME = re.compile(
    r"(?P<date>\d{4}-\d\d-\d\d)"
    r"([T ](?P<hour>\d\d?):(?P<minute>\d\d)(:(?P<second>\d\d(\.\d+)?))?)?"
    r" ?(Z|UTC|(?P<offset>[+-]\d\d:\d\d))?",
    re.ASCII | re.IGNORECASE,
)


def read_number(text: str, maximum: float = math.inf) -> str:
    """Return a typed number as a decimal string, with a point and without thousands separators.

    Args:
        text: The number as typed.
        maximum: The field's largest value. If that is 600, `47.999` cannot mean 47999.

    Raises:
        ValueError: If the text is not one number, or if its separator is ambiguous.

    >>> [read_number(text) for text in ("7,5", "2 100", "1,234.50", "1.234,50", "0.125", "-4")]
    ['7.5', '2100', '1234.50', '1234.50', '0.125', '-4']
    """
    text = " ".join(text.split())  # This also replaces the no-break spaces in a pasted number.
    sign = "-" if text.startswith("-") else ""
    digits = text.removeprefix(sign or "+")
    match = _AMBIGUOUS.fullmatch(digits)
    if match and int(match["before"] + match["after"]) <= maximum:
        before, separator, after = match.groups()
        raise ValueError(
            f"The {_SEPARATORS[separator]} in {text} could separate thousands or decimals."
            f" Enter {sign}{before}{after} or {sign}{before}.{after}0."
        )
    if _SCIENTIFIC.fullmatch(digits):
        return sign + digits

    match = _PLAIN.fullmatch(digits) or _GROUPED.fullmatch(digits)
    if match is None or not (match["whole"] or match["fraction"]):
        raise ValueError("Enter one number, such as 20 or 7.5, without a currency sign or a unit.")
    whole = re.sub(r"\D", "", match["whole"]) or "0"
    if match["fraction"]:
        return f"{sign}{whole}.{match['fraction']}"
    return sign + whole


def read_time(text: str) -> int:
    """Return a typed time in microseconds since 1970. It is in UTC unless it has an offset.

    Raises:
        ValueError: If the text is not a date, optionally followed by a time of day.

    >>> read_time("1970-01-01 0:01"), read_time("1970-01-01T01:00:00.5+01:00")
    (60000000, 500000)
    """
    match = _TIME.fullmatch(" ".join(text.split()))
    if match is None:
        raise ValueError("Enter a date, or a date and a time, such as 2026-03-01 20:15.")
    parts = match.groupdict("00")
    time_of_day = f"{parts['hour']:0>2}:{parts['minute']}:{parts['second']}"
    try:
        return from_rfc3339(f"{parts['date']}T{time_of_day}{match['offset'] or 'Z'}")
    except ValueError:
        raise ValueError("Enter a date and a time that exist, in 1970 or later.") from None
