"""A standard error stream that drops what it cannot write, so that logging never stops a process.

It replaces `sys.stderr`, and so also covers `logging`, warnings and the flush at exit.
"""

import io
import math
import os
import select
import sys
from contextlib import suppress
from time import monotonic
from typing import Any

MAX_WAIT_SECONDS = 0.1
"""How much of each second a service may wait for the reader of its log."""


class LossyFile(io.FileIO):
    """A file whose writes never fail.

    Attributes:
        dropped_lines: The lines that were not written, or only in part.
        max_wait_seconds: How much of each second it may wait for a pipe, socket or terminal that
            is full. None sets no limit, as a pager needs.
    """

    def __init__(self, descriptor: int) -> None:
        super().__init__(descriptor, "w", closefd=False)
        self.dropped_lines = 0
        self.max_wait_seconds: float | None = None
        self._is_cut_short = False
        self._second = -math.inf
        """The start of the current one-second period, of which `_waited` was spent waiting."""
        self._waited = 0.0

    def write(self, data: Any) -> int:  # noqa: ANN401 - any buffer
        text = bytes(data)
        # End the last line if it was written only in part. Otherwise the new line would continue
        # it, and be unreadable.
        if self._is_cut_short:
            self._is_cut_short = bool(self._write_some(b"\n"))
        rest = text
        if not self._is_cut_short:
            rest = self._write_some(text)
            self._is_cut_short = 0 < len(rest) < len(text)
        self.dropped_lines += rest.count(b"\n")
        return len(text)

    def unblock_terminal(self) -> None:
        """If this file is a terminal, open it again with O_NONBLOCK.

        `select` reports a terminal as writable if it has room for one byte, so a longer write could
        block. Opening the terminal again keeps the flag from affecting other processes.
        """
        with suppress(OSError):  # It is not a terminal, or belongs to another user.
            name = os.ttyname(self.fileno())
            descriptor = os.open(name, os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY)
            os.dup2(descriptor, self.fileno())
            os.close(descriptor)

    def _write_some(self, rest: bytes) -> bytes:
        """Write as much as possible, and return what is left."""
        # Write at most `PIPE_BUF` bytes at a time to a pipe, which is all that a writable pipe is
        # sure to take without blocking. Setting O_NONBLOCK instead would also affect every other
        # process that shares the pipe.
        size = len(rest) if self.seekable() else select.PIPE_BUF
        with suppress(OSError):
            while rest and self._wait_for_room():
                written = os.write(self.fileno(), rest[:size])
                rest = rest[written:]
        return rest

    def _wait_for_room(self) -> bool:
        start = monotonic()
        if start >= self._second + 1:
            self._second = start
            self._waited = 0
        timeout = None
        if self.max_wait_seconds is not None:
            timeout = max(0, self.max_wait_seconds - self._waited)
        _, writable, _ = select.select([], [self], [], timeout)
        self._waited += monotonic() - start
        return bool(writable)


def install() -> None:
    """Replace `sys.stderr` with a stream on a `LossyFile`."""
    if sys.stderr:
        descriptor = sys.stderr.fileno()
        encoding = sys.stderr.encoding
    else:  # Standard error is closed. Occupy its descriptor, so that no socket or database gets it.
        descriptor = os.open(os.devnull, os.O_RDONLY)
        encoding = "utf-8"
    file = LossyFile(descriptor)
    sys.stderr = io.TextIOWrapper(file, encoding, "backslashreplace", line_buffering=True)


def limit_waiting() -> None:
    """From now on, drop lines instead of waiting for a reader that has stopped reading."""
    if file := _installed():
        file.max_wait_seconds = MAX_WAIT_SECONDS
        file.unblock_terminal()


def count_dropped_lines() -> int:
    """Return how many lines this process could not write to standard error."""
    if file := _installed():
        return file.dropped_lines
    return 0


def _installed() -> LossyFile | None:
    file = getattr(sys.stderr, "buffer", None)
    return file if isinstance(file, LossyFile) else None
