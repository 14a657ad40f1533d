"""Exponential back-off."""

_MAX_DOUBLINGS = 32
"""Without a limit, the power would overflow during a long outage."""


def backoff_seconds(failures: int, first: float, longest: float) -> float:
    """Return the pause after some failures in a row. Each failure doubles it, up to `longest`.

    >>> [backoff_seconds(failures, 0.5, 3.0) for failures in (0, 1, 2, 3, 4, 10_000)]
    [0.0, 0.5, 1.0, 2.0, 3.0, 3.0]
    """
    if failures == 0:
        return 0.0
    doublings = min(failures - 1, _MAX_DOUBLINGS)
    return min(first * 2.0**doublings, longest)
