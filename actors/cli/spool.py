"""Output that waits in a temporary file until a command's database transaction has ended.

A pager can block a command's output for days. A transaction that stayed open for that long would
make SQLite's write-ahead log grow, make `erase` fail, and keep PostgreSQL from vacuuming.
"""

import io
import shutil
import sys
from collections.abc import Buffer, Callable, Iterator
from contextlib import (
    AbstractContextManager,
    contextmanager,
    redirect_stderr,
    redirect_stdout,
    suppress,
)
from tempfile import SpooledTemporaryFile
from typing import TextIO

MEMORY_BYTES = 8 << 20
"""The size up to which output stays in memory, so that it needs no writable directory."""


class SpoolError(Exception):
    """Waiting output cannot be stored."""


class _Spool(SpooledTemporaryFile[bytes]):
    """The output for a stream. It is a terminal if that stream is one, to keep the colours."""

    def __init__(self, stream: TextIO) -> None:
        super().__init__(MEMORY_BYTES)
        self._stream = stream

    def isatty(self) -> bool:
        return self._stream.isatty()

    def write(self, data: Buffer) -> int:
        try:
            size = super().write(data)
            self.flush()
        except OSError as error:
            raise SpoolError(
                f"cannot keep the output in a temporary file: {error.strerror}; redirect it to a"
                " file, or set TMPDIR to a directory with enough space"
            ) from error
        return size


@contextmanager
def spool_output() -> Iterator[None]:
    """Keep what the block prints, and then copy it: first standard output, then standard error.

    Raises:
        SpoolError: If the temporary directory is unusable or full.
    """
    with _spool(sys.stderr, redirect_stderr), _spool(sys.stdout, redirect_stdout):
        yield


@contextmanager
def _spool(
    stream: TextIO, redirect: Callable[[TextIO], AbstractContextManager[object]]
) -> Iterator[None]:
    if stream.seekable():  # A file never waits for a reader.
        yield
        return
    spool = _Spool(stream)
    text = io.TextIOWrapper(spool, stream.encoding, stream.errors, write_through=True)
    try:
        with redirect(text):
            yield
    except KeyboardInterrupt, SpoolError:
        # Drop the output. If the disk is full, closing the file repeats the failed write.
        with suppress(OSError):
            spool.close()
        raise
    finally:
        if not spool.closed:
            with spool:
                spool.seek(0)
                stream.flush()
                shutil.copyfileobj(spool, stream.buffer)
                stream.flush()
