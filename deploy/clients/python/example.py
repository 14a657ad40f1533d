"""Play one turn in which the player disconnects. Usage: python example.py AMQP_URL."""

import asyncio
import sys
from uuid import uuid4

import seatwarden_client as sw

TABLE, SEAT, PLAYER = "example-python", 1, "p9"


async def main(url: str) -> None:
    """Act as both the engine and the gateway."""
    hand_id, turn_id = uuid4().hex, uuid4().hex
    turn_closed = asyncio.Event()

    async def apply(decision: sw.Decision) -> None:
        if decision.turn_id != turn_id or turn_closed.is_set():
            return  # Ignore decisions for turns that are already closed.
        print(f"{decision.action}, by the rule {decision.rule}")
        await engine.publish(decision.applied())
        turn_closed.set()

    async with (
        sw.Engine(url, "/engines/example-python", on_decision=apply) as engine,
        sw.Gateway(url, "/gateways/example-python") as gateway,
    ):
        session = gateway.connect(TABLE, SEAT, PLAYER)
        await engine.publish(
            sw.BettingTurn(
                table_id=TABLE,
                seat=SEAT,
                hand_id=hand_id,
                turn_id=turn_id,
                player_id=PLAYER,
                turn_seconds=2,
                format="cash",
                to_call=100,
                contributed=0,
                pots=[150],
                big_blind=100,
            )
        )
        await session.disconnect()

        await turn_closed.wait()
        await engine.publish(sw.HandEnded(table_id=TABLE, hand_id=hand_id))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
