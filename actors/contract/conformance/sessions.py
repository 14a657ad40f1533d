"""The players' sessions, as gateways tell them: begun, ended, and what does not go together."""

from __future__ import annotations

from collections import OrderedDict, defaultdict, deque
from collections.abc import Collection
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, NamedTuple

from actors.contract.conformance.beginnings import Beginnings
from actors.contract.conformance.departures import Departures
from actors.contract.conformance.endless import endless, left_open
from actors.contract.conformance.findings import NO_SOURCE, Findings
from actors.contract.conformance.resets import Resets
from actors.contract.conformance.restarts import restarted
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.session import Session
from actors.contract.conformance.silent import Silent
from actors.contract.conformance.sockets import Sockets
from actors.contract.conformance.soles import Soles
from actors.contract.conformance.unknown import Unknown
from actors.contract.conformance.views import Views
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

MOST_IN_SEAT, MOST_OWNERS, MOST_LEFT = 64, 200_000, 10_000
"""So many sessions are remembered: of a seat those that are not live, and whose each was; and so
many seats that were left with sessions open."""


@dataclass(slots=True)
class _Seat:
    sessions: dict[tuple[str, str], Session] = field(default_factory=dict)
    early: dict[tuple[str, str], int] = field(default_factory=dict)
    """Stamps of words that a session has ended of which nothing else is known yet."""

    def begin(self, session: Session) -> None:
        """Take one that is new."""
        key = (session.player, session.id)
        session.is_returned = any(
            one.is_silent
            and not one.is_over
            and (one.player, one.source) == (session.player, session.source)
            for one in self.sessions.values()
        )
        session.ended = self.early.pop(key, None)
        session.is_over = session.ended is not None and session.ended > session.stamp
        self.sessions[key] = session

    def forget_one(self) -> bool:
        """Forget the oldest session that is over; returns whether there was one."""
        over = (key for key, session in self.sessions.items() if session.is_over)
        if (oldest := next(over, None)) is None:
            return False
        del self.sessions[oldest]
        return True


class _Left(NamedTuple):
    """A seat that was vacated, or its table closed, while sessions were live that cannot be."""

    place: str
    source: str
    sessions: list[Session]
    if_never_ends: str | None
    """Why some must be over, if this source never ends a session."""
    if_ever_ends: str | None


