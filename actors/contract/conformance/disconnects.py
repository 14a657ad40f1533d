"""Find disconnects that were reported only after the decision. Times are in microseconds."""

from dataclasses import dataclass
from typing import NamedTuple

from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.base.time import from_seconds
from statecharts.messages.events import Event
from statecharts.messages.payloads import PlayerConnected, SessionPayload
from statecharts.model import presence
from statecharts.model.presence import PresenceEvent, SessionReset, Sessions
from statecharts.policies.policy import Policy

DEFAULT_WAIT = from_seconds(Policy.model_fields["disconnect_report_seconds"].default)


class _TurnEnd(NamedTuple):
    turn_id: str
    at: int
    sessions: Sessions


@dataclass(slots=True)
class PlayerPresence:
    """One player's sessions at a seat: now, and at the end of their last timed-out turn."""

    player: int
    sessions: Sessions = ()
    end: _TurnEnd | None = None
    allowed_delay: int | None = None
    """How long a report may take. Set once the turn is decided with the player connected."""

    def end_turn(self, turn_id: str, at: int) -> None:
        """Record that the player's time ran out."""
        self.end, self.allowed_delay = _TurnEnd(turn_id, at, self.sessions), None

    def decide(self, turn_id: str, at: int, wait: int) -> None:
        """Record a decision for a connected player, under a policy that waits for `wait`."""
        if self.end is None or self.end.turn_id != turn_id:
            self.end_turn(turn_id, at)
        if self.end and presence.is_connected(self.end.sessions, self.player, None):
            self.allowed_delay = wait

    def apply(self, event: Event, arrival: int) -> str | None:
        """Apply a presence event, and return the id of the turn for which it is too late."""
        self.sessions = self._update(self.sessions, event, arrival) or self.sessions
        end, allowed = self.end, self.allowed_delay
        if end is None or event.timestamp > end.at:
            return None
        sessions = self._update(end.sessions, event, arrival) or end.sessions
        self.end = end._replace(sessions=sessions)
        if allowed is None or presence.is_connected(sessions, self.player, None):
            return None
        self.allowed_delay = None
        return end.turn_id if arrival - event.timestamp > allowed else None

    def _update(self, sessions: Sessions, event: Event, arrival: int) -> Sessions | None:
        data, source, at = event.data, digest64(event.gateway), min(event.timestamp, arrival)
        if isinstance(data, SessionPayload):
            connects = isinstance(data, PlayerConnected)
            sole = isinstance(data, PlayerConnected) and data.sole
            report = PresenceEvent(
                digest64(data.session_id), self.player, source, event.timestamp, at, connects, sole
            )
            return presence.apply_presence_event(sessions, report, {}, self.player)
        if event.name is Trigger.GATEWAY_RESET:
            return presence.apply_reset(sessions, SessionReset(source, event.timestamp, at))
        since = at if event.name is Trigger.GATEWAY_EXPIRED else None
        return presence.apply_suspension(sessions, source, since)
