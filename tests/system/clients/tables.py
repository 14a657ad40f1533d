"""Play tables until killed, and print each turn as JSON.

Usage: tables.py URL[,URL...] NAME TABLES. A name that starts with `asyncio` selects that client,
and any other the blocking one.
"""

import asyncio
import json
import sys
import threading
import time
from itertools import count

from seatwarden_client import BettingTurn, Engine, Gateway, Outcome, Turn, sync
from tests.support.clients import betting_turn, watch


def next_turn(name: str, table: int, number: int) -> BettingTurn:
    """Return a turn whose player counts as connected only if the gateway works."""
    ids = {"table_id": f"{name}-{table}", "turn_id": str(number), "hand_id": str(number)}
    return betting_turn(**ids, turn_seconds=1 + table / 10, connected=False)


def record(turn: Turn | sync.Turn, started: float, outcome: Outcome) -> None:
    line = turn.event.model_dump(include={"table_id", "turn_id"}) | {
        "started": started,
        "ended": time.time(),
        "deadline": turn.deadline and turn.deadline.timestamp(),
        "by": outcome.by,
        "connected": outcome.decision and outcome.decision.connected,
    }
    sys.stdout.write(json.dumps(line) + "\n")
    sys.stdout.flush()


async def play_with_asyncio(urls: list[str], name: str, tables: int) -> None:
    async def play(table: int) -> None:
        watch(gateway, "p1").join(f"{name}-{table}", 1)
        for number in count():
            started, turn = time.time(), engine.start_turn(next_turn(name, table, number))
            if (number + table) % 3 == 0:
                await asyncio.sleep(0.5)
                turn.act("call")
            record(turn, started, await turn)

    async with Engine(urls, name=name) as engine, Gateway(urls, name=name) as gateway:
        await asyncio.gather(*map(play, range(tables)))


def play_with_threads(urls: list[str], name: str, tables: int) -> None:
    """Return at once. The tables continue although the main thread has ended."""

    def play(table: int) -> None:
        watch(gateway, "p1").join(f"{name}-{table}", 1)
        for number in count():
            started, turn = time.time(), engine.start_turn(next_turn(name, table, number))
            if (number + table) % 3 == 0:
                time.sleep(0.5)
                turn.act("call")
            record(turn, started, turn.wait())

    engine, gateway = sync.Engine(urls, name=name).start(), sync.Gateway(urls, name=name).start()
    for table in range(tables):
        threading.Thread(target=play, args=[table]).start()


def main(urls: str, name: str, tables: str) -> None:
    if name.startswith("asyncio"):
        asyncio.run(play_with_asyncio(urls.split(","), name, int(tables)))
    else:
        play_with_threads(urls.split(","), name, int(tables))


if __name__ == "__main__":
    main(*sys.argv[1:])