class Sessions:
    """The sessions that were heard of: all that are live, of the others the latest."""

    def __init__(self, findings: Findings, beginnings: Beginnings) -> None:
        """Findings that are certain at once are added there; the others by `tell`."""
        self._findings = findings
        self._unknown = Unknown(beginnings)
        self._seats: dict[str, _Seat] = defaultdict(_Seat)
        self._owners: OrderedDict[tuple[str, str], str] = OrderedDict()
        """The player of each session, by source and session."""
        self._muddled: set[str] = set()
        self._ends: set[str] = set()
        """Sources that have ever ended a session."""
        self._not_later: list[tuple[str, str]] = []
        self._left = deque[_Left](maxlen=MOST_LEFT)
        self._resets, self._soles, self._sockets = Resets(), Soles(), Sockets()
        self._departures, self._silent, self._views = Departures(), Silent(), Views()
        self._gateways: set[str] = set()
        """Sources that have told a session."""

    def hear(self, word: Word) -> None:
        """Take an event that has not come before."""
        source = word.source or NO_SOURCE
        self._sockets.hear(word, self._departures)
        if word.name in {Trigger.TURN_STARTED, Trigger.TURN_ACTED}:
            self._views.hear(word, self._seats[word.place].sessions.values())
            return
        if word.name is Trigger.GATEWAY_RESET:
            self._ends.add(source)
            self._silent.lost(word.text("gateway") or source)
            self._resets.hear(word, self._live())
            return
        if word.name in {Trigger.SEAT_VACATED, Trigger.TABLE_CLOSED}:
            self._departures.hear(word)
            self._forget(word)
            return
        if word.refusal is not None:
            self._muddled.add(source)
        if word.name not in {Trigger.PLAYER_CONNECTED, Trigger.PLAYER_DISCONNECTED}:
            return
        player, session_id = word.text("player_id"), word.text("session_id")
        if player is None or session_id is None or word.stamp is None or word.table is None:
            self._muddled.add(source)
        elif word.name is Trigger.PLAYER_CONNECTED:
            self._connected(word, player, session_id, word.stamp)
        else:
            self._ends.add(source)
            self._silent.lost(source)
            self._disconnected(word, player, session_id, word.stamp)

    def _connected(self, word: Word, player: str, session_id: str, stamp: int) -> None:
        place, source = f"{word.table}/{word.seat}", word.source or NO_SOURCE
        owner = self._owners.setdefault((source, session_id), player)
        if len(self._owners) > MOST_OWNERS:
            self._owners.popitem(last=False)
        if owner != player:
            told = f"{word}: session {session_id} of {player} was that of {owner}"
            self._findings.add(Rule.SESSION_REUSED, word.source, told)
            return
        self._gateways.add(source)
        seat = self._seats[place]
        key = (player, session_id)
        self._unknown.connected(word, player, stamp, is_anew=source in self._resets)
        session = seat.sessions.get(key)
        if session is None:
            session = Session(place, player, session_id, source, word.arrival, stamp)
            seat.begin(session)
            if session.is_returned:
                self._silent.came_back(source, player, str(word))
            session.is_over = session.is_over or self._departures.may_be_before(word)
            self._resets.end(session)
            if len(seat.sessions) > MOST_IN_SEAT and seat.forget_one():
                self._unknown.forget(place)
        else:
            self._check_source(session, word)
            if session.ended is not None and stamp > session.ended and session.is_over:
                told = f"{word}: {session} had ended"
                self._findings.add(Rule.SESSION_REUSED, word.source, told)
                session.is_over = False
            self._soles.alive(session, word, stamp)
            session.live(word.arrival, stamp)
        if word.data.get("sole") is True:
            self._ends.add(source)
            for other in seat.sessions.values():
                if other.player == player and other is not session:
                    self._soles.end(other, word)

    def _disconnected(self, word: Word, player: str, session_id: str, stamp: int) -> None:
        seat, source = self._seats[word.place], word.source or NO_SOURCE
        key = (player, session_id)
        session = seat.sessions.get(key)
        if session is None:
            seat.early[key] = max(stamp, seat.early.get(key, 0))
            is_elsewhere = (source, session_id) in self._owners
            self._unknown.lost(word, player, session_id, stamp, is_elsewhere=is_elsewhere)
            return
        self._check_source(session, word)
        if stamp <= session.stamp and not session.is_over:
            behind = (session.stamp - stamp) / SECOND
            when = f"{behind:g} s before" if behind else "at the same instant as"
            told = f"{word}: {session}, stamped {when} its connection"
            self._not_later.append((source, told))
        self._resets.lost(session, word, stamp)
        self._soles.alive(session, word, stamp)
        session.ended = max(stamp, session.ended or 0)
        session.is_over = True

    def _check_source(self, session: Session, word: Word) -> None:
        if (word.source or NO_SOURCE) != session.source:
            told = f"{word}: {session} is one of {session.source}"
            self._findings.add(Rule.SESSION_OF_TWO_SOURCES, word.source, told)

    def decided(self, data: dict[str, Any]) -> None:
        """Take the data of a `decision.made`: of a connected player, that he was silent."""
        seat = self._seats.get(f"{data.get('table_id')}/{data.get('seat')}")
        if seat is None or data.get("connected") is not True:
            return
        for session in seat.sessions.values():
            if session.player == data.get("player_id"):
                session.is_silent = True

    def _forget(self, word: Word) -> None:
        for place, seat in self._seats.items():
            whole = f"{word.table}/"
            if not (place == f"{whole}{word.seat}" if word.seat else place.startswith(whole)):
                continue
            gone = word.text("player_id")
            live = [
                one
                for one in seat.sessions.values()
                if not one.is_over and gone in {None, one.player}
            ]
            self._leave(place, live, word.arrival)
            for session in live:
                session.is_over = True

    def _leave(self, place: str, live: list[Session], now: int) -> None:
        """Judge what will not be live at the end: who tidies up has not ended it before."""
        for source in dict.fromkeys(one.source for one in live):
            his = [one for one in live if one.source == source]
            why = [endless(his, now, ever_ends=ends) for ends in (False, True)]
            if any(why):
                self._left.append(_Left(place, source, his, *why))

    def is_whole(self, place: str, player: str, at: int) -> bool:
        """Say whether all sessions were heard of that a player had in a seat at an instant."""
        return self._unknown.is_whole(place, player, at)

    def open(self) -> int:
        """Count the sessions, of those that are judged, that are live."""
        return sum(self._findings.covers(Role.GATEWAY, one.source) for one in self._live())

    def tell(self, findings: Findings, now: int, wrong_clocks: Collection[str]) -> None:
        """Add what is wrong, as of now; stamps of wrong clocks are not judged."""
        for source, told in self._not_later:
            if source not in wrong_clocks:
                findings.add(Rule.DISCONNECT_NOT_LATER, source, told)
        self._resets.tell(findings, self._gateways, wrong_clocks)
        self._soles.tell(findings, wrong_clocks)
        not_judged = {*self._muddled, *wrong_clocks}
        self._unknown.tell(findings, now, not_judged)
        self._sockets.tell(findings, now, not_judged)
        self._silent.tell(findings, self._muddled)
        self._tell_left(findings)
        self._tell_live(findings, now)
        known = [one for seat in self._seats.values() for one in seat.sessions.values()]
        for source, why in restarted(known, now):
            if source not in self._muddled and source not in self._resets:
                findings.add(Rule.SESSION_WITHOUT_END, source, why)

    def _tell_left(self, findings: Findings) -> None:
        for left in self._left:
            why = left.if_ever_ends if left.source in self._ends else left.if_never_ends
            is_over = any(one.ended is not None for one in left.sessions)  # ended only afterwards
            if why and not is_over and left.source not in self._muddled:
                told = f"{left.place}: {why}, until the seat was left"
                findings.add(Rule.SESSION_WITHOUT_END, left.source, told)

    def _tell_live(self, findings: Findings, now: int) -> None:
        by_seat = sorted(self._live(), key=lambda one: (one.place, one.source))
        tabs: dict[str, list[str]] = defaultdict(list)
        for (place, by), group in groupby(by_seat, key=lambda one: (one.place, one.source)):
            live = list(group)
            if by in self._muddled:
                continue
            if why := endless(live, now, ever_ends=by in self._ends):
                findings.add(Rule.SESSION_WITHOUT_END, by, f"{place}: {why}")
            elif why := left_open(live, now):
                tabs[by].append(f"{place}: {why}")
        for by, those in tabs.items():
            self._hint(findings, by, those)

    def _hint(self, findings: Findings, by: str, told: list[str]) -> None:
        """Say what may be tabs as well: seat by seat, but once if this gateway ends sessions."""
        if by in self._ends:
            seats = "seat" if len(told) == 2 else "seats"  # noqa: PLR2004 - one, and another
            others = f", and so in {len(told) - 1} other {seats}" if len(told) > 1 else ""
            end = "which tabs may be; if they are not, the end of one is missing"
            findings.hint(f"{told[0]}{others}, {end}", by, Role.GATEWAY, Rule.SESSION_WITHOUT_END)
            return
        for one in told:
            end = (
                "which tabs may be, and no session of this gateway has ended yet: listen until"
                " one has"
            )
            findings.hint(f"{one}, {end}", by, Role.GATEWAY, Rule.SESSION_WITHOUT_END)

    def _live(self) -> list[Session]:
        return [
            session
            for seat in self._seats.values()
            for session in seat.sessions.values()
            if not session.is_over
        ]
