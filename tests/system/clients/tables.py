"""Play tables until killed, and print each turn as JSON.

Usage: tables.py URL[,URL...] NAME TABLES. A name that starts with `asyncio` selects that client,
and any other the blocking one. The first table plays discards. Each byte of input is a command for
every table: `p` pauses, `r` resumes, `e` extends the turn and `c` chooses a card.
"""

import asyncio
import json
import os
import select
import sys
import threading
import time
from itertools import count
from typing import Any

from seatwarden_client import (
    BettingTurn,
    DiscardTurn,
    Engine,
    Gateway,
    Outcome,
    OutputEvent,
    SeatChanged,
    TablePaused,
    TableResumed,
    Turn,
    sync,
)
from tests.support.clients import betting_turn, watch

EXTENSION_SECONDS = 5
turns: dict[int, Turn | sync.Turn] = {}
"""The latest turn of each table."""
act_by: dict[tuple[str, str], float] = {}
"""The latest deadline that the service has announced, by table and turn."""


def observe(event: OutputEvent) -> None:
    if isinstance(event, SeatChanged) and event.act_by:
        key = event.table_id, event.turn_id
        act_by[key] = max(act_by.get(key, 0), event.act_by.timestamp())


def next_turn(name: str, table: int, number: int) -> BettingTurn | DiscardTurn:
    """Return a turn whose player counts as connected only if the gateway works."""
    fields: dict[str, Any] = {
        "table_id": f"{name}-{table}", "turn_id": str(number), "hand_id": str(number), "seat": 1,
        "player_id": "p1", "format": "cash", "turn_seconds": 1 + table / 10, "connected": False,
    }  # fmt: skip
    return betting_turn(**fields) if table else DiscardTurn(**fields, cards=["As", "Kd", "2c"])


def run_command(engine: Engine | sync.Engine) -> None:
    """Read one command, and apply it to every table."""
    command = os.read(0, 1)
    if not command:
        os._exit(0)
    for turn in list(turns.values()):
        if command == b"e":
            turn.extend(EXTENSION_SECONDS)
        elif command in b"pr":
            event = TablePaused if command == b"p" else TableResumed
            engine.publish(event(table_id=turn.event.table_id))
        elif isinstance(turn.event, DiscardTurn):
            turn.choose("Kd")


def record(turn: Turn | sync.Turn, started: float, outcome: Outcome) -> None:
    decision = outcome.decision
    line = turn.event.model_dump(include={"table_id", "turn_id", "turn_seconds"}) | {
        "started": started,
        "ended": time.time(),
        "deadline": turn.deadline and turn.deadline.timestamp(),
        "act_by": act_by.get((turn.event.table_id, turn.event.turn_id), 0),
        "by": outcome.by,
        "card": outcome.card,
        "connected": decision and decision.connected,
        "decided": decision and decision.deadline.timestamp(),
        "decided_card": decision and decision.card,
    }
    sys.stdout.write(json.dumps(line) + "\n")
    sys.stdout.flush()


async def play_with_asyncio(urls: list[str], name: str, tables: int) -> None:
    async def play(table: int) -> None:
        watch(gateway, "p1").join(f"{name}-{table}", 1)
        for number in count():
            started, turn = time.time(), engine.start_turn(next_turn(name, table, number))
            turns[table] = turn
            if (number + table) % 3 == 0:
                await asyncio.sleep(0.5)
                turn.act("call")
            record(turn, started, await turn)

    async with (
        Engine(urls, name=name, on_event=observe) as engine,
        Gateway(urls, name=name) as gateway,
    ):
        asyncio.get_running_loop().add_reader(0, run_command, engine)
        await asyncio.gather(*map(play, range(tables)))


def play_with_threads(urls: list[str], name: str, tables: int) -> None:
    """Return at once. The tables continue although the main thread has ended."""

    def play(table: int) -> None:
        watch(gateway, "p1").join(f"{name}-{table}", 1)
        for number in count():
            started, turn = time.time(), engine.start_turn(next_turn(name, table, number))
            turns[table] = turn
            if (number + table) % 3 == 0:
                time.sleep(0.5)
                turn.act("call")
            record(turn, started, turn.wait())

    def run_commands() -> None:
        while select.select([0], [], []):  # Under gevent, only this lets the other threads run.
            run_command(engine)

    engine = sync.Engine(urls, name=name, on_event=observe).start()
    gateway = sync.Gateway(urls, name=name).start()
    threading.Thread(target=run_commands).start()
    for table in range(tables):
        threading.Thread(target=play, args=[table]).start()


def main(urls: str, name: str, tables: str) -> None:
    if name.startswith("asyncio"):
        asyncio.run(play_with_asyncio(urls.split(","), name, int(tables)))
    else:
        play_with_threads(urls.split(","), name, int(tables))


if __name__ == "__main__":
    main(*sys.argv[1:])
