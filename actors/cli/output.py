"""Standard output that takes nothing more, for all commands: no traceback, and status 2.

Who has read enough, as `head` does, hears no word; a full disk is told.
"""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Callable
from typing import TextIO

from actors.cli.common import UNUSABLE

_OF_OUTPUT = (errno.EPIPE, errno.ENOSPC)


def run(command: Callable[[], object]) -> None:
    """Run a command that ends with SystemExit."""
    out = sys.stdout
    led_to = _led_to(out)
    try:
        command()
    except (OSError, ExceptionGroup) as error:
        lost = _lost(out) or _of_output(error)
        if lost is None:
            raise
        _end(lost)
    except SystemExit:
        # A broken pipe ends a command with 1, which means something else to those of ours; what
        # else went wrong is still in the buffer.
        if (lost := _lost(out)) is not None:
            _end(lost)
        # And the libraries put something else in the place of a broken pipe.
        if sys.stdout is not out or _led_to(out) != led_to:
            sys.exit(UNUSABLE)
        raise


def _of_output(error: Exception) -> OSError | None:
    """Return what of an error, or of many at once, is about an output that takes nothing more."""
    if isinstance(error, ExceptionGroup):
        return next(filter(None, map(_of_output, error.exceptions)), None)
    return error if isinstance(error, OSError) and error.errno in _OF_OUTPUT else None


def _led_to(out: TextIO | None) -> tuple[int, int] | None:
    """Say which file an output leads to."""
    try:
        found = os.fstat(out.fileno()) if out is not None else None
    except (OSError, ValueError):  # it is no file
        return None
    return found and (found.st_dev, found.st_ino)


def _lost(out: TextIO | None) -> OSError | None:
    """Return what is wrong with standard output; what is left in it is dropped then."""
    if out is None:
        return None
    try:
        out.flush()
    except OSError as error:
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, out.fileno())
        os.close(nowhere)
        out.flush()
        return error
    return None


def _end(error: OSError) -> None:
    if error.errno != errno.EPIPE:
        sys.stderr.write(f"seatwarden: cannot write to standard output: {error.strerror}\n")
    sys.exit(UNUSABLE)
