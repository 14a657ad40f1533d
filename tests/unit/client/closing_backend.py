"""Closes a blocking engine whose thread is slow to end, and prints the order of events.

This is a program, because gevent must patch a whole process. Its argument names a function below.
"""

import asyncio
import os
import signal
import sys
import threading
import time
import warnings
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from unittest.mock import patch

from seatwarden_client import BettingTurn, ClientClosedError, _threads, sync

EVENT = BettingTurn(
    table_id="t1", seat=1, hand_id="h1", turn_id="u1", player_id="p1", format="cash",
    turn_seconds=600, to_call=50, big_blind=100, contributed=50, pots=[150],
)  # fmt: skip
engine = sync.Engine("amqp://127.0.0.1:1", drain_seconds=0)
events: list[str] = []


def record(event: str) -> None:
    os.write(1, f"{event}\n".encode())
    events.append(event)


def wait_for(event: str) -> None:
    while event not in events:
        time.sleep(0.01)


class SlowRunner(asyncio.Runner):  # type: ignore[misc] # it is final
    def close(self) -> None:
        record("stopping")
        time.sleep(0.5)
        super().close()
        record("stopped")


def close(*_: object) -> None:
    engine.close()
    record("closed")


def start_native_thread(function: Callable[[], object]) -> None:
    import_module("gevent.monkey").get_original("_thread", "start_new_thread")(function, ())


def from_main_thread() -> None:
    engine.start()
    close()


def from_callback() -> None:
    engine.start()
    with suppress(ClientClosedError):
        engine.start_turn(EVENT, on_deadline=close)
    wait_for("closed")


def from_another_thread() -> None:
    engine.start()
    start_native_thread(close)
    wait_for("closed")


def after_its_starter_has_ended() -> None:
    def start() -> None:
        engine.start()
        events.append("started")

    start_native_thread(start)
    wait_for("started")
    close()


def from_signal_handler() -> None:
    engine.start()
    signal.signal(signal.SIGTERM, close)
    signal.raise_signal(signal.SIGTERM)


def after_forked_child() -> None:
    engine.start()
    warnings.filterwarnings("ignore", ".*multi-threaded", DeprecationWarning)
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        engine.close()
        # gevent's `waitpid` hangs if the child exits before `fork` has returned in the parent.
        os.read(reader, 1)
        os._exit(0)
    os.write(writer, b".")
    assert os.waitpid(child, 0) == (child, 0)
    close()


def after_failed_start() -> None:
    with patch("seatwarden_client.Engine.start", side_effect=LookupError), suppress(LookupError):
        engine.start()
    record("closed")


def in_background() -> None:
    engine.start()
    threading.Thread(target=engine.close, daemon=True).start()
    wait_for("stopping")


def while_it_is_closing() -> None:
    in_background()
    close()


def never() -> None:
    engine.start()


if __name__ == "__main__":
    patch("asyncio.Runner", SlowRunner).start()
    # A `close` that waits for its time limit then hangs, and fails its test on any machine.
    patch.object(_threads, "_STOP_SECONDS", 3600).start()
    globals()[sys.argv[1]]()
