"""One seat's unfinished audit records, which the journal stores with the seat."""

from collections.abc import Mapping, Sequence
from typing import Any

from msgspec import Struct, convert

from actors.timeline import replays, shadow
from actors.timeline import timeline as timelines
from actors.timeline.late_reports import Timeout
from actors.timeline.timeline import SessionSummary, SessionUsers, Timeline
from statecharts.base.digests import digest64
from statecharts.model.seat import Seat
from statecharts.policies.policy import Policy


class SeatRecording(Struct, array_like=True, gc=False):
    """The unfinished records of one seat. To add a field, follow the rules of `Stored`."""

    timeline: Timeline | None = None
    """The timeline of the current turn."""
    timeouts: tuple[Timeout, ...] = ()
    """Recent timeouts for which a disconnect, a reconnect or a hold may still be reported."""
    shadows: tuple[shadow.Shadow, ...] = ()
    """Recent turns that the engine timed out, and that would still be open under the policy."""
    users: SessionUsers = ()
    uncovered: Timeline | None = None
    """The timeline of a turn that was left to the engine, which has not yet reported its end."""
    fold: replays.LastTurn | None = None
    """Where release 1.1 stored `last`, if it was a fold. That release reads any value as one."""
    last: replays.LastTurn | None = None
    """The turn that ended last, which may yet be played again."""


def load_seat_recording(values: Sequence[Any], policies: Mapping[str, Policy]) -> SeatRecording:
    """Restore a recording from decoded JSON. The arguments and errors are those of `seat.load`."""
    timeline, timeouts, shadows, *others = values
    if len(others) > 1:  # They are `users`, `uncovered` and the fields after those.
        others[1] = timelines.load(others[1])
    restored = [shadow.load(item, policies) for item in shadows]
    recording = convert([timelines.load(timeline), timeouts, restored, *others], SeatRecording)
    recording.last = recording.last or recording.fold
    recording.fold = None
    return recording


def remember_user(recording: SeatRecording, seat: Seat, session: int, user: str | None) -> None:
    """Store the broker user that first reported a session, and drop those of evicted sessions."""
    users = dict(recording.users)
    if user:
        users.setdefault(session, user)
    recording.users = tuple((item.id, users[item.id]) for item in seat.sessions if item.id in users)


def summarize_sessions(
    seat: Seat, users: SessionUsers, player_id: str
) -> tuple[SessionSummary, ...]:
    """Describe one player's sessions at a seat."""
    player = digest64(player_id)
    user_by_session = dict(users)
    return tuple(
        SessionSummary(
            session.id, session.since, int(session.status), user_by_session.get(session.id)
        )
        for session in seat.sessions
        if session.player == player
    )
