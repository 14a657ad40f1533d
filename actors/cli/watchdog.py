"""Keep-alive messages for systemd's watchdog, as specified in sd_notify(3)."""

import asyncio
import os
import socket

from structlog.typing import FilteringBoundLogger

from statecharts.base.time import SECOND

MESSAGES_PER_TIMEOUT = 3


def feed_watchdog(log: FilteringBoundLogger) -> None:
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
