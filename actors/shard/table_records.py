"""The audit records that concern a table and not one turn. Times are Unix microseconds."""

from typing import Any, NamedTuple

from msgspec.structs import replace

from statecharts.base.digests import digest128
from statecharts.base.states import Trigger
from statecharts.messages.events import Event
from statecharts.messages.outputs import to_cloudevent
from statecharts.messages.payloads import DiscardTurn, HandEnded, TurnStarted
from statecharts.model.table import Table

HAND_END = "seatwarden.hand.end.v1"
"""A hand with a discard has ended, so the cards in its records may be shown."""


class TableRecord(NamedTuple):
    """A record of the type `HAND_END`."""

    type: str
    table_id: str
    at: int
    data: dict[str, Any]

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        data = {"table_id": self.table_id, **self.data}
        id_ = digest128(self.type, self.table_id, self.at, *self.data.values())
        return to_cloudevent(self.type, id_, self.at, self.table_id, data)


def follow_hand(table: Table, event: Event, date: int) -> Table:
    """Update `discard_hand` for an applied event. A turn of a later hand also ends that hand."""
    hand, data = table.discard_hand, event.data
    if hand is not None:
        hand_id, started = hand
        is_over = isinstance(data, HandEnded) and data.hand_id == hand_id
        is_next = isinstance(data, TurnStarted) and data.hand_id != hand_id
        if is_over or ((is_next or event.name is Trigger.TABLE_CLOSED) and date > started):
            hand = None
    if hand is None and isinstance(data, DiscardTurn):
        hand = data.hand_id, date
    return table if hand == table.discard_hand else replace(table, discard_hand=hand)


def find_records(before: Table, after: Table, event: Event, at: int) -> list[TableRecord]:
    """Return the records of the changes that an event has made to its table."""
    records = []
    if before.discard_hand and before.discard_hand != after.discard_hand:
        hand = {"hand_id": before.discard_hand[0]}
        records.append(TableRecord(HAND_END, event.table_id, at, hand))
    return records
