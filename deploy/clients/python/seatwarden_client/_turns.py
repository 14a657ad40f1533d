"""The open turns of an engine, their countdowns, and the timeout that ends them.

Times are on the monotonic clock. A pause moves all of a turn's times when it ends.
"""

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from time import monotonic
from typing import Literal

from seatwarden_client import events, outputs
from seatwarden_client._connection import log
from seatwarden_client._publisher import Publisher
from seatwarden_client.errors import ClientError

OVERDUE_SECONDS = 0.5
"""How late a message may be before the table is queried."""
QUERY_SECONDS = 1
"""With `OVERDUE_SECONDS`, the longest that a turn outlasts its fallback deadline."""
RECHECK_SECONDS = 2
JITTER_SECONDS = 0.25
"""A countdown ignores smaller changes."""
MAX_QUERIES = 8
"""If this many are unanswered, the service is busy, and only a fallback is worth another."""

Reason = Literal["uncovered", "refused", "unavailable"]


@dataclass(frozen=True)
class Outcome:
    """How a turn ended. The client has already reported it to the service.

    Attributes:
        by: `player` or `engine` after `Turn.act`, `decision` if the service decided, `fallback` if
            the client did, or `cancelled` if the turn, hand or table was closed without an action.
        action: The action to apply, or `None` if the turn was cancelled.
        card: The card that a decision or fallback discards.
        data: The value passed to `Turn.act`, such as the size of a raise.
        decision: The service's message, with the rule and the time bank used.
        reason: Why the client fell back.
    """

    by: Literal["player", "engine", "decision", "fallback", "cancelled"]
    action: str | None = None
    card: str | None = None
    data: object = None
    decision: outputs.Decision | None = None
    reason: Reason | None = None


CANCELLED = Outcome("cancelled")


def decided(decision: outputs.Decision) -> Outcome:
    """Return the outcome of applying a decision."""
    return Outcome("decision", decision.action, decision.card, decision=decision)


def _to_monotonic(time: datetime, now: datetime | None = None) -> float:
    return monotonic() + (time - (now or datetime.now(UTC))).total_seconds()


