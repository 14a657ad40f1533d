"""Runs the room's tables. Usage: python engine.py AMQP_URL PORT.

For each of a player's sockets, a gateway opens a WebSocket to `/PLAYER_ID` on this port. That
*link* carries the player's clicks to the engine, and the tables' messages to the player. The engine
trusts its links, so only your gateways may be able to reach the port.
"""

import asyncio
import json
import logging
import os
import signal
import sys
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from uuid import uuid4

import database
from game import BIG_BLIND, PRIZE, TABLES, Hand, Table, find_seats
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import ConnectionClosed

from seatwarden_client import BettingTurn, Engine, HandEnded, TableClosed
from seatwarden_client.errors import ClientClosedError, ClientError

TURN_SECONDS = float(os.environ.get("TURN_SECONDS", "20"))
RETURN_SECONDS = 15
"""How long a table waits for its other players after a restart, once the first has returned."""
RETRY_SECONDS = 2

log = logging.getLogger("room")


class Room:
    """Plays the tables. It has no sockets, so a test can run it in virtual time.

    Attributes:
        hands: The current hand, by table.
        links: The functions that send a message to a player without waiting, by player.
        exiting: Set when the process must exit.
        lost_table: A table that the database has given to another engine.
    """

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        self.hands: dict[str, Hand] = {}
        self.links: defaultdict[str, set[Callable[[str], None]]] = defaultdict(set)
        self.exiting = asyncio.Event()
        self.lost_table: str | None = None

    async def play(self, table_id: str, stopping: asyncio.Event) -> None:
        """Run a table until its game ends or the engine closes. An error stops no other table."""
        await database.take_table(table_id, self.engine.source)
        failure = None
        while not stopping.is_set():
            try:
                await self.continue_game(TABLES[table_id], stopping)
                failure = None
            except ClientClosedError:  # The table has been asked to stop.
                break
            except Exception as error:
                log.exception("table %s has failed, and will continue from the database", table_id)
                failure = error
                await asyncio.sleep(RETRY_SECONDS)
        if failure:  # An action may be unsaved.
            raise failure

    async def continue_game(self, table: Table, stopping: asyncio.Event) -> None:
        """Do the next thing that the saved hand calls for."""
        hand = await database.load_hand(table.id)
        is_first_load = table.id not in self.hands
        self.hands[table.id] = hand
        if winner := table.find_winner(hand):
            await database.pay_prize(table.id, hand.id, winner, "first place", PRIZE)
            self.show(table, "prize", player_id=winner, amount=PRIZE)
            self.engine.publish(TableClosed(table_id=table.id))  # This sets `stopping`.
        elif is_first_load:
            await self.wait_for_players(table, stopping)
        elif not await self.play_turn(table, hand):
            # Exit, so that the players move to the other engine. If that engine has gone, the
            # process manager starts this one again.
            self.lost_table = table.id
            self.exiting.set()
            await stopping.wait()

    async def wait_for_players(self, table: Table, stopping: asyncio.Event) -> None:
        """Let the players return after a restart.

        The gateways may have been down too, and may start later than the engine. So the time limit
        begins only when a player has shown that it is possible to connect.
        """
        seconds = 0
        while seconds < RETURN_SECONDS and not stopping.is_set():
            present = [player_id for player_id in table.players if self.links[player_id]]
            if len(present) == len(table.players):
                return
            if present:
                seconds += 1
            await asyncio.sleep(1)

    async def play_turn(self, table: Table, hand: Hand) -> bool:
        """Play and save one turn. Return False if another engine has taken the table."""
        player_id = table.players[hand.seat]
        bank_ms = await database.load_bank_ms(player_id)
        event = BettingTurn(
            table_id=table.id, seat=hand.seat, player_id=player_id, format=table.format,
            hand_id=hand.id, turn_id=uuid4().hex, street="preflop",
            turn_seconds=TURN_SECONDS, time_bank_seconds=bank_ms / 1000,
            big_blind=BIG_BLIND, to_call=hand.to_call,
            contributed=hand.contributions[hand.seat], pots=[sum(hand.contributions)],
        )  # fmt: skip
        turn = self.engine.start_turn(
            event,
            step=hand.step,
            is_legal=hand.is_legal,
            on_deadline=lambda _: self.show_turns(table),
        )
        outcome = await turn
        if outcome.by == "player":  # Keep the click, in case an error makes this turn start again.
            self.engine.click(table.id, player_id, hand.step, str(outcome.action), outcome.data)
        used_ms = await turn.time_bank_used_ms()

        next_hand = hand.after(outcome.action, outcome.data)
        if not await database.save_turn(
            self.engine.source, hand.step, event, outcome, used_ms, next_hand
        ):
            return False
        self.show(
            table, "action", player_id=player_id,
            action=outcome.action, size=outcome.data, by=outcome.by,
        )  # fmt: skip
        if next_hand.id != hand.id:
            self.engine.publish(HandEnded(table_id=table.id, hand_id=hand.id))
        return True

    def receive(self, player_id: str, message: str) -> None:
        """Handle `click TABLE STEP ACTION [SIZE]`, or the `hello` of a player's new socket."""
        seats = find_seats(player_id)
        match message.split():
            case ["click", table_id, step, action] if table_id in seats:
                self.engine.click(table_id, player_id, step, action)
            case ["click", table_id, step, action, size] if table_id in seats and size.isdecimal():
                self.engine.click(table_id, player_id, step, action, data=int(size))
            case ["hello"]:
                for table_id in seats:
                    self.show(TABLES[table_id], "arrival", player_id=player_id)
                    self.show_turns(TABLES[table_id])

    def show_turns(self, table: Table) -> None:
        """Send a table's open turns to its players."""
        for turn in self.engine.open_turns(table.id):
            self.show(
                table, "turn", player_id=turn.event.player_id, step=turn.step,
                actions=self.hands[table.id].legal_actions, seconds=turn.seconds_left,
            )  # fmt: skip

    def show(self, table: Table, kind: str, **fields: object) -> None:
        """Send a message to a table's players."""
        message = json.dumps({"table_id": table.id, "type": kind, **fields})
        for player_id in table.players:
            for send in self.links[player_id]:
                send(message)


