"""How instants, spans and strange strings are written for people."""

from __future__ import annotations

from statecharts.base.time import MILLISECOND, SECOND


def format_time_of_day(timestamp: str) -> str:
    """Return the time of day (UTC) of a stamp of ours to the millisecond; what is below is cut.

    >>> clock("2026-03-01T20:16:03.250000Z"), clock("2026-03-01T20:16:03.250901Z")
    ('20:16:03.250', '20:16:03.250')
    """
    return timestamp[11:23]


def format_duration(microseconds: int) -> str:
    """Write a span of microseconds: milliseconds below ten seconds, whole seconds as such.

    >>> lasting(850_000), lasting(3_000_000), lasting(28_853_000)
    ('850 ms', '3 s', '28.853 s')
    """
    milliseconds = microseconds // MILLISECOND
    if abs(microseconds) < 10 * SECOND and (microseconds % SECOND or not microseconds):
        return f"{milliseconds} ms"
    return f"{milliseconds / 1000:.3f}".rstrip("0").rstrip(".") + " s"


def format_lateness(milliseconds: int) -> str:
    """Say how late something was made.

    >>> made_late(0), made_late(3), made_late(12_500)
    ('in time', '3 ms late', '12.5 s late')
    """
    return f"{format_duration(milliseconds * MILLISECOND)} late" if milliseconds else "in time"


def escape_unprintable(text: object) -> str:
    r"""Write what others have chosen so that it cannot act on a terminal.

    >>> shown("p\x1b[31m"), shown("Jos\u00e9")
    ('p\\x1b[31m', 'José')
    """
    return "".join(one if one.isprintable() else ascii(one)[1:-1] for one in str(text))
