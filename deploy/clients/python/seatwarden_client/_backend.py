"""Where the backend's callbacks run."""

from collections.abc import Callable
from inspect import isawaitable


class Backend:
    """Runs callbacks on the client's event loop. The blocking clients substitute their threads."""

    websockets_module = "websockets.asyncio.connection"

    def check(self, name: str, function: object) -> None:
        """Raise `TypeError` unless an argument is a function that this backend can run, or None."""
        if function is not None and not callable(function):
            raise TypeError(f"{name} must be a function, not {type(function).__name__}")

    async def call(self, function: Callable[..., object], *args: object) -> object:
        """Run a callback, and return its result."""
        result = function(*args)
        if isawaitable(result):
            return await result
        return result

    async def wait_until_running(self) -> None:
        """Wait for as long as the backend cannot run any callback."""
        await self.call(lambda: None)
