"""When a shard takes events, and how many together: fewer where the machine is slow.

Whatever a worker sends or hears, ticks and their confirms among it, has its turn between the groups
of its shards.  Where each of many shards has a backlog, large groups on a slow machine keep the
ticks on their way for seconds: to a shard that is a time in which nobody was there, and its
deadlines move on, again and again as long as the backlog lasts.

Each group costs a commit, whatever is in it.  So a shard that has just taken one waits for the next
of instants that are the same for all shards of a worker: what comes until then is one group, and
the work of one shard follows that of another, with what both need still in the processor's caches.
Only a tick is taken at once, and what stands before it: somebody's time may be over.
"""

from __future__ import annotations

BUSY = 0.03
"""Seconds for which a group may keep the others waiting while it is stepped."""
LEAST = 16
WEIGHT = 0.25
"""Of the newest group, beside all before it."""


class Pace:
    """When the next group is taken, and its size."""

    def __init__(self, most: int, every: int = 0) -> None:
        """Begin with as many as there may ever be; `every` is how often, in microseconds."""
        self.events = most
        """So many are taken together at the most."""
        self.at = 0
        """Not before this instant."""
        self._every = every
        self._most = most
        self._each: float | None = None

    def takes(self, now: int) -> None:
        """Take note that a group is taken now."""
        if self._every:
            self.at = (now // self._every + 1) * self._every

    def took(self, seconds: float, steps: int) -> None:
        """Take note of how long it has taken to step so many events and deadlines.

        The broker's time is not in it: where a commit is slow, large groups are what helps.
        """
        if steps < min(LEAST, self._most):
            return
        each = seconds / steps
        before = each if self._each is None else self._each
        self._each = before + WEIGHT * (each - before)
        fitting = int(BUSY / self._each) if self._each else self._most
        self.events = min(self._most, max(LEAST, fitting))
