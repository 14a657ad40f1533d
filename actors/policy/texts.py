"""Reading the files that people write: a regular file, no larger than it can sensibly be."""

from __future__ import annotations

import os
import stat
from pathlib import Path

MOST_BYTES = 256 * 1024
"""Of a policy file or a scenario file: thousands of lines."""


class TextError(Exception):
    """A file that cannot be read; the message says why, without its name."""


def read(path: Path) -> str:
    """Return what a file holds, without waiting for a pipe to be written; raises TextError."""
    try:
        # A path with a NUL in it is a ValueError.
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    except (OSError, ValueError) as error:
        raise TextError(f"cannot be read: {reason(error)}") from None
    try:
        kind = os.fstat(descriptor).st_mode
        if not stat.S_ISREG(kind):
            what = "a folder" if stat.S_ISDIR(kind) else "a pipe, a socket or a device"
            raise TextError(f"cannot be read: it is {what}, and no file")
        with os.fdopen(descriptor, "rb", closefd=False) as file:
            found = file.read(MOST_BYTES + 1)
    except OSError as error:
        raise TextError(f"cannot be read: {reason(error)}") from None
    finally:
        os.close(descriptor)
    if len(found) > MOST_BYTES:
        raise TextError(f"is larger than {MOST_BYTES // 1024} KiB, and so not read")
    try:
        return found.decode()
    except UnicodeDecodeError as error:
        raise TextError(f"cannot be read: it is not UTF-8: {error.reason}") from None


def reason(error: OSError | ValueError) -> str:
    """Say in the system's words why a file cannot be opened."""
    return (error.strerror if isinstance(error, OSError) else None) or str(error)
