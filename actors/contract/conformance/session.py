"""One session, as it was told."""

from __future__ import annotations

from dataclasses import dataclass

from actors.contract.conformance.words import Word


@dataclass(slots=True)
class Session:
    """A session in one seat.  Instants are microseconds since 1970."""

    place: str
    player: str
    id: str
    source: str
    since: int
    """The latest arrival of a word that it is there."""
    stamp: int
    """The latest stamp of such a word."""
    ended: int | None = None
    """The latest stamp of a word that it has ended."""
    is_over: bool = False
    reset: Word | None = None
    """The `gateway.reset` that has ended it."""
    sole: Word | None = None
    """The `player.connected` of another that has ended it by `sole`."""
    contradicted: int | None = None
    """When the engine said that the player was away."""
    is_silent: bool = False
    """Whether a turn of the player was decided while it was live, since he did not act."""
    is_returned: bool = False
    """Whether he came back by it, having been silent on another of the same gateway."""

    def live(self, arrival: int, stamp: int) -> None:
        """Take another word that it is there, which is newer than a reset, or not."""
        self.since, self.stamp = arrival, max(stamp, self.stamp)
        if self.reset is not None and stamp > (self.reset.stamp or 0):
            self.is_over, self.reset = False, None
        if self.sole is not None and stamp > (self.sole.stamp or 0):
            self.is_over, self.sole = False, None

    def __str__(self) -> str:
        """Name it."""
        return f"session {self.id} of {self.player} at {self.place}"
