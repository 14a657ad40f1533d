"""Play one turn for a player who never connects. Usage: python first_turn.py AMQP_URL."""

import asyncio
import sys
from uuid import uuid4

from seatwarden_client import BettingTurn, Engine, HandEnded


async def main(url: str) -> None:
    """Start the turn, and print its outcome."""

    def show_countdown(_deadline: object) -> None:
        """Print what a real server would send to the player's app."""
        if turn.seconds_left is not None:
            print(f"{turn.seconds_left:.0f} seconds left")

    async with Engine(url) as engine:
        event = BettingTurn(
            table_id="first", seat=4, player_id="eve", hand_id=uuid4().hex, turn_id=uuid4().hex,
            format="cash", street="flop", turn_seconds=2,
            big_blind=100, to_call=100, contributed=100, pots=[350],
        )  # fmt: skip
        turn = engine.start_turn(event, on_deadline=show_countdown)
        outcome = await turn
        print(f"{outcome.action}, by {outcome.by}")
        engine.publish(HandEnded(table_id="first", hand_id=event.hand_id))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
