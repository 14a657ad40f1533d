"""Play one turn for a player who never connects. Usage: python first_turn.py AMQP_URL."""

import asyncio
import sys
from datetime import UTC, datetime
from uuid import uuid4

from seatwarden_client import BettingTurn, Engine, HandEnded


def show_countdown(deadline: datetime | None) -> None:
    """Print what a real server would send to the player's app."""
    if deadline is not None:
        seconds = (deadline - datetime.now(UTC)).total_seconds()
        print(f"{seconds:.0f} seconds left")


async def main(url: str) -> None:
    """Start the turn, and print its outcome."""
    async with Engine(url) as engine:
        event = BettingTurn(
            table_id="first", seat=4, player_id="eve", hand_id=uuid4().hex, turn_id=uuid4().hex,
            format="cash", turn_seconds=2, big_blind=100, to_call=100, contributed=100, pots=[350],
        )  # fmt: skip
        turn = engine.start_turn(event, on_deadline=show_countdown)
        outcome = await turn
        print(f"{outcome.action}, by {outcome.by}")
        engine.publish(HandEnded(table_id="first", hand_id=event.hand_id))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
