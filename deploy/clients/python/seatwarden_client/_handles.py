"""What an engine returns to the backend: its turns, and the waits for its tables."""

import asyncio
from collections.abc import Awaitable, Callable, Generator
from datetime import datetime
from typing import Any, Literal

from seatwarden_client import events
from seatwarden_client._clock import utc_now
from seatwarden_client._open_turn import OpenTurn
from seatwarden_client._outcome import CANCELLED, Outcome
from seatwarden_client._tasks import fails_slowly
from seatwarden_client._turns import OpenTurns
from seatwarden_client._work import Call, Run
from seatwarden_client.errors import ClientError
lazy from seatwarden_client.engine import Engine  # That module imports this one.


class Turn:
    """A turn from `Engine.start_turn`. Awaiting it returns its `Outcome`, which never changes.

    If the engine is closed, releases the table or loses it to another engine before the turn ends,
    awaiting the turn raises `ClientClosedError`.

    Several objects can stand for one turn, so compare turns with `==` and not with `is`.

    Attributes:
        event: The event that started the turn.
        step: The `step` that you passed to `Engine.start_turn`, or `None`.
    """

    def __init__(self, engine: Engine, turns: OpenTurns, state: OpenTurn) -> None:
        self.event: events.TurnStarted = state.event
        self.step: str | None = state.step.name if state.step else None
        self._engine = engine
        self._turns = turns
        self._state = state
        self._ids = self.event.model_dump(include={"table_id", "seat", "hand_id", "turn_id"})

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Turn) and other._state is self._state

    def __hash__(self) -> int:
        return hash(self._state)

    def __await__(self) -> Generator[Any, None, Outcome]:
        return self.wait().__await__()

    async def wait(self) -> Outcome:
        """Wait for the outcome. Cancelling the wait leaves the turn open.

        Raises:
            ClientError: If it is called from outside the client's event loop.
        """
        return await self._wait_for(self._state.outcome)

    async def time_bank_used_ms(self) -> int:
        """Wait for the turn to end, and return what to subtract from the player's time bank.

        The result is in milliseconds. It does not include time that the player lost because your
        process was blocked. In shadow mode, it is always 0.

        If the player acted after their time bank had started, in a turn that a policy covers,
        this method also waits for the service to report the time used. If that report takes over
        1.5 seconds, the result is 0.

        Raises:
            ClientClosedError: If the engine closes or releases the table during the turn.
            ClientError: If it is called from outside the client's event loop.
        """
        await self.wait()
        return await self._wait_for(self._state.bank_used_ms)

    async def _wait_for[T](self, result: asyncio.Future[T]) -> T:
        if not result.done():  # Any thread may read a result that is already known.
            self._engine._check_loop()  # noqa: SLF001 - same package
        return await asyncio.shield(result)

    @property
    def deadline(self) -> datetime | None:
        """The time that the player's app should count down to, or `None` to hide the countdown.

        No decision or fallback ends the turn before this time. It is in UTC, on this host's clock.

        At first, the deadline is the end of the turn timer. It moves when the player gets their
        time bank or a grace period, and when you pause or extend the turn. If no policy
        covers the turn, or the service has refused the turn, the last deadline is the time of the
        fallback.

        The deadline is `None` while the table is paused. It is also `None` if the countdown has run
        out and the service's next message is late. The turn is still open in both cases.
        """
        return self._state.countdown.date

    @property
    def seconds_left(self) -> float | None:
        """The seconds until `deadline`, which are never negative, or `None` if it is `None`.

        Send this to the player's app instead of the deadline, because the app's clock may be wrong.
        """
        deadline = self.deadline
        if deadline is None:
            return None
        return max(0.0, (deadline - utc_now()).total_seconds())

    def act(
        self,
        action: str,
        data: object = None,
        *,
        by: Literal["player", "engine"] = "player",
        card: str | None = None,
    ) -> bool:
        """End the turn with an action that you have validated, but not yet applied.

        Args:
            action: Your name for the action.
            data: Any value, such as the size of a raise, to pass on as `Outcome.data`. It is not
                sent to the service.
            by: Pass `engine` if your own timer chose the action, as it does in shadow mode.
            card: The card that the action discards, for the audit records.

        Returns:
            `True` if the action has become the turn's outcome. `False` if the turn had already
            ended, in which case you must not apply the action.

        Raises:
            ValueError: If an argument is invalid, or `card` is not one of the turn's cards.
            ClientError: If it is called on an open turn from outside the client's event loop.
        """
        self._check_loop_if_open()
        if not events.is_identifier(action) or by not in ("player", "engine"):
            raise ValueError(f"act needs an action by player or engine, not {action!r} by {by!r}")
        cards = getattr(self.event, "cards", ())
        if card is not None and card not in cards:
            raise ValueError("the discarded card is not one of the turn's cards")
        return self._turns.end(self._state, Outcome(by, action, card, data))

    def cancel(self) -> bool:
        """End the turn without an action, and return whether it was still open.

        Raises:
            ClientError: If it is called on an open turn from outside the client's event loop.
        """
        self._check_loop_if_open()
        return self._turns.end(self._state, CANCELLED)

    def _check_loop_if_open(self) -> None:
        # Ending a turn that has already ended changes nothing, so allow that from anywhere.
        # Clean-up code often does it while the loop is stopped, before it closes the client.
        if not self._state.outcome.done():
            self._engine._check_loop()  # noqa: SLF001 - same package

    def extend(self, seconds: float) -> None:
        """Add time to the turn, as when the player activates a time bank.

        Raises:
            ClientError: If it is called from outside the client's event loop.
        """
        self._engine.publish(events.TurnExtended(**self._ids, seconds=seconds))

    def choose(self, card: str | None) -> None:
        """Select the card to discard if time runs out, or pass `None` to clear the selection.

        By default, a player who is disconnected when their time runs out keeps only a selection
        from before the turn timer started. A call of this method is that early only if the table
        has been paused ever since the turn started. To make later selections count too, set
        `discard_choice: latest` in your policy.

        Raises:
            ValueError: If `card` is not one of the discard turn's cards.
            ClientError: If it is called from outside the client's event loop.
        """
        is_cleared = card in (None, "")
        cards = getattr(self.event, "cards", None)
        if cards and not is_cleared and card not in cards:
            raise ValueError("the chosen card is not one of the turn's cards")
        self._engine.publish(events.CardChosen(**self._ids, card=card))


