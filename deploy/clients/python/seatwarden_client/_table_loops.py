"""Runs the backend's loop for each table, and lets a stop wait for those loops.

`Turn.act` accepts a player's action before the table's loop has saved it. So a stop never
interrupts a loop. It asks the loop to end, and waits. A loop is *stopping* from that request until
it has ended, and its table can start no turn in that time.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextvars import Context, ContextVar
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from seatwarden_client._backend import Backend
from seatwarden_client._connector import Backoff
from seatwarden_client._log import log
from seatwarden_client._tasks import start_task
from seatwarden_client.errors import ClientClosedError

WARNING_SECONDS = 10
"""How long a loop may be stopping before it is logged."""
SUBTASK_SECONDS = 30
"""How long a task that a loop has created waits for that loop, which may be waiting for it."""


@dataclass(eq=False)
class TableLoop:
    """One call of a table's loop.

    Attributes:
        table_id: The table.
        backend: Runs the backend's function.
        open_table: Makes one attempt to open the table.
        play: The backend's function, with its arguments.
        notify: Sets the event by which that function learns of a stop.
        awaited: The loops for whose end this loop is waiting.
    """

    table_id: str
    backend: Backend
    open_table: Callable[[], Awaitable[object]]
    play: Callable[[], object]
    notify: Callable[[], object]
    is_playing: bool = False
    is_stopping: bool = False
    awaited: list["TableLoop"] = field(default_factory=list)
    finished: asyncio.Event = field(default_factory=asyncio.Event)
    task: asyncio.Task[None] = field(init=False)
    warning: asyncio.TimerHandle | None = None

    async def run(self) -> None:
        """Open the table, and call the backend's function."""
        await self._open()
        self.is_playing = True
        await self.backend.call(self._play_as_caller)

    def stop(self) -> None:
        """Ask the loop to end."""
        if self.is_stopping:
            return
        self.is_stopping = True
        if self.is_playing:
            self.notify()
            self.warning = asyncio.get_running_loop().call_later(WARNING_SECONDS, self._warn)
        else:
            self.task.cancel()  # It has nothing to save, and `find_paused` may be hanging.

    def is_waiting_for(self, other: "TableLoop") -> bool:
        """Return whether this loop cannot end before another, which may be this loop itself."""
        return self is other or any(each.is_waiting_for(other) for each in self.awaited)

    async def wait_for(self, other: "TableLoop") -> None:
        """Wait until another loop has ended."""
        self.awaited.append(other)
        try:
            await other.finished.wait()
        finally:
            self.awaited.remove(other)

    def is_running_in(self, task: asyncio.Task[Any] | None) -> bool:
        """Return whether a call with this loop's context has come from the loop itself.

        A task inherits the context of the task that created it. So a consumer of commands that a
        loop once started has that loop's context, and so can a task from a `signal.signal` handler.
        If their calls counted as the loop's own, a stop would not wait for the loop's save. A new
        thread inherits no context.
        """
        return self.backend.uses_threads or task is self.task

    async def _open(self) -> None:
        """Open the table. No caller could repeat a failed attempt, so repeat it here."""
        backoff = Backoff()
        has_failed = False
        while True:
            try:
                await self.open_table()
            except Exception:  # noqa: BLE001 - `find_paused` is not our code
                if self.is_stopping:  # `find_paused` has turned its cancellation into an error.
                    raise asyncio.CancelledError from None
                if not has_failed:
                    log.exception("could not open table %s; retrying", self.table_id)
                has_failed = True
                await backoff.sleep()
            else:
                return

    def _play_as_caller(self) -> object:
        _caller.set(self)
        return self.play()

    def _warn(self) -> None:
        log.warning(
            "the loop of table %s is still running, %g seconds after it was asked to stop",
            self.table_id,
            WARNING_SECONDS,
        )


_caller: ContextVar[TableLoop | None] = ContextVar("table_loop", default=None)
"""The loop from which a call comes. Its subtasks, and its calls of a blocking client, see it."""


