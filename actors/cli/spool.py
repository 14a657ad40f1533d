"""Output that waits in memory until a command's database transaction has ended.

A pager can block a command's output for days. A transaction that stayed open for that long would
make SQLite's write-ahead log grow, make `erase` fail, and keep PostgreSQL from vacuuming.

Use this only for output that fits in memory. An export can be as large as the archive.
"""

import io
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, redirect_stderr, redirect_stdout
from typing import TextIO


class _Spool(io.BytesIO):
    """The output for a stream. It is a terminal if that stream is one, to keep the colours."""

    def __init__(self, stream: TextIO) -> None:
        super().__init__()
        self._stream = stream

    def isatty(self) -> bool:
        return self._stream.isatty()


@contextmanager
def spool_output() -> Iterator[None]:
    """Keep what the block prints, and then copy it: first standard output, then standard error."""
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
    except KeyboardInterrupt:
        spool.close()  # Drop the output, which a pager could block.
        raise
    finally:
        if not spool.closed:
            stream.flush()
            stream.buffer.write(spool.getvalue())
            stream.flush()
