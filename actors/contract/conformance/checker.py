"""Finds what breaks the contract: messages with arrivals in, findings out; no clock, no I/O."""

from __future__ import annotations

import json
from collections import OrderedDict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from actors.contract.conformance import single, words
from actors.contract.conformance.attendance import Attendance
from actors.contract.conformance.beginnings import Beginnings
from actors.contract.conformance.clocks import Clocks
from actors.contract.conformance.findings import Finding, Findings
from actors.contract.conformance.players import Players
from actors.contract.conformance.refusals import OF_REFUSALS
from actors.contract.conformance.returns import Returns
from actors.contract.conformance.roles import Role, role_of
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.seats import Seats
from actors.contract.conformance.sessions import Sessions
from actors.contract.conformance.timeouts import Timeouts
from actors.contract.conformance.turns import Turns
from actors.contract.conformance.words import Caught, Word
from statecharts.base.digests import long
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages.errors import Code

IDS = 200_000
"""How many ids are remembered."""
_SEEN_BY_US = {Code.MALFORMED, Code.UNKNOWN_TYPE, Code.TOO_LARGE}
_NOT_THEIRS = {Code.FAILED}


class _Seen(NamedTuple):
    said: str
    """A digest of all of it."""
    name: Trigger | None
    card: str | None


class _Refused(NamedTuple):
    source: str | None
    id: str | None
    code: str
    told: str
    role: Role


@dataclass(frozen=True, slots=True)
class Found:
    """All that there is to tell."""

    findings: Sequence[Finding]
    hints: Sequence[str]
    heard: int
    """Events of the role and source, those once that came again to their right slot."""
    others: int
    """Events of the role that are not judged, being of other sources or of none that is named."""
    open: dict[str, int]
    """How many turns and sessions are going on."""


