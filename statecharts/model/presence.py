"""Track players' connections from events that may be duplicated or arrive out of order.

A session is one connection between a player and a gateway. A player is connected while any of
their sessions is live.

Within a session the event with the latest timestamp wins, and a connect wins a tie. Different
sessions may use different clocks, so they are compared by effective time (the timestamp, capped
at the arrival time). Ids are stored as digests, and times are microseconds since the Unix epoch.

The buffer is a short wait for delayed events before the grace period.

An event's effective time is its own time, capped at its arrival time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from enum import IntEnum
from typing import NamedTuple

MAX_SESSIONS = 16
MAX_DISCONNECTS = 8
"""How many disconnects a session stores: the first, and the most recent ones."""


class SessionStatus(IntEnum):
    """Whether a session is connected, or why it is not."""

    LIVE = 1
    DEAD = 2  # disconnected, or its gateway was reset
    KILLED = 3  # replaced by a connection that declared itself the only one (`sole`)
    GONE = 4  # the player left the seat; kept only to detect outdated events


class Disconnect(NamedTuple):
    """A disconnect event or gateway reset that ended a session."""

    timestamp: int
    at: int
    """The effective time."""
    reason: str | None = None
    """The reason given by the gateway, if it is a recognized one."""
    trace: str | None = None
    """The event's `traceparent`, if any."""


class Session(NamedTuple):
    """One connection between a player and the gateway identified by `source`."""

    id: int
    player: int
    source: int
    timestamp: int
    """The timestamp of the session's latest event."""
    status: SessionStatus
    stale_until: int | None
    """Events up to this timestamp are outdated. Set by a connect or by the player's departure."""
    connected_at: int | None
    """The effective time of the latest connect event, if any."""
    killed_at: int | None = None
    """When a `sole` connection replaced this session."""
    disconnects: tuple[Disconnect, ...] = ()
    """Disconnects since the latest connect, in timestamp order.

    The first ended the session. The others matter if a delayed connect event falls between them.
    """

    @property
    def disconnect(self) -> Disconnect | None:
        """The disconnect that ended the session, or None if it is live or was replaced first."""
        if not self.disconnects:
            return None
        first, killed_at, connected_at = self.disconnects[0], self.killed_at, self.connected_at
        was_killed = (
            killed_at is not None
            and connected_at is not None
            and connected_at <= killed_at < first.at
        )
        return None if was_killed else first

    @property
    def since(self) -> int:
        """The effective time at which the session connected or, if it has ended, disconnected."""
        if (disconnect := self.disconnect) is not None:
            return disconnect.at
        since = self.connected_at if self.killed_at is None else self.killed_at
        assert since is not None  # noqa: S101 - every session has connected or disconnected
        return since

    @property
    def reason(self) -> str | None:
        """The reason for the disconnect, if known."""
        return None if self.disconnect is None else self.disconnect.reason

    @property
    def trace(self) -> str | None:
        """The `traceparent` of the disconnect event, if any."""
        return None if self.disconnect is None else self.disconnect.trace


class PresenceEvent(NamedTuple):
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


Sessions = tuple[Session, ...]


class PresenceSnapshot(NamedTuple):
    """A player's sessions at time `at`. Delayed events can still correct it."""

    at: int
    until: int | None
    """The latest arrival time for a correction. None means the end of the turn's buffer."""
    sessions: Sessions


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
    updated = (
        _apply_connect(previous, event) if event.connected else _apply_disconnect(previous, event)
    )
    if updated is None:
        return None
    for reset in resets.get(event.source, ()):
        updated = _reset_session(updated, reset)
    if updated == previous:
        return None
    others = [session for session in sessions if session is not previous]
    if event.sole and updated.status is SessionStatus.LIVE:
        others = [_apply_sole_connect(session, event) for session in others]
    return _evict_excess([*others, updated], acting_player)


def apply_reset(sessions: Sessions, reset: SessionReset) -> Sessions | None:
    """Return the sessions after a gateway reset, or None if it affects none of them."""
    updated = tuple(_reset_session(session, reset) for session in sessions)
    return None if updated == sessions else updated


