"""The room's tables, and a tiny game that stands in for yours. It does not use seatwarden.

The small blind calls or folds. After a call, the big blind checks or folds. There are no cards.
"""

from dataclasses import dataclass, replace
from typing import Literal
from uuid import uuid4

BIG_BLIND = 100


@dataclass(frozen=True)
class Table:
    """A table, with the ids of its players in the order of their seats."""

    id: str
    format: Literal["cash", "tournament"]
    players: tuple[str, str]


TABLES = {
    "ring": Table("ring", "cash", ("ann", "bob")),
    "cup": Table("cup", "tournament", ("carol", "dave")),
}


@dataclass(frozen=True)
class Hand:
    """Everything that is needed to continue a hand after a restart.

    Attributes:
        id: An id that no other hand has had.
        button: The seat of the small blind.
        seat: The seat whose turn it is.
        contributions: What each seat has put in during the whole hand.
    """

    id: str
    button: int
    seat: int
    contributions: list[int]

    @property
    def step(self) -> str:
        """The hand's id, and how many actions it has had. A restart changes neither."""
        action_count = 0 if self.seat == self.button else 1
        return f"{self.id}.{action_count}"

    @property
    def to_call(self) -> int:
        """What it costs to call in this turn."""
        return max(self.contributions) - self.contributions[self.seat]

    @property
    def legal_actions(self) -> list[str]:
        """What the player may do in this turn."""
        return ["call", "fold"] if self.to_call else ["check", "fold"]

    def after(self, action: str | None) -> Hand:
        """Return this hand after an action, or the next hand if the action ends this one."""
        if action == "call":
            return replace(self, seat=1 - self.seat, contributions=[BIG_BLIND, BIG_BLIND])
        return deal(button=1 - self.button)


def deal(button: int) -> Hand:
    """Return a new hand in which the blinds have been posted."""
    contributions = [BIG_BLIND, BIG_BLIND]
    contributions[button] = BIG_BLIND // 2
    return Hand(uuid4().hex, button, seat=button, contributions=contributions)


def find_seats(player_id: str) -> dict[str, int]:
    """Return a player's seat at each of their tables, by the table's id."""
    return {
        table.id: table.players.index(player_id)
        for table in TABLES.values()
        if player_id in table.players
    }
