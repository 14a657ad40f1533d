"""Seats at which players act, though no session of theirs was told there."""

from __future__ import annotations

from collections import OrderedDict, deque
from dataclasses import dataclass
from typing import NamedTuple

from actors.contract.conformance.beginnings import Beginnings
from actors.contract.conformance.findings import NO_SOURCE, Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

SETTLED = 2 * SECOND
"""What crosses on its way is there after so long."""
OUTAGE = 30 * SECOND
"""So long no outage keeps what gateways say, and not what engines do."""
ACTS = 3
"""Who has acted so often himself is there."""
MOST, MOST_UNTOLD = 200_000, 10_000
"""So many players are remembered by seat, and so many who were told there at last."""


class _OnTurn(NamedTuple):
    player: str
    turn: str | None
    is_vouched_for: bool
    """Whether the engine says that he is connected: he may be a bot of the house."""


@dataclass(slots=True)
class _Acts:
    """How often a player has acted at a seat, and since when: microseconds since 1970."""

    since: int
    times: int = 0


class _Found(NamedTuple):
    place: str
    source: str
    told: str


class Seats:
    """Whose sessions were told at which seats, and who acts there without."""

    def __init__(self, beginnings: Beginnings) -> None:
        self._beginnings = beginnings
        self._told: OrderedDict[tuple[str, str], str] = OrderedDict()
        """By seat and player who has told a session."""
        self._latest: dict[str, str] = {}
        """By player where one was told last."""
        self._on_turn: dict[str, _OnTurn] = {}
        self._acts: OrderedDict[tuple[str, str], _Acts] = OrderedDict()
        """By seat and player."""
        self._untold = deque[_Found](maxlen=MOST_UNTOLD)
        """Those who were told there at last."""
        self._heard: dict[str, int] = {}
        """By gateway the latest stamp: what it has said before is there."""

    def hear(self, word: Word) -> None:
        """Take an event that has not come before."""
        player = word.text("player_id")
        match word.name:
            case Trigger.TURN_STARTED if player and word.event:
                is_vouched_for = word.data.get("connected") is True
                self._on_turn[word.place] = _OnTurn(player, word.text("turn_id"), is_vouched_for)
            case Trigger.TURN_ACTED if word.event:
                self._act(word)
            case Trigger.PLAYER_CONNECTED | Trigger.PLAYER_DISCONNECTED if player:
                self._tell_of(word, player, word.source or NO_SOURCE)
            case _:
                pass

    def gateway_of(self, place: str, player: str) -> str | None:
        """Return who has told a session of a player at a seat."""
        return self._told.get((place, player))

    def _tell_of(self, word: Word, player: str, source: str) -> None:
        key = (word.place, player)
        stamp = self._heard[source] = word.stamp or word.arrival
        acts = self._acts.pop(key, None)
        if acts is not None and (found := self._found(key, acts, stamp)):
            self._untold.append(found)
        self._told[key] = source
        self._latest[player] = word.place
        if len(self._told) > MOST:
            (_, forgotten), _ = self._told.popitem(last=False)
            self._latest.pop(forgotten, None)

    def _act(self, word: Word) -> None:
        here = self._on_turn.get(word.place)
        if here is None or here.turn != word.text("turn_id") or here.is_vouched_for:
            return
        key = (word.place, here.player)
        if word.data.get("by", "player") == "player" and key not in self._told:
            self._acts.setdefault(key, _Acts(word.arrival)).times += 1
            if len(self._acts) > MOST:
                self._acts.popitem(last=False)

    def _found(self, key: tuple[str, str], acts: _Acts, known: int) -> _Found | None:
        """Say whether a player acts without a session, whom a gateway knows.

        `known`: up to when gateways have said everything.
        """
        place, player = key
        elsewhere = self._latest.get(player)
        if acts.times < ACTS or elsewhere is None:
            return None
        source = self._told[elsewhere, player]
        if max(known, self._heard[source]) - acts.since <= SETTLED:
            return None
        told = f"{player} acts at {place}, and no session of his was told there, but at {elsewhere}"
        return _Found(place, source, told)

    def tell(self, findings: Findings, now: int) -> None:
        """Add what is wrong, as of now; a hint, where a socket may be older than our listening."""
        still = (self._found(key, acts, now - OUTAGE) for key, acts in self._acts.items())
        found = [*self._untold, *(one for one in still if one is not None)]
        if self._beginnings.is_whole:
            for one in found:
                findings.add(Rule.SEAT_UNTOLD, one.source, one.told)
            return
        found = [one for one in found if self._beginnings.is_filled(one.place.rpartition("/")[0])]
        if found:
            _, source, told = found[0]
            others = f" (and {len(found) - 1} more such)" if len(found) > 1 else ""
            todo = "tell each session for every seat of its player, and again when he takes another"
            findings.hint(f"{told}{others}: {todo}", source, Role.GATEWAY, Rule.SEAT_UNTOLD)
