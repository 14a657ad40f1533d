"""What engines say of who is connected, beside what gateways say."""

from __future__ import annotations

from collections.abc import Collection

from actors.contract.conformance.endless import SETTLED
from actors.contract.conformance.session import Session
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger


class Views:
    """Whom engines take for lost, and which of them are mistaken in that."""

    def __init__(self) -> None:
        self._lost: dict[str, Word] = {}
        """By seat the start of a turn whose player the engine takes for lost."""
        self._mistaken: set[str | None] = set()
        """Engines that have said so of players who were there."""

    def hear(self, word: Word, of_seat: Collection[Session]) -> None:
        """Take the start of a turn, or its end, at a seat with these sessions."""
        if word.source in self._mistaken:
            return
        if word.name is Trigger.TURN_ACTED:
            self._act(word, of_seat)
        elif word.data.get("connected") is False:
            self._lost[word.place] = word
            for session in of_seat:
                is_his = session.player == word.text("player_id")
                if is_his and not session.is_over and word.arrival - session.since > SETTLED:
                    session.contradicted = word.arrival

    def _act(self, word: Word, of_seat: Collection[Session]) -> None:
        """Take that somebody has acted: the player himself, without a new session, was there."""
        start = self._lost.pop(word.place, None)
        is_his = word.data.get("by", "player") == "player"
        if start is None or not is_his or start.text("turn_id") != word.text("turn_id"):
            return
        if all(one.is_over or one.since < start.arrival for one in of_seat):
            self._mistaken.add(start.source)
            for session in of_seat:
                session.contradicted = None
