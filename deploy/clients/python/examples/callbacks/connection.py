"""One player's socket in a server with callbacks. It works with threads, gevent and asyncio.

When a player has logged in, create an outbox and a `Connection`. Add the outbox to those that your
game sends to, and then call `on_open`. Call `on_message` with each message, and finally `on_close`.
The app replaces its open turns with the list in the message `turns`.
"""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass

from seatwarden_client import Engine, Gateway, Session, sync

SIZE = re.compile(r"\d{1,18}")
"""A whole number of chips or cents that fits in 64 bits."""


@dataclass(eq=False)
class Connection:
    """Reports a socket to seatwarden, and passes on the player's clicks.

    Attributes:
        send: The method `send` of the socket's outbox.
    """

    engine: Engine | sync.Engine
    gateway: Gateway | sync.Gateway
    table_id: str
    player_id: str
    send: Callable[[str | None], None]
    session: Session | sync.Session | None = None

    def on_open(self, seat: int) -> None:
        """Report the socket, and send it the open turns.

        Raises:
            ClientClosedError: During a shutdown. Close the socket then.
        """
        self.session = self.gateway.watch(self.player_id, ping=lambda: self.send("ping"))
        self.session.join(self.table_id, seat)
        sent = None
        while True:  # Read again, because an old list may have been sent after a newer prompt.
            turns = self.engine.open_turns(self.table_id)
            latest = [(turn.step, turn.deadline) for turn in turns]
            if latest == sent:
                return
            prompts = [(turn.step, turn.event.seat, turn.seconds_left) for turn in turns]
            self.send(f"turns {json.dumps(prompts)}")
            sent = latest

    def on_message(self, message: str) -> None:
        """Handle the message `pong` or `TABLE STEP ACTION [SIZE]`."""
        match message.split():
            case ["pong"] if self.session:
                self.session.pong()
            case [self.table_id, step, action]:  # In a discard, also pass a `card`.
                self.engine.click(self.table_id, self.player_id, step, action)
            case [self.table_id, step, action, size] if SIZE.fullmatch(size):
                # Pass a number, whose range your `is_legal` must check. Python accepts digits that
                # PostgreSQL refuses, so the text could pass that check and then fail every save.
                self.engine.click(self.table_id, self.player_id, step, action, data=int(size))

    def on_close(self, *, reason: str | None = None) -> None:
        """Report the disconnect. The turn stays open, so that the player can return."""
        if self.session:
            self.session.close(reason)
        self.send(None)
