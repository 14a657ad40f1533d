"""Where the backend's callbacks run."""

import asyncio
from collections.abc import Callable, Hashable
from inspect import isawaitable

lazy from seatwarden_client._work import Work  # That module imports this one.

failure_listeners: list[Callable[[BaseException], None]] = []
"""Functions that get every error of a callback. The client only logs most of those errors, so the
pytest fixture needs this to fail a test."""


def report_failure(error: BaseException) -> None:
    """Pass a callback's error to the `failure_listeners`."""
    for listener in failure_listeners.copy():
        listener(error)


class Backend:
    """Runs the backend's callbacks on the client's event loop.

    The blocking clients use a subclass from `_threads`, which runs callbacks in other threads.
    """

    websockets_module = "websockets.asyncio.connection"

    def __init__(self) -> None:
        self._work: dict[Hashable, Work] = {}
        """The work that is running, by its task or thread."""

    def check(self, name: str, function: object) -> None:
        """Raise `TypeError` unless an argument is None, or a function that `call` can run."""
        if function is not None and not callable(function):
            raise TypeError(f"{name} must be a function, not {type(function).__name__}")

    async def call(self, function: Callable[..., object], *args: object) -> object:
        """Run a callback, and return its result."""
        try:
            result = function(*args)
            if isawaitable(result):
                result = await result
        except BaseException as error:
            report_failure(error)
            raise
        return result

    async def call_in_caller(self, function: Callable[..., object], *args: object) -> object:
        """Run a callback in the task or thread that is waiting for the client's current call."""
        return await self.call(function, *args)

    async def run_work(self, work: Work, function: Callable[..., object], *args: object) -> None:
        """Run a table's loop or `on_outcome`, so that `find_calling_work` can recognize it."""
        task = asyncio.current_task()
        self._work[task] = work
        try:
            await self.call(function, *args)
            work.has_returned = True
        finally:
            del self._work[task]

    def find_calling_work(self) -> Work | None:
        """Return the work whose own task or thread has made the client's current call, if any.

        A task that the work has created does not count: nothing shows whether the work awaits it.
        """
        return self._work.get(asyncio.current_task())

    def create_event(self) -> tuple[object, Callable[[], object]]:
        """Return an event that the backend can wait on, and the function that sets it."""
        event = asyncio.Event()
        return event, event.set

    async def wait_until_running(self) -> None:
        """Wait until the backend can run a callback, which it cannot do during a stall."""
        await self.call(lambda: None)
