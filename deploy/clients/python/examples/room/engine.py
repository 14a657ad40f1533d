"""Runs the room's tables. Usage: python engine.py AMQP_URL PORT.

For each player's socket, a gateway opens a WebSocket to `/PLAYER_ID` on this port. That *link*
carries the player's actions to the engine, and the tables' messages to the player. The engine
trusts its links, so only your gateways may be able to reach the port.
"""

import asyncio
import json
import os
import signal
import sys
from collections import defaultdict
from contextlib import suppress
from datetime import UTC, datetime
from uuid import uuid4

import database
from game import BIG_BLIND, TABLES, Hand, Table, find_seats
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import ConnectionClosed

from seatwarden_client import BettingTurn, Engine, HandEnded, UnsavedActionsError

TURN_SECONDS = float(os.environ.get("TURN_SECONDS", "20"))
RETURN_SECONDS = 15
"""How long a table waits for its other players after a restart, once the first has returned."""

engine = Engine(sys.argv[1])
hands: dict[str, Hand] = {}
"""The current hand, by table."""
links: defaultdict[str, set[ServerConnection]] = defaultdict(set)
"""By player. A player may have several sockets."""


async def play(table_id: str, stopping: asyncio.Event) -> None:
    """Continue a table's game from the database, until the engine closes."""
    table = TABLES[table_id]
    hands[table_id] = await database.load_hand(table_id)
    await wait_for_players(table, stopping)
    while not stopping.is_set():
        hands[table_id] = await play_turn(table, hands[table_id])


async def wait_for_players(table: Table, stopping: asyncio.Event) -> None:
    """Let the players return after a restart.

    The gateways may have been down too, and may start later than the engine. So the time limit
    begins only when a player has shown that it is possible to connect.
    """
    seconds = 0
    while seconds < RETURN_SECONDS and not stopping.is_set():
        present = [player_id for player_id in table.players if links[player_id]]
        if len(present) == len(table.players):
            return
        if present:
            seconds += 1
        await asyncio.sleep(1)


async def play_turn(table: Table, hand: Hand) -> Hand:
    """Play and save one turn, and return the hand that follows it."""
    player_id = table.players[hand.seat]
    bank_ms = await database.load_bank_ms(player_id)
    event = BettingTurn(
        table_id=table.id, seat=hand.seat, player_id=player_id, format=table.format,
        hand_id=hand.id, turn_id=uuid4().hex,
        turn_seconds=TURN_SECONDS, time_bank_seconds=bank_ms / 1000,
        big_blind=BIG_BLIND, to_call=hand.to_call,
        contributed=hand.contributions[hand.seat], pots=[sum(hand.contributions)],
    )  # fmt: skip
    turn = engine.start_turn(event, on_deadline=lambda _: show_turns(table))
    outcome = await turn
    used_ms = await turn.time_bank_used_ms()

    next_hand = hand.after(outcome.action)
    await database.save_turn(event, outcome, used_ms, next_hand)
    show(table, type="action", player_id=player_id, action=outcome.action, by=outcome.by)
    if next_hand.id != hand.id:
        engine.publish(HandEnded(table_id=table.id, hand_id=hand.id))
    return next_hand


def show_turns(table: Table) -> None:
    """Send a table's open turns to its players, with the seconds that are left."""
    for turn in engine.open_turns(table.id):
        seconds = None
        if turn.deadline is not None:
            seconds = (turn.deadline - datetime.now(UTC)).total_seconds()
        show(
            table, type="turn", turn_id=turn.event.turn_id, player_id=turn.event.player_id,
            actions=hands[table.id].legal_actions, seconds=seconds,
        )  # fmt: skip


def show(table: Table, **fields: object) -> None:
    """Send a message to a table's players. Unlike `send`, `broadcast` never waits."""
    message = json.dumps({"table_id": table.id, **fields})
    for player_id in table.players:
        broadcast(links[player_id], message)


def act(player_id: str, message: str) -> None:
    """Pass on the message `TURN_ID ACTION`, if it is legal in the player's own open turn."""
    turn_id, _, action = message.partition(" ")
    for table_id in find_seats(player_id):
        for turn in engine.open_turns(table_id):
            is_own = turn.event.turn_id == turn_id and turn.event.player_id == player_id
            if is_own and action in hands[table_id].legal_actions:
                turn.act(action)


async def serve_link(link: ServerConnection) -> None:
    """Send a player what they may have missed, and then pass on their actions."""
    player_id = link.request.path.strip("/") if link.request else ""
    links[player_id].add(link)
    try:
        for table_id in find_seats(player_id):
            show(TABLES[table_id], type="arrival", player_id=player_id)
            show_turns(TABLES[table_id])
        with suppress(ConnectionClosed):
            async for message in link:
                act(player_id, str(message))
    finally:
        links[player_id].discard(link)


async def main(port: int) -> None:
    """Run the tables until a signal arrives."""
    await database.create_schema()
    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    server = await serve(serve_link, "127.0.0.1", port, start_serving=False, close_timeout=1)
    async with server, engine:  # The engine closes first, and waits for the tables' loops.
        await server.start_serving()
        for table_id in TABLES:
            engine.run_table(table_id, play)
        print(f"The engine is listening on port {port}", flush=True)
        await stopping.wait()


if __name__ == "__main__":
    try:
        asyncio.run(main(int(sys.argv[2])))
    except UnsavedActionsError as error:
        sys.exit(str(error))
