"""A deterministic event loop with virtual time and seeded scheduling.

Time jumps to the next timer when no callback is ready. Every callback belongs to a simulated
process, named by the `PROCESS` context variable. A frozen process runs no callbacks, not even for
cleanup. That simulates SIGSTOP, or SIGKILL if the process is never resumed.
"""

import asyncio
import heapq
import itertools
import random
from asyncio.events import Handle, TimerHandle
from collections import Counter
from collections.abc import Callable, Coroutine
from contextvars import Context, ContextVar, copy_context
from typing import Any

PROCESS: ContextVar[str] = ContextVar("process", default="")
"""A callback's process. The broker and the backend use "", which never freezes."""
MICROS_PER_SECOND = 1_000_000


def process_context(process: str) -> Context:
    """Return a context in which callbacks belong to a process."""
    context = copy_context()
    context.run(PROCESS.set, process)
    return context


class StuckError(Exception):
    """The simulation deadlocked or exceeded its step limit."""


class SimTask(asyncio.Task[Any]):
    """A task with a deterministic hash, so that the iteration order of sets is reproducible."""

    def __init__(self, *arguments: Any, loop: SimLoop, **keywords: Any) -> None:
        self._number = next(loop.hashes)
        super().__init__(*arguments, loop=loop, **keywords)

    def __hash__(self) -> int:
        return self._number

    def __eq__(self, other: object) -> bool:
        return self is other


class SimFuture(asyncio.Future[Any]):
    """A future with a deterministic hash."""

    def __init__(self, *arguments: Any, loop: SimLoop, **keywords: Any) -> None:
        self._number = next(loop.hashes)
        super().__init__(*arguments, loop=loop, **keywords)

    def __hash__(self) -> int:
        return self._number

    def __eq__(self, other: object) -> bool:
        return self is other


class SimLoop(asyncio.BaseEventLoop):
    """An event loop whose only input is a random number generator.

    Args:
        rng: Picks the next callback.
        fifo: Run callbacks in order instead, as the standard event loop does.
        max_steps: Raise StuckError after this many callbacks.
    """

    def __init__(self, rng: random.Random, *, fifo: bool, max_steps: int) -> None:
        super().__init__()
        self.steps: Counter[str] = Counter()
        """Callbacks run, by process."""
        self.total = 0
        self.at_step: dict[str, tuple[int, Callable[[], None]]] = {}
        """By process: a step count, and a function to call when it is reached."""
        self.tasks: list[SimTask] = []
        self.hashes = itertools.count()
        """Numbers this run's tasks and futures. A TaskGroup cancels its tasks in hash order, so a
        global counter would make a run depend on the runs before it."""
        self.problems: list[str] = []
        self._rng = rng
        self._fifo = fifo
        self._max_steps = max_steps
        self._micros = 0
        self._runnable: list[Handle] = []
        self._next = 0
        self._frozen: dict[str, list[Handle]] = {}
        """The deferred callbacks of frozen and killed processes."""
        self.set_exception_handler(self._record_problem)

    def time(self) -> float:
        return self._micros / MICROS_PER_SECOND

    def block(self, seconds: float) -> None:
        """Let time pass within a callback, so that every timer is late."""
        self._micros += round(seconds * MICROS_PER_SECOND)

    # -- Processes

    def freeze(self, process: str) -> None:
        """Suspend a process until `thaw` is called."""
        self._frozen.setdefault(process, [])

    def thaw(self, process: str) -> None:
        """Resume a process and schedule its deferred callbacks."""
        self._runnable.extend(self._frozen.pop(process, ()))

    def cancel_all(self) -> None:
        """Cancel and await all tasks, including those of killed processes."""
        self._max_steps = self.total + 500_000
        self.at_step.clear()
        self.set_exception_handler(lambda *_: None)
        for process in list(self._frozen):
            self.thaw(process)
        # Repeat, because a TaskGroup that is already failing swallows the cancellation.
        while open_tasks := [task for task in self.tasks if not task.done()]:
            for task in open_tasks:
                task.cancel()
            self.run_until_complete(asyncio.wait(open_tasks, timeout=0.5))
        for task in self.tasks:
            if task.done() and not task.cancelled():
                task.exception()

    # -- BaseEventLoop overrides

    def create_task(  # type: ignore[override]
        self, coro: Coroutine[Any, Any, Any], *, name: str | None = None, context: Any = None
    ) -> SimTask:
        task = SimTask(coro, loop=self, name=name, context=context)
        self.tasks.append(task)
        return task

    def create_future(self) -> SimFuture:
        return SimFuture(loop=self)

    def _process_events(self, event_list: object) -> None:
        """Do nothing: there is no I/O."""

    def _write_to_self(self) -> None:
        """Do nothing: there is no selector to wake."""

    def _timer_handle_cancelled(self, handle: TimerHandle) -> None:
        """Do nothing: `_advance_time` discards cancelled timers."""

    def _run_once(self) -> None:
        """Run one callback, first advancing time if none is ready."""
        ready: Any = self._ready  # type: ignore[attr-defined]
        runnable = self._runnable
        while True:
            if ready:
                runnable.extend(ready)
                ready.clear()
            if self._next >= len(runnable):
                runnable.clear()
                self._next = 0
                self._advance_time()
                if not runnable:
                    return
            handle = self._pick(runnable)
            if handle._cancelled:
                continue
            process: str = handle._context.get(PROCESS, "")  # type: ignore[attr-defined]
            if process in self._frozen:
                self._frozen[process].append(handle)
                continue
            break
        self.total += 1
        self.steps[process] += 1
        handle._run()
        if process in self.at_step and self.steps[process] >= self.at_step[process][0]:
            self.at_step.pop(process)[1]()
        if self.total > self._max_steps:
            self._max_steps += 1_000_000
            raise StuckError(
                f"step limit exceeded after {self.total} steps, at {self.time():.6f} s"
            )

    def _pick(self, runnable: list[Handle]) -> Handle:
        if self._fifo:
            self._next += 1
            return runnable[self._next - 1]
        chosen = int(self._rng.random() * len(runnable))
        handle = runnable[chosen]
        runnable[chosen] = runnable[-1]
        runnable.pop()
        return handle

    def _advance_time(self) -> None:
        scheduled: list[TimerHandle] = self._scheduled  # type: ignore[attr-defined]
        while scheduled and scheduled[0]._cancelled:
            heapq.heappop(scheduled)._scheduled = False  # type: ignore[attr-defined]
        if not scheduled:
            if self._stopping:  # type: ignore[attr-defined]
                return
            raise StuckError(f"deadlock at {self.time():.6f} s")
        self._micros = max(self._micros, round(scheduled[0].when() * MICROS_PER_SECOND))
        while scheduled and round(scheduled[0].when() * MICROS_PER_SECOND) <= self._micros:
            handle = heapq.heappop(scheduled)
            handle._scheduled = False  # type: ignore[attr-defined]
            if not handle._cancelled:
                self._runnable.append(handle)

    def _record_problem(self, _: object, context: dict[str, Any]) -> None:
        self.problems.append(f"{context['message']}: {context.get('exception')!r}")
