"""Whether gateways and engines mean the same players by the same seats."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

from actors.contract.conformance.findings import NO_SOURCE, Findings
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.seats import Seats
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

SETTLED = 2 * SECOND
"""What crosses on its way is there after so long."""
SEATS = 2
"""In one seat it may be chance that a former player's socket is still open."""


@dataclass(slots=True)
class _Gateway:
    has_met: bool = False
    """Whether an engine has ever meant the player that it means, in any seat."""
    differs: dict[str, str] = field(default_factory=dict)
    """By seat whom the one means, and whom the other."""


class Players:
    """Who was connected, and who was on turn, in each seat."""

    def __init__(self, seats: Seats) -> None:
        self._seats = seats
        self._there: dict[str, dict[str, tuple[str, int]]] = defaultdict(dict)
        """By seat and gateway who is connected, and since which arrival."""
        self._gateways: dict[str, _Gateway] = defaultdict(_Gateway)

    def hear(self, word: Word) -> None:
        """Take an event that has not come before."""
        player, source = word.text("player_id"), word.source or NO_SOURCE
        match word.name:
            case Trigger.TURN_STARTED if player and word.event:
                self._start(word, player)
            case Trigger.PLAYER_CONNECTED if player and word.event:
                self._there[word.place][source] = (player, word.arrival)
            case Trigger.PLAYER_DISCONNECTED if player:
                if self._there[word.place].get(source, ("", 0))[0] == player:
                    del self._there[word.place][source]
            case Trigger.SEAT_VACATED:
                self._there.pop(word.place, None)
            case Trigger.TABLE_CLOSED:
                for place in [one for one in self._there if one.startswith(f"{word.table}/")]:
                    del self._there[place]
            case _:
                pass

    def tell(self, findings: Findings) -> None:
        """Add what is wrong."""
        for source, one in self._gateways.items():
            if not one.has_met and len(one.differs) >= SEATS:
                for told in one.differs.values():
                    findings.add(Rule.PLAYERS_DIFFER, source, told)

    def _start(self, word: Word, player: str) -> None:
        if (by := self._seats.gateway_of(word.place, player)) is not None:
            self._gateways[by].has_met = True
        for source, (other, since) in self._there.get(word.place, {}).items():
            if other != player and word.arrival - since > SETTLED:
                told = f"{word.place}: {other} is connected there, and {word} is of {player}"
                self._gateways[source].differs.setdefault(word.place, told)
