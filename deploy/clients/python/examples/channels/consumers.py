"""A consumer for Django Channels. Copy it into your app, which is called `poker` here.

You supply the setting `AMQP_URL`, and two functions. `find_seats` returns a list of a player's
`(table_id, seat)` pairs. `find_paused` must return a set or list too, and not a lazy `QuerySet`.
"""

from typing import Any

from channels.consumer import get_handler_name
from channels.db import database_sync_to_async
from channels.exceptions import DenyConnection
from channels.generic.websocket import AsyncWebsocketConsumer
from django.conf import settings
from poker.models import find_paused, find_seats

from seatwarden_client import Engine, Gateway, Session, Turn

# Avoid the shared thread, so that a slow query there cannot delay a pause.
find_paused_async = database_sync_to_async(find_paused, thread_sensitive=False)
engine = Engine(settings.AMQP_URL, find_paused=find_paused_async)
gateway = Gateway(settings.AMQP_URL)
turns: dict[str, Turn] = {}
"""Your game keeps each open turn here, under its `turn_id`."""


class PlayerConsumer(AsyncWebsocketConsumer):  # type: ignore[misc]  # Channels has no types.
    """Reports a player's socket to seatwarden, and passes on their actions."""

    session: Session | None = None

    async def dispatch(self, message: dict[str, Any]) -> None:
        """Call the message's handler, without waiting for the shared thread first."""
        handler = getattr(self, get_handler_name(message))
        await handler(message)

    async def connect(self) -> None:
        user = self.scope["user"]  # From AuthMiddlewareStack.
        if not user.is_authenticated:
            raise DenyConnection
        self.player_id = str(user.pk)
        seats = await database_sync_to_async(find_seats)(self.player_id)
        await self.accept()
        self.session = gateway.watch(self.player_id, lambda: self.send("ping"))
        for table_id, seat in seats:
            self.session.join(table_id, seat)
        # A real server now sends the open turns, which a player who returns may have missed.

    async def receive(self, text_data: str = "", **_: object) -> None:
        if self.session and text_data == "pong":
            self.session.pong()
            return
        turn_id, _space, action = text_data.partition(" ")
        turn = turns.get(turn_id)
        if turn and turn.event.player_id == self.player_id:
            turn.act(action)  # A real server first checks that the action is legal.

    async def disconnect(self, _code: int | None) -> None:
        if self.session:
            self.session.close()

    async def __call__(self, scope: object, receive: object, send: object) -> None:
        try:
            await super().__call__(scope, receive, send)
        except Exception:  # Channels does not call `disconnect` after an error.
            await self.disconnect(None)
            raise
