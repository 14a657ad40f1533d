"""The connections of a player in the course of a turn, from its timeline's record."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from actors.shard.timeline import session_digest
from statecharts.base.digests import digest64
from statecharts.base.formatting import escape_unprintable, format_time_of_day

Entry = Mapping[str, Any]

DIGITS = 8
"""Of a digest; who looks for the session among a gateway's finds it by them."""
HOW = (
    f"#... are the first {DIGITS} digits of the digest of a session's id, where no word of this"
    " turn gives the id: `printf %s ID | b2sum -l 64` of the gateway's id begins with them"
)


class Session(NamedTuple):
    """A connection as far as it is known; stamps as in the record."""

    name: str
    """As the gateway gives it, or the beginning of its digest behind a `#`."""
    since: str
    """The word since which it is as it is."""
    is_live: bool | None
    """None: forgotten, or maybe of a gateway that was reset since."""
    source: str | None = None
    """Which gateway spoke of it; None if none did in this turn."""

    def __str__(self) -> str:
        """Return what it is called, in words."""
        return f"session {escape_unprintable(self.name)}"


def names(entries: Iterable[Entry]) -> dict[str, str]:
    """Return the ids of the sessions that the words of a turn name, by their digests."""
    told = (one["payload"]["session_id"] for one in entries if "session_id" in one.get("payload", {}))
    return {session_digest(digest64(name)): name for name in told}


def at_start(data: Mapping[str, Any]) -> dict[str, Session]:
    """Return the sessions that were known when the turn began, by digest; forgotten ones too."""
    named = names(data["entries"])
    return {
        one["session"]: Session(
            named.get(one["session"], f"#{one['session'][:DIGITS]}"),
            one["since"],
            None if one["status"] == "gone" else one["status"] == "live",
        )
        for one in data["sessions"]
    }


def after(data: Mapping[str, Any], entries: Iterable[Entry]) -> dict[str, Session]:
    """Return how they were after some of the turn's entries, by digest."""
    known = at_start(data)
    for entry in entries:
        if entry["kind"] == "event" and entry["verdict"] == "applied":
            _hear(known, entry, data["player_id"])
    return known


def losses(data: Mapping[str, Any], entries: Iterable[Entry]) -> Iterator[Entry]:
    """Yield the words that a session of the player was lost, though he was connected by another."""
    for entry in entries:
        if (
            entry["kind"] == "event"
            and entry["type"] == "player.disconnected"
            and entry["verdict"] == "applied"
            and entry["payload"]["player_id"] == data["player_id"]
            and entry.get("connected")
        ):
            yield entry


def listed(sessions: Iterable[Session]) -> str:
    """Name sessions with the time since which they are open."""
    told = [f"{one}, open since {format_time_of_day(one.since)}" for one in sessions]
    return "; ".join(told)


def _hear(known: dict[str, Session], entry: Entry, player: str) -> None:
    facts, stamp = entry["payload"], entry["effective_time"]
    if entry["type"] == "gateway.reset":
        for digest, one in known.items():
            if one.is_live and one.source in (None, facts["gateway"]):
                known[digest] = one._replace(is_live=None if one.source is None else False)
        return
    if entry["type"] not in _WORDS or facts["player_id"] != player:
        return
    digest, opens = session_digest(digest64(facts["session_id"])), _WORDS[entry["type"]]
    before = known.get(digest)
    if facts.get("sole") and opens:
        known.update({key: one._replace(is_live=False) for key, one in known.items()})
    stays = before is not None and before.is_live == opens
    since = before.since if before is not None and stays else stamp
    known[digest] = Session(facts["session_id"], since, opens, entry["source"])


_WORDS = {"player.connected": True, "player.disconnected": False}