class TableLoops:
    """The loops that are opening their tables, playing or stopping.

    Args:
        on_failure: Called with a table's id when its loop has failed.
    """

    def __init__(self, on_failure: Callable[[str], None]) -> None:
        self._on_failure = on_failure
        self._by_table: dict[str, list[TableLoop]] = {}
        """A table has several loops if it was run again while its earlier loop was stopping."""

    def __len__(self) -> int:
        return len(self._by_table)

    def start(self, loop: TableLoop) -> None:
        """Run a loop in the background.

        Raises:
            ValueError: If the table has a loop that is not stopping.
        """
        loops = self._by_table.setdefault(loop.table_id, [])
        if not all(each.is_stopping for each in loops):
            raise ValueError(f"table {loop.table_id} already has a loop")
        loops.append(loop)
        # The loop outlives the request that started it, so it must not inherit that context.
        loop.task = Context().run(start_task, loop.run())
        # Log from a callback, because a task that is cancelled before it starts runs no code.
        loop.task.add_done_callback(partial(self._on_end, loop), context=Context())

    def stop(self, table_id: str) -> None:
        """Ask a table's loop to end, if it has one."""
        for loop in self._by_table.get(table_id, ()):
            loop.stop()

    def is_stopping(self, table_id: str) -> bool:
        """Return whether a table has a loop that is stopping."""
        return any(loop.is_stopping for loop in self._by_table.get(table_id, ()))

    async def wait(self, table_id: str, task: asyncio.Task[Any] | None = None) -> None:
        """Wait for a table's stopping loops, except those that cannot end before the caller.

        A loop would otherwise wait for ever if it released its own table, or if two loops released
        each other's tables.

        Args:
            table_id: The table.
            task: The task that has asked for the wait, if it is not the current one.
        """
        caller = _caller.get()
        stopping = [loop for loop in self._by_table.get(table_id, ()) if loop.is_stopping]
        for loop in stopping:
            if caller is None:
                await loop.finished.wait()
            elif not loop.is_waiting_for(caller):
                await caller.wait_for(loop)
            elif not caller.is_running_in(task or asyncio.current_task()):
                await _wait_in_subtask(loop)

    async def close(self) -> None:
        """Stop all loops, and wait for them."""
        loops = self._all_loops()
        for loop in loops:
            loop.stop()
        for loop in loops:
            await loop.finished.wait()

    def dismiss_caller(self) -> None:
        """Let nothing wait for the calling loop, which is about to wait for the engine to close."""
        caller = _caller.get()
        if caller is None or not caller.is_running_in(asyncio.current_task()):
            return
        if caller in self._by_table.get(caller.table_id, ()):
            caller.stop()
            self._remove(caller)

    def abandon(self) -> None:
        """Cancel the unfinished loops. One that is running in a thread cannot be interrupted."""
        for loop in self._all_loops():
            if not loop.task.done():
                loop.task.cancel()
                _log_failure(loop, "had not finished when the engine closed")
                self._remove(loop)

    def _all_loops(self) -> list[TableLoop]:
        return [loop for loops in self._by_table.values() for loop in loops]

    def _on_end(self, loop: TableLoop, task: asyncio.Task[None]) -> None:
        was_awaited = not loop.finished.is_set()
        if was_awaited:
            self._remove(loop)

        if task.cancelled():
            if not (was_awaited and loop.is_playing):
                return
            _log_failure(loop, "was cancelled")
        else:
            error = task.exception()
            if error is None or (loop.is_stopping and _is_stop(error)):
                return
            _log_failure(loop, "failed", error)
        if not loop.is_stopping:
            self._on_failure(loop.table_id)

    def _remove(self, loop: TableLoop) -> None:
        loop.finished.set()
        if loop.warning:
            loop.warning.cancel()
        loops = self._by_table[loop.table_id]
        loops.remove(loop)
        if not loops:
            del self._by_table[loop.table_id]


async def _wait_in_subtask(loop: TableLoop) -> None:
    try:
        async with asyncio.timeout(SUBTASK_SECONDS):
            await loop.finished.wait()
    except TimeoutError:
        _log_failure(loop, "is stuck, or is waiting for the task that has stopped it")


def _is_stop(error: BaseException) -> bool:
    """Return whether an error is only the client's report of a stop, perhaps from a task group."""
    if isinstance(error, BaseExceptionGroup):
        return all(_is_stop(each) for each in error.exceptions)
    return isinstance(error, ClientClosedError)


def _log_failure(loop: TableLoop, problem: str, error: BaseException | None = None) -> None:
    log.error(
        "the loop of table %s %s, so the table may have an unsaved action",
        loop.table_id,
        problem,
        exc_info=error,
    )
