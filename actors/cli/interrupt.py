"""How Ctrl-C ends a command. Servers catch it instead, to stop gracefully."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NoReturn


def die_by_sigint() -> NoReturn:
    """End the process at once by SIGINT, without flushing its output.

    A shell assumes that a command which exits, even with status 130, has handled Ctrl-C. It would
    continue with the rest of its script, such as the next export of a loop.
    """
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.raise_signal(signal.SIGINT)
    os._exit(128 + signal.SIGINT)  # The first process of a container survives its own signal.


@contextmanager
def die_if_interrupted() -> Iterator[None]:
    """Call `die_by_sigint` if the block ends with `KeyboardInterrupt`, or with what that became.

    Typer and its prompts turn it into an exit status, and a failed clean-up into another error.
    """
    try:
        yield
    except BaseException as error:
        cause: BaseException | None = error
        while cause is not None:
            if isinstance(cause, KeyboardInterrupt):
                die_by_sigint()
            cause = cause.__context__
        raise
