"""Clocks that are wrong by a time zone: they are right, and their times are marked wrongly."""

from __future__ import annotations

from statecharts.base.time import SECOND

_QUARTER = 15 * 60 * SECOND
"""Zones lie so far apart, or a multiple of it."""
_WAY = 10 * SECOND
"""What a clock may be off beside that, and an event be on its way."""


def as_zone(off: int) -> str:
    """Say what a clock's error (microseconds) may come from, if it is that of a time zone.

    >>> as_zone(3600 * SECOND + 20_000)
    ' (1:00 h is a time zone: is it local time, marked as UTC?)'
    >>> as_zone(300 * SECOND)
    ''
    """
    quarters = round(abs(off) / _QUARTER)
    if quarters < 2 or abs(abs(off) - quarters * _QUARTER) > _WAY:  # noqa: PLR2004 - half an hour
        return ""
    hours, rest = divmod(quarters, 4)
    return f" ({hours}:{15 * rest:02} h is a time zone: is it local time, marked as UTC?)"