class OpenTurn:
    """One turn's deadlines.

    Attributes:
        allowance: The most that the policy can add after the turn and the time bank.
        ends: When the turn and the time bank end.
        act_by: The latest deadline that the service has announced.
        expected: When the service should send its next message.
        given: When the time that the player currently has ends.
        countdown: `given` as a date, or the fallback's time once the service is overdue.
        reason: Why a fallback would apply. Unless it is `unavailable`, no decision will come.
        was_paused: Whether the service has announced a pause that began during the turn.
    """

    def __init__(
        self, event: events.TurnStarted, allowance: float, is_answering: Callable[[], bool] | None
    ) -> None:
        """Start the clock. Without `is_answering`, as in shadow mode, there is no fallback."""
        self.event = event
        self.duration: float = event.turn_seconds + getattr(event, "time_bank_seconds", 0)
        self.allowance = allowance
        self.started = monotonic()
        self.ends = self.started + self.duration
        self.act_by = -math.inf
        self.expected = self.given = self._until = self.started + event.turn_seconds
        self.countdown: datetime | None = None
        self.paused_at: float | None = None
        self.reason: Reason = "unavailable"
        self.start_id: str | None = None
        self.is_reported = self.is_covered = True
        self.was_paused = False
        self.changed = asyncio.Event()
        self.outcome: asyncio.Future[Outcome] = asyncio.Future()
        self._is_answering = is_answering
        self._is_overdue = False
        self._shown = math.inf
        self._moved = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None

    @property
    def deadline(self) -> float:
        """The earliest time for a fallback, which is infinite during a pause."""
        if self.paused_at is not None:
            return math.inf
        return max(self.act_by, self.ends + (self.allowance if self.is_covered else 0))

    def postpone(self, seconds: float) -> None:
        """Move every time."""
        self.ends += seconds
        self.act_by += seconds
        self.expected += seconds
        self.given += seconds
        self._until += seconds
        self.update()

    def announce(
        self,
        state: str,
        times: outputs.SeatChanged | outputs.SeatState,
        now: datetime | None = None,
    ) -> None:
        """Record the service's deadlines. Its own reading of `now` cancels out clock skew."""
        if times.until is None:
            return
        until = self._until = self.expected = _to_monotonic(times.until, now)
        act_by = _to_monotonic(times.act_by or times.until, now)
        self.act_by = max(self.act_by, act_by)
        if state in ("acting", "discarding", "time_bank"):
            self.given = until
        elif state != "buffer" or act_by > until + JITTER_SECONDS:
            self.given = act_by
        else:  # The buffer only waits for messages in transit, so it is not the player's time.
            self.given = until if self._is_overdue else min(self.given, until)
        self._is_overdue &= until <= monotonic()
        self.update()

    def hold(self) -> None:
        """Wait for another process to end its pause, which the service will announce."""
        self.act_by = max(self.act_by, monotonic() + self.duration + self.allowance)
        self.given, self._is_overdue = math.inf, False
        self.update()

    def update(self) -> None:
        """Wake the timeout and bring the countdown up to date, after any change."""
        self.changed.set()
        if self._timer:
            self._timer.cancel()
        if self.outcome.done():
            self._moved.set()
            return
        now, shown = monotonic(), self.given if self.paused_at is None else math.inf
        if self._is_answering and shown < math.inf:
            due = shown
            if now >= due and self.reason == "unavailable" and self._is_answering():
                due = max(shown, self._until) + OVERDUE_SECONDS + QUERY_SECONDS
            if self._is_overdue or now >= due:
                self._is_overdue, shown = True, self.deadline
            else:
                self._timer = asyncio.get_running_loop().call_later(due - now, self.update)
        if not math.isclose(shown, self._shown, abs_tol=JITTER_SECONDS):
            self._shown, self.countdown = shown, None
            if shown < math.inf:
                self.countdown = datetime.now(UTC) + timedelta(seconds=shown - now)
            self._moved.set()

    async def follow(self, on_deadline: Callable[[datetime | None], Awaitable[object]]) -> None:
        """Pass on the countdown and its changes until the turn ends."""
        while not self.outcome.done():
            self._moved.clear()
            try:
                await on_deadline(self.countdown)
            except Exception:  # noqa: BLE001 - the backend's code
                log.exception("on_deadline failed in turn %s", self.event.turn_id)
            await self._moved.wait()


@dataclass
class _Table:
    turns: dict[int, OpenTurn] = field(default_factory=dict)
    choices: dict[int, events.CardChosen] = field(default_factory=dict)
    paused_at: float | None = None


