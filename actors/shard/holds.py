"""Detect that no gateway is serving, so that no absent player can return.

A *hold* is such a period. This module determines when a hold begins and ends, and
`statecharts.model.impairment` what it does to a turn. Times are microseconds since the Unix epoch.

- A hold begins `DELAY` after the last gateway that the shard knows has expired. It continues when
  those gateways are forgotten.
- It ends at the next heartbeat of any gateway.
- The gateways may be serving although their heartbeats are lost. Any player could then keep a table
  waiting by closing the app. So there is no hold while the worker cannot read heartbeats, or after
  a player's action has shown that players get through (`shows_service`).

The shard does not step every seat when a hold begins or ends, which would delay its other work. It
brings a turn up to date (`Held`) just before the turn's next event or deadline. While the hold
lasts, each deadline is thus postponed when it falls due. A deadline never has to move back, and a
worker that does not know holds can continue the turn at any time.
"""

from msgspec import Struct
from msgspec.structs import replace

from actors.shard.gateways import GatewayMonitor, GatewayStatus
from statecharts.admission import Admission
from statecharts.base.states import Impairment
from statecharts.base.time import SECOND, Instant
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.payloads import TurnActed
from statecharts.model.clock import TurnClock
from statecharts.model.presence import current_sessions
from statecharts.model.seat import Seat
from statecharts.model.turn import Hold
from statecharts.policies.policy import CUT_OFF_STOP

DELAY = 5 * SECOND
"""How long no gateway must be serving before a hold begins, so that a short freeze causes none."""
REACTION_TIME = 2 * SECOND
"""An action that comes sooner than this in its turn may have been selected in advance."""
MAX_HOLDS = 16
"""The number of ended holds that are remembered."""
FORGET_AFTER = 3600 * SECOND
"""How long an ended hold is remembered, for the turns that have had no input since."""


class HoldState(Struct, frozen=True):
    """A shard's holds. The journal stores this as an object, with the names of its fields."""

    cause: Impairment | None = None
    """How the last gateway was lost, or None if players can reach the room."""
    start: int = 0
    """While there is a `cause`: when the hold began, or is due to begin."""
    has_begun: bool = False
    is_disproved: bool = False
    """Whether a player has acted since the last gateway expired."""
    ended: tuple[Hold, ...] = ()


class HoldChange(Struct, frozen=True):
    """A hold has begun or, if it has an `end`, ended."""

    start: int
    end: int | None
    cause: Impairment


class HoldMonitor:
    """Follows the statuses of a shard's gateways. It has no access to seats."""

    def __init__(self, gateways: GatewayMonitor, state: HoldState | None = None) -> None:
        """Create a monitor, optionally from a snapshot."""
        self._gateways = gateways
        self.state = state or HoldState()
        if self.state.cause and gateways.has(GatewayStatus.LIVE):
            # The shard's previous owner did not know holds, and left this state as it found it.
            self.state = HoldState()
        self.reads_heartbeats = True
        """Whether the worker can read the heartbeat stream. The worker keeps this up to date."""

    def until(self, now: int) -> tuple[Hold, ...]:
        """Return the recent holds. One that still lasts is returned as if it ended now."""
        state = self.state
        if state.cause and state.has_begun:
            return (*state.ended, Hold(state.start, max(state.start, now), state.cause))
        return state.ended

    def update(self, now: int, stop: int) -> list[HoldChange]:
        """Begin or end a hold, after a gateway's status has changed or time has passed.

        Args:
            now: The shard's time.
            stop: The length of the cut-off stop, with which this module's times are scaled.
        """
        state = self.state
        if state.ended and state.ended[0].end < now - FORGET_AFTER:
            self.state = replace(state, ended=state.ended[1:])
        if self._gateways.has(GatewayStatus.LIVE):
            return self._end(now)
        if state.is_disproved:
            # A reset is news about a gateway, so the lack of heartbeats may now be real.
            if self._gateways.has(GatewayStatus.RESET):
                self.state = replace(self.state, is_disproved=False)
            return []

        if state.cause is None:
            if cause := self._gateways.find_total_loss():
                self.state = replace(self.state, cause=cause, start=now + _scale(DELAY, stop))
            return []
        if not self.reads_heartbeats:
            return self._postpone(now, stop)
        return []

    def begin_if_due(self, tick: int) -> list[HoldChange]:
        """Begin a hold. Only a tick does so, because an event may have waited in a backlog."""
        state = self.state
        if state.cause is None or state.has_begun or tick < state.start:
            return []
        self.state = replace(state, has_begun=True)
        return [HoldChange(state.start, None, state.cause)]

    def follow_step(self, outcome: Outcome, stop: int) -> list[HoldChange]:
        """End the hold, or prevent it, if a step shows that players get through."""
        state = self.state
        if not state.cause or not shows_service(outcome, state.start - _scale(DELAY, stop), stop):
            return []
        # A server that has reported its shutdown may pass on actions while it drains its sockets.
        # If they ruled the hold out, every player would be folded once the server has gone.
        if _find_gateways(outcome.before) <= self._gateways.stopped:
            return self._postpone(outcome.at, stop)
        changes = self._end(outcome.at)
        self.state = replace(self.state, is_disproved=True)
        return changes

    def change_clock(self, old: TurnClock, new: TurnClock, set_back: int) -> None:
        """Apply an outage, as `GatewayMonitor.change_clock` does.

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
        cause = self.state.cause
        changes = self._end(now)
        self.state = replace(self.state, cause=cause, start=now + _scale(DELAY, stop))
        return changes

    def _end(self, now: int) -> list[HoldChange]:
        had_begun = self.state.has_begun
        holds = self.until(now)[-MAX_HOLDS:]
        self.state = HoldState(ended=holds)
        if not had_begun:
            return []
        last = holds[-1]
        return [HoldChange(last.start, last.end, last.cause)]


def shows_service(outcome: Outcome, since: int, stop: int) -> bool:
    """Return whether a step is an action that a player sent through a gateway after `since`."""
    event = outcome.cause
    turn = outcome.before.turn
    if outcome.admission is not Admission.ACTED or not isinstance(event, Event) or turn is None:
        return False
    if event.payload(TurnActed).by != "player" or outcome.date <= since:
        return False

    # An engine reports an action that was selected in advance as soon as the turn runs. The player
    # may have selected it before the gateways failed, so it must not end the hold for everyone.
    resumes = [end for _, end in outcome.context.table.pauses]
    running_since = max([turn.date, *resumes])
    if outcome.date < running_since + _scale(REACTION_TIME, stop):
        return False

    # A bot acts without any gateway. So does an engine that folds for a player who is sitting out.
    return bool(_find_gateways(outcome.before))


def _find_gateways(seat: Seat) -> set[str]:
    """Return the gateways to which a seat's player is connected, or was until they failed."""
    sessions = current_sessions(seat.sessions, seat.player)
    return {item.source for item in sessions if item.is_open or item.cut_off_at is not None}


def _scale(duration: int, stop: int) -> int:
    """Shorten a duration as much as the cut-off stop, which tests can speed up."""
    return duration * stop // CUT_OFF_STOP
