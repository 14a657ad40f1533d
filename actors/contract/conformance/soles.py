"""Sessions that were said to be the only ones, while another socket of the player lived on."""

from __future__ import annotations

from collections.abc import Collection

from actors.contract.conformance.findings import Findings
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.session import Session
from actors.contract.conformance.words import Word
from statecharts.base.time import SECOND

CLOSED = 10 * SECOND
"""By then a gateway has closed the sockets that a `sole` has ended."""


class Soles:
    """Every `sole: true` that was not so."""

    def __init__(self) -> None:
        self._outlived: dict[tuple[str, str, str], str] = {}
        """By the source that has said it, and player and session that lived on."""

    def end(self, session: Session, word: Word) -> None:
        """End a session of the player of whom another is said to be the only one."""
        if session.is_over:
            return
        session.is_over = True
        if word.stamp is not None and session.stamp <= word.stamp:  # else the word has come late
            session.sole = word

    def alive(self, session: Session, word: Word, stamp: int) -> None:
        """Take another word of a session; `stamp` is a sign of life."""
        sole = session.sole
        if sole is None or sole.stamp is None:
            return
        after = stamp - sole.stamp
        if after > CLOSED:
            told = (
                f"{sole}: session {sole.text('session_id')} of {session.player} was said to be the"
                f" only one, and {session.id} was alive {after / SECOND:.0f} s later, by {word}"
            )
            key = (sole.source or "", session.player, session.id)
            self._outlived.setdefault(key, told)

    def tell(self, findings: Findings, wrong_clocks: Collection[str]) -> None:
        """Add what is wrong."""
        for (source, _, _), told in self._outlived.items():
            if source not in wrong_clocks:
                findings.add(Rule.SOLE_UNTRUE, source, told)
