"""Get a frozen process restarted: by systemd's watchdog (sd_notify(3)), or by ending it."""

import asyncio
import os
import socket
import sys
import threading
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NoReturn

from structlog.typing import FilteringBoundLogger

from statecharts.base.time import SECOND

MESSAGES_PER_TIMEOUT = 3
STUCK_SECONDS = 30.0
"""How long the event loop may be stuck. The systemd units and Kubernetes probes allow as long."""
_CHECK_SECONDS = 1.0
_LOG_SECONDS = 2.0


@contextmanager
def watch_event_loop(log: FilteringBoundLogger) -> Iterator[None]:
    """End the process with status 1 if the event loop is stuck, and log where it is stuck.

    Docker restarts a container that exits, but not one that is only unhealthy.
    """
    loop = asyncio.get_running_loop()
    loop_thread = threading.get_ident()
    answered = threading.Event()
    stopped = threading.Event()

    def watch() -> None:
        # Count checks instead of reading a clock. After Ctrl-Z or `docker pause`, a clock would
        # show the whole pause, and a healthy process would end as soon as it was resumed.
        missed = 0
        while not stopped.wait(_CHECK_SECONDS):
            missed = 0 if answered.is_set() else missed + 1
            if missed * _CHECK_SECONDS > STUCK_SECONDS:
                _exit_stuck(loop_thread, log)
            answered.clear()
            loop.call_soon_threadsafe(answered.set)

    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    _feed_systemd(log)
    try:
        yield
    finally:
        stopped.set()
        watcher.join()


def _exit_stuck(thread: int, log: FilteringBoundLogger) -> NoReturn:
    def report() -> None:
        frame = sys._current_frames()[thread]  # noqa: SLF001 - a documented function
        log.error("event_loop_stuck", location="".join(traceback.format_stack(frame)))

    # The loop may be stuck on a write to the log, in which case this line would block too.
    reporter = threading.Thread(target=report)
    reporter.start()
    reporter.join(_LOG_SECONDS)
    os._exit(1)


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
