"""Missed pings: the last sign of life was before them, and a loss is stamped with that."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass

from actors.contract.conformance.findings import Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

AT_ONCE = SECOND // 4
"""No gateway waits so shortly for an answer to its ping; an event is on its way for less."""
BEHIND = SECOND // 2
"""A clock may be behind by so much without our taking a right loss for a late stamp."""
TIMES, OTHERS = 3, 10
"""So many are no chance, if at most one of so many was stamped otherwise."""
_REASON = "ping-timeout"


@dataclass(slots=True)
class _Gateway:
    least: int | None = None
    """How long after their stamps its connections arrive at the least, in microseconds."""
    latest: str | None = None
    """The session that was lost last: it is told for each of its seats."""
    timeouts: int = 0
    at_once: int = 0
    such_as: str = ""


class Timeouts:
    """How each gateway stamps what it has noticed by a ping."""

    def __init__(self) -> None:
        self._gateways: dict[str, _Gateway] = defaultdict(_Gateway)

    def hear(self, word: Word) -> None:
        """Take an event that has not come before."""
        if word.event is None or word.source is None or word.stamp is None:
            return
        lag = word.arrival - word.stamp
        if word.name is Trigger.PLAYER_CONNECTED:
            one = self._gateways[word.source]
            one.least = lag if one.least is None else min(lag, one.least)
        elif word.name is Trigger.PLAYER_DISCONNECTED and word.data.get("reason") == _REASON:
            self._lose(self._gateways[word.source], word, lag)

    def _lose(self, one: _Gateway, word: Word, lag: int) -> None:
        session = word.text("session_id")
        if one.least is None or session == one.latest:
            return
        one.latest = session
        one.timeouts += 1
        if lag - min(one.least, BEHIND) < AT_ONCE:
            one.at_once += 1
            one.such_as = one.such_as or str(word)

    def tell(self, findings: Findings, wrong_clocks: Collection[str]) -> None:
        """Add what is wrong."""
        for source, one in self._gateways.items():
            is_chance = one.at_once < TIMES or OTHERS * (one.timeouts - one.at_once) > one.timeouts
            if is_chance or source in wrong_clocks:
                continue
            told = (
                f"{one.at_once} of {one.timeouts} losses by {_REASON} arrived as soon as they were"
                f" stamped, such as {one.such_as}"
            )
            findings.add(Rule.LOSS_STAMPED_LATE, source, told, Role.GATEWAY)
