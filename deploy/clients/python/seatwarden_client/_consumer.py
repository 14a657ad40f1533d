"""Handling of outputs, deduplicated and in order for each table."""

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable
from inspect import isawaitable

from aio_pika.abc import AbstractIncomingMessage
from aio_pika.exceptions import CONNECTION_EXCEPTIONS
from pydantic import ValidationError

from seatwarden_client._connection import Backoff, cancel_all, log, raise_if_cancelled
from seatwarden_client._subscription import PREFETCH
from seatwarden_client.outputs import OutputEvent, decode

REMEMBERED_IDS = 100_000
MAX_UNACKNOWLEDGED = PREFETCH // 2
MAX_BACKLOG = 1000
STOP_SECONDS = 1


class Consumer:
    """Passes each output to the client at once, and then to the backend's handler.

    A table's outputs are handled one at a time, and different tables concurrently. A handler that
    raises is retried indefinitely. A message is acknowledged after its handler returns, or earlier
    if so many are waiting that the broker would stop delivering those of other tables.
    """

    def __init__(
        self,
        observe: Callable[[OutputEvent], None],
        handler: Callable[[OutputEvent], object] | None,
    ) -> None:
        self._observe = observe
        self._handler = handler
        self._started = asyncio.Event()
        self._seen: OrderedDict[str, None] = OrderedDict()
        self._unacknowledged: dict[str, AbstractIncomingMessage] = {}
        self._backlogs: dict[str, deque[OutputEvent]] = {}
        self._handlers: set[asyncio.Task[None]] = set()
        self._acknowledgements: set[asyncio.Task[None]] = set()

    def start(self) -> None:
        """Start calling the handler."""
        self._started.set()

    async def stop(self) -> None:
        """Let running handlers finish briefly, then cancel them."""
        self._started.clear()
        for tasks in (self._handlers, self._acknowledgements):
            if tasks:
                await asyncio.wait(tasks, timeout=STOP_SECONDS)
        await self.cancel()

    async def cancel(self) -> None:
        """Cancel the handlers. The broker redelivers the unacknowledged messages."""
        await cancel_all(self._handlers | self._acknowledgements)

    def receive(self, message: AbstractIncomingMessage) -> None:
        """Accept a delivery."""
        try:
            event = decode(message.body)
        except ValidationError as error:
            log.error("discarding a malformed message: %s", error)
            self._acknowledge(message)
            return
        if event.event_id in self._seen:
            self._acknowledge(message)
            return
        self._seen[event.event_id] = None
        if len(self._seen) > REMEMBERED_IDS:
            self._seen.popitem(last=False)
        self._observe(event)
        if self._handler is None:
            self._acknowledge(message)
            return
        self._unacknowledged[event.event_id] = message
        if len(self._unacknowledged) > MAX_UNACKNOWLEDGED:
            self._release(next(iter(self._unacknowledged)))
        self._enqueue(event, self._handler)

    def _enqueue(self, event: OutputEvent, handler: Callable[[OutputEvent], object]) -> None:
        table_id = event.table_id or ""
        if table_id not in self._backlogs:
            self._backlogs[table_id] = deque()
            task = asyncio.create_task(self._handle_table(table_id, handler))
            self._handlers.add(task)
            task.add_done_callback(self._handlers.discard)
        backlog = self._backlogs[table_id]
        backlog.append(event)
        if len(backlog) > MAX_BACKLOG:
            dropped = backlog.popleft()
            log.error("on_event is stuck at table %s; dropping %r", table_id, dropped)
            self._release(dropped.event_id)

    async def _handle_table(self, table_id: str, handler: Callable[[OutputEvent], object]) -> None:
        backlog = self._backlogs[table_id]
        while backlog:
            await self._started.wait()
            event = backlog.popleft()
            await _call_until_successful(handler, event)
            self._release(event.event_id)
        del self._backlogs[table_id]

    def _release(self, event_id: str) -> None:
        if message := self._unacknowledged.pop(event_id, None):
            self._acknowledge(message)

    def _acknowledge(self, message: AbstractIncomingMessage) -> None:
        task = asyncio.create_task(_send_acknowledgement(message))
        self._acknowledgements.add(task)
        task.add_done_callback(self._acknowledgements.discard)


async def _call_until_successful(
    handler: Callable[[OutputEvent], object], event: OutputEvent
) -> None:
    backoff = Backoff()
    while True:
        try:
            if isawaitable(result := handler(event)):
                await result
        except (Exception, asyncio.CancelledError):  # noqa: BLE001 - the backend's code
            raise_if_cancelled()
            log.exception("handling %s %s failed; retrying", event.name, event.event_id)
            await backoff.sleep()
        else:
            return


async def _send_acknowledgement(message: AbstractIncomingMessage) -> None:
    try:
        await message.ack()
    except (*CONNECTION_EXCEPTIONS, asyncio.CancelledError) as error:
        raise_if_cancelled()
        log.info("acknowledgement failed, so the message will be redelivered: %r", error)
