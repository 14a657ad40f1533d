"""Sockets that show several seats of their player: what is lost at one is lost at each."""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import NamedTuple

from actors.contract.conformance.departures import Departures
from actors.contract.conformance.findings import NO_SOURCE, Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

SETTLED = 10 * SECOND
"""What is told of one seat is told of the others by then, also after a short outage."""
MANY = 2
"""Once a player may have closed one of the tables that he sees."""
MOST = 100_000
"""So many sockets are remembered."""
_OF_ALL = ("ping-timeout", "background")
"""Reasons that concern a socket, whatever it shows."""


class _Loss(NamedTuple):
    said: str
    at: int
    """When it arrived, in microseconds since 1970."""
    is_sure: bool
    """Whether it cannot be that of one table alone."""


@dataclass(slots=True)
class _Socket:
    player: str
    up: set[str] = field(default_factory=set)
    """The seats at which it was told, and not lost."""
    loss: _Loss | None = None
    """The first one, while it is up elsewhere."""
    untold: str = ""
    """A seat at which it was up for long after that."""
    is_replaced: bool = False
    """Whether its player has come back there by another."""

    def look(self, place: str, now: int) -> None:
        """Note whether it is up at a seat, long after it was lost at another."""
        if self.loss is not None and place in self.up and now - self.loss.at > SETTLED:
            self.untold = self.untold or place


class Sockets:
    """Every session that was heard of, with all its seats."""

    def __init__(self) -> None:
        self._sockets: OrderedDict[tuple[str, str], _Socket] = OrderedDict()
        """By source and session."""
        self._at: dict[str, set[tuple[str, str]]] = defaultdict(set)
        """By seat those that are up."""
        self._whole: Counter[str] = Counter()
        """By source how many were lost at each of several seats."""

    def hear(self, word: Word, departures: Departures) -> None:
        """Take an event that has not come before."""
        match word.name:
            case Trigger.PLAYER_CONNECTED if word.event and not departures.may_be_before(word):
                self._connected(word)
            case Trigger.PLAYER_DISCONNECTED if word.event:
                self._lost(word)
            case Trigger.SEAT_VACATED:
                self._end(word.place, word.arrival, word.text("player_id"))
            case Trigger.TABLE_CLOSED:
                for place in [one for one in self._at if one.startswith(f"{word.table}/")]:
                    self._end(place, word.arrival)
            case Trigger.GATEWAY_RESET:
                for place in list(self._at):
                    self._end(place, word.arrival, source=word.text("gateway"))
            case _:
                pass

    def _connected(self, word: Word) -> None:
        player, key = word.text("player_id") or "", _key(word)
        if word.data.get("sole") is True:
            self._end(word.place, word.arrival, player, but=key)
        for other in self._at[word.place] - {key}:
            socket = self._sockets[other]
            socket.is_replaced = socket.is_replaced or socket.player == player
        socket = self._sockets.setdefault(key, _Socket(player))
        socket.up.add(word.place)
        socket.loss = None  # it is there: one table was closed
        self._at[word.place].add(key)
        if len(self._sockets) > MOST:
            oldest, gone = self._sockets.popitem(last=False)
            for place in gone.up:
                self._at[place].discard(oldest)

    def _lost(self, word: Word) -> None:
        key = _key(word)
        socket = self._sockets.get(key)
        if socket is None or word.place not in socket.up:
            return
        socket.look(word.place, word.arrival)
        socket.up.discard(word.place)
        self._at[word.place].discard(key)
        if socket.loss is None and socket.up:
            is_sure = word.data.get("reason") in _OF_ALL
            socket.loss, socket.is_replaced = _Loss(str(word), word.arrival, is_sure), False
        elif socket.loss is not None and not socket.up and not socket.untold:
            self._whole[key[0]] += 1

    def _end(
        self,
        place: str,
        now: int,
        player: str | None = None,
        source: str | None = None,
        but: tuple[str, str] | None = None,
    ) -> None:
        """Take that sockets are not up at a seat any more, and that without their loss."""
        for key in list(self._at[place]):
            socket = self._sockets[key]
            if player in {None, socket.player} and source in {None, key[0]} and key != but:
                socket.look(place, now)
                socket.up.discard(place)
                self._at[place].discard(key)

    def tell(self, findings: Findings, now: int, not_judged: Collection[str]) -> None:
        """Add what is wrong, as of now."""
        found: dict[str, list[tuple[str, _Socket, _Loss]]] = defaultdict(list)
        for (source, session), socket in self._sockets.items():
            for place in socket.up:
                socket.look(place, now)
            if socket.untold and socket.loss is not None and source not in not_judged:
                found[source].append((session, socket, socket.loss))
        for source, those in found.items():
            are_many = len(those) >= MANY and len(those) > self._whole[source]
            for session, socket, loss in those:
                told = (
                    f"{loss.said}: session {session} of {socket.player} is lost there, and at"
                    f" {socket.untold} it was still open {SETTLED // SECOND} s later"
                )
                if are_many or loss.is_sure or socket.is_replaced:
                    findings.add(Rule.LOSS_UNTOLD, source, told)
                else:
                    told += (
                        "; if its socket was lost, and not one table closed, tell that of each seat"
                    )
                    findings.hint(told, source, Role.GATEWAY, Rule.LOSS_UNTOLD)


def _key(word: Word) -> tuple[str, str]:
    return word.source or NO_SOURCE, word.text("session_id") or ""
