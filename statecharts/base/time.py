"""Times as integer microseconds since the Unix epoch, which keeps arithmetic exact.

The architecture guide defines timestamp, date, arrival, instant, reading and watermark, and says
when each is used (actors/README.md, "Time").
"""

import re
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import TYPE_CHECKING, Self, overload

# For the type checker, `Instant` and `Reading` are distinct types that cannot be compared with each
# other. Unlike a `NewType`, each keeps its type when a duration is added. At run time both are
# `int`.
if TYPE_CHECKING:

    class _Time(int):
        def __add__(self, duration: int) -> Self: ...
        @overload
        def __sub__(self, other: Self) -> int: ...  # type: ignore[overload-overlap]
        @overload
        def __sub__(self, other: int) -> Self: ...
        def __sub__(self, other: int) -> int: ...
        def __lt__(self, other: Self) -> bool: ...  # type: ignore[override]
        def __le__(self, other: Self) -> bool: ...  # type: ignore[override]
        def __gt__(self, other: Self) -> bool: ...  # type: ignore[override]
        def __ge__(self, other: Self) -> bool: ...  # type: ignore[override]

    class Instant(_Time):
        """A moment, in microseconds since the Unix epoch."""

    class Reading(_Time):
        """The microseconds for which a turn's clock has run. See `statecharts.model.clock`."""

else:
    Instant = Reading = int

SECOND = 1_000_000
MILLISECOND = 1_000

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
# The limit for timestamps. It leaves room to add any duration without overflowing `datetime`.
_LATEST = datetime(9000, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
RFC3339_PATTERN = (
    r"[0-9]{4}-[0-9]{2}-[0-9]{2}[Tt][0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?"
    r"([Zz]|[+-][0-9]{2}:[0-9]{2})"
)
"""A regular expression for a timestamp with a UTC offset."""
_RFC3339 = re.compile(RFC3339_PATTERN)


def from_rfc3339(text: str) -> int:
    """Parse an RFC 3339 timestamp, truncating it to microseconds.

    Raises:
        ValueError: If the text is malformed, has no UTC offset, or is not a valid date in the
            years 1970 to 8999.
    """
    if not _RFC3339.fullmatch(text):
        msg = "must be an RFC 3339 timestamp with a UTC offset, such as 2026-01-31T20:15:00.250Z"
        raise ValueError(msg)
    try:
        moment = datetime.fromisoformat(text.upper())
    except ValueError:
        msg = "must be a valid date and time, with no leap second and a UTC offset under 24 hours"
        raise ValueError(msg) from None
    if not _EPOCH <= moment < _LATEST:
        msg = "must be between the years 1970 and 8999"
        raise ValueError(msg)
    return (moment - _EPOCH) // _MICROSECOND


@lru_cache(maxsize=256)  # A turn's outputs and timeline repeat the same few instants.
def to_rfc3339(instant: int) -> str:
    """Format an instant in UTC, always with six fractional digits."""
    return f"{_format_second(instant // SECOND)}.{instant % SECOND:06}Z"


@lru_cache(maxsize=256)  # Nearly all instants are within a minute or two of the present.
def _format_second(second: int) -> str:
    return to_datetime(second * SECOND).isoformat().removesuffix("+00:00")


def to_datetime(instant: int) -> datetime:
    """Return an instant as a datetime in UTC."""
    return _EPOCH + timedelta(microseconds=instant)


def from_seconds(seconds: float) -> int:
    """Convert seconds to the nearest whole number of microseconds."""
    return round(seconds * SECOND)


def date_event(timestamp: int, arrival: int, latest_date: int) -> Instant:
    """Return an event's *date*, which orders it: its timestamp, capped at its arrival time.

    There is one exception. After the shard's time has been set back, as by a new owner whose clock
    is behind, `arrival` can be earlier than `latest_date`, the latest date of any event so far. The
    cap is then just after `latest_date`, so a date can be later than its arrival. If the cap stayed
    at `arrival`, new events would seem outdated, and a duplicate would get a different date from
    its original, and so seem new.
    """
    cap = arrival
    if latest_date > arrival:
        cap = latest_date + 1
    return Instant(min(timestamp, cap))
