"""Track players' connections from events that may be duplicated or arrive out of order.

A session is one connection between a player and a gateway. A player is connected while any of
their sessions is live. Within a session:

- A disconnect always ends the session, whatever its timestamp.
- A connect opens it only if it is dated after every event seen for it.
- An event with the type and timestamp of an earlier one is a duplicate and changes nothing.

Different sessions may use different clocks, so they are compared by effective time (the timestamp,
capped at the arrival time). Ids are digests, and times are microseconds since the Unix epoch.
"""

from collections.abc import Callable, Iterable, Mapping
from enum import IntEnum
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

MAX_SESSIONS = 16
MAX_DISCONNECTS = 8
_NEVER = -(2**63)


class SessionStatus(IntEnum):
    """Whether a session is connected, or why it is not. Higher values are evicted first."""

    LIVE = 1
    SUSPENDED = 2  # its gateway's heartbeat expired, but may resume
    DEAD = 3  # disconnected, or its gateway was reset
    KILLED = 4  # replaced by a connection that declared itself the only one (`sole`)
    GONE = 5  # the player left the seat; kept only to detect duplicates


class PresenceEvent(Struct, frozen=True, array_like=True, gc=False):
    """A `player.connected` or `player.disconnected` event."""

    session: int
    player: int
    source: int
    timestamp: int
    effective_time: int
    connected: bool
    sole: bool = False
    """Whether this connection replaces all the player's other sessions."""
    reason: str | None = None
    trace: str | None = None


class SessionReset(NamedTuple):
    """A `gateway.reset` event, which ends all earlier sessions of the gateway `source`."""

    source: int
    timestamp: int
    effective_time: int


class Session(Struct, frozen=True, array_like=True, gc=False):
    """One connection between a player and the gateway identified by `source`."""

    id: int
    player: int
    source: int
    timestamp: int
    """The latest timestamp among the session's connects and disconnects."""
    since: int
    """The effective time at which the session connected or, unless it is live, disconnected."""
    status: SessionStatus = SessionStatus.LIVE
    opened: int = _NEVER
    """The timestamp of the latest connect."""
    connected_at: int | None = None
    """The effective time of that connect, or None if there was none since the player last left."""
    reason: str | None = None
    """The gateway's reason for the disconnect, if it is a recognized one."""
    trace: str | None = None
    """The `traceparent` of the disconnect, if any."""
    disconnects: tuple[PresenceEvent, ...] = ()
    """The most recent disconnects, kept so that a duplicate cannot end a reopened session."""


Sessions = tuple[Session, ...]


SessionResets = Mapping[int, tuple[SessionReset, ...]]
"""Recent resets by gateway."""


def apply_presence_event(
    sessions: Sessions, event: PresenceEvent, resets: SessionResets, acting_player: int | None
) -> Sessions | None:
    """Apply a connect or disconnect event.

    Args:
        sessions: The seat's sessions.
        event: The event to apply.
        resets: Recent gateway resets, which may already have ended the event's session.
        acting_player: The player whose sessions are evicted last if there are too many.

    Returns:
        The updated sessions, or None if the event is a duplicate or outdated.
    """
    key = (event.player, event.session)
    previous = next((session for session in sessions if (session.player, session.id) == key), None)
    session = previous or Session(
        event.session, event.player, event.source, event.timestamp, event.effective_time
    )
    updated = _connect(session, event) if event.connected else _disconnect(session, event)
    if updated == previous:
        return None
    for reset in resets.get(updated.source, ()):
        updated = _reset(updated, reset)
    others = [other for other in sessions if other is not previous]
    if event.sole and updated.status is SessionStatus.LIVE:
        others = [_supersede(other, event) for other in others]
    if len(others) >= MAX_SESSIONS:
        others.remove(max(others, key=lambda other: (other.player != acting_player, other.status)))
    return (*others, updated)


def apply_reset(sessions: Sessions, reset: SessionReset) -> Sessions | None:
    """Return the sessions after a gateway reset, or None if it affects none of them."""
    updated = tuple(_reset(session, reset) for session in sessions)
    return None if updated == sessions else updated


def apply_suspension(sessions: Sessions, source: int, since: int | None) -> Sessions | None:
    """Suspend a gateway's live sessions from `since`, or resume them if it is None.

    Returns:
        The updated sessions, or None if none is affected.
    """

    def update(session: Session) -> Session:
        if session.source != source or session.connected_at is None:
            return session
        if since is None and session.status is SessionStatus.SUSPENDED:
            return replace(session, status=SessionStatus.LIVE, since=session.connected_at)
        if since is not None and session.status is SessionStatus.LIVE:
            return replace(_end(session, since), status=SessionStatus.SUSPENDED)
        return session

    updated = tuple(map(update, sessions))
    return None if updated == sessions else updated


