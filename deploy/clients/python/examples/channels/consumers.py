"""A consumer for Django Channels. Copy it into your app, which is called `poker` here.

You supply the setting `AMQP_URL`, and the function `find_seats`, which returns a list of a player's
`(table_id, seat)` pairs. Your game calls `engine.run_table` for each table.

Channels runs all sync consumers and all `database_sync_to_async` calls of a process in one *shared
thread*. If a pong or a click waited for that thread, one slow query at any table could fold
connected players. So follow these rules:

- After `watch`, await no query in any handler, however short the query is. A consumer handles its
  messages one at a time, including those of the channel layer. Run slow work in a separate task.
- Make every query through `database_sync_to_async`, which closes broken database connections.
  Because `dispatch` is overridden, nothing else does. Django's async queries, such as `aget`, can
  then keep failing after the database has restarted.
- Save actions outside the shared thread. Create one `ThreadPoolExecutor` for that, and use
  `database_sync_to_async(save, thread_sensitive=False, executor=executor)`.
- Keep your queries short anyway. `AuthMiddlewareStack` and `find_seats` use the shared thread, so a
  slow query still delays a player who reconnects.

`find_paused` is needed only if you pause tables. It must return a set or list, and not a lazy
`QuerySet`.
"""

from typing import Any

from channels.consumer import get_handler_name
from channels.db import database_sync_to_async
from channels.exceptions import DenyConnection
from channels.generic.websocket import AsyncWebsocketConsumer
from django.conf import settings
from poker.models import find_paused, find_seats

from seatwarden_client import Engine, Gateway, Session

# Avoid the shared thread, so that a slow query there cannot delay a pause.
find_paused_async = database_sync_to_async(find_paused, thread_sensitive=False)
engine = Engine(settings.AMQP_URL, find_paused=find_paused_async)
gateway = Gateway(settings.AMQP_URL)


class PlayerConsumer(AsyncWebsocketConsumer):  # type: ignore[misc]  # Channels has no types.
    """Reports a player's socket to seatwarden, and passes on their clicks."""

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
        self.seats = dict(await database_sync_to_async(find_seats)(self.player_id))
        await self.accept()
        self.session = gateway.watch(self.player_id, lambda: self.send("ping"))
        for table_id, seat in self.seats.items():
            self.session.join(table_id, seat)
        # A real server now sends the open turns, which a player who returns may have missed.

    async def receive(self, text_data: str = "", **_: object) -> None:
        match text_data.split():
            case ["pong"] if self.session:
                self.session.pong()
            case [table_id, step, action] if table_id in self.seats:
                engine.click(table_id, self.player_id, step, action)

    async def disconnect(self, _code: int | None) -> None:
        if self.session:
            self.session.close()

    async def __call__(self, scope: object, receive: object, send: object) -> None:
        try:
            await super().__call__(scope, receive, send)
        except Exception:  # Channels does not call `disconnect` after an error.
            await self.disconnect(None)
            raise
