"""Detect that no player can reach the room, so that no absent player can return.

A *hold* is such a period. This module determines when a hold begins and ends, and
`statecharts.model.impairment` what it does to a turn. Times are microseconds since the Unix epoch.

- A hold begins when no gateway serves, and the last players were lost through a failure
  (`GatewayMonitor.find_last_service`). If the gateway has reported that failure, the hold begins at
  once. If the gateway is silent, it begins after `DELAY`.
- It ends when a gateway serves. An action or a new session also shows that players get through,
  although the heartbeats may not (`shows_service`). It ends the hold for `DELAY`.
- There is no hold while the worker cannot read heartbeats. Any player could otherwise keep a table
  waiting by closing the app.

The shard does not step every seat when a hold begins or ends, which would delay its other work. It
brings a turn up to date (`Held`) just before the turn's next event or deadline. While the hold
lasts, each deadline is thus postponed when it falls due. A deadline never has to move back.
"""

from msgspec import Struct
from msgspec.structs import replace

from actors.shard.gateways import GatewayMonitor
from statecharts.admission import Admission
from statecharts.base.states import OPEN_STATES, Impairment, Trigger
from statecharts.base.time import SECOND, Instant
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.payloads import TurnActed
from statecharts.model.clock import TurnClock
from statecharts.model.impairment import find_absence
from statecharts.model.presence import current_sessions
from statecharts.model.seat import Seat
from statecharts.model.turn import Hold
from statecharts.policies.policy import CUT_OFF_STOP

DELAY = 5 * SECOND
"""How long a hold waits after a gateway's expiry, which may be a short freeze or a backlog."""
REACTION_TIME = 2 * SECOND
"""An action that comes sooner than this in its turn may have been selected in advance."""
MAX_UNNOTICED = 15 * SECOND
"""How far before a hold's start `HoldChange.unnoticed_since` can lie.

Once the gateway that served last is forgotten, another gateway's loss from minutes ago can begin a
hold. Without this limit, every timeout since that loss would be listed for a refund. The limit
covers `DELAY` and a heartbeat's TTL of up to 10 seconds.
"""
MAX_HOLDS = 16
"""The number of ended holds that are remembered."""
FORGET_AFTER = 3600 * SECOND
"""How long an ended hold is remembered, for the turns that have had no input since."""


class HoldState(Struct, frozen=True):
    """A shard's holds. The journal stores this as an object, with the names of its fields."""

    cause: Impairment | None = None
    """How the last players were lost, or None if players can reach the room."""
    start: int = 0
    """While there is a `cause`: when the hold began, or is due to begin."""
    has_begun: bool = False
    ended: tuple[Hold, ...] = ()
    served_at: int = 0
    """While there is a `cause`: when a gateway last served. It may have been forgotten since."""

    def until(self, now: int) -> tuple[Hold, ...]:
        """Return the recent holds. One that still lasts is returned as if it ended now."""
        if self.cause and self.has_begun:
            return (*self.ended, Hold(self.start, max(self.start, now), self.cause))
        return self.ended


class HoldChange(Struct, frozen=True):
    """A hold has begun or, if it has an `end`, ended."""

    start: int
    end: int | None
    cause: Impairment
    unnoticed_since: int | None = None
    """From this time until `start`, players may already have been unable to reach the room.

    It is None if the hold has ended.
    """


