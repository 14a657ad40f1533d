"""Record the end of a hand that had a discard. Only then may staff see the hand's cards.

Times are microseconds since the Unix epoch.
"""

from typing import Any, NamedTuple

from msgspec import to_builtins

from actors.contract.audit import HandEndData
from statecharts.base.digests import digest128
from statecharts.base.states import Trigger
from statecharts.messages.events import Event
from statecharts.messages.outputs import to_cloudevent
from statecharts.messages.payloads import DiscardTurn, HandEnded, TurnStarted
from statecharts.model.stored import Stored

HAND_END = "seatwarden.hand.end.v1"


class DiscardHand(Stored, frozen=True):
    """A running hand whose audit records may name cards."""

    hand_id: str
    date: int
    """The date of its first discard."""


class HandEnd(NamedTuple):
    """The audit record of the end of a `DiscardHand`."""

    table_id: str
    hand_id: str
    at: int

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        data = HandEndData(table_id=self.table_id, hand_id=self.hand_id)
        id_ = digest128(HAND_END, self.table_id, self.at, self.hand_id)
        return to_cloudevent(HAND_END, id_, self.at, self.table_id, to_builtins(data))


def follow_hand(hand: DiscardHand | None, event: Event, date: int) -> DiscardHand | None:
    """Return the table's `DiscardHand` after an applied event, or None if there is none.

    A hand ends with its `hand.ended`, with the table's closing, or with a turn of a later hand.
    """
    if hand is not None and not _ends_hand(hand, event, date):
        return hand
    if isinstance(event.data, DiscardTurn):
        return DiscardHand(event.data.hand_id, date)
    return None


def _ends_hand(hand: DiscardHand, event: Event, date: int) -> bool:
    data = event.data
    if isinstance(data, HandEnded):
        return data.hand_id == hand.hand_id
    # A delayed event from before the discard must not reveal the cards of a running hand.
    if date <= hand.date:
        return False
    if isinstance(data, TurnStarted):
        return data.hand_id != hand.hand_id
    return event.name is Trigger.TABLE_CLOSED
