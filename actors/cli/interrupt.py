"""How Ctrl-C ends a short-lived command. Servers catch the signal instead, and stop gracefully."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NoReturn


def die_by_sigint() -> NoReturn:
    """End the process at once by SIGINT, without flushing its output.

    An ordinary exit is not enough. A shell assumes that a command which exits, even with status
    130, has handled Ctrl-C. The shell would then continue its script, for example with the next
    export in a loop.
    """
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.raise_signal(signal.SIGINT)
    # Only the first process of a container gets here, because SIGINT does not kill it.
    os._exit(128 + signal.SIGINT)


@contextmanager
def die_if_interrupted() -> Iterator[None]:
    """Call `die_by_sigint` if the block ends with `KeyboardInterrupt`, or an error that it caused.

    Typer and its prompts replace `KeyboardInterrupt` with an exception that sets the exit status,
    and a clean-up that fails replaces it with another error. The whole chain of exceptions is
    therefore searched.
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
