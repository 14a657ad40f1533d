"""Reconstruct a player's sessions from the audit record of a turn.

A `sole` session replaces the player's other sessions.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from actors.shard.timeline import session_digest
from statecharts.base.digests import digest64

Entry = Mapping[str, Any]

DIGITS = 8
"""The number of hex digits shown of a session digest."""
_CONNECTS = {"player.connected": True, "player.disconnected": False}


class Session(NamedTuple):
    """The state of one connection between a player and a gateway."""

    name: str
    """The session id, or `#` and a digest prefix if no event in the turn contains the id."""
    since: str
    """When the session last connected or disconnected (RFC 3339)."""
    is_live: bool | None
    """None if unknown: the player left the seat, or the gateway may have been reset."""
    source: str | None = None
    """The session's gateway, if an event in the turn identifies it."""


def _ids_by_digest(entries: Iterable[Entry]) -> dict[str, str]:
    """Map digests to session ids, for the sessions that appear in these entries."""
    ids = (
        entry["payload"]["session_id"]
        for entry in entries
        if "session_id" in entry.get("payload", {})
    )
    return {session_digest(digest64(name)): name for name in ids}


def at_start(data: Mapping[str, Any]) -> dict[str, Session]:
    """Return the player's sessions at the start of the turn, by digest."""
    ids = _ids_by_digest(data["entries"])
    return {
        session["session"]: Session(
            ids.get(session["session"], f"#{session['session'][:DIGITS]}"),
            session["since"],
            # "gone" means that the player left the seat, which is not a disconnect.
            None if session["status"] == "gone" else session["status"] == "live",
        )
        for session in data["sessions"]
    }


def replay(data: Mapping[str, Any], entries: Iterable[Entry]) -> dict[str, Session]:
    """Return the player's sessions after the given entries, by digest."""
    sessions = at_start(data)
    for entry in entries:
        if entry["kind"] == "event" and entry["verdict"] == "applied":
            _apply_event(sessions, entry, data["player_id"])
    return sessions


def partial_disconnects(data: Mapping[str, Any], entries: Iterable[Entry]) -> Iterator[Entry]:
    """Yield the disconnects after which the player was still connected through another session."""
    for entry in entries:
        if (
            entry["kind"] == "event"
            and entry["type"] == "player.disconnected"
            and entry["verdict"] == "applied"
            and entry["payload"]["player_id"] == data["player_id"]
            and entry.get("connected")
        ):
            yield entry


def _apply_event(sessions: dict[str, Session], entry: Entry, player: str) -> None:
    payload, effective_time = entry["payload"], entry["effective_time"]
    if entry["type"] == "gateway.reset":
        for digest, session in sessions.items():
            if session.is_live and session.source in (None, payload["gateway"]):
                sessions[digest] = session._replace(
                    is_live=None if session.source is None else False
                )
        return
    if entry["type"] not in _CONNECTS or payload["player_id"] != player:
        return
    digest, connects = session_digest(digest64(payload["session_id"])), _CONNECTS[entry["type"]]
    before = sessions.get(digest)
    if payload.get("sole") and connects:
        sessions.update({key: session._replace(is_live=False) for key, session in sessions.items()})
    unchanged = before is not None and before.is_live == connects
    since = before.since if before is not None and unchanged else effective_time
    sessions[digest] = Session(payload["session_id"], since, connects, entry["source"])
