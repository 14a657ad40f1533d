"""`seatwarden`, and `python -m actors`: the commands of `cli`."""

from __future__ import annotations

import signal
import sys

from actors.cli import hangups


def main() -> None:
    """Run a command.

    Signals are set up before the slow imports, so that an early SIGHUP does not kill a starting
    worker and an early Ctrl-C prints no traceback.
    """
    if sys.argv[1:2] == ["run"]:
        hangups.defer()
    is_usual = signal.getsignal(signal.SIGINT) is signal.default_int_handler
    if is_usual:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    from actors.cli import app  # noqa: PLC0415 - the signals come first

    command = app.build_requested_app()
    if is_usual:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    app.run(command)


if __name__ == "__main__":
    main()
