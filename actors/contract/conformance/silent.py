"""Gateways that never tell a loss: their players are only silent, and then have another socket."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection

from actors.contract.conformance.findings import Findings
from actors.contract.conformance.rules import Rule

PLAYERS = 3
"""Once or twice a player may have been there, and silent, before he opens another socket."""


class Silent:
    """Who came back after a turn on which he was silent, until a loss is told."""

    def __init__(self) -> None:
        self._losing: set[str] = set()
        """Sources that have told a loss."""
        self._back: dict[str, dict[str, str]] = defaultdict(dict)
        """By source and player the word of his return."""

    def lost(self, source: str) -> None:
        """Take a loss."""
        self._losing.add(source)
        self._back.pop(source, None)

    def came_back(self, source: str, player: str, said: str) -> None:
        """Take a new session of who was silent on another, which is open."""
        if source not in self._losing:
            self._back[source].setdefault(player, said)

    def tell(self, findings: Findings, not_judged: Collection[str]) -> None:
        """Add what is wrong."""
        for source, players in self._back.items():
            if len(players) >= PLAYERS and source not in not_judged:
                told = (
                    f"{len(players)} players were silent until their turns were decided, and came"
                    f" back, such as by {next(iter(players.values()))}; no loss was ever told"
                )
                findings.add(Rule.SESSION_WITHOUT_END, source, told)
