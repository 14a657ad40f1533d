"""The turns of each table: opened, decided, closed; and what does not go together in that."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterator
from typing import Any
from weakref import WeakValueDictionary

from actors.contract.conformance.attendance import Attendance
from actors.contract.conformance.beginnings import Beginnings
from actors.contract.conformance.findings import NO_SOURCE, Findings
from actors.contract.conformance.habits import Habits
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.table import Early, Table
from actors.contract.conformance.tallies import (
    Tally,
    tell_crossed,
    tell_forestalled,
    tell_late,
    tell_unsaid,
)
from actors.contract.conformance.turn import Turn, begun
from actors.contract.conformance.unclosed import tell_unclosed
from actors.contract.conformance.verdicts import BESIDE_DECISIONS, OVERDUE, verdict
from actors.contract.conformance.words import Word
from statecharts.base.states import State, Trigger
from statecharts.messages.errors import Code

MOST_TURNS = 100_000
"""So many turns are remembered."""


class Turns:
    """The turns that were heard of: all that something is wrong with, of the others the latest."""

    def __init__(self, findings: Findings, attendance: Attendance, beginnings: Beginnings) -> None:
        """Findings that are certain at once are added there; the others by `tell`."""
        self._findings = findings
        self._attendance = attendance
        self._beginnings = beginnings
        self._tables: dict[str, Table] = defaultdict(Table)
        self._habits = Habits()
        self._muddled: set[str] = set()
        self.told: set[tuple[str | None, str | None]] = set()
        """Source and id of events that a refusal by the service says nothing new of."""
        self.not_newer: list[tuple[str, str]] = []
        self._order: deque[tuple[str, str]] = deque()
        self._starts: WeakValueDictionary[tuple[str, str], Turn] = WeakValueDictionary()
        """By source and id of their starts."""
        self._tallies: dict[str, Tally] = defaultdict(Tally)
        """Of turns that are forgotten, by source."""
        self._crossed: Counter[tuple[str, str]] = Counter()
        """How many of these crossed their decisions, by source and who has acted."""

    # -- What backends say

    def hear(self, word: Word) -> None:
        """Take an event that has not come before."""
        table = self._tables[word.table] if word.table else None
        if word.refusal and (table is None or word.name is None):
            self._muddled.add(word.source or NO_SOURCE)
        if table is None:
            return
        match word.name:
            case Trigger.TURN_STARTED:
                self._start(table, word)
            case Trigger.TURN_ACTED | Trigger.TURN_CANCELLED | Trigger.TURN_EXTENDED:
                self._of_a_turn(table, word, word.text("turn_id"))
            case Trigger.SEAT_VACATED:
                table.leave(word)
            case Trigger.HAND_ENDED:
                self._habits.end(word)
                table.hands.end(word)
                table.end(word, lambda turn: turn.hand == word.text("hand_id"))
            case Trigger.TABLE_CLOSED:
                table.end(word)
            case Trigger.TABLE_PAUSED | Trigger.TABLE_RESUMED:
                table.pause(is_paused=word.name is Trigger.TABLE_PAUSED)
            case _:
                pass

    def _start(self, table: Table, word: Word) -> None:
        turn_id = word.text("turn_id")
        if turn_id is None:
            self._muddled.add(word.source or NO_SOURCE)
            return
        known = table.turns.get(turn_id)
        if known is not None and not (
            known.is_refused and not known.closings and known.is_told_by(word)
        ):
            self._again(known, word)
            return
        self._habits.begin(word)
        turn = self._begin(table, word, turn_id)
        key = (word.seat, turn.source)
        is_late = word.stamp is not None and word.stamp < table.starts.get(key, 0)
        if is_late:
            if turn.is_open and not turn.is_doubtful:
                self.not_newer.append((turn.source, str(word)))
            turn.is_doubtful = True
        else:
            table.overtake(turn, word)
            if not self._beginnings.is_before(word):
                table.latest[turn.place] = turn
            if not turn.is_refused:
                table.starts[key] = word.stamp or 0
        table.turns[turn_id] = turn
        self._starts[word.source or NO_SOURCE, word.id or ""] = turn
        if known is not None:
            return  # its place among the others stays
        self._order.append((word.table or "", turn_id))
        if len(self._order) > MOST_TURNS:
            self._forget(word.arrival)

    def _begin(self, table: Table, word: Word, turn_id: str) -> Turn:
        """Return a turn that is new, with what is known of it by then."""
        turn = begun(word, turn_id)
        if table.hands.is_over(turn.hand):
            turn.is_refused = turn.is_doubtful = True  # never opened: it may have been overtaken
        for rule, told in table.hands.begin(word):
            self._findings.add(rule, word.source, told, Role.ENGINE)
        if self._beginnings.is_before(word) and turn_id not in table.early:
            turn.is_doubtful = True  # what came of it may have been told by then
        turn.left = table.hands.left(word)
        turn.is_paused = table.is_paused
        turn.is_uncovered = table.uncovered.get(turn.place, "") == turn.hand
        is_lost = self._attendance.is_lost(turn.place, turn.player)
        turn.sits_out = is_lost and not table.has_played(turn)
        for early in table.early.pop(turn_id, Early()).words:
            turn.hear(early)
            if early.name is Trigger.TURN_ACTED:
                turn.acted_before = turn.acted_before or f"{early}, then {word}"
        return turn

    def _forget(self, now: int) -> None:
        """Forget the oldest turn, if nothing is wrong with it."""
        table_id, turn_id = self._order.popleft()
        turns = self._tables[table_id].turns
        turn = turns[turn_id]
        if turn.is_open:
            return
        if not turn.is_doubtful and (found := verdict(turn, now)):
            if found.rule is not Rule.DECISION_IGNORED or not found.is_race:
                return
            self._crossed[turn.source, turn.closings[0].by] += 1
        self._tallies[turn.source].count(turn)
        del turns[turn_id]

    def _again(self, known: Turn, word: Word) -> None:
        ended = [one.stamp for one in known.closings if one.stamp is not None]
        if known.is_told_by(word) and not (
            ended and word.stamp is not None and word.stamp > min(ended)
        ):
            self._habits.again(word)
            return
        self._findings.add(
            Rule.TURN_ID_REUSED, word.source, f"{word}: turn_id {known.turn_id}, as {known.said}"
        )
        self.told.add((word.source, word.id))
        known.is_doubtful = True

    def _of_a_turn(self, table: Table, word: Word, turn_id: str | None) -> None:
        turn = table.turns.get(turn_id or "")
        if turn is not None:
            self._of_this(turn, word)
            return
        if self._beginnings.is_before(word):
            return
        here = [one for one in table.open() if one.place == word.place]
        if turn_id is None:
            for one in here:
                one.is_doubtful = True
            return
        early = table.early.setdefault(turn_id, Early())
        early.words.append(word)
        if word.name is Trigger.TURN_ACTED:
            early.instead_of += here
            early.is_unknown = early.is_unknown or word.place in table.latest

    def _of_this(self, turn: Turn, word: Word) -> None:
        if turn.place != word.place and word.seat is not None and not turn.is_doubtful:
            told = f"{word}: {turn.turn_id}, which is a turn of {turn.place}"
            self._findings.add(Rule.UNKNOWN_TURN, word.source, told)
            turn.is_doubtful = True
        if word.name is Trigger.TURN_ACTED and not turn.closings and turn.decided is None:
            turn.is_absent = self._attendance.is_lost(turn.place, turn.player)
        turn.hear(word)

    # -- What the service says

    def refused(self, source: str | None, id_: str | None, code: str) -> None:
        """Take that an event was refused: if it was a start, there is no such turn."""
        turn = self._starts.get((source or NO_SOURCE, id_ or ""))
        # What is stale was seen as that when it came first; published again it means nothing new.
        if turn is not None and code != Code.STALE:
            turn.is_refused = turn.is_doubtful = True

    def decided(self, data: dict[str, Any], arrival: int, *, is_unheard: bool) -> None:
        """Take the data of a `decision.made`; a repeated one changes nothing."""
        turn = self._turn_of(data)
        if turn is not None and turn.decided is None:
            turn.decided = arrival
            turn.action = str(data.get("action"))
            turn.is_unheard = is_unheard
            turn.is_absent = data.get("connected") is False

    def uncovered(self, data: dict[str, Any]) -> None:
        """Take the data of a `turn.uncovered`: such turns of the seat are the engine's."""
        if (turn := self._turn_of(data)) is not None:
            turn.is_uncovered = True
            self._tables[str(data["table_id"])].uncovered[turn.place] = turn.hand

    def lasts(self, data: dict[str, Any], until: int | None) -> None:
        """Take the data of a `seat.changed`."""
        if (turn := self._turn_of(data)) is not None:
            if until is None:
                # For ever: the table is paused, or the turn is closed, or left to the engine.
                is_left = (data.get("to"), data.get("trigger")) == (State.IDLE, Trigger.DEADLINE)
                turn.is_uncovered = turn.is_uncovered or is_left
            else:
                turn.end = max(turn.end, until)

    def _turn_of(self, data: dict[str, Any]) -> Turn | None:
        table = self._tables.get(str(data.get("table_id")))
        return table.turns.get(str(data.get("turn_id"))) if table else None

    # -- What is wrong with them

    def open(self, now: int) -> int:
        """Count the turns, of those that are judged, that may still be closed in time."""
        return sum(
            1
            for turn in self._all()
            if turn.is_open
            and turn.end + OVERDUE > now
            and self._findings.covers(Role.ENGINE, turn.source)
        )

    def tell(self, findings: Findings, now: int, wrong_clocks: Collection[str]) -> None:
        """Add what is wrong, as of now.

        Of an engine whose clock is wrong it is not told how its actions lie beside decisions: these
        come when nobody expects them.
        """
        self._habits.tell(findings)
        meant = self._tell_unknown(findings)
        judged = [one for one in self._all() if not one.is_doubtful and id(one) not in meant]
        tallies, crossed = self._counted(), Counter(self._crossed)
        unclosed: dict[str, list[tuple[Turn, str]]] = defaultdict(list)
        for turn in judged:
            found = verdict(turn, now)
            if found is None or (found.rule in BESIDE_DECISIONS and turn.source in wrong_clocks):
                continue
            if found.rule is Rule.TURN_NEVER_CLOSED:
                unclosed[turn.source].append((turn, found.told))
            elif tallies[turn.source].is_chance(found):
                crossed[turn.source, turn.closings[0].by] += 1
            else:
                role = Role.BOTH if found.source else Role.ENGINE  # either says who has left
                findings.add(found.rule, found.source or turn.source, found.told, role)
        for source, turns in unclosed.items():
            if source not in self._muddled:
                tell_unclosed(findings, source, turns, tallies[source].closes)
        for source, tally in tallies.items():
            tell_late(findings, source, tally)
            tell_unsaid(findings, source, tally)
            if source not in wrong_clocks:
                tell_crossed(findings, source, crossed[source, "player"], tally)
                tell_forestalled(findings, source, crossed[source, "engine"], tally)

    def _tell_unknown(self, findings: Findings) -> set[int]:
        """Add the actions of turns that were never started; returns which turns they may mean."""
        meant: set[int] = set()
        for table in self._tables.values():
            for early in table.early.values():
                word = early.words[0]
                if not early.is_unknown or (word.source or NO_SOURCE) in self._muddled:
                    continue
                meant.update(id(turn) for turn in early.instead_of)
                if word.refusal is None:
                    findings.add(Rule.UNKNOWN_TURN, word.source, f"{word}: {word.text('turn_id')}")
        return meant

    def _counted(self) -> dict[str, Tally]:
        found = defaultdict(Tally, {name: one.copy() for name, one in self._tallies.items()})
        for turn in self._all():
            found[turn.source].count(turn)
        return found

    def _all(self) -> Iterator[Turn]:
        for table in self._tables.values():
            yield from table.turns.values()
