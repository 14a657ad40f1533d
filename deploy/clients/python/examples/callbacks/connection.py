"""One player's socket in a server with callbacks. It works with threads, gevent and asyncio."""

import json
from collections.abc import Callable
from dataclasses import dataclass

from seatwarden_client import Engine, Gateway, Session, TurnStarted, sync


@dataclass(eq=False)
class Connection:
    """Reports a socket to seatwarden, and passes on the player's actions.

    Attributes:
        send: The method `send` of the socket's outbox.
        is_legal: Your function that checks an action in a turn. It must return at once.
    """

    engine: Engine | sync.Engine
    gateway: Gateway | sync.Gateway
    table_id: str
    player_id: str
    send: Callable[[str | None], None]
    is_legal: Callable[[TurnStarted, str], bool]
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
            latest = [(turn.event.turn_id, turn.event.seat, turn.deadline) for turn in turns]
            if latest == sent:
                return
            self.send(f"turns {json.dumps(latest, default=str)}")
            sent = latest

    def on_message(self, message: str) -> None:
        """Handle the message `pong` or `TURN_ID ACTION`."""
        if message != "pong":
            turn_id, _, action = message.partition(" ")
            result = "accepted" if self._act(turn_id, action) else "refused"
            self.send(f"{result} {turn_id}")
        elif self.session:
            self.session.pong()

    def on_close(self, *, reason: str | None = None) -> None:
        """Report the disconnect. The turn stays open, so that the player can return."""
        if self.session:
            self.session.close(reason)
        self.send(None)

    def _act(self, turn_id: str, action: str) -> bool:
        for turn in self.engine.open_turns(self.table_id):
            if turn.event.turn_id == turn_id and turn.event.player_id == self.player_id:
                is_legal = self.is_legal(turn.event, action)
                return is_legal and turn.act(action)  # Also pass a raise's `data`, or a `card`.
        return False
