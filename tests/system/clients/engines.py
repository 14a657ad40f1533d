"""An engine that reads its pauses from files. The arguments are its kind, a URL and an allowance.

The room's storage has a file for each table, which says `paused`, `running` or `slow`. A `slow`
table is running, but its read returns only after the file has changed.

Each line of input has a command and a table, and runs concurrently with the others. Each line of
output has the table and a result, which is `done` by default, or `closed` for that error.

    open       open the table
    new        open it as a new table
    refresh    refresh its pause
    release    release it
    turn       start a turn, and print whether it has a countdown, and later who ended it
    long       the same with a turn that does not run out
    query      print whether the service has the table as paused
    owner      print whether the service has a turn of this engine at the table

deploy/clients/node/test/engine.mjs is the same program for Node.js.
"""

import asyncio
import sys
import time
from pathlib import Path
from threading import Thread
from uuid import uuid4

from seatwarden_client import BettingTurn, ClientClosedError, Engine, TableState, sync
from tests.support.clients import betting_turn

TURN_SECONDS = {"turn": 0.5, "long": 600}


def say(table_id: str, result: str) -> None:
    sys.stdout.write(f"{table_id} {result}\n")
    sys.stdout.flush()


def is_paused(table_id: str) -> bool:
    state = Path(table_id).read_text()
    if state == "slow":
        say(table_id, "reading")
        while Path(table_id).read_text() == "slow":
            time.sleep(0.02)
        time.sleep(1)  # Gives the newer change time to overtake this read.
    return state == "paused"


def find_paused(table_ids: list[str]) -> set[str]:
    return {table_id for table_id in table_ids if is_paused(table_id)}


def new_turn(command: str, table_id: str) -> BettingTurn:
    return betting_turn(table_id=table_id, turn_id=uuid4().hex, turn_seconds=TURN_SECONDS[command])


def describe(command: str, table: TableState, source: str) -> str:
    if command == "query":
        return "paused" if table.paused else "running"
    is_own = any(seat.turn_id and seat.engine == source for seat in table.seats)
    return "own" if is_own else "lost"


def run_blocking(engine: sync.Engine, command: str, table_id: str) -> None:
    result = "done"
    try:
        if command in {"open", "new"}:
            engine.open_table(table_id, is_new=command == "new")
        elif command == "refresh":
            engine.refresh_pauses([table_id])
        elif command == "release":
            engine.release_table(table_id)
        elif command in TURN_SECONDS:
            turn = engine.start_turn(new_turn(command, table_id))
            say(table_id, "counting" if turn.deadline else "waiting")
            result = turn.wait().by
        else:
            table = engine.query(table_id, timeout_seconds=100)
            result = describe(command, table, engine.source)
    except ClientClosedError:
        result = "closed"
    say(table_id, result)


async def run_async(engine: Engine, command: str, table_id: str) -> None:
    result = "done"
    try:
        if command in {"open", "new"}:
            await engine.open_table(table_id, is_new=command == "new")
        elif command == "refresh":
            await engine.refresh_pauses([table_id])
        elif command == "release":
            await engine.release_table(table_id)
        elif command in TURN_SECONDS:
            turn = engine.start_turn(new_turn(command, table_id))
            say(table_id, "counting" if turn.deadline else "waiting")
            result = (await turn).by
        else:
            table = await engine.query(table_id, timeout_seconds=100)
            result = describe(command, table, engine.source)
    except ClientClosedError:
        result = "closed"
    say(table_id, result)


def serve_threads(url: str, allowance: float) -> None:
    with sync.Engine(url, find_paused=find_paused, allowance_seconds=allowance) as engine:
        for line in sys.stdin:
            Thread(target=run_blocking, args=[engine, *line.split()], daemon=True).start()


async def serve_asyncio(url: str, allowance: float) -> None:
    async def read(table_ids: list[str]) -> set[str]:
        return await asyncio.to_thread(find_paused, table_ids)

    engine = Engine(url, find_paused=read, allowance_seconds=allowance)
    async with engine, asyncio.TaskGroup() as tasks:
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.create_task(run_async(engine, *line.split()))


if __name__ == "__main__":
    _, kind, url, allowance = sys.argv
    if kind == "threads":
        serve_threads(url, float(allowance))
    else:
        asyncio.run(serve_asyncio(url, float(allowance)))