class OpenTurns:
    """Follows an engine's events and the service's outputs, and ends each turn exactly once."""

    def __init__(
        self,
        publisher: Publisher,
        query: Callable[..., Awaitable[outputs.TableState]],
        is_answering: Callable[[], bool],
        *,
        allowance_seconds: float,
        shadow: bool,
    ) -> None:
        self._publisher = publisher
        self._query = query
        self._is_answering = None if shadow else is_answering
        self._default_allowance = allowance_seconds
        self._shadow = shadow
        self._policies: outputs.TableState | None = None
        self._tables: dict[str, _Table] = {}
        self._queries = 0
        self._unqueried: dict[OpenTurn, None] = {}
        """The overdue turns that `MAX_QUERIES` has held back, oldest first."""
        self._timers: set[asyncio.Task[None]] = set()

    def add(self, event: events.TurnStarted) -> OpenTurn:
        """Track a turn, which replaces any other at its seat."""
        if previous := self._table(event.table_id).turns.get(event.seat):
            self.end(previous, CANCELLED)
        table = self._table(event.table_id)
        turn = table.turns[event.seat] = OpenTurn(event, self._allowance(event), self._is_answering)
        turn.paused_at = table.paused_at
        turn.update()
        if not self._shadow:
            timer = asyncio.create_task(self._time_out(turn))
            self._timers.add(timer)
            timer.add_done_callback(self._timers.discard)
        return turn

    def find(self, table_id: str | None, seat: int | None, turn_id: str | None) -> OpenTurn | None:
        """Return a turn if it is open."""
        table = self._tables.get(table_id or "")
        turn = table.turns.get(seat) if table and seat is not None else None
        return turn if turn and turn.event.turn_id == turn_id else None

    def is_paused(self, table_id: str) -> bool:
        """Return whether a table is paused."""
        return table_id in self._tables and self._tables[table_id].paused_at is not None

    def end(self, turn: OpenTurn, outcome: Outcome) -> bool:
        """End a turn and report how, or return `False` if it has already ended."""
        if turn.outcome.done():
            return False
        self._report(turn, outcome)
        self._remove(turn, outcome)
        return True

    def abandon(self, error: ClientError) -> None:
        """Cancel every turn in the service, and raise an error from it."""
        for turn in self._all_turns():
            self._report(turn, CANCELLED)
            turn.outcome.set_exception(error)
            turn.outcome.exception()  # Nothing may be waiting for it any more.
            turn.update()
        self._tables.clear()
        for timer in self._timers:
            timer.cancel()

    def learn_allowances(self, state: outputs.TableState) -> None:
        """Use the service's policies for new turns, and the first time also for open ones."""
        is_first, self._policies = self._policies is None, state
        for turn in self._all_turns() if is_first else ():
            turn.allowance = self._allowance(turn.event)
            turn.update()

    def observe_input(self, event: events.TableEvent, time: datetime | None) -> None:
        """Apply an event that the engine has published."""
        for turn in list(self._table(event.table_id).turns.values()):
            if _closes(event, turn.event):
                self._remove(turn, CANCELLED)
        table = self._table(event.table_id)
        match event:
            case events.TurnExtended(seat=seat, turn_id=turn_id):
                if extended := self.find(event.table_id, seat, turn_id):
                    extended.postpone(event.seconds)
            case events.CardChosen():
                table.choices[event.seat] = event
            case events.HandEnded(hand_id=hand_id):
                table.choices = {k: v for k, v in table.choices.items() if v.hand_id != hand_id}
            case events.TablePaused():
                _pause(table, min(monotonic(), _to_monotonic(time) if time else math.inf))
            case events.TableResumed():
                _resume(table)
            case events.TableClosed():
                self._tables[event.table_id] = _Table()
        self._forget_if_idle(event.table_id)

    def observe_output(self, event: outputs.OutputEvent) -> None:
        """Apply a message from the service. Those for turns that have ended are ignored."""
        if self._shadow or not isinstance(event, outputs.TurnOutput | outputs.EventRefused):
            return
        turn = self.find(event.table_id, event.seat, event.turn_id)
        if turn is None or event.hand_id != turn.event.hand_id:
            return
        match event:
            case outputs.Decision():
                self.end(turn, decided(event))
            case outputs.TurnUncovered():
                turn.reason, turn.is_covered = "uncovered", event.reason in ("failed", "expired")
            case outputs.SeatChanged():
                turn.was_paused |= event.trigger == "table.paused"
                turn.announce(event.to, event)
            case outputs.EventRefused() if event.refused_id == turn.start_id:
                turn.reason = "refused"
                turn.allowance = self._allowance(turn.event, is_refused=True)
        turn.update()

    async def _time_out(self, turn: OpenTurn) -> None:
        recheck_seconds = RECHECK_SECONDS
        while not turn.outcome.done():
            turn.changed.clear()
            is_decidable = turn.reason == "unavailable" and turn.paused_at is None
            due = turn.deadline
            if is_decidable:
                due = min(due, turn.expected) + OVERDUE_SECONDS
            if monotonic() < due:
                with suppress(TimeoutError):
                    async with asyncio.timeout(None if due == math.inf else due - monotonic()):
                        await turn.changed.wait()
                continue
            if is_decidable:
                await self._catch_up(turn)
                # Unanswered queries stay in the service's queue, so ask less and less often.
                if turn.expected < monotonic():
                    turn.expected = monotonic() + recheck_seconds
                    recheck_seconds *= 2
            if not is_decidable or monotonic() >= turn.deadline + OVERDUE_SECONDS:
                self._fall_back(turn)

    async def _catch_up(self, turn: OpenTurn) -> None:
        """Query the table, in case a message was lost or went to another consumer."""
        if self._queries >= MAX_QUERIES and monotonic() < turn.deadline:
            self._unqueried[turn] = None
            return
        table_id, ids = turn.event.table_id, (turn.event.seat, turn.event.turn_id)
        self._queries += 1
        try:
            table = await self._query(table_id, timeout_seconds=QUERY_SECONDS)
        except ClientError as error:
            log.debug("turn %s is overdue: %s", turn.event.turn_id, error)
            return
        finally:
            self._queries -= 1
        for state in (state for state in table.seats if (state.seat, state.turn_id) == ids):
            if state.decision:
                if self.end(turn, decided(state.decision)) and self._unqueried:
                    # One decision was missing, so others may be.
                    del self._unqueried[waiting := next(iter(self._unqueried))]
                    waiting.expected = -math.inf
                    waiting.changed.set()
            elif table.paused and turn.paused_at is None:
                log.warning("table %s is paused, but not by this engine; resume it", table_id)
                if turn.was_paused:  # Nobody would end an older pause, which `recover` missed.
                    turn.hold()
            else:
                turn.announce(state.state, state, table.time)

    def _fall_back(self, turn: OpenTurn) -> None:
        if turn.outcome.done():
            return
        event, card = turn.event, None
        if isinstance(event, events.BettingTurn):
            action = "fold" if float(event.to_call) else "check"
        elif isinstance(event, events.DiscardTurn):
            choice = self._table(event.table_id).choices.get(event.seat)
            chosen = choice.card if choice and choice.hand_id == event.hand_id else event.chosen
            action, card = "discard", chosen if chosen in event.cards else event.cards[-1]
        else:
            action = "post" if isinstance(event, events.BringInTurn) else "stand_pat"
        level = logging.INFO if turn.reason == "uncovered" else logging.WARNING
        log.log(level, "turn %s falls back to %s: %s", event.turn_id, action, turn.reason)
        self.end(turn, Outcome("fallback", action, card, reason=turn.reason))

    def _allowance(self, event: events.TurnStarted, *, is_refused: bool = False) -> float:
        if state := self._policies:
            by_name = {known.policy: known for known in state.allowances}
            name = event.policy or state.default_policy
            # Until the turn is refused, its worker may have a policy that the probed one lacks.
            if is_refused and name not in by_name:
                name = state.default_policy
            if known := by_name.get(name):
                return known.seconds + known.turn_time_factor * event.turn_seconds
        return self._default_allowance

    def _all_turns(self) -> list[OpenTurn]:
        return [turn for table in self._tables.values() for turn in table.turns.values()]

    def _table(self, table_id: str) -> _Table:
        return self._tables.setdefault(table_id, _Table())

    def _report(self, turn: OpenTurn, outcome: Outcome) -> None:
        ids = turn.event.model_dump(include={"table_id", "seat", "hand_id", "turn_id"})
        if outcome.by == "cancelled":
            event: events.InputEvent = events.TurnCancelled(**ids)
        else:
            event = events.TurnActed(**ids, action=outcome.action, by=outcome.by)
        if turn.is_reported:
            self._publisher.publish(event, force=True)

    def _remove(self, turn: OpenTurn, outcome: Outcome) -> None:
        del self._tables[turn.event.table_id].turns[turn.event.seat]
        self._forget_if_idle(turn.event.table_id)
        self._unqueried.pop(turn, None)
        turn.outcome.set_result(outcome)
        turn.update()

    def _forget_if_idle(self, table_id: str) -> None:
        if self._tables[table_id] == _Table():
            del self._tables[table_id]


def _closes(event: events.TableEvent, turn: events.TurnStarted) -> bool:
    """Return whether an engine's event closes a turn of its table."""
    if isinstance(event, events.SeatVacated):
        return (event.seat, event.player_id) == (turn.seat, turn.player_id)
    if isinstance(event, events.HandEnded):
        return event.hand_id == turn.hand_id
    return isinstance(event, events.TableClosed)


def _pause(table: _Table, time: float) -> None:
    table.paused_at = time if table.paused_at is None else min(time, table.paused_at)
    for turn in table.turns.values():
        turn.paused_at = table.paused_at
        turn.update()


def _resume(table: _Table) -> None:
    if table.paused_at is not None:
        for turn in table.turns.values():
            turn.paused_at = None
            turn.postpone(monotonic() - max(table.paused_at, turn.started))
    table.paused_at = None
