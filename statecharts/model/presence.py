"""Who is connected: the sessions that a seat has heard of.

A seat keeps, per player, each session with the stamp of the last word on it.  Within one session an
older word never overrides a newer one, and at equal stamps `connected` wins.  Stamps of different
sessions are never compared with each other: they are of different clocks.

Lost is a player with the first word of a loss since he was last connected: what is told after that
of a session which is dead already, or of one that nobody has heard of, is no other loss.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from enum import IntEnum
from typing import NamedTuple

MAX_SESSIONS = 16
MAX_DISCONNECTS = 8
"""Of a session, since it was last connected: the first one, and the latest."""


class SessionStatus(IntEnum):
    """What is known of a session."""

    LIVE = 1
    DEAD = 2  # its own last word, or a reset of its gateway
    KILLED = 3  # another session was `sole`: only a newer word of its own can revive it
    GONE = 4  # forgotten with its player's departure: counts as unknown until a newer word


class Disconnect(NamedTuple):
    """A word by which a session is dead: `stamp` is its `time`, `at` its reference."""

    timestamp: int
    at: int
    reason: str | None = None
    """Where the gateway has told one that we know."""
    trace: str | None = None
    """`traceparent` of the word, where it had one."""


class Session(NamedTuple):
    """One session.  Ids are digests; `stamp` is the `time` of the last word on it."""

    id: int
    player: int
    source: int
    timestamp: int
    status: SessionStatus
    stale_until: int | None
    """Words that are not later than this `time` are no news: that of its latest connection, or of
    the last word before it was forgotten; None if there was neither."""
    connected_at: int | None
    """Reference of the latest word that it is connected; None if none is known."""
    killed_at: int | None = None
    """When another session was `sole`."""
    disconnects: tuple[Disconnect, ...] = ()
    """Since it was last connected, by their stamps.  The first one is its loss; the others count
    if a word comes late that it was connected in between."""

    @property
    def disconnect(self) -> Disconnect | None:
        """The word by which it was lost; None if it is live, or was ended by another before."""
        if not self.disconnects:
            return None
        first, killed, live = self.disconnects[0], self.killed_at, self.connected_at
        was_killed = killed is not None and live is not None and live <= killed < first.at
        return None if was_killed else first

    @property
    def since(self) -> int:
        """Since when it is live, or dead."""
        if (loss := self.disconnect) is not None:
            return loss.at
        since = self.connected_at if self.killed_at is None else self.killed_at
        assert since is not None  # noqa: S101 - it has been heard of
        return since

    @property
    def reason(self) -> str | None:
        """Why it was lost, where that is known."""
        return None if self.disconnect is None else self.disconnect.reason

    @property
    def trace(self) -> str | None:
        """`traceparent` of the word of its loss, where that had one."""
        return None if self.disconnect is None else self.disconnect.trace


class PresenceEvent(NamedTuple):
    """One `player.connected` or `player.disconnected`."""

    session: int
    player: int
    source: int
    timestamp: int
    effective_time: int
    connected: bool
    sole: bool = False
    reason: str | None = None
    trace: str | None = None


class SessionReset(NamedTuple):
    """One `gateway.reset`: sessions of `source` whose last word is older are dead."""

    source: int
    timestamp: int
    effective_time: int


Sessions = tuple[Session, ...]


class PresenceSnapshot(NamedTuple):
    """The sessions of a player as they were at an instant, however late the words about that."""

    at: int
    until: int | None
    """Words that arrive later change nothing; None: until the buffer of the turn is over."""
    sessions: Sessions


SessionResets = Mapping[int, tuple[SessionReset, ...]]
"""The latest resets of each source."""


def apply_presence_event(
    sessions: Sessions, word: PresenceEvent, resets: SessionResets, keep: int | None
) -> Sessions | None:
    """Write one word down; None if it tells nothing that is not known of its session.

    `keep` is the player whose sessions are forgotten last when there are too many.
    """
    of = (word.player, word.session)
    known = next((session for session in sessions if (session.player, session.id) == of), None)
    told = _after_connection(known, word) if word.connected else _after_loss(known, word)
    if told is None:
        return None
    for reset in resets.get(word.source, ()):
        told = _after_reset(told, reset)
    if told == known:
        return None
    others = [session for session in sessions if session is not known]
    if word.sole and told.status is SessionStatus.LIVE:
        others = [_after_sole(session, word) for session in others]
    return _bounded([*others, told], keep)


def apply_reset(sessions: Sessions, reset: SessionReset) -> Sessions | None:
    """Apply a gateway's reset; None if it touches no session."""
    told = tuple(_after_reset(session, reset) for session in sessions)
    return None if told == sessions else told


def expire_sessions(sessions: Sessions, leaving: Callable[[Session], bool]) -> Sessions:
    """Forget the sessions of a departure; they stay dead for words that are not newer."""
    return tuple(
        session._replace(status=SessionStatus.GONE) if leaving(session) else session
        for session in sessions
    )


