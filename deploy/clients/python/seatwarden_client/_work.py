"""The backend's code for which a table's stop waits: its loop, and its calls of `on_outcome`.

`Turn.act` accepts a player's action before that code has saved it. So a stop never interrupts such
*work*. It asks the work to end, and waits. Only an engine that must close gives work up.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from contextvars import Context
from typing import Any

from seatwarden_client._backend import Backend
from seatwarden_client._connector import Backoff
from seatwarden_client._log import log
from seatwarden_client._open_turn import OpenTurn
from seatwarden_client._outcome import Outcome
from seatwarden_client._tasks import start_task
from seatwarden_client.errors import ClientClosedError, StopReason, TableStoppedError
from seatwarden_client.events import TurnStarted

COUNTDOWN_SECONDS = 1
"""How long an outcome waits for a call of `on_deadline` that is still running."""
WARNING_SECONDS = 10
"""How long a call may run, or a loop may be stopping, before it is logged."""
MAX_ROUND_TURNS = 32
"""Bounds a round at a table whose turns always overlap."""

Action = tuple[TurnStarted, Outcome]


class Run:
    """The result of one call of `run_table`, which covers `on_outcome` until the table stops.

    Attributes:
        work: What has not finished. A new call of `on_outcome` continues a run that had ended.
        ended: Set when the last of the work finishes.
    """

    def __init__(self, table_id: str) -> None:
        self.table_id = table_id
        self.work: set[Work] = set()
        self.ended = asyncio.Event()
        self.failure: BaseException | None = None
        self.interruption: TableStoppedError | None = None

    def remove(self, work: Work, error: BaseException | None) -> None:
        """Record that work has finished. The loop's error counts before the first call's."""
        if error is not None and (self.failure is None or isinstance(work, TableLoop)):
            self.failure = error
        self.work.discard(work)
        if not self.work:
            self.ended.set()

    def stop(self, message: str, reason: StopReason) -> None:
        """Let `wait` fail if the stop has interrupted the run, or was a takeover."""
        if reason == "takeover" or not all(work.has_returned for work in self.work):
            problem = f"{message} before the game at table {self.table_id} had ended"
            self.interruption = TableStoppedError(problem, reason)


class Work:
    """One call of a function of the backend.

    Attributes:
        is_stopping: Whether its table has been asked to stop.
        has_returned: Whether the function has returned. This is known a moment before `ended`.
        ended: Resolves once its table no longer waits for it, with an error if it was given up.
    """

    def __init__(self, table_id: str, backend: Backend) -> None:
        self.table_id = table_id
        self.is_stopping = False
        self.has_returned = False
        self.ended = asyncio.Future[BaseException | None]()
        self._backend = backend
        self._task: asyncio.Task[None] | None = None
        self._warning: asyncio.TimerHandle | None = None

    def start(self, run: Run | None, on_end: Callable[[BaseException | None], None]) -> None:
        """Begin in the background. `on_end` gets the error, if an action may be unsaved."""
        self._run = run
        self._on_end = on_end
        if run:
            run.work.add(self)
            run.ended.clear()
        self._begin()

    def list_actions(self) -> list[Action]:
        """Return the accepted actions that this work may not have saved yet."""
        raise NotImplementedError

    def ends_after(self, other: Work | None) -> bool:
        """Return whether this work cannot end while another is running, which may be itself."""
        return other is self

    def stop(self) -> None:
        """Ask the work to end."""
        self.is_stopping = True

    def give_up(self, error: Exception) -> None:
        """Cancel the work. Work that is running in a thread cannot be interrupted."""
        if self._task:
            self._task.cancel()
        self._finish(error, is_given_up=True)

    def leave_table(self, error: BaseException | None, *, is_given_up: bool = False) -> None:
        """Let the table stop waiting, even if the work has not finished."""
        if self._warning:
            self._warning.cancel()
        if not self.ended.done():
            self.ended.set_result(error if is_given_up else None)
            self._on_end(error)

    def _begin(self) -> None:
        # Work outlives the request that started it, so it must not inherit that context. Django
        # would try to run the work's queries in the thread of a request that has ended.
        self._task = Context().run(start_task, self._call())
        # Use a callback, because a task that is cancelled before it starts runs no code.
        self._task.add_done_callback(self._on_task_done, context=Context())

    async def _call(self) -> None:
        raise NotImplementedError

    def _judge(self, error: BaseException | None) -> BaseException | None:
        """Log how the task has ended, and return why it may not have saved everything."""
        raise NotImplementedError

    def _on_task_done(self, task: asyncio.Task[Any]) -> None:
        error = asyncio.CancelledError() if task.cancelled() else task.exception()
        if self.ended.done() and self.ended.result():
            return  # It has been given up.
        error = self._judge(error)
        if isinstance(error, asyncio.CancelledError):  # A waiter would take it for its own.
            error = ClientClosedError(f"the work of table {self.table_id} was cancelled")
        self._finish(error)

    def _finish(self, error: BaseException | None, *, is_given_up: bool = False) -> None:
        if self._run:
            self._run.remove(self, error)
        self.leave_table(error, is_given_up=is_given_up)

    def _warn_later(self, problem: str) -> None:
        self._warning = asyncio.get_running_loop().call_later(
            WARNING_SECONDS,
            log.warning,
            "%s after %g seconds. If it is waiting for its table's stop, through a task, a thread,"
            " a lock or another table's loop, it will never end: do not wait for that stop there",
            problem,
            WARNING_SECONDS,
        )


class Call(Work):
    """One call of `on_outcome`.

    It belongs to its table from the start of its turn, although it runs only after the turn has
    ended. Otherwise a stop just after a player's action could find nothing to wait for.
    """

    def __init__(
        self,
        turn: OpenTurn,
        lock: asyncio.Lock,
        backend: Backend,
        apply: Callable[[Outcome], object],
        countdown: asyncio.Task[None] | None,
    ) -> None:
        """Prepare a call of `apply`.

        A table's calls share `lock`. `countdown` is the task that calls `on_deadline`, if any.
        """
        super().__init__(turn.event.table_id, backend)
        self._lock = lock
        self._turn = turn
        self._apply = apply
        self._countdown = countdown

    def _begin(self) -> None:
        self._turn.outcome.add_done_callback(self._on_turn_end, context=Context())

    def list_actions(self) -> list[Action]:
        return _list_actions([self._turn])

    def ends_after(self, other: Work | None) -> bool:
        return isinstance(other, Call) and other.table_id == self.table_id

    def _on_turn_end(self, outcome: asyncio.Future[Outcome]) -> None:
        if outcome.exception() or self.ended.done():  # The next engine starts this turn again.
            self._finish(None)
        else:
            super()._begin()

    async def _call(self) -> None:
        async with self._lock:
            # Otherwise this turn's countdown could reach the players after the next turn's.
            if self._countdown and not self._countdown.done():
                await asyncio.wait([self._countdown], timeout=COUNTDOWN_SECONDS)
            self._warn_later(f"{self._describe()} is still running")
            await self._backend.run_work(self, self._apply, self._turn.outcome.result())

    def _judge(self, error: BaseException | None) -> BaseException | None:
        if error is not None:
            log.error(
                "%s failed. It is not repeated, so check that the game has this action",
                self._describe(),
                exc_info=error,
            )
        return error

    def _describe(self) -> str:
        return f"on_outcome for {describe_action(self._turn.event, self._turn.outcome.result())}"


class TableLoop(Work):
    """One call of a table's loop, which begins by opening the table.

    The client cannot see what a loop has saved. It assumes that the loop may start the next
    *round* before it saves one, but no more. A round is a turn, or several turns that overlap.
    """

    def __init__(
        self,
        table_id: str,
        backend: Backend,
        play: Callable[[str, Any], object],
        open_table: Callable[[], Awaitable[object]],
        on_failure: Callable[[], None],
    ) -> None:
        super().__init__(table_id, backend)
        self._play = play
        self._open_table = open_table
        self._on_failure = on_failure
        self._stop_event, self._notify = backend.create_event()
        self._is_playing = False
        self._round: deque[OpenTurn] = deque(maxlen=MAX_ROUND_TURNS)
        self._previous_round: list[OpenTurn] = []

    def record(self, turn: OpenTurn) -> None:
        """Remember a turn whose outcome this loop must save."""
        if all(each.outcome.done() for each in self._round):
            self._previous_round = list(self._round)
            self._round.clear()
        self._round.append(turn)

    def list_actions(self) -> list[Action]:
        return _list_actions([*self._previous_round, *self._round])

    def stop(self) -> None:
        if self.is_stopping:
            return
        super().stop()
        if self._is_playing:
            self._notify()
            self._warn_later(f"the loop of table {self.table_id} has not stopped")
        elif self._task:
            self._task.cancel()  # It has nothing to save, and `find_paused` may be hanging.

    async def _call(self) -> None:
        await self._open()
        self._is_playing = True
        await self._backend.run_work(self, self._play, self.table_id, self._stop_event)

    async def _open(self) -> None:
        """Open the table. No caller could repeat a failed attempt, so repeat it here."""
        backoff = Backoff()
        has_failed = False
        while True:
            try:
                await self._open_table()
            except Exception:  # noqa: BLE001 - `find_paused` is not our code
                if self.is_stopping:  # `find_paused` has turned its cancellation into an error.
                    raise asyncio.CancelledError from None
                if not has_failed:
                    log.exception("could not open table %s; retrying", self.table_id)
                has_failed = True
                await backoff.sleep()
            else:
                return

    def _judge(self, error: BaseException | None) -> BaseException | None:
        if error is None or (self.is_stopping and (_is_stop(error) or not self._is_playing)):
            self._warn_of_split_round()
            return None
        # A loop that has closed a blocking engine loses its task, but goes on in its thread.
        is_cancelled = isinstance(error, asyncio.CancelledError)
        if is_cancelled and (self.ended.done() or not self._is_playing):
            return error

        actions = describe_actions(self.list_actions())
        log.error("the loop of table %s failed; %s", self.table_id, actions, exc_info=error)
        if not self.is_stopping:
            self._on_failure()
        return error

    def _warn_of_split_round(self) -> None:
        """Log a round's accepted actions if another turn's error may have hidden them."""
        actions = _list_actions(self._round)
        was_stopped = any(turn.outcome.done() and turn.outcome.exception() for turn in self._round)
        if actions and was_stopped:
            log.warning(
                "table %s stopped while other turns were open; %s",
                self.table_id,
                describe_actions(actions),
            )


def describe_action(turn: TurnStarted, outcome: Outcome) -> str:
    """Return an outcome's name for an error or the log. It leaves out a discarded card."""
    return (
        f"turn {turn.turn_id} at table {turn.table_id}"
        f" (action {outcome.action}, by {outcome.by}, for player {turn.player_id})"
    )


def describe_actions(actions: list[Action]) -> str:
    """Return the end of a sentence about actions that may be unsaved."""
    if not actions:
        return "no action was accepted in its latest turns"
    names = ", ".join(describe_action(turn, outcome) for turn, outcome in actions)
    return f"check that the game has saved {names}"


def _is_stop(error: BaseException) -> bool:
    """Return whether an error is only the client's report of a stop, perhaps from a task group."""
    if isinstance(error, BaseExceptionGroup):
        return all(_is_stop(each) for each in error.exceptions)
    return isinstance(error, ClientClosedError)


def _list_actions(turns: Iterable[OpenTurn]) -> list[Action]:
    ended = [turn for turn in turns if turn.outcome.done() and not turn.outcome.exception()]
    return [(turn.event, turn.outcome.result()) for turn in ended if turn.outcome.result().action]
