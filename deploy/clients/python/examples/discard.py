"""Let three players discard at the same time. Usage: python discard.py AMQP_URL."""

import sys
from contextlib import suppress
from threading import Event
from uuid import uuid4

from seatwarden_client import ClientClosedError, DiscardTurn, HandEnded, Outcome, sync

HOLE_CARDS = {0: ["9c", "9d", "4h"], 1: ["Qh", "7s", "Qd"], 2: ["As", "Kd", "2c"]}


def save(turn: sync.Turn, outcome: Outcome) -> None:
    """Stand in for a write to your database, whose key is `turn.step`."""
    print(turn.event.seat, outcome.action, outcome.card, outcome.by)


def is_discard(action: str, _data: object) -> bool:
    """Allow only one action. The client checks the card."""
    return action == "discard"


def play(table_id: str, _stopping: Event) -> None:
    """Play the discards of one hand."""
    hand_id = uuid4().hex
    turns = {}
    for seat, cards in HOLE_CARDS.items():
        event = DiscardTurn(
            table_id=table_id, seat=seat, player_id=f"p{seat}", format="cash",
            hand_id=hand_id, turn_id=uuid4().hex, street="flop", turn_seconds=5,
            variant="Crazy Pineapple", cards=cards,  # From left to right on the player's screen.
            connected=True,  # Only because this example has no gateway.
        )  # fmt: skip
        # Each seat has its own step, which another seat's discard does not change.
        step = f"{hand_id}.discard.{seat}"
        turns[seat] = engine.start_turn(event, step=step, is_legal=is_discard)

    turns[1].choose("7s")  # Seat 1 only selects a card. Seat 0 does nothing.
    engine.click(table_id, "p2", f"{hand_id}.discard.2", "discard", card="Kd")  # Seat 2 discards.

    for turn in turns.values():
        with suppress(ClientClosedError):  # After a stop, still save the other players' discards.
            save(turn, turn.wait())
    for turn in turns.values():
        turn.wait()  # After a stop, this raises the error that ends the loop.
    engine.publish(HandEnded(table_id=table_id, hand_id=hand_id))


with suppress(KeyboardInterrupt), sync.Engine(sys.argv[1]) as engine:
    engine.run_table("pineapple", play).wait()
