"""A player's app for the terminal. Usage: python player.py GATEWAY_PORT PLAYER_ID.

Type an action, such as `call` or `raise 300`, in your turn. The app does not use seatwarden.
"""

import asyncio
import json
import sys
from contextlib import suppress
from typing import Any

from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import broadcast
from websockets.exceptions import WebSocketException

SILENCE_SECONDS = 5
REFUSED = 4000


class App:
    """Shows the messages of a player's one table, and sends what the player types."""

    def __init__(self, player_id: str) -> None:
        self.player_id = player_id
        self.socket: ClientConnection | None = None
        self.table_and_step = ""
        self.last_click = ""

    async def stay_connected(self, url: str) -> None:
        """Replace the socket whenever it closes or falls silent, unless the player is refused."""
        while True:
            interval = asyncio.create_task(asyncio.sleep(1))  # It includes a slow attempt's time.
            with suppress(OSError, WebSocketException):
                async with connect(url, proxy=None, close_timeout=0) as self.socket:
                    try:
                        await self.read(self.socket)
                    except asyncio.CancelledError:  # The player has pressed Ctrl-C.
                        broadcast([self.socket], "quit")
                        raise
            if self.socket and self.socket.close_code == REFUSED:
                sys.exit(f"Refused: {self.socket.close_reason}")
            await interval

    async def read(self, socket: ClientConnection) -> None:
        """Answer pings and show messages. After a silence, this raises `TimeoutError`."""
        has_resent = False
        while True:
            message = await asyncio.wait_for(socket.recv(), SILENCE_SECONDS)
            if message == "ping":
                await socket.send("pong")
                continue
            if not has_resent:  # The server is ready, and the old socket may have lost a click.
                print("Connected")
                self.send_last_click()
                has_resent = True
            self.show(json.loads(message))

    def show(self, message: dict[str, Any]) -> None:
        """Print a message from the engine."""
        name = message["player_id"]
        if message["type"] == "action":
            size = f" {message['size']}" if message["size"] else ""
            print(f"{name}: {message['action']}{size}, by {message['by']}")
        elif message["type"] == "prize":
            print(f"{name} wins the prize of {message['amount']}")
        elif message["type"] == "turn":
            seconds = message["seconds"]
            countdown = "" if seconds is None else f", {seconds:.0f} seconds left"
            print(f"{name} may {' or '.join(message['actions'])}{countdown}")
            if name == self.player_id:
                self.table_and_step = f"{message['table_id']} {message['step']}"

    def read_input(self) -> None:
        """Send a typed action, with the table and the step for which it is meant."""
        line = sys.stdin.readline()
        if not line:
            asyncio.get_running_loop().remove_reader(sys.stdin)
            return
        self.last_click = f"{self.table_and_step} {line.strip()}"
        self.send_last_click()

    def send_last_click(self) -> None:
        """Send the click if the socket is open."""
        if self.socket and self.last_click:
            broadcast([self.socket], self.last_click)


async def main(port: str, player_id: str) -> None:
    """Play until Ctrl-C."""
    app = App(player_id)
    asyncio.get_running_loop().add_reader(sys.stdin, app.read_input)
    await app.stay_connected(f"ws://127.0.0.1:{port}/{player_id}")


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(main(sys.argv[1], sys.argv[2]))
