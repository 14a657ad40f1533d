"""The cards that players have chosen through this engine, to be discarded if their time runs out.

The service also keeps the choices. The engine needs its own copy for a fallback, and to correct a
decision that was made while a choice was still on its way to the service.
"""

import asyncio
import math
from dataclasses import dataclass

from seatwarden_client import events
from seatwarden_client._clock import monotonic
from seatwarden_client._log import log


@dataclass
class _Choice:
    """A `card.chosen`, and when the broker confirmed it."""

    event: events.CardChosen
    turn_id: str | None
    """The turn that was open at the seat."""
    confirmed_at: float = math.inf
    has_met_discard: bool = False
    """Whether a discard has been open since the choice, and may have removed its card."""

    def confirm(self, confirmation: asyncio.Future[str]) -> None:
        if not confirmation.cancelled() and not confirmation.exception():
            self.confirmed_at = monotonic()


class CardChoices:
    """The latest choice at each seat of one table. A player may choose before their turn."""

    def __init__(self) -> None:
        self._by_seat: dict[int, _Choice] = {}

    def __len__(self) -> int:
        return len(self._by_seat)

    def record(
        self,
        event: events.CardChosen,
        confirmation: asyncio.Future[str],
        open_turn: events.TurnStarted | None,
    ) -> None:
        """Remember a choice.

        If the seat has an open discard turn, ignore a choice for another turn, hand or set of
        cards.
        """
        if isinstance(open_turn, events.DiscardTurn):
            is_for_turn = event.turn_id in (None, open_turn.turn_id)
            if not (is_for_turn and _fits(event, open_turn)):
                return
        turn_id = open_turn.turn_id if open_turn else None
        choice = _Choice(event, turn_id, has_met_discard=isinstance(open_turn, events.DiscardTurn))
        self._by_seat[event.seat] = choice
        confirmation.add_done_callback(choice.confirm)

    def check(self, turn: events.DiscardTurn) -> None:
        """Log an error if the card that was chosen in advance of a discard is not in the hand."""
        choice = self._by_seat.get(turn.seat)
        if choice is None or choice.has_met_discard or choice.event.hand_id != turn.hand_id:
            return
        choice.has_met_discard = True
        if not _fits(choice.event, turn):
            log.error(
                "the card %r that was chosen for turn %s at table %s is not one of the turn's cards"
                " %r, so the choice does not count; spell a card in the same way in every event",
                choice.event.card,
                turn.turn_id,
                turn.table_id,
                list(turn.cards),
            )

    def forget_hand(self, hand_id: str) -> None:
        """Forget the choices of a hand that has ended."""
        for seat, choice in list(self._by_seat.items()):
            if choice.event.hand_id == hand_id:
                del self._by_seat[seat]

    def card_to_discard(self, turn: events.DiscardTurn) -> str:
        """Return the chosen card, or else the rightmost one."""
        card = turn.chosen
        if choice := self._find(turn):
            card = choice.event.card
        if card and card in turn.cards:
            return card
        return turn.cards[-1]

    def confirmed_at(self, turn: events.DiscardTurn) -> float | None:
        """Return when the broker confirmed the turn's choice.

        The result is infinity if the choice is unconfirmed. It is None if there is no choice, or if
        the service has received it before the turn's start. The service may then know better: it
        remembers a discard that an earlier engine accepted.
        """
        choice = self._find(turn)
        if choice and (choice.turn_id == turn.turn_id or choice.confirmed_at == math.inf):
            return choice.confirmed_at
        return None

    def _find(self, turn: events.DiscardTurn) -> _Choice | None:
        choice = self._by_seat.get(turn.seat)
        if choice and _fits(choice.event, turn):
            return choice
        return None


def _fits(choice: events.CardChosen, turn: events.DiscardTurn) -> bool:
    """Return whether a choice is for the turn's hand, and is one of its cards or is cleared."""
    if choice.hand_id != turn.hand_id:
        return False
    return not choice.card or choice.card in turn.cards
