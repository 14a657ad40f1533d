"""Detects an engine that sends only the current street's bets as `contributed`.

A player's total for a hand never falls, but their bets on the current street do. An engine with
this mistake makes it in most hands that reach the flop, so a sample of the players is enough.
"""

from collections import deque
from dataclasses import dataclass
from decimal import Decimal
from time import monotonic

from seatwarden_client import events

SAMPLE_SIZE = 1000
"""A full sample ignores other players. If it evicted the oldest instead, an engine with 2,000 busy
tables would forget every player before their next turn."""
SAMPLE_SECONDS = 600
"""How often a new sample starts, because the hands in the old one may not have reached the flop."""
REMEMBERED_TURNS = 16
"""How many of a player's turns in a hand are recognized if the engine starts them again."""


@dataclass
class _Player:
    """A player's latest amount in one hand, and their recent turns."""

    contributed: events.Amount
    turn_ids: deque[str]


class ContributionSample:
    """The latest `contributed` of a limited number of players, each in one hand."""

    def __init__(self) -> None:
        self._players: dict[tuple[str, str, int, str], _Player] = {}
        self._started_at = monotonic()

    def record(self, turn: events.BettingTurn) -> events.Amount | None:
        """Record a turn, and return the player's previous amount if `contributed` has fallen."""
        if monotonic() - self._started_at > SAMPLE_SECONDS:
            self._players.clear()
            self._started_at = monotonic()

        key = (turn.table_id, turn.hand_id, turn.seat, turn.player_id)
        player = self._players.get(key)
        if player is None:
            if len(self._players) < SAMPLE_SIZE:
                turn_ids = deque([turn.turn_id], maxlen=REMEMBERED_TURNS)
                self._players[key] = _Player(turn.contributed, turn_ids)
            return None
        if turn.turn_id in player.turn_ids:
            return None  # A repeat of an earlier turn has that turn's amount, which may be lower.

        previous = player.contributed
        player.contributed = turn.contributed
        player.turn_ids.append(turn.turn_id)
        if _has_fallen(previous, turn.contributed):
            return previous
        return None


def _has_fallen(previous: events.Amount, current: events.Amount) -> bool:
    # 300 in minor units may be the same as "3.00". Only 0 can be compared with either unit.
    is_same_unit = isinstance(previous, int) == isinstance(current, int)
    is_comparable = is_same_unit or Decimal(current) == 0
    return is_comparable and Decimal(current) < Decimal(previous)