def expire_sessions(sessions: Sessions, should_expire: Callable[[Session], bool]) -> Sessions:
    """Mark a departing player's sessions as gone. Only a newer event can restore one."""
    return tuple(
        session._replace(status=SessionStatus.GONE) if should_expire(session) else session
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
    candidates = [
        session
        for session in sessions
        if session.player == player and session.status is not SessionStatus.GONE
    ]
    return max(candidates, key=lambda session: session.since, default=None)


def last_disconnected_session(sessions: Iterable[Session], player: int) -> Session | None:
    """Return the session that determines when and why a player disconnected, if any.

    This is the last to end among the sessions that had a connect event. If none had one, it is
    the first to end, so that repeated reports cannot move the disconnect time later.
    """
    ended_statuses = (SessionStatus.DEAD, SessionStatus.KILLED)
    ended = [
        session
        for session in sessions
        if session.player == player and session.status in ended_statuses
    ]
    once_connected = [session for session in ended if session.connected_at is not None]
    if once_connected:
        return max(once_connected, key=lambda session: session.since)
    return min(ended, key=lambda session: session.since, default=None)


def sessions_at(sessions: Iterable[Session], instant: int) -> Iterator[Session]:
    """Yield the sessions whose status dates from `instant` or before, minus later disconnects."""
    for session in sessions:
        if session.since > instant:
            continue
        disconnects = tuple(item for item in session.disconnects if item.at <= instant)
        is_unchanged = session.status is SessionStatus.GONE or disconnects == session.disconnects
        yield session if is_unchanged else _with_disconnects(session, disconnects)


def _stale_until(previous: Session | None) -> int | None:
    """Return the timestamp up to which events for a session are outdated."""
    if previous is None:
        return None
    return previous.timestamp if previous.status is SessionStatus.GONE else previous.stale_until


def _apply_connect(previous: Session | None, event: PresenceEvent) -> Session | None:
    stale_until = _stale_until(previous)
    if stale_until is not None and event.timestamp <= stale_until:
        return None
    disconnects = (
        () if previous is None or previous.status is SessionStatus.GONE else previous.disconnects
    )
    session = Session(
        id=event.session,
        player=event.player,
        source=event.source,
        timestamp=event.timestamp,
        status=SessionStatus.LIVE,
        stale_until=event.timestamp,
        connected_at=event.effective_time,
    )
    return _with_disconnects(
        session,
        tuple(disconnect for disconnect in disconnects if disconnect.timestamp > event.timestamp),
    )


def _apply_disconnect(previous: Session | None, event: PresenceEvent) -> Session | None:
    stale_until = _stale_until(previous)
    if stale_until is not None and event.timestamp <= stale_until:
        return None
    disconnect = Disconnect(event.timestamp, event.effective_time, event.reason, event.trace)
    if previous is None or previous.status is SessionStatus.GONE:
        return Session(
            id=event.session,
            player=event.player,
            source=event.source,
            timestamp=event.timestamp,
            status=SessionStatus.DEAD,
            stale_until=stale_until,
            connected_at=None,
            disconnects=(disconnect,),
        )
    return _add_disconnect(previous, disconnect)


def _add_disconnect(session: Session, disconnect: Disconnect) -> Session:
    if any(disconnect.timestamp == existing.timestamp for existing in session.disconnects):
        return session
    first, *others = sorted((*session.disconnects, disconnect), key=lambda item: item.timestamp)
    return _with_disconnects(session, (first, *others[1 - MAX_DISCONNECTS :]))


def _with_disconnects(session: Session, disconnects: tuple[Disconnect, ...]) -> Session:
    """Replace a session's disconnects, and update its status and timestamp to match."""
    if disconnects:
        return session._replace(
            timestamp=disconnects[-1].timestamp, status=SessionStatus.DEAD, disconnects=disconnects
        )
    status = SessionStatus.LIVE if session.killed_at is None else SessionStatus.KILLED
    timestamp = session.timestamp if session.stale_until is None else session.stale_until
    return session._replace(timestamp=timestamp, status=status, disconnects=())


def _reset_session(session: Session, reset: SessionReset) -> Session:
    if session.source != reset.source or session.status is SessionStatus.GONE:
        return session
    # Without a connect event, the first disconnect is the earliest evidence of the session.
    since = (
        session.disconnects[0].timestamp if session.connected_at is None else session.stale_until
    )
    if since is not None and since >= reset.timestamp:
        return session
    return _add_disconnect(session, Disconnect(reset.timestamp, reset.effective_time))


def _apply_sole_connect(session: Session, event: PresenceEvent) -> Session:
    """Mark a session as replaced by a `sole` connection, unless it had already ended."""
    if session.player != event.player or session.status is SessionStatus.GONE:
        return session
    at, connected_at, killed_at = event.effective_time, session.connected_at, session.killed_at
    connected_earlier = connected_at is not None and connected_at <= at
    if session.status is SessionStatus.DEAD and not (
        connected_earlier and at < session.disconnects[0].at
    ):
        return session
    if (
        killed_at is not None
        and connected_at is not None
        and connected_at <= killed_at
        and not connected_at <= at < killed_at
    ):
        return session
    status = SessionStatus.DEAD if session.status is SessionStatus.DEAD else SessionStatus.KILLED
    return session._replace(killed_at=at, status=status)


def _evict_excess(sessions: list[Session], acting_player: int | None) -> Sessions:
    """Evict sessions over the limit: other players' first, and ended ones before live ones."""
    while len(sessions) > MAX_SESSIONS:
        sessions.remove(
            min(
                sessions[:-1],  # never the session just updated; ties go to the oldest
                key=lambda session: (
                    session.player == acting_player,
                    session.status is SessionStatus.LIVE,
                    -session.status,
                ),
            )
        )
    return tuple(sessions)
