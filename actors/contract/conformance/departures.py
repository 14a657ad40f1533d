"""Who has left his seat: a gateway that has not heard of it yet may still speak of him there."""

from __future__ import annotations

from collections import OrderedDict

from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

SETTLED = 2 * SECOND
"""By then a gateway knows who has left."""
MOST = 10_000
"""So many departures are remembered."""


class Departures:
    """The latest ones.  Instants are microseconds since 1970."""

    def __init__(self) -> None:
        self._gone: OrderedDict[tuple[str | None, str | None], int] = OrderedDict()
        """By seat and player, or by table, when it was said."""

    def hear(self, word: Word) -> None:
        """Take a `seat.vacated` or `table.closed`."""
        of_seat = word.name is Trigger.SEAT_VACATED
        key = (word.place, word.text("player_id")) if of_seat else (word.table, None)
        self._gone[key] = word.arrival
        if len(self._gone) > MOST:
            self._gone.popitem(last=False)

    def may_be_before(self, word: Word) -> bool:
        """Say whether a word of a player at a seat was said before his departure was known."""
        keys = ((word.place, word.text("player_id")), (word.table, None))
        at = max(self._gone.get(key, 0) for key in keys)
        return (word.stamp or word.arrival) <= at + SETTLED