class HoldMonitor:
    """Follows the statuses of a shard's gateways. It has no access to seats."""

    def __init__(self, gateways: GatewayMonitor, state: HoldState | None = None) -> None:
        """Create a monitor, optionally from a snapshot."""
        self._gateways = gateways
        self.state = state or HoldState()

    def update(self, now: int, stop: int, *, reads_heartbeats: bool) -> list[HoldChange]:
        """Begin or end a hold, after a gateway's status has changed or time has passed.

        Args:
            now: The shard's time.
            stop: The length of the cut-off stop, with which this module's times are scaled.
            reads_heartbeats: Whether the worker can read the heartbeat stream.
        """
        state = self.state
        if state.ended and state.ended[0].end < now - FORGET_AFTER:
            self.state = replace(state, ended=state.ended[1:])
        if self._gateways.is_serving():
            return self._end(now)

        last = self._gateways.find_last_service()
        # An earlier date means that the failed gateway has been forgotten, which ends no hold.
        if last and last.at >= state.served_at:
            if last.failure is None:
                return self._end(now)
            if state.cause is None:
                is_silent = last.failure is Impairment.GATEWAY_SILENT
                start = now + _scale(DELAY, stop) if is_silent else now
                self.state = replace(self.state, cause=last.failure, start=start, served_at=last.at)
        if self.state.cause and not reads_heartbeats:
            return self._postpone(now, stop)
        return []

    def begin_if_due(self, tick: int) -> list[HoldChange]:
        """Begin a hold. Only a tick does so, because an event may have waited in a backlog."""
        state = self.state
        if state.cause is None or state.has_begun or tick < state.start:
            return []
        self.state = replace(state, has_begun=True)
        last = self._gateways.find_last_service()
        failed_after = last.failed_after if last and last.failure else state.start
        since = max(failed_after, state.start - MAX_UNNOTICED, *(hold.end for hold in state.ended))
        return [HoldChange(state.start, None, state.cause, since)]

    def follow_step(self, outcome: Outcome, stop: int) -> list[HoldChange]:
        """End or postpone the hold, if a step shows that players get through."""
        state = self.state
        if state.cause and shows_service(outcome, state.start - _scale(DELAY, stop), stop):
            return self._postpone(outcome.at, stop)
        return []

    def change_clock(self, old: TurnClock, new: TurnClock, set_back: int) -> None:
        """Apply an outage. `old` and `new` are the clock without and with it.

        `set_back` is how far the shard's time has been set back, which is normally 0.
        """
        state = self.state
        start = state.start
        if state.has_begun:
            start -= set_back
        elif state.cause:  # No heartbeat could be read during the outage.
            start = new.instant(old.reading(Instant(start)))
        ended = tuple(hold.shift(-set_back) for hold in state.ended)
        self.state = replace(state, start=start, ended=ended)

    def _postpone(self, now: int, stop: int) -> list[HoldChange]:
        """End the hold, if it has begun, and let the next one begin after `DELAY`."""
        before = self.state
        changes = self._end(now)
        start = now + _scale(DELAY, stop)
        self.state = replace(before, start=start, has_begun=False, ended=self.state.ended)
        return changes

    def _end(self, now: int) -> list[HoldChange]:
        if self.state.cause is None:
            return []
        had_begun = self.state.has_begun
        holds = self.state.until(now)[-MAX_HOLDS:]
        self.state = HoldState(ended=holds)
        if not had_begun:
            return []
        last = holds[-1]
        return [HoldChange(last.start, last.end, last.cause)]


def is_absent_from_turn(seat: Seat) -> bool:
    """Return whether a seat has an open turn that a hold would make wait."""
    return seat.state in OPEN_STATES and find_absence(seat) is not None


def shows_service(outcome: Outcome, since: int, stop: int) -> bool:
    """Return whether a step is a new session, or a player's own action, from after `since`."""
    event = outcome.cause
    if not isinstance(event, Event) or outcome.admission.is_ignored or outcome.date <= since:
        return False
    if event.name is Trigger.PLAYER_CONNECTED:
        return True
    turn = outcome.before.turn
    if outcome.admission is not Admission.ACTED or turn is None:
        return False
    if event.payload(TurnActed).by != "player":
        return False

    # An engine reports an action that was selected in advance as soon as the turn runs. The player
    # may have selected it before the gateways failed, so it must not end the hold for everyone.
    resumes = [end for _, end in outcome.context.table.pauses]
    running_since = max([turn.date, *resumes])
    if outcome.date < running_since + _scale(REACTION_TIME, stop):
        return False

    # A bot acts without any gateway. So does an engine that folds for a player who is sitting out.
    sessions = current_sessions(outcome.before.sessions, outcome.before.player)
    return any(session.is_open or session.cut_off_at is not None for session in sessions)


def _scale(duration: int, stop: int) -> int:
    """Shorten a duration as much as the cut-off stop, which tests can speed up."""
    return duration * stop // CUT_OFF_STOP
