"""Read the times that people type, in a command's options or in the console."""

import re
from typing import NamedTuple

from statecharts.base.time import from_rfc3339

_UTC = r" ?(?P<utc>Z|UTC)"
_OFFSET = r" ?(?P<offset_hours>[+-]\d\d)(:?(?P<offset_minutes>[0-5]\d))?"
_SECOND = r"(?P<second>\d\d([.,]\d+)?)"
_DATE = r"(?P<year>\d{4})-(?P<month>\d\d)-(?P<day>\d\d)"
_COMPACT_DATE = r"(?P<year>\d{4})(?P<month>\d\d)(?P<day>\d\d)"
_TIMES_OF_DAY = (
    rf"[T ](?P<hour>\d\d?):(?P<minute>\d\d)(:{_SECOND})?",
    rf"[T ](?P<hour>\d\d)((?P<minute>\d\d){_SECOND}?)?",
)
_ENDINGS = (f"({_UTC})?", *(f"{time}({_UTC}|{_OFFSET})?" for time in _TIMES_OF_DAY))
"""What may follow a date. An offset needs a time of day, or it could be meant as that time."""


class TypedTime(NamedTuple):
    """A time in microseconds since 1970, and whether its text named a time zone."""

    instant: int
    has_zone: bool


def read_time(text: str) -> TypedTime:
    """Read a date in ISO 8601, optionally with a time of day. The default zone is UTC.

    Raises:
        ValueError: If the text has another form, or the time does not exist. The message begins
            with "must be".

    >>> read_time("1970-01-01 0:01").instant, read_time("1970-01-01T01:00:00.5+01:00").instant
    (60000000, 500000)
    """
    parts = _split(" ".join(text.split()))
    date = f"{parts['year']}-{parts['month']}-{parts['day']}"
    second = parts.get("second", "00").replace(",", ".")
    time_of_day = f"{parts.get('hour', '0'):0>2}:{parts.get('minute', '00')}:{second}"
    offset = f"{parts.get('offset_hours', '+00')}:{parts.get('offset_minutes', '00')}"
    try:
        instant = from_rfc3339(f"{date}T{time_of_day}{offset}")
    except ValueError:
        raise ValueError("must be a date and a time that exist, in 1970 or later") from None
    return TypedTime(instant, has_zone="utc" in parts or "offset_hours" in parts)


def _split(text: str) -> dict[str, str]:
    """Return the parts that a time has, by the names of their groups."""
    for date in (_DATE, _COMPACT_DATE):
        for ending in _ENDINGS:
            if match := re.fullmatch(date + ending, text, re.ASCII | re.IGNORECASE):
                return {name: part for name, part in match.groupdict().items() if part}
    raise ValueError(
        "must be a date, or a date and a time, such as 2026-01-31, 2026-01-31 20:15 or"
        " 2026-01-31T20:15+05:30"
    )
