"""What an engine may do, and what shows that it expects something else of it: hints."""

from __future__ import annotations

from collections import Counter, defaultdict

from actors.contract.conformance.findings import NO_SOURCE, Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.words import Word
from statecharts.messages.events import Event

HANDS = 3
"""Who has begun so many at a table has ended some."""


class Habits:
    """How engines tell turns again, and the ends of hands."""

    def __init__(self) -> None:
        self._latest: dict[str, Event] = {}
        """By seat the latest turn, as it was told first."""
        self._changed: Counter[str] = Counter()
        """How often each source has told a turn anew with other data."""
        self._changed_such_as: dict[str, str] = {}
        self._hands: dict[tuple[str, str], set[str | None]] = defaultdict(set)
        """By source and table the first ones."""
        self._ending: set[str] = set()
        """Sources that have ended a hand, and tables at which one was."""

    def begin(self, word: Word) -> None:
        """Take the start of a turn that is new."""
        if word.event is not None:
            self._latest[word.place] = word.event
        hands = self._hands[word.source or NO_SOURCE, word.table or ""]
        if len(hands) < HANDS:
            hands.add(word.text("hand_id"))

    def again(self, word: Word) -> None:
        """Take a start of a turn that is known."""
        known = self._latest.get(word.place)
        if word.event is None or known is None or known.data.turn_id != word.event.data.turn_id:
            return
        now, before = dict(word.event.data), dict(known.data)  # the fields of the contract alone
        changed = [name for name, value in now.items() if value != before.get(name)]
        if not changed:
            return
        source, name = word.source or NO_SOURCE, changed[0]
        self._changed[source] += 1
        told = f"{word}: {name} is {now[name]}, and was {before.get(name)}"
        self._changed_such_as.setdefault(source, told)

    def end(self, word: Word) -> None:
        """Take a `hand.ended`."""
        self._ending |= {word.source or NO_SOURCE, word.table or ""}

    def tell(self, findings: Findings) -> None:
        """Add the hints."""
        for source, times in self._changed.items():
            told = (
                f"{source} has told turns anew with other data ({times} times), such as"
                f" {self._changed_such_as[source]}; that changes nothing: the first turn.started"
                " counts, and its time runs from there"
            )
            findings.hint(told, source, Role.ENGINE)
        unended: dict[str, str] = {}
        for (source, table), hands in self._hands.items():
            if len(hands) == HANDS and self._ending.isdisjoint({source, table}):
                unended.setdefault(source, table)
        for source, table in unended.items():
            told = (
                f"{source} has played {HANDS} hands or more at {table}, and a hand.ended of it was"
                " never heard: publish it when a hand is over, so that nothing is decided for a"
                " turn of it that is still open, or comes late"
            )
            findings.hint(told, source, Role.ENGINE)
