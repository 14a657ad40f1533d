"""An engine whose turns all expire. Usage: engine.py URL TURNS. See tests/bench/commands.py."""

import asyncio
import sys

from seatwarden_client import BettingTurn, Engine, HandEnded


async def play(engine: Engine, table_id: str) -> None:
    turn = BettingTurn(
        table_id=table_id,
        seat=1,
        hand_id="h1",
        turn_id="t1",
        player_id=f"player-{table_id}",
        turn_seconds=1,
        format="cash",
        to_call=100,
        contributed=0,
        pots=[150],
        big_blind=100,
        connected=False,
    )
    outcome = await engine.start_turn(turn, step="h1.0", is_legal=lambda *_: True)
    sys.stdout.write(f"{outcome.action} by {outcome.by}\n")
    engine.publish(HandEnded(table_id=table_id, hand_id="h1"))


async def main(url: str, turns: int) -> None:
    async with Engine(url) as engine, asyncio.TaskGroup() as tables:
        for number in range(turns):
            tables.create_task(play(engine, f"python-{number}"))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], int(sys.argv[2])))
