"""Get a frozen process restarted: by systemd's watchdog (sd_notify(3)), or by ending it."""

import asyncio
import faulthandler
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager

from structlog.typing import FilteringBoundLogger

from statecharts.base.time import SECOND

MESSAGES_PER_TIMEOUT = 3
STUCK_SECONDS = 30.0
"""How long the event loop may be stuck. The systemd units and Kubernetes probes allow as long."""
_POSTPONE_SECONDS = 5.0
_STANDARD_ERROR = 2


@contextmanager
def watch_event_loop(log: FilteringBoundLogger) -> Iterator[None]:
    """End the process, with status 1 and its stack on standard error, if the event loop is stuck.

    Docker restarts a container that exits, but not one that is only unhealthy. `faulthandler` waits
    in a thread that needs no interpreter lock, so it also ends a process that is stuck in C code.
    """
    loop = asyncio.get_running_loop()
    timer: asyncio.Handle

    def postpone_exit() -> None:
        nonlocal timer
        timeout = STUCK_SECONDS + _POSTPONE_SECONDS
        faulthandler.dump_traceback_later(timeout, file=_STANDARD_ERROR, exit=True)
        timer = loop.call_later(_POSTPONE_SECONDS, postpone_exit)

    timer = loop.call_soon(postpone_exit)
    _feed_systemd(log)
    try:
        yield
    finally:
        timer.cancel()
        faulthandler.cancel_dump_traceback_later()


def _feed_systemd(log: FilteringBoundLogger) -> None:
    """Send keep-alives for as long as the event loop runs, if the unit sets `WatchdogSec`.

    Like the `/live` endpoint, the keep-alives continue while the broker or the database is down,
    because restarting this process would not repair either.
    """
    path = os.environ.get("NOTIFY_SOCKET")
    timeout = os.environ.get("WATCHDOG_USEC", "")
    if not path or not timeout.isdecimal():
        return
    address = f"\0{path[1:]}" if path.startswith("@") else path  # `@` marks an abstract socket.
    loop = asyncio.get_running_loop()
    interval = int(timeout) / SECOND / MESSAGES_PER_TIMEOUT

    def send() -> None:
        loop.call_later(interval, send)
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
                sender.sendto(b"WATCHDOG=1", socket.MSG_DONTWAIT, address)
        except OSError as error:
            log.warning("watchdog_unreachable", reason=str(error))

    send()