def is_connected(sessions: Iterable[Session], player: int, engine_connected: bool | None) -> bool:
    """Say whether a player is connected: the engine's view counts while no session is known."""
    known = False
    for session in sessions:
        if session.player == player:
            if session.status is SessionStatus.LIVE:
                return True
            known = known or session.status is not SessionStatus.GONE
    return not known and engine_connected is not False


def latest_session(sessions: Iterable[Session], player: int) -> Session | None:
    """Return the session of which a player was heard last; None if none is known."""
    known = [
        one for one in sessions if one.player == player and one.status is not SessionStatus.GONE
    ]
    return max(known, key=lambda one: one.since, default=None)


def last_disconnected_session(sessions: Iterable[Session], player: int) -> Session | None:
    """Return the session with which a player was lost; None if he has lost none.

    Of those that were heard of as connected it is the one that has died last.  The loss of another
    one counts where there are no such, the first one then.
    """
    dead = (SessionStatus.DEAD, SessionStatus.KILLED)
    lost = [one for one in sessions if one.player == player and one.status in dead]
    lived = [one for one in lost if one.connected_at is not None]
    if lived:
        return max(lived, key=lambda one: one.since)
    return min(lost, key=lambda one: one.since, default=None)


def sessions_at(sessions: Iterable[Session], instant: int) -> Iterator[Session]:
    """Yield those that were as they are at an instant, with no loss that came after it."""
    for one in sessions:
        if one.since > instant:
            continue
        losses = tuple([loss for loss in one.disconnects if loss.at <= instant])
        is_same = one.status is SessionStatus.GONE or len(losses) == len(one.disconnects)
        yield one if is_same else _with_losses(one, losses)


def _floor(known: Session | None) -> int | None:
    """Return up to when words on a session are no news."""
    if known is None:
        return None
    return known.timestamp if known.status is SessionStatus.GONE else known.stale_until


def _after_connection(known: Session | None, word: PresenceEvent) -> Session | None:
    floor = _floor(known)
    if floor is not None and word.timestamp <= floor:
        return None
    losses = () if known is None or known.status is SessionStatus.GONE else known.disconnects
    live = Session(
        word.session,
        word.player,
        word.source,
        word.timestamp,
        SessionStatus.LIVE,
        word.timestamp,
        word.effective_time,
    )
    return _with_losses(live, tuple(loss for loss in losses if loss.timestamp > word.timestamp))


def _after_loss(known: Session | None, word: PresenceEvent) -> Session | None:
    floor = _floor(known)
    if floor is not None and word.timestamp <= floor:
        return None
    loss = Disconnect(word.timestamp, word.effective_time, word.reason, word.trace)
    if known is None or known.status is SessionStatus.GONE:
        return Session(
            word.session, word.player, word.source, word.timestamp, SessionStatus.DEAD, floor, None, None,
            (loss,),
        )  # fmt: skip
    return _with_loss(known, loss)


def _with_loss(session: Session, loss: Disconnect) -> Session:
    if any(loss.timestamp == known.timestamp for known in session.disconnects):
        return session
    first, *others = sorted((*session.disconnects, loss), key=lambda one: one.timestamp)
    return _with_losses(session, (first, *others[1 - MAX_DISCONNECTS :]))


def _with_losses(session: Session, losses: tuple[Disconnect, ...]) -> Session:
    """Return a session with all that is known of its losses since it was last connected."""
    if losses:
        return session._replace(
            timestamp=losses[-1].timestamp, status=SessionStatus.DEAD, disconnects=losses
        )
    status = SessionStatus.LIVE if session.killed_at is None else SessionStatus.KILLED
    stamp = session.timestamp if session.stale_until is None else session.stale_until
    return session._replace(timestamp=stamp, status=status, disconnects=())


def _after_reset(session: Session, reset: SessionReset) -> Session:
    if session.source != reset.source or session.status is SessionStatus.GONE:
        return session
    # Of one that was not heard of as connected nobody knows that it was there before its loss.
    since = (
        session.disconnects[0].timestamp if session.connected_at is None else session.stale_until
    )
    if since is not None and since >= reset.timestamp:
        return session
    return _with_loss(session, Disconnect(reset.timestamp, reset.effective_time))


def _after_sole(session: Session, word: PresenceEvent) -> Session:
    if session.player != word.player or session.status is SessionStatus.GONE:
        return session
    at, live, killed = word.effective_time, session.connected_at, session.killed_at
    is_within = live is not None and live <= at
    if session.status is SessionStatus.DEAD and not (is_within and at < session.disconnects[0].at):
        return session
    if killed is not None and live is not None and live <= killed and not live <= at < killed:
        return session
    status = SessionStatus.DEAD if session.status is SessionStatus.DEAD else SessionStatus.KILLED
    return session._replace(killed_at=at, status=status)


def _bounded(sessions: list[Session], keep: int | None) -> Sessions:
    """Forget the oldest beyond the bound: of other players first, and dead before live."""
    while len(sessions) > MAX_SESSIONS:
        sessions.remove(
            min(
                sessions[:-1],  # never the one just heard of; the first of equals is the oldest
                key=lambda one: (one.player == keep, one.status is SessionStatus.LIVE, -one.status),
            )
        )
    return tuple(sessions)