def expire_sessions(sessions: Sessions, should_expire: Callable[[Session], bool]) -> Sessions:
    """Mark a departing player's sessions as gone. Only a new event can restore one."""
    return tuple(
        replace(session, status=SessionStatus.GONE) if should_expire(session) else session
        for session in sessions
    )


def is_connected(sessions: Iterable[Session], player: int, engine_connected: bool | None) -> bool:
    """Return whether a player has a live session.

    A player with no known session counts as connected, unless the engine reported otherwise.
    """
    has_session = False
    for session in sessions:
        if session.player == player:
            if session.status is SessionStatus.LIVE:
                return True
            has_session = has_session or session.status is not SessionStatus.GONE
    return not has_session and engine_connected is not False


def latest_session(sessions: Iterable[Session], player: int) -> Session | None:
    """Return the player's session that connected or disconnected most recently, if any."""
    latest = None
    for session in sessions:
        is_later = latest is None or session.since > latest.since
        if is_later and session.player == player and session.status is not SessionStatus.GONE:
            latest = session
    return latest


def last_disconnected_session(sessions: Iterable[Session], player: int) -> Session | None:
    """Return the session that determines when and why a player disconnected, if any.

    This is the last to end among the sessions that had a connect event. If none had one, it is
    the first to end, so that repeated reports cannot move the disconnect time later.
    """
    ended_statuses = (SessionStatus.SUSPENDED, SessionStatus.DEAD, SessionStatus.KILLED)
    ended = [
        session
        for session in sessions
        if session.player == player and session.status in ended_statuses
    ]
    once_connected = [session for session in ended if session.connected_at is not None]
    if once_connected:
        return max(once_connected, key=lambda session: session.since)
    return min(ended, key=lambda session: session.since, default=None)


def _connect(session: Session, event: PresenceEvent) -> Session:
    latest = session.timestamp if session.status is SessionStatus.GONE else session.opened
    if event.timestamp <= latest:
        return session
    session = Session(
        id=event.session,
        player=event.player,
        source=event.source,
        timestamp=max(session.timestamp, event.timestamp),
        since=event.effective_time,
        opened=event.timestamp,
        connected_at=event.effective_time,
        disconnects=session.disconnects,
    )
    for disconnect in session.disconnects:
        if disconnect.timestamp >= event.timestamp:  # it overtook this connect
            session = _end(session, disconnect.effective_time, disconnect.reason, disconnect.trace)
    return session


def _disconnect(session: Session, event: PresenceEvent) -> Session:
    if any(seen.timestamp == event.timestamp for seen in session.disconnects):
        return session
    if session.status is SessionStatus.GONE:  # the player may have taken the seat again
        session = replace(session, status=SessionStatus.LIVE, connected_at=None)
    disconnects = sorted((*session.disconnects, event), key=lambda seen: seen.timestamp)
    return replace(
        _end(session, event.effective_time, event.reason, event.trace),
        timestamp=max(session.timestamp, event.timestamp),
        disconnects=tuple(disconnects[-MAX_DISCONNECTS:]),
    )


def _reset(session: Session, reset: SessionReset) -> Session:
    if session.source != reset.source or session.connected_at is None:
        return session
    # A connect wins a tie, because players reconnect as soon as the gateway has restarted.
    return _end(session, reset.effective_time) if session.opened < reset.timestamp else session


def _supersede(session: Session, sole: PresenceEvent) -> Session:
    """End a session for a `sole` connect, unless the same gateway dates it after that connect."""
    if session.player != sole.player or session.connected_at is None:
        return session
    if session.source == sole.source and session.opened > sole.timestamp:
        return session
    ended = _end(session, sole.effective_time)
    return session if ended == session else replace(ended, status=SessionStatus.KILLED)


def _end(session: Session, at: int, reason: str | None = None, trace: str | None = None) -> Session:
    """End a session. The earliest end counts, but it is never earlier than the connect."""
    if session.status is SessionStatus.GONE:
        return session
    start = at if session.connected_at is None else session.connected_at
    if session.status is SessionStatus.LIVE or start <= at < session.since:
        session = replace(session, since=max(start, at), reason=reason, trace=trace)
    return replace(session, status=SessionStatus.DEAD)
