"""What engines and gateways share: the connection, publishing, queries and health."""

import asyncio
import math
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from datetime import datetime
from time import monotonic
from types import TracebackType
from typing import ClassVar, Self, TypedDict

from seatwarden_client import events
from seatwarden_client._connection import CONNECT_TIMEOUT_SECONDS, Connector, Link, cancel_all, log
from seatwarden_client._consumer import Consumer
from seatwarden_client._publisher import Publisher, Role
from seatwarden_client._subscription import Subscription
from seatwarden_client.errors import ClientClosedError, ClientError, UnavailableError
from seatwarden_client.outputs import EventRefused, OutputEvent, TableState

PROBE = events.TableQuery(table_id="probe")
FIRST_REPLY_SECONDS = 2


class Options(TypedDict, total=False):
    """The keyword arguments that `Engine` and `Gateway` share.

    Attributes:
        on_event: The handler for outputs, such as countdowns and advice. Retried if it raises.
        user_id: The broker user name, if it is not the one in the URL.
        source_wait_seconds: How long to wait for another process to release a source. The default
            of 20 outlasts the connection of a host that has crashed.
        confirm_seconds: How long to wait for a confirm before reconnecting. Defaults to 5.
        drain_seconds: How long closing waits for confirms. Defaults to 10.
        max_pending: The maximum number of unconfirmed events. Defaults to 100,000.
    """

    on_event: Callable[[OutputEvent], object] | None
    user_id: str | None
    source_wait_seconds: float
    confirm_seconds: float
    drain_seconds: float
    max_pending: int


