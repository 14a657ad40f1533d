"""Where the backend's callbacks run."""

from collections.abc import Callable
from inspect import isawaitable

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
    uses_threads = False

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

    async def wait_until_running(self) -> None:
        """Wait until the backend can run a callback, which it cannot do during a stall."""
        await self.call(lambda: None)
