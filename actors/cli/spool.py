"""Output that does not make a command wait for a pager, a slow pipe or a paused terminal.

The archive's commands print while they have a database transaction open, and that transaction must
end soon (see `cli.reading.read_snapshot`). Their output is therefore queued in memory or in a
temporary file, and a thread writes it to the real streams. The *reader* is whatever receives those
streams, such as a pager.
"""

import io
import signal
import sys
import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout, suppress
from tempfile import SpooledTemporaryFile
from typing import Any, NamedTuple, Self, TextIO

from actors.cli.interrupt import die_by_sigint

MEMORY_BYTES = 8 << 20
"""The size above which queued output moves from memory to a temporary file."""
MAX_WAITING_BYTES = 256 << 20
"""The most output that is queued. Beyond this, the command waits for its reader.

The limit keeps the temporary file from filling a disk that the broker may also use.
"""
MAX_STALL_SECONDS = 60
"""How long a command with a full queue waits for a reader that reads nothing.

The command then fails, which ends its database transaction.
"""
_CHUNK_BYTES = 256 << 10
_POLL_SECONDS = 0.1
"""The longest that the command's thread blocks at a time.

Python handles a signal that arrives just before a wait only after that wait. Without this limit,
Ctrl-C would sometimes do nothing until the pager reads again.
"""


class SpoolError(Exception):
    """Waiting output cannot be stored."""


class _Segment(NamedTuple):
    """Consecutive output for one stream."""

    stream: TextIO
    content: SpooledTemporaryFile[bytes]

    def discard(self) -> None:
        # If the disk is full, closing the file retries the failed write, and fails again.
        with suppress(OSError):
            self.content.close()


class _Spool:
    """A queue of output, which a thread writes to its streams in the original order."""

    def __init__(self) -> None:
        self._segments = deque[_Segment]()
        self._changed = threading.Condition()
        self._waiting_bytes = 0
        self._last_read_at = time.monotonic()
        self._is_closed = False
        self._error: Exception | None = None
        self._thread = threading.Thread(target=self._deliver)
        self._thread.start()

    def add(self, stream: TextIO, data: bytes) -> None:
        """Queue output for a stream.

        If an earlier write has failed, raise its error. An export that is piped to `head` then
        stops when `head` exits.
        """
        with self._changed:
            self._wait_for_room()
            if self._error:
                raise self._error
            if not self._segments or self._segments[-1].stream is not stream:
                content = SpooledTemporaryFile(MEMORY_BYTES)  # noqa: SIM115 - closed on delivery
                self._segments.append(_Segment(stream, content))
            try:
                self._segments[-1].content.write(data)
                self._segments[-1].content.flush()
            except OSError as error:
                self._segments.pop().discard()
                self._error = SpoolError(
                    f"cannot keep waiting output in a temporary file: {error.strerror}; set TMPDIR"
                    " to a directory with enough space"
                )
                raise self._error from error
            self._waiting_bytes += len(data)
            self._changed.notify()

    def _wait_for_room(self) -> None:
        started = time.monotonic()
        while self._waiting_bytes > MAX_WAITING_BYTES and not self._error:
            stalled_since = max(started, self._last_read_at)
            if time.monotonic() - stalled_since < MAX_STALL_SECONDS:
                self._changed.wait(_POLL_SECONDS)
            else:
                self._error = SpoolError(
                    f"the output was not read for {MAX_STALL_SECONDS} seconds, and is too long to"
                    " keep, so it is incomplete; redirect it to a file"
                )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        """Wait until all output is written, and raise the error if any was lost."""
        with self._changed:
            self._is_closed = True
            self._changed.notify()
        while self._thread.is_alive():
            self._thread.join(_POLL_SECONDS)
        for segment in self._segments:
            segment.discard()
        if self._error:
            raise self._error

    def _deliver(self) -> None:
        try:
            while segment := self._take():
                with segment.content as content:
                    content.seek(0)
                    while chunk := content.read(_CHUNK_BYTES):
                        segment.stream.buffer.write(chunk)
                        with self._changed:
                            self._waiting_bytes -= len(chunk)
                            self._last_read_at = time.monotonic()
                            self._changed.notify()
                segment.stream.flush()
        except Exception as error:  # noqa: BLE001 - the command's thread raises it
            with self._changed:
                self._error = error
                self._changed.notify()

    def _take(self) -> _Segment | None:
        with self._changed:
            self._changed.wait_for(lambda: self._segments or self._is_closed)
            return self._segments.popleft() if self._segments else None


class _SpooledStream(io.RawIOBase):
    """Replaces a stream, and queues what is written. It is a terminal if that stream is one."""

    def __init__(self, spool: _Spool, stream: TextIO) -> None:
        self._spool = spool
        self._stream = stream
        self.name = "<spool>"

    def writable(self) -> bool:
        return True

    def isatty(self) -> bool:
        return self._stream.isatty()

    def fileno(self) -> int:
        return self._stream.fileno()

    def write(self, data: Any) -> int:  # noqa: ANN401 - any buffer
        self._spool.add(self._stream, data)
        return len(data)


@contextmanager
def spool_output() -> Iterator[None]:
    """Queue standard output and standard error, and wait for their readers on leaving the block.

    Inside the block, a write waits only if more than `MAX_WAITING_BYTES` are queued.

    Ctrl-C drops the rest of the output, which could scroll past for hours, and ends the process.

    Raises:
        SpoolError: If the temporary directory is unusable or full, or long output is not read.
    """
    with ExitStack() as stack:
        stack.enter_context(_exit_on_interrupt())
        spool = stack.enter_context(_Spool())
        for stream, redirect in ((sys.stdout, redirect_stdout), (sys.stderr, redirect_stderr)):
            if stream is None:  # The process was started with this stream closed.
                continue
            stream.flush()
            spooled = _SpooledStream(spool, stream)
            text = io.TextIOWrapper(spooled, stream.encoding, stream.errors, write_through=True)
            stack.enter_context(redirect(text))
        yield


@contextmanager
def _exit_on_interrupt() -> Iterator[None]:
    """Make Ctrl-C end the process at once, instead of raising `KeyboardInterrupt`.

    `KeyboardInterrupt` can interrupt the acquisition of a lock, and then turns into a
    `RuntimeError`. An ordinary exit would also hang: it flushes standard output, and so needs that
    stream's lock, which the spool's thread holds while the pager blocks its write.
    """
    # Only the main thread may set a handler, and a background job must go on ignoring Ctrl-C.
    is_main_thread = threading.current_thread() is threading.main_thread()
    if not is_main_thread or signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        yield
        return
    signal.signal(signal.SIGINT, lambda *_: die_by_sigint())
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, signal.default_int_handler)
