"""`seatwarden`, and `python -m actors`: the commands of `cli`."""

from __future__ import annotations

import signal
import sys

from actors.cli import hangups


def main() -> None:
    """Run a command.

    Loading it takes a second, in which somebody may have all workers read their policies again:
    of that a worker that is starting must not die.  Of Ctrl-C it dies then without a word, unless
    whoever has started it wants that ignored.
    """
    if sys.argv[1:2] == ["run"]:
        hangups.note()
    is_usual = signal.getsignal(signal.SIGINT) is signal.default_int_handler
    if is_usual:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    from actors.cli import app as cli  # noqa: PLC0415 - the signals come first
    from actors.cli import output as writing_out  # noqa: PLC0415 - the signals come first

    command = cli.asked()
    if is_usual:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    writing_out.run(command)


if __name__ == "__main__":
    main()
