"""Losses of sessions that were never connected: told only where we have heard all of a player.

Who begins to listen while a table plays knows nothing of the sockets that were open before: their
losses are nobody's fault.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field

from actors.contract.conformance.beginnings import Beginnings
from actors.contract.conformance.findings import Findings
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.words import Word
from statecharts.base.time import SECOND

MOST, MOST_PLAYERS = 16, 64
"""So many of a player are remembered, and so many players of a seat."""
OLD_ONES = 2
"""So many sockets a player may have had open since before we listened."""
CLOSED = 10 * SECOND
"""By then a gateway has closed the sockets that a `sole` has ended."""
SETTLED = 2 * SECOND
"""What crosses on its way is there after so long."""


@dataclass(frozen=True, slots=True)
class Loss:
    """The loss of a session of which nothing else is known.  Microseconds since 1970."""

    source: str
    session: str
    stamp: int
    arrival: int
    said: str


@dataclass(slots=True)
class Listened:
    """What was heard of one player in one seat."""

    since: int
    """The stamp of the connection with which it began."""
    is_early: bool
    """Whether no engine had spoken of the table before."""
    is_next: bool
    """Whether the seat was another's before."""
    anew: str | None
    """The gateway that had begun anew before, if it is his."""
    losses: dict[str, Loss] = field(default_factory=dict)
    """By session."""

    soles: list[int] = field(default_factory=list)
    """The stamps of the first two connections of his that were said to be the only one."""

    def lose(self, word: Word, session: str, stamp: int) -> None:
        """Take the loss of a session that is not known."""
        loss = Loss(word.source or "", session, stamp, word.arrival, str(word))
        if len(self.losses) < MOST:
            self.losses.setdefault(session, loss)

    def wrong(self, now: int, *, is_filled: bool) -> list[Loss]:
        """Return the losses that are of no session, as of now.

        `is_filled`: of the table it was heard how its players came, before an engine spoke of it.
        Who comes alone may as well have come back, while we began to listen.  An old socket is dead
        by the time its player has a new one, but for tabs; of those there are few.
        """
        late = [one for one in self.losses.values() if one.stamp > self.since]
        is_whole = self.is_next or (self.is_early and is_filled) or len(late) > OLD_ONES
        return [
            one
            for one in late
            if (is_whole or one.source == self.anew or self._is_beyond_sole(one, late))
            and now - one.arrival > SETTLED
        ]

    def _is_beyond_sole(self, loss: Loss, late: list[Loss]) -> bool:
        """Say whether a loss cannot be that of a socket that a `sole` has ended.

        All from before we listened are ended by the first, and closed soon after it.
        """
        if not self.soles:
            return False
        first, *further = self.soles
        if loss.stamp > first + CLOSED:
            return True
        after = [one for one in late if one.stamp > first]
        return len(after) > 1 and bool(further) and loss.stamp > further[0]


class Unknown:
    """Those of all seats."""

    def __init__(self, beginnings: Beginnings) -> None:
        self._beginnings = beginnings
        self._seats: dict[str, dict[str, Listened | None]] = defaultdict(dict)
        """What was heard of each player; None where it did not begin with a connection."""
        self._forgotten: set[str] = set()
        """Seats of which not everything is remembered."""

    def forget(self, place: str) -> None:
        """Take that not all is remembered of a seat."""
        self._forgotten.add(place)

    def is_whole(self, place: str, player: str, at: int) -> bool:
        """Say whether none of his sessions in a seat was older then than our listening."""
        listened = self._seats.get(place, {}).get(player)
        if listened is None or place in self._forgotten:
            return False
        if listened.is_next or any(sole < at for sole in listened.soles):
            return True
        return listened.is_early and self._beginnings.is_filled(place.rpartition("/")[0])

    def connected(self, word: Word, player: str, stamp: int, *, is_anew: bool) -> None:
        """Take a connection; `is_anew`: its gateway has begun anew while we listened."""
        players = self._seats[word.place]
        is_sole = word.data.get("sole") is True
        if (listened := players.get(player)) is not None:
            pass
        elif player in players:
            if is_sole:  # what was before, and has not been heard, is over
                listened = Listened(stamp, is_early=False, is_next=False, anew=None)
                players[player] = listened
        else:
            listened = players[player] = Listened(
                stamp,
                is_early=self._beginnings.is_early(word),
                is_next=any(players.values()),
                anew=word.source if is_anew else None,
            )
            if len(players) > MOST_PLAYERS:
                del players[next(iter(players))]
                self.forget(word.place)
        if listened is not None:
            listened.losses.pop(word.text("session_id") or "", None)
            if is_sole and stamp not in listened.soles:
                listened.soles = [*listened.soles, stamp][:2]

    def lost(
        self, word: Word, player: str, session: str, stamp: int, *, is_elsewhere: bool
    ) -> None:
        """Take the loss of a session that is not known here; `is_elsewhere`: but in other seats."""
        listened = self._seats[word.place].setdefault(player, None)
        if listened is not None and not is_elsewhere and word.refusal is None:
            listened.lose(word, session, stamp)

    def tell(self, findings: Findings, now: int, not_judged: Collection[str]) -> None:
        """Add what is wrong, as of now."""
        for place, players in self._seats.items():
            if place in self._forgotten:
                continue
            is_filled = self._beginnings.is_filled(place.rpartition("/")[0])
            for player, listened in players.items():
                for loss in listened.wrong(now, is_filled=is_filled) if listened else ():
                    if loss.source in not_judged:
                        continue
                    told = f"{loss.said}: session {loss.session} of {player} was never connected"
                    findings.add(Rule.UNKNOWN_SESSION, loss.source, told)
