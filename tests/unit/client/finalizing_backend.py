"""Calls a blocking gateway from finalizers, in places where it cannot be waited for.

This is a program, because gevent must patch a whole process. Its arguments name two functions
below: what is dropped, and where the garbage collector finds it.
"""

# ruff: noqa: SLF001 - no public call chooses the thread in which the collector runs

import faulthandler
import gc
import sys
import time
from collections.abc import Callable, Iterator
from importlib import import_module
from unittest.mock import patch

from seatwarden_client import Gateway, events, sync

gateway = sync.Gateway("amqp://127.0.0.1:1", drain_seconds=0)
results: list[str] = []


class Garbage:
    """Calls a function when the collector finds it."""

    def __init__(self, finalize: Callable[[], object]) -> None:
        self.finalize = finalize
        self.cycle = self

    def __del__(self) -> None:
        try:
            self.finalize()
        except RuntimeError as error:
            results.append("refused" if "finalizer" in str(error) else repr(error))


def join() -> sync.Session:
    session = gateway.watch("p1", lambda: None)
    session.join("t1", 1)
    return session


def closing_object() -> None:
    session = join()
    Garbage(lambda: session.close("kicked"))


def leaving_object() -> None:
    session = join()
    Garbage(lambda: session.leave("t1"))


def generator() -> None:
    def stream() -> Iterator[None]:
        with join():
            yield

    started = stream()
    next(started)
    cycle: list[object] = [started]
    cycle.append(cycle)


def flushing_object() -> None:
    Garbage(gateway.flush)


def gateway_owner() -> None:
    Garbage(gateway.close)


def in_own_thread() -> None:
    gateway._loop.run(gc.collect)


def in_hub() -> None:
    import_module("gevent").get_hub().loop.run_callback(gc.collect)
    time.sleep(0.01)


def holding_a_lock() -> None:
    """Collect while the client's thread needs a lock that this one holds, as for logging."""
    lock = import_module("gevent.monkey").get_original("_thread", "allocate_lock")()
    with lock:
        gateway._loop._loop.call_soon_threadsafe(lock.acquire)
        gc.collect()


def report(_: Gateway, event: events.InputEvent, *__: object, **___: object) -> bool:
    if isinstance(event, events.PlayerDisconnected):
        results.append(event.reason or "disconnected")
    return True


if __name__ == "__main__":
    faulthandler.dump_traceback_later(60, exit=True)
    patch.object(Gateway, "_report", report).start()
    patch("seatwarden_client.gateway.PONG_TIMEOUT", 600).start()
    sys.unraisablehook = lambda unraisable: results.append(repr(unraisable.exc_value))
    gc.disable()
    with gateway:
        for name in sys.argv[1:]:
            globals()[name]()
        join()  # The gateway still works.
        sys.stdout.write(" ".join(results))
