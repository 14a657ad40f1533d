"""One open turn of an engine: its phase, its clock, and when it expires.

The service's messages may be late or out of order, and the service may have sent them before it
received the engine's latest pause or extension. So a decision is not applied when it arrives, but
only when the turn expires. A turn starts in the phase `AWAITING_DECISION`:

    phase              event                               next phase
    -----------------  ----------------------------------  ------------------
    AWAITING_DECISION  a message is overdue                same, with a query
    AWAITING_DECISION  the turn is uncovered or refused    AWAITING_FALLBACK
    AWAITING_*         a decision arrives                  DECIDED
    AWAITING_DECISION  it expires despite a last query     ENDED, by fallback
    AWAITING_FALLBACK  it expires                          ENDED, by fallback
    DECIDED            it expires                          ENDED, by decision
    any but ENDED      an action or a cancellation         ENDED

A pause is not a phase: it stops the turn's clock in any phase. In shadow mode, only the last row
applies.

When a turn *expires* depends on its phase. A decided turn expires when the player's
countdown ends. Any other turn expires at its *fallback deadline*, which is the latest of:

- the end of the turn timer and the time bank, plus the policy's *allowance*. The allowance is the
  most extra time that the policy can give, so waiting for it means that a fallback costs the player
  no time. A 20-second turn with no time bank and an allowance of 43 seconds falls back at 63 s. An
  uncovered turn gets no allowance, unless a failure of the service has affected it.
- the latest `act_by` that the service has announced, plus `MARGIN_SECONDS`. `act_by` is when the
  service will decide if nothing else happens. An outage can move it beyond the allowance.
- the end of the countdown.

The engine's pauses and extensions move all these times at once. The service receives those events
later, so each turn keeps a list of its resumes and extensions, called *postponements*. Any
postponement that the service has not yet applied is added to the deadlines in the service's
messages.

A *stall* is a time in which the backend's own process is blocked, so that it neither prompts
players nor reads their actions (`_lag` detects stalls). The service cannot see a stall, so the
client compensates the player in two ways:

- After a stall, the backend is *catching up* until it has run for as long as it was stalled, but
  for at most 15 seconds. A turn that expires meanwhile stays in its phase, and its countdown is
  extended. After a stall from 19 s to 25 s, a 20-second turn stays open until at least 31 s.
- Stalled time that has not been given back in that way is subtracted from the time bank that the
  player is charged (`lost_ms`).

`OpenTurn.expires_at` defines when a turn expires. `_turns` passes events to the turns, and runs
their timeouts. What the player sees is in `_countdown`.

Times are in seconds on the monotonic clock.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from datetime import datetime
from enum import Enum, auto
from typing import NamedTuple

from seatwarden_client import events, outputs
from seatwarden_client._clicks import Step
from seatwarden_client._clock import monotonic, utc_now
from seatwarden_client._countdown import JITTER_SECONDS, NOTICE_SECONDS, Countdown
from seatwarden_client._lag import LoopLag
from seatwarden_client._log import log
from seatwarden_client._outcome import Outcome, Reason
from seatwarden_client._tasks import reraise_cancellation
from seatwarden_client.errors import ClientError

MAX_DECISION_WAIT_SECONDS = 15
"""The most time, in total, for which stalls may keep a decided turn open."""
MAX_FALLBACK_WAIT_SECONDS = 60
"""The most time, in total, for which stalls may keep open a turn that is due to fall back.

Without these two limits, a backend that keeps stalling would never end the turn.
"""
MARGIN_SECONDS = 15
"""How long after `act_by` the client still waits for a decision before it falls back.

A cut-off player's turn can use the whole allowance. Without this margin, the fallback would come
before the decision of a slow worker, and would fold a player who was due all-in protection.
"""


class Phase(Enum):
    """What a turn is waiting for. The module's docstring lists the transitions."""

    AWAITING_DECISION = auto()
    AWAITING_FALLBACK = auto()
    DECIDED = auto()
    ENDED = auto()


class ReceivedDecision(NamedTuple):
    """A decision, and whether it arrived while the countdown was running or paused."""

    decision: outputs.Decision
    was_early: bool


class _Postponement(NamedTuple):
    """A resume or an extension that the engine has published, and how far it moved the turn."""

    event_name: str
    seconds: float


