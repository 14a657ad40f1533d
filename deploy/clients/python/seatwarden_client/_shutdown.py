"""Notices that the server is shutting down, before it closes the gateway.

After SIGTERM, many servers close their sockets first, and only then run the backend's own clean-up.
Those disconnects would count as the players' own. So while a gateway is open, the server's handler
for SIGTERM is wrapped in a function that notes the signal. A process without a handler gets no
wrapper. SIGTERM then kills it, which the service treats as a crash.

Only the main thread can set a handler, but a blocking gateway works in other threads. It sends the
process `UPDATE_SIGNAL`, whose handler runs in the main thread, and sets or removes the wrapper.
"""

import ctypes
import math
import os
import signal
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from time import monotonic
from types import FrameType

SHUTDOWN_SECONDS = 60
"""For how long a shutdown counts. Without a limit, a process that survives the signal would give
its players extra time for every later disconnect."""
UPDATE_SIGNAL = "SIGURG"
"""Servers do not use this signal, and a process without a handler ignores it."""
SIGACTION_BYTES = 512
"""More than the size of `struct sigaction` on any system."""

Handler = Callable[[int, FrameType | None], object]


class Shutdown:
    """Whether one gateway's server is shutting down."""

    def __init__(self) -> None:
        self._began_at = -math.inf

    @property
    def is_under_way(self) -> bool:
        """Whether a socket that is lost now is the server's doing."""
        return monotonic() < self._began_at + SHUTDOWN_SECONDS

    def begin(self) -> None:
        """Record that the server has begun to shut down."""
        self._began_at = monotonic()

    def listen(self) -> None:
        """Begin at SIGTERM. Call this regularly, because the server may set its handler late."""
        _listeners.add(self)
        _update()

    def stop_listening(self) -> None:
        """Give the server its own handler back, unless another gateway is open."""
        _listeners.discard(self)
        _update()

    def listen_from_any_thread(self) -> None:
        """Listen, and let other threads do so too. That works only in the main thread."""
        number = getattr(signal, UPDATE_SIGNAL, None)
        self.listen()
        if number and signal.getsignal(number) == signal.SIG_DFL:
            with suppress(ValueError):  # This is another thread.
                signal.signal(number, _on_update_signal)


_listeners: set[Shutdown] = set()


@dataclass(eq=False)
class _Wrapper:
    handler: Handler

    def __call__(self, number: int, frame: FrameType | None) -> object:
        for shutdown in _listeners.copy():
            shutdown.begin()
        return self.handler(number, frame)


def _on_update_signal(*_: object) -> None:
    _update()


def _update() -> None:
    """Wrap the server's handler while a gateway is listening, and otherwise remove our handlers."""
    if os.name != "posix":  # Windows ends a process without a signal.
        return
    update_signal = getattr(signal, UPDATE_SIGNAL)
    has_update_handler = signal.getsignal(update_signal) is _on_update_signal
    handler = signal.getsignal(signal.SIGTERM)
    try:
        if _listeners and callable(handler) and not isinstance(handler, _Wrapper):
            _replace_handler(_Wrapper(handler))
        if not _listeners and isinstance(handler, _Wrapper):
            _replace_handler(handler.handler)
        if not _listeners and has_update_handler:
            signal.signal(update_signal, signal.SIG_DFL)
    except ValueError:  # This is not the main thread.
        if has_update_handler:
            os.kill(os.getpid(), update_signal)


def _replace_handler(handler: Handler) -> None:
    """Replace Python's handler for SIGTERM, but keep what the operating system does at the signal.

    `signal.signal` alone would disable a handler that Python does not know of, such as one from
    `gevent.signal_handler`, and the server would never stop. It would also clear the flag with
    which asyncio and Gunicorn keep the signal from interrupting system calls.
    """
    sigaction = ctypes.CDLL(None).sigaction
    action = ctypes.create_string_buffer(SIGACTION_BYTES)
    sigaction(signal.SIGTERM, None, action)
    signal.signal(signal.SIGTERM, handler)
    sigaction(signal.SIGTERM, action, None)
