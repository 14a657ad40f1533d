"""A threaded poker server with no timer of its own. Usage: python backend.py AMQP_URL PORT.

The game is heads-up: each seat in turn may call or fold, and there is no showdown. A player
connects over TCP and sends the line `TABLE SEAT`, then `call` or `fold`, and `pong` after each
`ping`. An empty seat always calls. A real server would authenticate the player.
"""

import os
import socket
import sys
import threading
from contextlib import suppress
from itertools import count
from uuid import uuid4

from seatwarden_client import BettingTurn, ClientClosedError, HandEnded, sync

TURN_SECONDS = float(os.environ.get("TURN_SECONDS", "6"))
BIG_BLIND = 100
# Each process takes the first source that is free, so up to eight can run at once.
ENGINES = [f"/engines/{number}" for number in range(1, 9)]
GATEWAYS = [f"/gateways/{number}" for number in range(1, 9)]


class Table:
    """Two seats, and the thread that deals their hands."""

    def __init__(self, table_id: str, engine: sync.Engine) -> None:
        self.id = table_id
        self.engine = engine
        self.players: set[Player] = set()
        self.taken: set[int] = set()
        self.has_player = threading.Event()
        self.turn: sync.Turn | None = None

    def run(self) -> None:
        """Play hands until the server stops."""
        with suppress(ClientClosedError):
            self.engine.recover(self.id)  # Cancels any turn that an earlier process left open.
            self.has_player.wait()
            for button in count():
                hand_id, bets = uuid4().hex, [BIG_BLIND // 2, BIG_BLIND]
                for position in (0, 1):
                    seat = (button + position) % 2
                    action = seat in self.taken and self.play_turn(hand_id, seat, bets, position)
                    if action == "fold":
                        break
                    bets[position] = BIG_BLIND
                self.engine.publish(HandEnded(table_id=self.id, hand_id=hand_id))

    def play_turn(self, hand_id: str, seat: int, bets: list[int], position: int) -> str | None:
        """Return the action of the player, of the service or of the client's fallback."""
        event = BettingTurn(
            table_id=self.id,
            seat=seat,
            hand_id=hand_id,
            turn_id=uuid4().hex,
            player_id=f"{self.id}-{seat}",
            format="cash",
            turn_seconds=TURN_SECONDS,
            big_blind=BIG_BLIND,
            to_call=max(bets) - bets[position],
            contributed=bets[position],
            pots=[sum(bets)],
        )
        self.turn = self.engine.start_turn(event)
        self.broadcast(f"turn {event.turn_id} {seat}")
        outcome = self.turn.wait()
        self.broadcast(f"end {event.turn_id} {outcome.action} {outcome.by}")
        return outcome.action

    def broadcast(self, line: str) -> None:
        """Send a line to the table's players."""
        for player in list(self.players):
            player.send(line)


class Player:
    """One player's socket."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        self.lines = (line.strip() for line in connection.makefile(errors="replace"))

    def send(self, line: str) -> None:
        """Send a line. If the socket has failed, `play` finds out."""
        with suppress(OSError):
            self.connection.sendall(f"{line}\n".encode())

    def play(self, table: Table, seat: int, gateway: sync.Gateway) -> None:
        """Pass on the player's pongs and actions until the socket closes."""
        with gateway.watch(f"{table.id}-{seat}", ping=lambda: self.send("ping")) as session:
            session.join(table.id, seat)
            table.taken.add(seat)  # Only now, so that the first turn has a session.
            table.has_player.set()
            for line in self.lines:
                turn = table.turn
                if line == "pong":
                    session.pong()
                elif line in ("call", "fold") and turn and turn.event.seat == seat:
                    turn.act(line)


def serve(url: str, listener: socket.socket) -> None:
    """Accept players for ever. In a pre-fork server, call this in each worker."""
    tables: dict[str, Table] = {}

    def handle(connection: socket.socket) -> None:
        player = Player(connection)
        with connection, suppress(ConnectionError):
            table_id, _, seat = next(player.lines, "").partition(" ")
            if not table_id.isalnum() or seat not in ("0", "1"):
                player.send("error: send TABLE SEAT, such as: t1 0")
                return
            table = tables.setdefault(table_id, new := Table(table_id, engine))
            table.players.add(player)
            if table is new:
                threading.Thread(target=table.run, daemon=True).start()
            try:
                player.play(table, int(seat), gateway)
            finally:
                table.players.remove(player)

    with sync.Engine(url, ENGINES) as engine, sync.Gateway(url, GATEWAYS) as gateway:
        # One write, newline included, so that the lines of forked workers cannot interleave.
        sys.stdout.write(f"{engine.source} is listening on port {listener.getsockname()[1]}\n")
        sys.stdout.flush()
        while True:
            threading.Thread(target=handle, args=[listener.accept()[0]], daemon=True).start()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        serve(sys.argv[1], socket.create_server(("127.0.0.1", int(sys.argv[2]))))
