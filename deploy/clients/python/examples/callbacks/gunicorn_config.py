"""Gunicorn's settings for a server with callbacks. Save this file as `gunicorn.conf.py`.

`poker` is your module. It has the blocking clients `engine` and `gateway`, and three functions:

- `start` starts both clients, and calls `engine.run_table` for each table.
- `stop_timers` cancels your own timers, and makes sure that no new one starts.
- `close_sockets` closes each player's socket.
"""

import signal
from typing import Any

worker_class = "gevent"
workers = 1  # Each table must run in only one process.
max_requests = 0  # It would stop the worker without calling `stop`.
graceful_timeout = 60  # Enough for `on_outcome` to finish, and for both clients to close.


def post_worker_init(worker: Any) -> None:  # noqa: ANN401 - Gunicorn has no types
    """Start the clients after the fork, and close them at a signal."""
    import gevent  # noqa: PLC0415 - only the worker has gevent's patches
    import poker  # noqa: PLC0415 - as above

    def stop() -> None:
        poker.stop_timers()
        poker.engine.close()
        # Close the gateway before the sockets, so that their players are not charged.
        poker.gateway.close()
        # Gunicorn would wait for a dead socket for longer than the players' 15 seconds.
        worker.cfg.set("graceful_timeout", 1)
        worker.alive = False
        poker.close_sockets()

    poker.start()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT):
        gevent.signal_handler(number, stop)