class SkippedTurn(Turn):
    """A turn that was never started, because its table is stopping."""

    @fails_slowly
    async def wait(self) -> Outcome:
        return await super().wait()


class TableClosing(asyncio.Task[str]):
    """The future of a `TableClosed`. Only `await` shows for certain which task is waiting for it.

    That task then waits by itself. If a loop publishes the event, and another task awaits the
    future, that task must wait for the loop too.
    """

    wait_in_caller: Callable[[], Awaitable[str]]

    def __await__(self) -> Generator[Any, None, str]:
        return self.wait_in_caller().__await__()


class TableRun:
    """The handle that `Engine.run_table` returns. You may ignore it."""

    def __init__(self, engine: Engine, run: Run) -> None:
        self._engine = engine
        self._run = run

    @property
    def has_ended(self) -> bool:
        """Whether `wait` would return or raise at once."""
        return not self._run.work

    @property
    def error(self) -> BaseException | None:
        """What `wait` raises, once `has_ended` is true."""
        return self._run.interruption if self._run.failure is None else self._run.failure

    @fails_slowly
    async def wait(self) -> None:
        """Wait until the loop has ended, and the table has no calls of `on_outcome` left.

        This does not stop the table, and never waits for RabbitMQ. Wait before you reuse the
        table's id. Cancelling the wait changes nothing.

        A return shows only that these functions have ended without an error. With `on_outcome`,
        that is also true between two hands. The client cannot know whether your game is over, or
        whether you have saved it, so pay only from the saved game.

        Raises:
            Exception: Whatever the loop or a call of `on_outcome` has raised, except the
                `ClientClosedError` with which a stop ends the loop.
            TableStoppedError: If `close`, `release_table` or another engine has stopped the table
                first.
            UnsavedActionsError: If the engine has closed without waiting for the table's end.
            ClientError: If it is called by this loop or by the table's `on_outcome`, or from
                outside the client's event loop.
        """
        if not self.has_ended:
            self._engine._check_loop()  # noqa: SLF001 - same package
            caller = self._engine._backend.find_calling_work()  # noqa: SLF001 - same package
            is_own_call = isinstance(caller, Call) and caller.table_id == self._run.table_id
            if is_own_call or caller in self._run.work:
                raise ClientError(
                    "a table's own loop or on_outcome cannot wait for the table's end"
                )
            while self._run.work:
                await self._run.ended.wait()
        if self.error is not None:
            raise self.error
