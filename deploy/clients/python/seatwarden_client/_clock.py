"""The client's only source of time. Tests put a virtual clock in the place of the system's."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime


@dataclass(frozen=True, slots=True)
class Clock:
    """Functions that return the time.

    Attributes:
        monotonic: Returns seconds, which pass at the same rate as the event loop's.
        utc_now: Returns the date.
    """

    monotonic: Callable[[], float] = time.monotonic
    utc_now: Callable[[], datetime] = lambda: datetime.now(UTC)


_clocks = [Clock()]


def monotonic() -> float:
    """Return the seconds on the monotonic clock."""
    return _clocks[-1].monotonic()


def utc_now() -> datetime:
    """Return the current date."""
    return _clocks[-1].utc_now()


@contextmanager
def use_clock(clock: Clock) -> Iterator[None]:
    """Make every client in this process read another clock, for the length of a test."""
    _clocks.append(clock)
    try:
        yield
    finally:
        _clocks.remove(clock)