async def serve_link(room: Room, link: ServerConnection) -> None:
    """Connect a gateway's link to the room."""
    player_id = link.request.path.strip("/") if link.request else ""
    send = partial(broadcast, [link])  # Unlike `link.send`, it never waits.
    room.links[player_id].add(send)
    try:
        room.receive(player_id, "hello")
        with suppress(ConnectionClosed):
            async for message in link:
                try:
                    room.receive(player_id, str(message))
                except Exception:  # A player who could break their link would get free time.
                    log.exception("ignored a message from %s", player_id)
    finally:
        room.links[player_id].discard(send)


async def main(url: str, port: int) -> None:
    """Run the tables until a signal arrives, or another engine takes one of them."""
    await database.create_schema()
    engine = Engine(url)
    room = Room(engine)
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, room.exiting.set)
    server = await serve(
        partial(serve_link, room), "127.0.0.1", port, start_serving=False, close_timeout=1,
        reuse_port=True,  # So that an engine that starts too early can still take over.
    )  # fmt: skip
    async with server, engine:  # The engine closes first, and waits for the tables' loops.
        for table_id in TABLES:
            engine.run_table(table_id, room.play)
        await server.start_serving()
        print(f"The engine is listening on port {port}", flush=True)
        await engine.run_until(room.exiting.wait())
    if room.lost_table:
        raise ClientError(f"another engine has taken table {room.lost_table} in the database")


if __name__ == "__main__":
    try:
        asyncio.run(main(sys.argv[1], int(sys.argv[2])))
    except ClientError as error:
        sys.exit(str(error))
