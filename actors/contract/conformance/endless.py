"""Sessions that are live and cannot all be, or need not: those whose end is missing."""

from __future__ import annotations

from actors.contract.conformance.session import Session
from statecharts.base.time import SECOND

MANY, TOO_MANY = 2, 4
"""More sessions of one player in one seat at once are not tabs any more, where a gateway has never
ended one, and where it has."""
SETTLED = 10 * SECOND
"""A gateway has noticed by then that a socket is dead (it pings every 5 s or more often)."""


def endless(live: list[Session], now: int, *, ever_ends: bool) -> str | None:
    """Say why of the live sessions of a seat by one gateway some must be over."""
    if ever_ends or len(live) <= MANY:  # else there is no need to wait for a word that may come
        live = [one for one in live if now - one.since > SETTLED]
    live = sorted(live, key=lambda one: one.since)
    ids = ", ".join(session.id for session in live)
    if len({session.player for session in live}) > 1:
        players = " and ".join(dict.fromkeys(session.player for session in live))
        return f"sessions of {players} are open at once ({ids}): one has left, or only looks on"
    is_returned = any(one.is_returned for one in live)
    if len(live) > (MANY if is_returned or not ever_ends else TOO_MANY):
        return f"{len(live)} sessions of {live[0].player} are open at once ({ids})"
    return _of_few(live, now, ids, ever_ends=ever_ends)


def _of_few(live: list[Session], now: int, ids: str, *, ever_ends: bool) -> str | None:
    """Say the same of as many sessions of one player as he may have tabs."""
    if not ever_ends and any(one.is_returned for one in live) and len(live) > 1:
        return (
            f"{live[0].player} was silent until his turn was decided, and came back by a new"
            f" session beside the old ({ids}); no session of this gateway has ever ended"
        )
    for session in live:
        if session.contradicted is not None and now - session.contradicted > SETTLED:
            return f"the engine said that {session.player} was away; {session.id} is still open"
    return None


def left_open(live: list[Session], now: int) -> str | None:
    """Say of which player several are live for long: they may be tabs, or some may be over."""
    if len(live) < MANY or any(now - one.since <= SETTLED for one in live):
        return None
    ids = ", ".join(session.id for session in live)
    return f"{len(live)} sessions of {live[0].player} are open at once ({ids})"