class Client:
    """Base class of `Engine` and `Gateway`: an async context manager that can be entered once.

    Entering waits for the first attempt to connect. If the broker or the service is down, the block
    runs anyway while the client keeps trying. `AccessDeniedError` and `SourceInUseError` are not
    retried: they are raised on entry, or interrupt the block as `asyncio.timeout` does.
    """

    _role: ClassVar[Role]

    def __init__(
        self,
        url: str | Sequence[str],
        source: str | Sequence[str],
        *,
        on_event: Callable[[OutputEvent], object] | None = None,
        user_id: str | None = None,
        source_wait_seconds: float = 20,
        confirm_seconds: float = 5,
        drain_seconds: float = 10,
        max_pending: int = 100_000,
    ) -> None:
        sources = [source] if isinstance(source, str) else list(source)
        if not sources or not all(0 < len(name) <= events.MAX_STRING_LENGTH for name in sources):
            raise ValueError(f"source must have 1 to {events.MAX_STRING_LENGTH} characters")
        self._name = sources[0]
        self._drain_seconds = drain_seconds
        self._connector = Connector(url, self._name)
        self._consumer = Consumer(self._observe, on_event)
        self._publisher = Publisher(
            self._connector,
            self._role,
            self._name,
            on_reply=self._observe_reply,
            user_id=user_id,
            confirm_seconds=confirm_seconds,
            max_pending=max_pending,
        )
        self._subscription = Subscription(
            self._role,
            sources,
            source_wait_seconds,
            self._consumer.receive,
            self._publisher.request_refusal if len(self._connector.urls) > 1 else None,
        )
        self._attached = asyncio.Event()
        self._answered = asyncio.Event()
        self._answered_at = -math.inf
        self._loop: asyncio.AbstractEventLoop | None = None
        self._open = False
        self._failure: ClientError | None = None

    async def __aenter__(self) -> Self:
        if self._loop:
            raise RuntimeError("a client can be opened only once; create a new one")
        self._loop = asyncio.get_running_loop()
        self._context = self._lifespan()
        await self._context.__aenter__()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self._context.__aexit__(kind, error, traceback)

    @property
    def source(self) -> str | None:
        """The source that this process has acquired, or `None` until it has reached the broker."""
        return self._subscription.source

    @property
    def pending(self) -> int:
        """The number of unconfirmed events."""
        return self._publisher.pending

    @property
    def last_error(self) -> str | None:
        """The latest temporary failure of the broker connection, cleared by the next confirm."""
        return self._connector.last_error

    def publish(
        self, event: events.InputEvent, *, time: datetime | None = None, event_id: str | None = None
    ) -> asyncio.Future[str]:
        """Queue an event behind the earlier events of its table.

        Args:
            event: The event to publish.
            time: When it happened, with a time zone. Defaults to now.
            event_id: An id that is unique for this source. Defaults to a random one.

        Returns:
            A future that resolves to the event id once the event is routed and confirmed.
            Awaiting it is optional, and cancelling it does not withdraw the event. If `max_pending`
            events are unconfirmed, it fails with `BufferFullError`, which is also logged.

        Raises:
            ValueError: If an argument is invalid or the event is too large.
            ClientClosedError: If the client is not open.
        """
        self._check_open()
        return self._publisher.publish(event, time=time, event_id=event_id)

    async def flush(self) -> None:
        """Wait until the events published so far are confirmed."""
        await self._publisher.flush()
        self._check_open()

    async def query(self, table_id: str, *, timeout_seconds: float = 10) -> TableState:
        """Return a table's state, which reflects this client's earlier events.

        Raises:
            UnavailableError: If there is no reply within `timeout_seconds`.
            ClientError: If the service refuses the query.
        """
        self._check_open()
        try:
            async with asyncio.timeout(timeout_seconds):
                reply = await self._publisher.request(events.TableQuery(table_id=table_id))
        except TimeoutError:
            cause = self.last_error or "check that the broker and a worker are running"
            problem = f"no state for table {table_id!r} within {timeout_seconds} seconds: {cause}"
            raise self._failure or UnavailableError(problem) from None
        if not isinstance(reply, TableState):
            raise ClientError(f"the query was refused: {reply}")
        return reply

    async def _run_role(self, source: str, ready: asyncio.Event) -> None:
        """Do the role's background work from the first connection on, and set `ready`."""
        raise NotImplementedError

    def _stop_role(self) -> None:
        """End the role's turns or sessions. Events that this queues are still sent."""

    def _observe(self, event: OutputEvent) -> None:
        """React to an output, before the backend's handler does."""
        if isinstance(event, EventRefused):
            log.error("event %s was refused: %s: %s", event.refused_id, event.code, event.detail)

    def _observe_reply(self, reply: OutputEvent) -> None:
        if isinstance(reply, TableState):
            self._answered_at = monotonic()
            self._answered.set()
        else:
            self._observe(reply)

    @asynccontextmanager
    async def _lifespan(self) -> AsyncIterator[None]:
        async with self._connected():
            background = asyncio.create_task(self._run_background())
            try:
                await self._connector.settled.wait()
                # Handlers start last, because they use the variable that `async with` assigns.
                self._open = True
                self._consumer.start()
                yield
            finally:
                await self._consumer.stop()
                self._open = False
                await cancel_all([background])
                self._stop_role()
                await self._drain()

    @asynccontextmanager
    async def _connected(self) -> AsyncIterator[None]:
        """Keep a connection open, and interrupt the block after a permanent failure."""
        interrupt = asyncio.timeout(None)
        runner = asyncio.create_task(self._run(interrupt))
        try:
            async with interrupt:
                yield
        except TimeoutError:
            if not interrupt.expired():
                raise
        finally:
            self._open = False
            await cancel_all([runner])
            await self._consumer.cancel()
            closed = ClientClosedError("the event was not confirmed")
            self._publisher.fail_pending(self._failure or closed)
        if self._failure:
            raise self._failure

    async def _run(self, interrupt: asyncio.Timeout) -> None:
        try:
            await self._connector.run(self._use_link)
        except ClientError as error:
            log.error("%s: %s", self.source or self._name, error)
            self._failure = error
            self._publisher.fail_pending(error)
            interrupt.reschedule(0)

    async def _use_link(self, link: Link) -> None:
        tasks = []
        try:
            source = self._name = await self._subscription.attach(link)
            async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
                await self._publisher.attach(link, source)
            self._attached.set()
            tasks.append(asyncio.create_task(self._subscription.monitor(link, source)))
            await link.wait()
        finally:
            link.fail(None)
            await cancel_all(tasks)
            await self._publisher.detach()

    async def _run_background(self) -> None:
        await self._attached.wait()
        ready = asyncio.Event()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._run_role(self._name, ready))
            tasks.create_task(self._probe())
            await ready.wait()
            with suppress(TimeoutError):
                async with asyncio.timeout(FIRST_REPLY_SECONDS):
                    await self._answered.wait()
            self._connector.settled.set()

    async def _probe(self) -> None:
        """Query the service. A missing confirm also reveals a partitioned node."""
        await self._publisher.send_once(PROBE, "probe")

    async def _drain(self) -> None:
        try:
            if not self._failure:
                async with asyncio.timeout(self._drain_seconds):
                    await self._publisher.flush()
        except TimeoutError:
            log.error("%s: closing with %d unconfirmed events", self._name, self.pending)

    def _check_open(self) -> None:
        if self._failure:
            raise self._failure
        if not self._open:
            raise ClientClosedError("the client is not open")
        with suppress(RuntimeError):
            if asyncio.get_running_loop() is self._loop:
                return
        raise ClientError("this client belongs to its event loop; use seatwarden_client.sync")
