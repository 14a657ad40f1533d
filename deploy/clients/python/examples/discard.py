"""Let three players discard at the same time. Usage: python discard.py AMQP_URL."""

import sys
from uuid import uuid4

from seatwarden_client import DiscardTurn, HandEnded, sync

hand_id = uuid4().hex
hole_cards = {0: ["As", "Kd", "2c"], 1: ["Qh", "7s", "Qd"], 2: ["9c", "9d", "4h"]}

with sync.Engine(sys.argv[1]) as engine:
    engine.open_table("pineapple")
    turns = {}
    for seat, cards in hole_cards.items():
        event = DiscardTurn(
            table_id="pineapple", seat=seat, player_id=f"p{seat}", format="cash",
            hand_id=hand_id, turn_id=uuid4().hex, turn_seconds=5,
            variant="Crazy Pineapple", cards=cards,  # From left to right on the player's screen.
            connected=True,  # Only because this example has no gateway.
        )  # fmt: skip
        turns[seat] = engine.start_turn(event)

    turns[0].act("discard", card="Kd")  # Seat 0 discards.
    turns[1].choose("7s")  # Seat 1 only selects a card. Seat 2 does nothing.

    for seat, turn in turns.items():
        outcome = turn.wait()
        print(seat, outcome.action, outcome.card, outcome.by)
    engine.publish(HandEnded(table_id="pineapple", hand_id=hand_id))
