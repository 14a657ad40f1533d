"""Detects an engine that sends only the current street's bets as `contributed`.

`contributed` must be the player's total for the whole hand, which never falls. Their bets on the
current street do fall when a new street begins, so a fall reveals the mistake. It shows in most
hands that reach the flop, so it is enough to watch a sample of the players.
"""

from collections import deque
from dataclasses import dataclass
from decimal import Decimal

from seatwarden_client import events
from seatwarden_client._clock import monotonic

SAMPLE_SIZE = 1000
"""The most players in the sample. A player counts once for each hand.

A full sample ignores further players. If it evicted its oldest player instead, an engine with 2,000
busy tables would forget every player before their next turn.
"""
SAMPLE_SECONDS = 600
"""How long a sample is kept before it is emptied.

The hands in a full sample may all have ended before the flop, and would never reveal a fall.
"""
REMEMBERED_TURNS = 16
"""How many turn ids are kept for each player in the sample, to recognize a repeated turn."""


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
            # The engine has started an earlier turn again. The repeat has that turn's amount, which
            # may be lower than the latest amount without being a mistake.
            return None

        previous = player.contributed
        player.contributed = turn.contributed
        player.turn_ids.append(turn.turn_id)
        if _has_fallen(previous, turn.contributed):
            return previous
        return None


def _has_fallen(previous: events.Amount, current: events.Amount) -> bool:
    # An integer and a decimal string cannot be compared: 300 in minor units may be the same as
    # "3.00". The exception is 0, which is the same in either unit.
    is_same_unit = isinstance(previous, int) == isinstance(current, int)
    is_comparable = is_same_unit or Decimal(current) == 0
    return is_comparable and Decimal(current) < Decimal(previous)
