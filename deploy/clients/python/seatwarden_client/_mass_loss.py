"""Detects a *mass loss*: a gateway loses nearly all of its seated players at once.

That happens when a proxy fails, or when a server closes its sockets long before its gateway. Each
socket seems to have been lost by its player, and only their number shows the operator's failure.
Players are counted instead of sockets, because one player can open any number of sockets.
"""

import math
from collections import OrderedDict

from seatwarden_client._clock import monotonic

MIN_PLAYERS = 10
MIN_PERCENT = 90
WINDOW_SECONDS = 5
"""The time within which the players must be lost."""
COOLDOWN_SECONDS = 300
"""The least time between two mass losses, because a group of players can stage one."""
CHOSEN_REASONS = ("closed", "background", "kicked", "left")
"""The reasons which show that a socket was closed on purpose."""


class MassLossDetector:
    """Counts a gateway's seated players, and those whom it has just lost."""

    def __init__(self, time_scale: float) -> None:
        self._window = WINDOW_SECONDS / time_scale
        self._cooldown = COOLDOWN_SECONDS / time_scale
        self._present: dict[str, set[object]] = {}
        """By player, the sessions that are alive and have a seat."""
        self._lost_at: OrderedDict[str, float] = OrderedDict()
        """When each recently lost player was lost, unless they have returned. Earliest first."""
        self._detected_at = -math.inf
        self._arrived: set[str] = set()
        """The players who have connected since the last heartbeat."""

    def count_for_heartbeat(self) -> tuple[int, int | None]:
        """Return the next heartbeat's `players` and `lost`."""
        visitors = [player_id for player_id in self._arrived if player_id not in self._present]
        self._arrived.clear()
        players = len(self._present) + len(visitors)
        return players, None if players else len(self._lost_at)

    def add(self, player_id: str, session: object) -> None:
        """Record that a session is alive and has a seat."""
        self._present.setdefault(player_id, set()).add(session)
        self._lost_at.pop(player_id, None)
        self._arrived.add(player_id)

    def remove(self, player_id: str, session: object, reason: str | None) -> bool:
        """Record that a session is lost or has no seat. Return whether that makes a mass loss."""
        sessions = self._present.get(player_id, set())
        if session not in sessions:
            return False
        sessions.remove(session)
        if sessions:
            return False
        del self._present[player_id]

        now = monotonic()
        self._forget_losses(before=now - self._window)
        if reason in CHOSEN_REASONS:
            return False
        self._lost_at[player_id] = now

        lost = len(self._lost_at)
        is_mass = lost >= MIN_PLAYERS and 100 * lost >= MIN_PERCENT * (lost + len(self._present))
        if not is_mass or now < self._detected_at + self._cooldown:
            return False
        self._detected_at = now
        return True

    def _forget_losses(self, before: float) -> None:
        while self._lost_at and next(iter(self._lost_at.values())) < before:
            self._lost_at.popitem(last=False)
