"""Start a turn and a session, and exit in a way that cancels every task.

The arguments are the URL and the name of a function.
"""

import asyncio
import signal
import sys
import time

from seatwarden_client import Engine, Gateway, Session, client, sync
from tests.support.clients import betting_turn, watch

DRAIN_SECONDS = 20
playing = asyncio.Event()
tasks: list[asyncio.Task[None]] = []


async def handle_socket(session: Session) -> None:
    with session:
        await asyncio.Future()


async def serve(url: str) -> None:
    async with (
        Engine(url, drain_seconds=DRAIN_SECONDS) as engine,
        Gateway(url, drain_seconds=DRAIN_SECONDS) as gateway,
    ):
        session = watch(gateway, "p1")
        session.join("t1", 1)
        tasks.append(asyncio.create_task(handle_socket(session)))
        turn = engine.start_turn(betting_turn(turn_seconds=600))
        await engine.flush()
        await gateway.flush()
        playing.set()
        await turn


async def return_from_main(url: str) -> None:
    tasks.append(asyncio.create_task(serve(url)))
    await playing.wait()


async def exit_in_signal_handler(url: str) -> None:
    await return_from_main(url)
    asyncio.get_running_loop().call_soon(signal.raise_signal, signal.SIGTERM)
    await tasks[0]


async def return_before_closing_starts(url: str) -> None:
    await return_from_main(url)
    tasks[0].cancel()


async def cancel_every_task_twice(url: str) -> None:
    await return_from_main(url)
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        task.cancel()
    for _ in range(5):
        await asyncio.sleep(0)


def exit_from_blocking_clients(url: str) -> None:
    with sync.Engine(url) as engine, sync.Gateway(url) as gateway:
        watch(gateway, "p1").join("t1", 1)
        engine.start_turn(betting_turn(turn_seconds=600))
        gateway.flush(DRAIN_SECONDS)
        signal.raise_signal(signal.SIGTERM)
        time.sleep(600)


if __name__ == "__main__":
    client.FIRST_REPLY_SECONDS = 0
    client.CANCELLED_DRAIN_SECONDS = DRAIN_SECONDS
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    if coroutine := globals()[sys.argv[2]](sys.argv[1]):
        asyncio.run(coroutine)
