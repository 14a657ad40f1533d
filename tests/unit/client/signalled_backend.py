"""Sends itself SIGTERM, and prints how often its handler ran and why three sockets were lost.

The arguments are the gateway's kind, the way to set the handler, and `before` or `after` the
gateway's start. This is a program, because signals and gevent concern a whole process.
"""

import asyncio
import os
import signal
import sys
import time
from collections.abc import Callable
from threading import Thread
from typing import Any

from seatwarden_client import Gateway, sync

URL = "amqp://127.0.0.1:1"
KIND, HOW, WHEN = sys.argv[1:]
calls: list[None] = []


def set_handler(when: str) -> None:
    if when != WHEN:
        return
    if HOW == "signal":
        signal.signal(signal.SIGTERM, lambda *_: calls.append(None))
    elif HOW in ("asyncio", "uvloop"):
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, calls.append, None)
    elif HOW == "gevent":
        # Gunicorn's handler, which gevent's replaces although Python still lists it.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit("the wrong handler has run"))
        sys.modules["gevent"].signal_handler(signal.SIGTERM, calls.append, None)


def are_handlers_restored() -> bool:
    handlers = [signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGURG)]
    return not any("seatwarden_client" in getattr(each, "__module__", "") for each in handlers)


def is_ready() -> bool:
    handler = signal.getsignal(signal.SIGTERM)
    return HOW == "none" or "seatwarden_client" in getattr(handler, "__module__", "")


def watch(gateway: Any, is_answering: Callable[[], bool]) -> Any:
    session: Any = gateway.watch("p1", lambda: is_answering() and session.pong())
    return session


def report(*sessions: Any) -> None:
    reasons = [str(session._reason) for session in sessions]  # noqa: SLF001
    sys.stdout.write(f"{len(calls)} {' '.join(reasons)}\n")


async def run_asyncio() -> None:
    async def until(condition: Callable[[], object]) -> None:
        while not condition():  # noqa: ASYNC110 - there is no event to wait for
            await asyncio.sleep(0.005)

    set_handler("before")
    async with Gateway(URL, drain_seconds=0) as gateway:
        early = watch(gateway, lambda: True)
        late = watch(gateway, lambda: True)
        silent = watch(gateway, lambda: not calls)
        set_handler("after")
        await until(is_ready)
        early.close()
        os.kill(os.getpid(), signal.SIGTERM)
        await until(lambda: calls)
        late.close("1012")
        await until(lambda: not silent.is_alive)
    await asyncio.sleep(0.05)
    report(early, late, silent)
    assert are_handlers_restored()


def run_blocking() -> None:
    def until(condition: Callable[[], object]) -> None:
        while not condition():
            time.sleep(0.005)

    set_handler("before")
    gateway = sync.Gateway(URL, drain_seconds=0).start()
    early = watch(gateway, lambda: True)
    late = watch(gateway, lambda: True)
    silent = watch(gateway, lambda: not calls)
    set_handler("after")
    until(is_ready)
    early.close()
    os.kill(os.getpid(), signal.SIGTERM)
    until(lambda: calls)
    late.close("1012")
    until(lambda: not silent.is_alive)
    Thread(target=gateway.close).start()
    until(are_handlers_restored)
    report(*(session._session for session in (early, late, silent)))  # noqa: SLF001

    os.kill(os.getpid(), signal.SIGTERM)  # The handler still runs.
    until(lambda: len(calls) == 2)


if __name__ == "__main__":
    if KIND != "asyncio":
        run_blocking()
    elif HOW == "uvloop":
        import uvloop

        uvloop.run(run_asyncio())
    else:
        asyncio.run(run_asyncio())
