"""Where the backend's callbacks run."""

from collections.abc import Callable
from inspect import isawaitable


class Backend:
    """Runs the backend's callbacks on the client's event loop.

    The blocking clients use the subclass `sync._Threads`, which runs callbacks in other threads.
    """

    websockets_module = "websockets.asyncio.connection"

    def check(self, name: str, function: object) -> None:
        """Raise `TypeError` unless an argument is None, or a function that `call` can run."""
        if function is not None and not callable(function):
            raise TypeError(f"{name} must be a function, not {type(function).__name__}")

    async def call(self, function: Callable[..., object], *args: object) -> object:
        """Run a callback, and return its result."""
        result = function(*args)
        if isawaitable(result):
            return await result
        return result

    async def wait_until_running(self) -> None:
        """Wait until the backend can run a callback, which it cannot do during a stall."""
        await self.call(lambda: None)
