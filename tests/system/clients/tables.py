"""Play tables until interrupted, and print each turn as JSON. Usage: tables.py URL TABLES."""

import asyncio
import json
import sys
import time
from itertools import count

from seatwarden_client import Engine
from tests.support.clients import betting_turn


async def play(engine: Engine, table: int) -> None:
    for number in count():
        ids = {"table_id": f"python-{table}", "turn_id": str(number), "hand_id": str(number)}
        started = time.time()
        turn = engine.start_turn(betting_turn(**ids, turn_seconds=1 + table / 10, connected=False))
        if (number + table) % 3 == 0:
            asyncio.get_running_loop().call_later(0.5, turn.act, "call")
        outcome = await turn
        assert turn.fallback_at
        times = {"started": started, "ended": time.time(), "due": turn.fallback_at.timestamp()}
        record = {**ids, **times, "by": outcome.by, "answering": engine.is_answering}
        sys.stdout.write(json.dumps(record) + "\n")
        sys.stdout.flush()


async def main(url: str, tables: str) -> None:
    async with Engine(url, "/engines/python") as engine:
        await asyncio.gather(*(play(engine, table) for table in range(int(tables))))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
