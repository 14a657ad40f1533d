"""An engine with a documented pause switch. The arguments are its kind, a URL and an allowance.

The room's storage is the file `switch`, which says `on`, `off` or `slow`. A `slow` switch is off,
but its read returns only after the file has changed. Each line of input is a command:

    recover    take over the table t1, as after a restart
    open       run t1 as a new table
    change     publish the switch's new state
    turn       start a turn, and print whether it has a countdown, and later who ended it
    query      print whether the service has t1 as paused

deploy/clients/node/test/switch.mjs is the same program for Node.js.
"""

# ruff: noqa: S102 - it runs the project's own guides

import asyncio
import sys
import time
from pathlib import Path
from threading import Thread
from typing import Any

from seatwarden_client import Engine, sync
from tests.support.clients import betting_turn, guide_section

EVENT = betting_turn(turn_seconds=0.5)
STORAGE = Path("switch")


def say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def find_paused(table_ids: list[str]) -> set[str]:
    state = STORAGE.read_text()
    if state == "slow":
        say("reading")
        while STORAGE.read_text() == "slow":
            time.sleep(0.02)
        time.sleep(1)  # Gives the newer change time to overtake this read.
    return set(table_ids) if state == "on" else set()


def load_class(blocks: list[str]) -> Any:
    [code] = [block for block in blocks if "class PauseSwitch" in block]
    names: dict[str, Any] = {}
    exec(code, names)
    return names["PauseSwitch"]


def serve_threads(url: str, allowance: float) -> None:
    def run(command: str) -> None:
        if command == "recover":
            exec(recovery, {"engine": engine, "switch": switch})
        elif command == "open":
            switch.publish_table("t1")
        elif command == "change":
            switch.publish_all()
        elif command == "turn":
            turn = engine.start_turn(EVENT)
            say("counting" if turn.deadline else "waiting")
            say(turn.wait().by)
            return
        elif command == "query":
            say("paused" if engine.query("t1", timeout_seconds=60).paused else "running")
            return
        say("done")

    (recovery,) = guide_section("failover.md", "Restart an engine or take over a table")
    with sync.Engine(url, allowance_seconds=allowance) as engine:
        switch = load_class(guide_section("README.md", "6. Go live"))(engine, find_paused)
        for line in sys.stdin:
            Thread(target=run, args=[line.strip()], daemon=True).start()


async def serve_asyncio(url: str, allowance: float) -> None:
    async def run(command: str) -> None:
        if command == "recover":
            await engine.recover("t1")
            await switch.publish_table("t1")
        elif command == "open":
            await switch.publish_table("t1")
        elif command == "change":
            await switch.publish_all()
        elif command == "turn":
            turn = engine.start_turn(EVENT)
            say("counting" if turn.deadline else "waiting")
            say((await turn).by)
            return
        elif command == "query":
            table = await engine.query("t1", timeout_seconds=60)
            say("paused" if table.paused else "running")
            return
        say("done")

    switch_class = load_class(guide_section("python/README.md", "A pause switch"))
    async with Engine(url, allowance_seconds=allowance) as engine, asyncio.TaskGroup() as tasks:
        switch = switch_class(engine, lambda table_ids: asyncio.to_thread(find_paused, table_ids))
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.create_task(run(line.strip()))


if __name__ == "__main__":
    _, kind, url, allowance = sys.argv
    if kind == "threads":
        serve_threads(url, float(allowance))
    else:
        asyncio.run(serve_asyncio(url, float(allowance)))
