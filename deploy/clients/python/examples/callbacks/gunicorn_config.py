"""Gunicorn's settings for a server with callbacks. Save this file as `gunicorn.conf.py`.

`poker` is your module. It has the blocking clients `engine` and `gateway`, and three functions:

- `start` starts both clients, and calls `engine.run_table` for each table.
- `stop_timers` cancels your own timers, and makes sure that no new one starts.
- `close_sockets` closes each player's socket.

Stop the server with `SIGTERM`, and let your process manager wait 60 seconds for it. If an action
may be unsaved, or another engine has taken a table, the worker exits with status 1. Gunicorn logs
that, and starts a new worker unless it is stopping. Its own status is 0.
"""

import signal
import sys
from typing import Any

worker_class = "gevent"
workers = 1  # Each table must run in only one process.
max_requests = 0  # It would stop the worker without closing the clients.
graceful_timeout = 60  # Enough for `on_outcome` to finish, and for both clients to close.


def post_worker_init(worker: Any) -> None:  # noqa: ANN401 - Gunicorn has no types
    """Start the clients after the fork, and close them at a signal or a takeover."""
    import threading  # noqa: PLC0415 - only the worker has gevent's patches

    import gevent  # noqa: PLC0415 - as above
    import poker  # noqa: PLC0415 - as above

    from seatwarden_client import ClientError  # noqa: PLC0415 - as above

    def serve() -> None:
        try:
            try:
                poker.engine.run_until(stopping)
            finally:
                poker.stop_timers()
                poker.engine.close()
        except ClientError:  # The client has logged the cause.
            worker.has_failed = True
        # Close the gateway before the sockets, so that their players are not charged.
        poker.gateway.close()
        # Gunicorn would wait for a dead socket for longer than the players' 15 seconds.
        worker.cfg.set("graceful_timeout", 1)
        worker.alive = False
        poker.close_sockets()

    stopping = threading.Event()
    poker.start()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT):
        gevent.signal_handler(number, stopping.set)
    gevent.spawn(serve)


def worker_exit(_server: object, worker: object) -> None:
    """Exit with a failure, which Gunicorn logs, if the engine has failed."""
    if getattr(worker, "has_failed", False):
        sys.exit(1)
