"""What was said before we listened, and of which tables it was heard from the beginning."""

from __future__ import annotations

from collections import defaultdict

from actors.contract.conformance.roles import Role
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

_ON_ITS_WAY = SECOND // 10
_FULL = 60 * SECOND
"""Who plays has spoken by then."""


class Beginnings:
    """Who begins to listen while a table plays knows nothing of what was said before."""

    def __init__(self) -> None:
        self._since: int | None = None
        """The arrival of the first event, in microseconds since 1970."""
        self._playing: set[str | None] = set()
        """Tables of which an engine has spoken."""
        self._early: dict[str | None, set[str]] = defaultdict(set)
        """By table who was connected before that."""
        self._returns = False
        """Whether a gateway has begun anew, so that its players come back."""
        self._first: set[str | None] = set()
        """Who was connected before any engine had spoken."""
        self._begun: set[tuple[str | None, str | None]] = set()
        """Turns of the first minute, by table."""
        self._is_late = False
        """Whether a turn was open when we began to listen."""

    def hear(self, word: Word) -> None:
        """Take an event that has not come before."""
        if self._since is None:
            self._since = word.arrival
        if word.name is Trigger.GATEWAY_RESET:
            self._returns = True
        if word.table is None:
            return
        self._look(word, self._since)
        if word.role is Role.ENGINE:
            self._playing.add(word.table)
        elif word.name is Trigger.PLAYER_CONNECTED and self.is_early(word):
            self._early[word.table].add(word.text("player_id") or "")

    @property
    def is_whole(self) -> bool:
        """Whether all began after us: players came, then engines spoke, and of no older turn."""
        return len(self._first) > 1 and not self._is_late

    def _look(self, word: Word, since: int) -> None:
        if word.name is Trigger.PLAYER_CONNECTED and not (self._playing or self.is_before(word)):
            self._first.add(word.text("player_id"))
        if word.arrival - since > _FULL:
            self._begun.clear()
            return
        turn = (word.table, word.text("turn_id"))
        if word.name is Trigger.TURN_STARTED:
            self._begun.add(turn)
        elif word.name is Trigger.TURN_ACTED and turn not in self._begun:
            self._is_late = True

    def is_before(self, word: Word) -> bool:
        """Say whether an event may be one told again that was told first before we listened."""
        if word.stamp is None or self._since is None:
            return False
        return word.stamp < self._since and word.arrival - word.stamp > _ON_ITS_WAY

    def is_early(self, word: Word) -> bool:
        """Say whether a player comes to a table of which no engine has spoken yet.

        He may as well come back to one that plays: where an engine speaks of others already, while
        we have not listened for long, or after a gateway's reset.
        """
        if word.table in self._playing or self.is_before(word):
            return False
        is_new = self._since is not None and word.arrival - self._since > _FULL
        return is_new or not (self._playing or self._returns)

    def is_filled(self, table: str | None) -> bool:
        """Say whether several players came to a table before an engine spoke of it.

        One alone may as well have come back while we began to listen.
        """
        return len(self._early.get(table, ())) > 1