class Checker:
    """What was heard on a broker, judged in one role."""

    def __init__(self, role: Role, source: str = "") -> None:
        """`source`: judge those sources alone that begin so."""
        self._role = role
        self._findings = Findings(role, source)
        self._attendance, self._beginnings = Attendance(), Beginnings()
        self._turns = Turns(self._findings, self._attendance, self._beginnings)
        self._sessions = Sessions(self._findings, self._beginnings)
        self._seats = Seats(self._beginnings)
        self._players = Players(self._seats)
        self._returns = Returns()
        self._clocks, self._timeouts = Clocks(), Timeouts()
        self._seen: OrderedDict[tuple[str, str], _Seen] = OrderedDict()
        """By source and id."""
        self._refused: list[_Refused] = []
        self.heard = 0
        """Events of the role and source that were heard, repetitions included."""
        self.others = 0
        """Events of the role that are not of the sources that are judged."""

    def event(self, caught: Caught) -> None:
        """Take a message that was published to the service."""
        read = words.read(caught)
        if not isinstance(read, list):
            rule = Rule.TOO_LARGE if read.code is Code.TOO_LARGE else Rule.MALFORMED
            self._count(Role.BOTH, None)
            self._findings.add(rule, None, f"a batch with key {caught.routing_key}: {read.detail}")
            return
        for word in read:
            self._word(word)

    def _word(self, word: Word) -> None:
        is_first = self._is_first(word)
        if is_first or not word.caught.is_moved:
            self._count(word.role, word.source)
        if not is_first:
            return  # what is wrong with it was told the first time
        told = list(single.faults(word))
        for rule, example in told:
            self._findings.add(rule, word.source, example, word.role)
        if told:
            self._turns.told.add((word.source, word.id))
        self._clocks.hear(word)
        self._timeouts.hear(word)
        self._beginnings.hear(word)
        self._returns.hear(word)  # of every gateway: a player may come back by another
        is_theirs = self._findings.covers(Role.BOTH, word.source)
        if is_theirs:
            self._turns.hear(word)
        if is_theirs or word.role is not Role.GATEWAY:  # engines say who has left
            self._attendance.hear(word)
            self._sessions.hear(word)
            self._seats.hear(word)
            self._players.hear(word)

    def _count(self, role: Role, source: str | None) -> None:
        if self._findings.covers(role, source):
            self.heard += 1
        elif self._role.covers(role):
            self.others += 1

    def _is_first(self, word: Word) -> bool:
        """Say whether an event has not come before; tells of one that has the id of another."""
        if word.id is None or word.source is None:
            return True
        said = long(json.dumps(word.raw, sort_keys=True))
        key = (word.source, word.id)
        known = self._seen.get(key)
        card = word.text("card") if word.name is Trigger.CARD_CHOSEN else None
        self._seen[key] = _Seen(said, word.name, card)
        if known is None:
            if len(self._seen) > IDS:
                self._seen.popitem(last=False)
            return True
        if known.said == said:
            return False
        told = f"{word}: this id has come with other content"
        self._findings.add(Rule.ID_REUSED, word.source, told, word.role)
        return True

    def output(self, body: bytes, arrival: int, *, is_unheard: bool = False) -> None:
        """Take a message of the service's; `is_unheard`: no queue took it.  Others are left out."""
        try:
            output: dict[str, Any] = json.loads(body)
            data: dict[str, Any] = output["data"]
            match output["type"]:
                case "seatwarden.decision.made.v1":
                    self._turns.decided(data, arrival, is_unheard=is_unheard)
                    self._sessions.decided(data)
                case "seatwarden.turn.uncovered.v1":
                    self._turns.uncovered(data)
                case "seatwarden.seat.changed.v1":
                    until = data["until"]
                    self._turns.lasts(data, from_rfc3339(until) if until else None)
                case "seatwarden.event.refused.v1":
                    self._note_refusal(data)
                case _:
                    pass
        except (ValueError, TypeError, KeyError):
            return  # somebody else's: who may publish there is the broker's affair

    def _note_refusal(self, data: dict[str, Any]) -> None:
        code, source, id_ = data["code"], data.get("refused_source"), data.get("refused_id")
        self._turns.refused(source, id_, code)
        if code in _SEEN_BY_US | _NOT_THEIRS or (source, id_) in self._turns.told:
            return
        known = self._seen.get((source or "", id_ or ""))
        what = [known.name.value if known and known.name else "event", str(id_ or "without id")]
        if table := data.get("table_id"):
            seat = data.get("seat")
            what.append(f"at {table}/{seat}" if seat else f"at {table}")
        if known and known.card:
            what.append(f"with card {known.card}")
        told = f"{' '.join(what)}: {code}, {data.get('detail')}"
        role = role_of(known.name if known else None)
        self._refused.append(_Refused(source, id_, code, told, role))

    def findings(self, now: int) -> list[Finding]:
        """Return what breaks the contract, as of now (microseconds since 1970)."""
        return self._judged(now).listed()

    def open(self, now: int) -> dict[str, int]:
        """Count the turns and sessions that are going on."""
        return {"turns": self._turns.open(now), "sessions": self._sessions.open()}

    def found(self, now: int) -> Found:
        """Return all that there is to tell, as of now (microseconds since 1970)."""
        judged = self._judged(now)
        return Found(judged.listed(), judged.hints, self.heard, self.others, self.open(now))

    def _judged(self, now: int) -> Findings:
        found = self._findings.copy()
        wrong = self._clocks.wrong()
        self._clocks.tell(found)
        for one in self._refused:
            is_told = (one.source, one.id) in self._turns.told
            if not is_told and not (one.code == Code.STALE and one.source in wrong):
                todo = OF_REFUSALS.get(one.code)
                found.add(Rule.REFUSED, one.source, one.told, one.role, todo=todo)
        for source, told in self._turns.not_newer:
            if source not in wrong:
                found.add(Rule.START_NOT_NEWER, source, told)
        self._turns.tell(found, now, wrong)
        self._sessions.tell(found, now, wrong)
        self._players.tell(found)
        self._seats.tell(found, now)
        self._returns.tell(found, now, self._sessions.is_whole, wrong)
        self._timeouts.tell(found, wrong)
        return found
