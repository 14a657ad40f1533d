"""Format times, durations and untrusted text for display."""

import re

from statecharts.base.time import MILLISECOND, SECOND


def format_time_of_day(timestamp: str) -> str:
    """Return the UTC time of day of a `to_rfc3339` timestamp, truncated to milliseconds.

    >>> format_time_of_day("2026-03-01T20:16:03.250901Z")
    '20:16:03.250'
    """
    return timestamp[11:23]


def process_name(source: str) -> str:
    """Return an event's `source` without the random part that is new for each process.

    >>> process_name("/gateways/eu-1@0123456789ab"), process_name("urn:ann@example")
    ('/gateways/eu-1', 'urn:ann@example')
    """
    return re.sub(r"@[0-9a-f]{12}\Z", "", source)


def format_duration(microseconds: int) -> str:
    """Format a duration in seconds, or in milliseconds if it is fractional and under 10 s.

    >>> format_duration(850_000), format_duration(3_000_000), format_duration(28_853_000)
    ('850 ms', '3 s', '28.853 s')
    """
    milliseconds = microseconds // MILLISECOND
    is_short = abs(microseconds) < 10 * SECOND
    is_fractional = microseconds % SECOND != 0
    if microseconds == 0 or (is_short and is_fractional):
        return f"{milliseconds} ms"
    seconds = f"{milliseconds / 1000:.3f}".rstrip("0").rstrip(".")
    return f"{seconds} s"


def format_lateness(milliseconds: int) -> str:
    """Format the delay between a deadline and its processing.

    >>> format_lateness(0), format_lateness(3), format_lateness(12_500)
    ('in time', '3 ms late', '12.5 s late')
    """
    if milliseconds:
        return f"{format_duration(milliseconds * MILLISECOND)} late"
    return "in time"


def pluralize(count: float, noun: str) -> str:
    """Return a count followed by a regular noun, such as `1 hand` or `2.5 seconds`."""
    if count != 1:
        noun += "s"
    return f"{count:.12g} {noun}"


def escape_unprintable(text: object) -> str:
    r"""Escape control characters, so that untrusted text is safe to print to a terminal.

    >>> escape_unprintable("p\x1b[31m"), escape_unprintable("Jos\u00e9")
    ('p\\x1b[31m', 'José')
    """
    text = str(text)
    if text.isprintable():
        return text
    return "".join(_escape(character) for character in text)


def _escape(character: str) -> str:
    if character.isprintable():
        return character
    return ascii(character).strip("'")
