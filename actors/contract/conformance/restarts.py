"""Gateways that have begun anew and do not say so: all at once their players have new sockets."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import groupby, pairwise

from actors.contract.conformance.session import Session
from statecharts.base.time import SECOND

TOGETHER = 30 * SECOND
"""By then clients are back after a restart; others come back one by one."""
PLAYERS = 3
"""So many at once, of all who were there, are no chance."""
SETTLED = 10 * SECOND
"""A gateway has noticed by then that a socket is dead."""


@dataclass(slots=True)
class _Gateway:
    """Instants are microseconds since 1970."""

    back: list[tuple[int, Session]] = field(default_factory=list)
    """Open sessions, each with when its player has come back by a newer one."""
    alone: int | None = None
    """Since when the oldest is open that has no newer one beside it."""
    latest: int = 0
    """When the latest session began."""


def restarted(sessions: Iterable[Session], now: int) -> Iterator[tuple[str, str]]:
    """Yield gateways that must have begun anew, and why.

    Each of its sessions of before is still open, and has a newer one of the same player beside it;
    and these have come together.
    """
    gateways: dict[str, _Gateway] = defaultdict(_Gateway)
    known = sorted(sessions, key=lambda one: (one.place, one.player, one.since))
    for _, of_player in groupby(known, key=lambda one: (one.place, one.player)):
        his = list(of_player)
        for one in his:
            gateways[one.source].latest = max(gateways[one.source].latest, one.since)
        last = gateways[his[-1].source]
        if not his[-1].is_over:
            last.alone = min(last.alone or now, his[-1].since)
        for old, new in pairwise(his):
            if not old.is_over and new.since - old.since > SETTLED and now - new.since > SETTLED:
                gateways[old.source].back.append((new.since, old))
    for source, gateway in gateways.items():
        if why := _why(gateway):
            yield source, why


def _why(gateway: _Gateway) -> str | None:
    """Say how many have come back together, if none of before is alone and it is there again."""
    until = gateway.latest if gateway.alone is None else min(gateway.latest, gateway.alone)
    back = sorted(gateway.back, key=lambda one: one[0])
    for first, _ in back:
        if first > until:
            break
        players = {old.player: old.id for at, old in back if first <= at <= first + TOGETHER}
        if len(players) >= PLAYERS:
            ids = ", ".join(list(players.values())[:PLAYERS])
            return (
                f"{len(players)} players came back within {TOGETHER // SECOND} s by new sessions,"
                f" and their old ones ({ids}, ...) are open: after a restart say gateway.reset"
            )
    return None
