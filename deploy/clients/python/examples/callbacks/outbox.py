"""Queues of messages for one socket, so that a player who stops reading blocks nobody else.

`write` is your function that sends one message on the socket, and `close` closes the socket.
Sending `None` ends the outbox.

With Flask-SocketIO, write with `socketio.emit(..., to=sid)`, because an outbox runs outside Flask's
request context.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from queue import Full, Queue
from threading import Thread

MAX_MESSAGES = 1000


class Outbox:
    """The outbox for threads and gevent."""

    def __init__(self, write: Callable[[str], object], close: Callable[[], object]) -> None:
        self.queue: Queue[str | None] = Queue(MAX_MESSAGES)
        self.has_overflowed = False
        Thread(target=self._run, args=[write, close], daemon=True).start()

    def send(self, message: str | None) -> None:
        """Queue a message, without waiting."""
        try:
            self.queue.put_nowait(message)
        except Full:
            self.has_overflowed = True

    def _run(self, write: Callable[[str], object], close: Callable[[], object]) -> None:
        with suppress(OSError):  # Add your framework's error for a closed socket.
            while not self.has_overflowed:
                message = self.queue.get()
                if message is None:
                    return
                write(message)
            close()  # The player missed a message, and must reconnect.


class AsyncOutbox:
    """The outbox for asyncio."""

    def __init__(
        self, write: Callable[[str], Awaitable[object]], close: Callable[[], Awaitable[object]]
    ) -> None:
        self.queue: asyncio.Queue[str | None] = asyncio.Queue(MAX_MESSAGES)
        self.has_overflowed = False
        self.task = asyncio.create_task(self._run(write, close))

    def send(self, message: str | None) -> None:
        """Queue a message, without waiting."""
        try:
            self.queue.put_nowait(message)
        except asyncio.QueueFull:
            self.has_overflowed = True

    async def _run(
        self, write: Callable[[str], Awaitable[object]], close: Callable[[], Awaitable[object]]
    ) -> None:
        with suppress(OSError):  # Add your framework's error for a closed socket.
            while not self.has_overflowed:
                message = await self.queue.get()
                if message is None:
                    return
                await write(message)
            await close()  # The player missed a message, and must reconnect.