class OpenTurn:
    """One turn: its phase, what the service has sent for it, and when it expires.

    Attributes:
        start_id: The id of its `turn.started`, or None if the publisher dropped that event because
            too many events were unconfirmed.
        step: What a click must name, if the backend uses clicks.
        countdown: The player's time.
        allowance: The most that the policy can add after the turn and the time bank.
        message_due: When the service should send its next message. Each query postpones it.
        postponements: The engine's resumes and extensions, in order.
        received: The service's decision, from `DECIDED` on.
        fallback_reason: The reason that a fallback would give.
        is_plain_timer: Whether the turn is uncovered, and no failure of the service has affected
            it. Such a turn has no allowance, and the engine measures its time bank.
        announced_states: The states that the service has reported for the turn.
        bank_figure_ms: The time bank used, if a `seat.changed` has reported it.
        on_change: Called after every change, to set the turn's timeout.
    """

    def __init__(
        self,
        event: events.TurnStarted,
        allowance: float,
        is_answering: Callable[[], bool] | None,
    ) -> None:
        """Start the clock.

        `is_answering` is None in shadow mode. A countdown that has run out is then neither hidden
        nor extended. The fallback is turned off elsewhere: `OpenTurns.add` starts no timeout.
        """
        self.event = event
        self.start_id: str | None = None
        self.step: Step | None = None
        self.phase = Phase.AWAITING_DECISION
        self.received: ReceivedDecision | None = None
        self.fallback_reason: Reason = "unavailable"
        self.outcome: asyncio.Future[Outcome] = asyncio.Future()
        self.bank_used_ms: asyncio.Future[int] = asyncio.Future()

        # The engine's clock.
        self.started_at = monotonic()
        self.countdown = Countdown(event.turn_seconds, getattr(event, "time_bank_seconds", 0))
        self.postponements: list[_Postponement] = []
        self._bank_before_extension_ms = 0
        self._seconds_waited = 0.0
        self._first_waited_at = math.inf
        self._running_since = self.started_at
        self._earlier_runs: list[tuple[float, float]] = []
        """The start and end of each period for which the clock ran before a pause."""

        # What the service has sent.
        self.allowance = allowance
        self.message_due = self.countdown.end
        self.announced_states: set[str] = set()
        self.bank_figure_ms = 0
        self.is_plain_timer = False
        self._latest_act_by = -math.inf
        self._latest_seq = 0
        self._postponements_applied = 0
        self._is_answering = is_answering

        self.on_change: Callable[[], None] | None = None
        self._countdown_changed = asyncio.Event()
        self._countdown_timer: asyncio.TimerHandle | None = None

    @property
    def is_undecided(self) -> bool:
        """Whether the service's messages still apply to the turn."""
        return self.phase in (Phase.AWAITING_DECISION, Phase.AWAITING_FALLBACK)

    @property
    def expires_at(self) -> float:
        """When to apply the decision or else to fall back, which is infinite during a pause."""
        if self.countdown.is_paused:
            return math.inf
        if self.phase is Phase.DECIDED:
            return self.countdown.end
        allowed_until = self.countdown.bank_end
        if not self.is_plain_timer:
            allowed_until += self.allowance
        return max(self.countdown.end, self._latest_act_by + MARGIN_SECONDS, allowed_until)

    @property
    def longest_seconds(self) -> float:
        """The length of the turn, its time bank and its allowance together."""
        return self.event.turn_seconds + self.countdown.bank_seconds + self.allowance

    @property
    def bank_run_ms(self) -> int:
        """How much of the time bank has run on the engine's clock, rounded as in the service."""
        paused_at = self.countdown.paused_at
        now = monotonic() if paused_at is None else paused_at
        left = max(0, self.countdown.bank_end - now)
        microseconds = round(1_000_000 * (self.countdown.bank_seconds - left))
        return max(self._bank_before_extension_ms, microseconds // 1000)

    @property
    def is_service_behind(self) -> bool:
        """Whether the service's latest message may have missed a pause or an extension.

        That is so during a pause, and until a message shows that every postponement has been
        applied.
        """
        return bool(self._unapplied_postponements()) or self.countdown.is_paused

    # -- Changes of phase

    def mark_uncovered(self, message: outputs.TurnUncovered, lag: LoopLag) -> None:
        """Stop expecting a decision, because the service has declined or given up the turn."""
        if self.fallback_reason == "uncovered":
            # Ignore a duplicate. It arrives later than the original, so `_has_delay_hidden_bank`
            # could mistake it for a slow service, and the player would not be charged for their
            # time bank.
            return
        self.phase = Phase.AWAITING_FALLBACK
        self.fallback_reason = "uncovered"
        # If the service has failed, the turn keeps its allowance and is free. If the turn were a
        # plain timer (`is_plain_timer`), the failure would cost the player their time bank, or the
        # extra time that the policy gives.
        has_failed = message.reason in ("failed", "expired") or self._has_delay_hidden_bank(lag)
        self.is_plain_timer = not has_failed

    def _has_delay_hidden_bank(self, lag: LoopLag) -> bool:
        """Return whether `turn.uncovered` is so late that the player has missed some time bank.

        The countdown shows an uncovered turn's time bank only once that message has arrived. With a
        turn time near 0, the time bank always begins before the message arrives, so a delay of up
        to `NOTICE_SECONDS` does not count as late. Nor do the backend's stalls count, because a
        player may be able to cause them, and would get a free turn.
        """
        now = monotonic()
        delay = now - self.started_at - lag.stalled_seconds(self.started_at, now)
        return delay > NOTICE_SECONDS and self.bank_run_ms > 0

    def mark_refused(self, allowance: float) -> None:
        """Stop expecting a decision, because the service has refused the turn's start."""
        self.phase = Phase.AWAITING_FALLBACK
        self.fallback_reason = "refused"
        self.allowance = allowance

    def receive_decision(self, decision: outputs.Decision) -> None:
        """Keep a decision until the player's time has ended."""
        self.phase = Phase.DECIDED
        if self.is_service_behind:
            # Let the countdown run to the end of the time bank. The decision may have overtaken the
            # `seat.changed` that announces the time bank. The countdown would then end with the
            # extended turn timer, and the player would lose their time bank.
            self.countdown.extend_to(self.countdown.bank_end)
        else:
            # If the countdown was hidden as overdue but has time left, show it again.
            self.countdown.extend_to(self.countdown.end)
        self.update()

        was_early = self.expires_at > monotonic() + JITTER_SECONDS
        if was_early:
            log.info("the decision of turn %s waits until its deadline", decision.turn_id)
        self.received = ReceivedDecision(decision, was_early)

    def end(self, result: Outcome | ClientError) -> None:
        """Give the backend the outcome, or an error."""
        self.phase = Phase.ENDED
        if isinstance(result, Outcome):
            self.outcome.set_result(result)
        else:
            self.outcome.set_exception(result)
            # Mark the error as retrieved. If nothing awaited the outcome, asyncio would log it.
            self.outcome.exception()
        self.update()

    # -- The engine's pauses, extensions and stalls

    def pause(self, paused_at: float, catch_up_seconds: float) -> None:
        """Stop the clock."""
        # If the backend is catching up after a stall, make the countdown last at least until it has
        # caught up. Otherwise the pause would use up that wait. A turn that ran out during the
        # stall would then end at the resume, before the player has had any time to act.
        if catch_up_seconds and not self.countdown.is_paused:
            self.countdown.extend_to(monotonic() + catch_up_seconds)
        self.countdown.paused_at = paused_at
        self.update()

    def resume(self, paused_at: float, *, is_foreign: bool) -> None:
        """Restart the clock, and give back the part of the pause that fell within the turn."""
        self.countdown.paused_at = None
        self._earlier_runs.append((self._running_since, paused_at))
        self._running_since = monotonic()
        seconds = monotonic() - max(paused_at, self.started_at)
        if not is_foreign:  # The service's deadlines already include another process's resume.
            self.postponements.append(_Postponement(events.TableResumed.name, seconds))
        self._postpone(seconds)

    def extend(self, seconds: float) -> None:
        """Add time to the turn. A time bank that has started does not run during the added time."""
        self._bank_before_extension_ms = self.bank_run_ms
        self.postponements.append(_Postponement(events.TurnExtended.name, seconds))
        self._postpone(seconds)

    def _postpone(self, seconds: float) -> None:
        self._latest_act_by += seconds
        self.message_due += seconds
        self.countdown.postpone(seconds)
        self.update()

    @property
    def wait_seconds_left(self) -> float:
        """How much longer the backend's stalls may keep the turn open."""
        if self.phase is Phase.DECIDED:
            return MAX_DECISION_WAIT_SECONDS - self._seconds_waited
        return MAX_FALLBACK_WAIT_SECONDS - self._seconds_waited

    def keep_open(self, seconds: float) -> None:
        """Give an expired turn more time, because the backend has stalled."""
        self._seconds_waited += seconds
        self._first_waited_at = min(self._first_waited_at, monotonic())
        self.countdown.extend_to(monotonic() + seconds)
        self.update()

    def lost_ms(self, lag: LoopLag) -> int:
        """Return the stalled time to subtract from the time bank that the player is charged.

        Only stalls while the turn timer or the time bank was running count.
        """
        now = monotonic()
        paused_at = self.countdown.paused_at
        last_run = (self._running_since, now if paused_at is None else paused_at)
        stalled = 0.0
        charged = 0.0
        for start, end in (*self._earlier_runs, last_run):
            stalled += lag.stalled_seconds(start, end)
            # A stall in the buffer or the grace period has used no time bank, so it refunds none.
            charged += lag.stalled_seconds(start, min(end, self.countdown.bank_end))

        # `keep_open` may already have given the player some of the stalled time back. Leave that
        # part out, or the player would be compensated twice for one stall.
        given_back = min(self._seconds_waited, max(0, now - self._first_waited_at))
        lost = min(charged, stalled - given_back)
        return round(1000 * max(0, lost))

    # -- The service's deadlines

    def observe_change(self, change: outputs.SeatChanged) -> None:
        """Apply a `seat.changed`.

        If its trigger is a resume or an extension, the service has applied the oldest outstanding
        postponement of that kind, and all the postponements before that one.
        """
        if change.time_bank_used_ms is not None:
            self.bank_figure_ms = change.time_bank_used_ms

        unapplied = [each.event_name for each in self._unapplied_postponements()]
        if change.trigger in unapplied and change.seq >= self._latest_seq:
            self._postponements_applied += unapplied.index(change.trigger) + 1

        # Take the current time to be no earlier than the message's own time. If this host's clock
        # is behind the service's, the deadlines would otherwise seem further away than they are,
        # and the decision would wait for that much longer.
        now = max(change.time, utc_now())
        delay = (now - change.time).total_seconds()
        self._record_deadlines(change.to, change, now, delay)

    def observe_reply(
        self, table: outputs.TableState, seat: outputs.SeatState, postponements: int
    ) -> None:
        """Apply a query's reply. `postponements` is how many were published before the query."""
        self._postponements_applied = max(self._postponements_applied, postponements)
        self._record_deadlines(seat.state, seat, table.time, delay=0)

    def postpone_fallback(self, act_by: datetime, sent_at: datetime) -> None:
        """Move the fallback deadline, but not the countdown, to allow for a reply's `act_by`.

        This method gets replies however late they are. A late reply may be out of date, so the
        countdown must not follow it. An old `act_by` is harmless for the fallback deadline, which
        this method can only make later.
        """
        now = max(sent_at, utc_now())
        self._latest_act_by = max(self._latest_act_by, to_monotonic(act_by, now))

    def _record_deadlines(
        self,
        state: str,
        message: outputs.SeatChanged | outputs.SeatState,
        now: datetime,
        delay: float,
    ) -> None:
        """Record the service's deadlines, plus the postponements that it has yet to apply.

        Args:
            state: The seat's state.
            message: The source of the deadlines.
            now: The current time on the service's clock, as far as it is known.
            delay: How long the message took to arrive.
        """
        self.announced_states.add(state)
        if message.until is None:
            return

        unapplied_seconds = sum(each.seconds for each in self._unapplied_postponements())
        until = to_monotonic(message.until, now) + unapplied_seconds
        act_by = to_monotonic(message.act_by or message.until, now) + unapplied_seconds
        self._latest_act_by = max(self._latest_act_by, act_by)

        if message.seq >= self._latest_seq:
            self._latest_seq = message.seq
            self.message_due = until
            self.countdown.offer(state, until, act_by, delay)
            self.update()

    def _unapplied_postponements(self) -> list[_Postponement]:
        return self.postponements[self._postponements_applied :]

    # -- The countdown

    def update(self) -> None:
        """Bring the countdown and the timeout up to date, after any change."""
        if self._countdown_timer:
            self._countdown_timer.cancel()
        if self._is_answering and self.is_undecided and not self.countdown.is_paused:
            self._advance_countdown(is_answering=self._is_answering())
        if self.phase is Phase.ENDED or self.countdown.show():
            self._countdown_changed.set()
        if self.on_change:
            self.on_change()

    def _advance_countdown(self, *, is_answering: bool) -> None:
        """Hide or extend a countdown that has run out, and set a timer for the next check."""
        now = monotonic()
        if self.phase is Phase.AWAITING_DECISION:
            due = self.countdown.check_overdue(now, is_answering=is_answering)
        else:
            due = self.countdown.end
            if now >= due:
                # No decision will come, so let the player see the time until the fallback.
                due = self.expires_at
            self.countdown.extend_to(due)

        if now < due:
            self._countdown_timer = asyncio.get_running_loop().call_later(due - now, self.update)

    async def follow(self, on_deadline: Callable[[datetime | None], Awaitable[object]]) -> None:
        """Call `on_deadline` with the deadline, and again at each change, until the turn ends."""
        while self.phase is not Phase.ENDED:
            self._countdown_changed.clear()
            try:
                await on_deadline(self.countdown.date)
            except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - not our code
                reraise_cancellation(error)
                log.exception("on_deadline failed in turn %s", self.event.turn_id)
            await self._countdown_changed.wait()


def to_monotonic(time: datetime, now: datetime | None = None) -> float:
    if now is None:
        now = utc_now()
    return monotonic() + (time - now).total_seconds()
