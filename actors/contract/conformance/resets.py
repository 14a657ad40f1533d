"""Gateways that begin anew: which sessions that ends, and whether it was said in time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from actors.contract.conformance.findings import NO_SOURCE, Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.session import Session
from actors.contract.conformance.words import Word
from statecharts.base.time import SECOND

OUTLIVED = 2 * SECOND
"""A session that was alive so long after its gateway's reset was there when that was said."""
WAVE = 3
"""So many of them: one or two may have come while the gateway was still starting."""


class Resets:
    """Every `gateway.reset` that was heard."""

    def __init__(self) -> None:
        self._latest: dict[str, Word] = {}
        """By gateway."""
        self._outlived: dict[str, dict[str, str]] = defaultdict(dict)
        """By gateway its sessions that were alive long after its reset had ended them."""

    def __contains__(self, gateway: str) -> bool:
        """Say whether a gateway has begun anew while we listened."""
        return gateway in self._latest

    def hear(self, word: Word, live: Iterable[Session]) -> None:
        """Take one; it ends those of the live sessions that are its gateway's."""
        gateway = word.text("gateway") or word.source or NO_SOURCE
        self._latest[gateway] = word
        for session in live:
            if session.source == gateway:
                self.end(session)

    def end(self, session: Session) -> None:
        """End a session whose last word is older than its gateway's reset, if there was one."""
        reset = self._latest.get(session.source)
        if reset is None or session.is_over:
            return
        if reset.stamp is None or session.stamp < reset.stamp:
            session.is_over, session.reset = True, reset

    def lost(self, session: Session, word: Word, stamp: int) -> None:
        """Take the loss of a session; `stamp` is its last sign of life."""
        reset, session.reset = session.reset, None
        if reset is None or reset.stamp is None or reset.source != word.source:
            return  # stamps of two clocks are not compared
        if stamp - reset.stamp > OUTLIVED:
            after = (stamp - reset.stamp) / SECOND
            told = f"{word}: {session} was alive {after:.1f} s after {reset}, which had ended it"
            self._outlived[session.source].setdefault(session.id, told)

    def tell(
        self, findings: Findings, gateways: Collection[str], wrong_clocks: Collection[str]
    ) -> None:
        """Add what is wrong; `gateways` are those that have told sessions."""
        for source, sessions in self._outlived.items():
            if source in wrong_clocks:
                continue
            if len(sessions) < WAVE:
                told = f"{next(iter(sessions.values()))}: say it before the first player.connected"
                findings.hint(told, source, Role.GATEWAY)
                continue
            for told in sessions.values():
                findings.add(Rule.RESET_TOO_LATE, source, told)
        for gateway, reset in self._latest.items():
            if gateway not in gateways and (meant := _meant(gateway, gateways)):
                told = f"{reset}: gateway is {gateway}, and sessions are told by {meant}"
                findings.add(Rule.UNKNOWN_GATEWAY, reset.source, told)


def _meant(gateway: str, gateways: Collection[str]) -> str | None:
    """Return whose name is the same but for its beginning, or a slash at the end."""
    bare = gateway.strip("/")
    same = [one for one in gateways if f"/{one.strip('/')}".endswith(f"/{bare}")]
    return min(same, default=None) if bare else None
