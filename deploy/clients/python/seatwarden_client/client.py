"""The two sides of a backend: `Engine` and `Gateway`."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from datetime import UTC, datetime, timedelta
from inspect import isawaitable
from time import monotonic
from types import TracebackType
from typing import ClassVar, Self, TypedDict, Unpack
from uuid import uuid4

from seatwarden_client import events
from seatwarden_client._connection import (
    CONNECT_TIMEOUT_SECONDS,
    Backoff,
    Connector,
    Link,
    cancel_all,
    log,
)
from seatwarden_client._consumer import Consumer, IdStore
from seatwarden_client._publisher import Publisher, Role
from seatwarden_client.errors import (
    AccessDeniedError,
    ClientClosedError,
    ClientError,
    UnavailableError,
)
from seatwarden_client.outputs import (
    Decision,
    EventRefused,
    OutputEvent,
    TableState,
    TurnUncovered,
    decode,
)

HEARTBEATS_PER_TTL = 2.5
PROBE_SECONDS = 2


class Options(TypedDict, total=False):
    """The keyword arguments that `Engine` and `Gateway` share.

    Attributes:
        on_event: The handler for outputs other than decisions.
        store: Where to record handled ids. Defaults to a `MemoryIdStore`.
        user_id: The broker user name, if it is not the one in the URL.
        start_seconds: How long entering `async with` may take. Defaults to 30.
        confirm_seconds: How long to wait for a confirm before reconnecting. Defaults to 5.
        drain_seconds: How long leaving `async with` waits for confirms. Defaults to 10.
        max_pending: The maximum number of unconfirmed events. Defaults to 10,000.
    """

    on_event: Callable[[OutputEvent], object] | None
    store: IdStore | None
    user_id: str | None
    start_seconds: float
    confirm_seconds: float
    drain_seconds: float
    max_pending: int


async def _maybe_await(result: object) -> None:
    """Finish a handler's call. Awaiting a plain result would raise, and so repeat the handler."""
    if isawaitable(result):
        await result


class Client(ABC):
    """Base class of `Engine` and `Gateway`: an async context manager that can be entered once.

    If the broker denies access, the `async with` block is interrupted, as with `asyncio.timeout`,
    and raises `AccessDeniedError`. Otherwise a program that only waits for outputs would hang.
    """

    _role: ClassVar[Role]

    def __init__(
        self,
        url: str | Sequence[str],
        source: str,
        *,
        on_event: Callable[[OutputEvent], object] | None = None,
        store: IdStore | None = None,
        user_id: str | None = None,
        start_seconds: float = 30,
        confirm_seconds: float = 5,
        drain_seconds: float = 10,
        max_pending: int = 10_000,
    ) -> None:
        if not 0 < len(source) <= events.MAX_STRING_LENGTH:
            raise ValueError(f"source must have 1 to {events.MAX_STRING_LENGTH} characters")
        self.source = source
        self._on_event = on_event
        self._start_seconds = start_seconds
        self._drain_seconds = drain_seconds
        self._connector = Connector(url, source)
        self._consumer = Consumer(self._role, source, self._handle, store)
        self._publisher = Publisher(
            self._connector,
            self._role,
            source,
            user_id=user_id,
            confirm_seconds=confirm_seconds,
            max_pending=max_pending,
        )
        self._subscribed = asyncio.Event()
        self._open = False
        self._denial: AccessDeniedError | None = None

    async def __aenter__(self) -> Self:
        if self._subscribed.is_set():
            raise RuntimeError("a client can be opened only once; create a new one")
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
    def pending(self) -> int:
        """The number of unconfirmed events."""
        return self._publisher.pending

    @property
    def last_error(self) -> str | None:
        """The latest temporary failure, cleared by the next confirm."""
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
            Awaiting it is optional, and cancelling it does not withdraw the event.

        Raises:
            ValueError: If an argument is invalid or the event is too large.
            BufferFullError: If `max_pending` events are unconfirmed.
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
        async with self._time_limit(timeout_seconds, f"the query for table {table_id!r}"):
            reply = decode(await self._publisher.request(events.TableQuery(table_id=table_id)))
        if not isinstance(reply, TableState):
            raise ClientError(f"the query was refused: {reply}")
        return reply

    @abstractmethod
    def _running(self) -> AbstractAsyncContextManager[None]:
        """Perform the role's start-up, background work and shutdown."""

    @asynccontextmanager
    async def _lifespan(self) -> AsyncIterator[None]:
        async with self._connected(), AsyncExitStack() as stack:
            async with self._time_limit(self._start_seconds, f"starting {self.source}"):
                await self._subscribed.wait()
                await stack.enter_async_context(self._running())
            # Handlers start last, because they use the variable that `async with` assigns.
            self._open = True
            self._consumer.start()
            try:
                yield
            finally:
                await self._consumer.stop()
                self._open = False
                await stack.aclose()
                await self._drain()

    @asynccontextmanager
    async def _connected(self) -> AsyncIterator[None]:
        """Keep a connection open, and interrupt the block if access is denied."""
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
            self._publisher.fail_pending(ClientClosedError("the event was not confirmed"))
        if self._denial:
            raise self._denial

    async def _run(self, interrupt: asyncio.Timeout) -> None:
        try:
            await self._connector.run(self._use_link)
        except AccessDeniedError as error:
            log.error("%s: %s", self.source, error)
            self._denial = error
            self._publisher.fail_pending(error)
            interrupt.reschedule(0)

    async def _use_link(self, link: Link) -> None:
        try:
            async with asyncio.timeout(2 * CONNECT_TIMEOUT_SECONDS):
                await self._consumer.attach(link)
                await self._publisher.attach(link)
            self._subscribed.set()
            await link.wait()
        finally:
            link.fail(None)
            self._consumer.detach()
            await self._publisher.detach()

    async def _drain(self) -> None:
        try:
            if not self._denial:
                async with asyncio.timeout(self._drain_seconds):
                    await self._publisher.flush()
        except TimeoutError:
            log.error("%s: closing with %d unconfirmed events", self.source, self.pending)

    @asynccontextmanager
    async def _time_limit(self, seconds: float, operation: str) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(seconds):
                yield
        except TimeoutError:
            cause = self.last_error or "check that the broker and a worker are running"
            error = UnavailableError(f"{operation} timed out after {seconds} seconds: {cause}")
            raise self._denial or error from None

    def _check_open(self) -> None:
        if self._denial:
            raise self._denial
        if not self._open:
            raise ClientClosedError("the client must be used inside `async with`")

    async def _handle(self, event: OutputEvent) -> None:
        # Logged even if there is a handler, since it may ignore these types.
        if isinstance(event, EventRefused):
            log.error("event %s was refused: %s: %s", event.refused_id, event.code, event.detail)
        elif isinstance(event, TurnUncovered):
            log.warning("the engine must time out turn %s: %s", event.turn_id, event.reason)
        if self._on_event is not None:
            await _maybe_await(self._on_event(event))


class Engine(Client):
    """Reports turns, and receives the outputs of the turns that it started or claimed.

    Args:
        url: The broker's `amqp://` or `amqps://` URL, or one for each node of a cluster.
        source: The name of this process, such as `/engines/1`. It must survive restarts.
        on_decision: The handler for decisions. It is retried if it raises.
        **options: See `Options`.
    """

    _role = "engine"

    def __init__(
        self,
        url: str | Sequence[str],
        source: str,
        *,
        on_decision: Callable[[Decision], object],
        **options: Unpack[Options],
    ) -> None:
        super().__init__(url, source, **options)
        self._on_decision = on_decision

    async def claim(self, table_id: str, *, timeout_seconds: float = 10) -> TableState:
        """Take over a table's open turns, and return its state with any unapplied decisions.

        Raises:
            UnavailableError: If there is no reply in time. The claim may still take effect.
        """
        self.publish(events.TableClaimed(table_id=table_id))
        return await self.query(table_id, timeout_seconds=timeout_seconds)

    @asynccontextmanager
    async def _running(self) -> AsyncIterator[None]:
        probes = asyncio.create_task(self._send_probes())
        try:
            yield
        finally:
            await cancel_all([probes])

    async def _send_probes(self) -> None:
        """Request confirms, so that an idle engine also leaves a partitioned node."""
        while len(self._connector.urls) > 1:
            await asyncio.sleep(PROBE_SECONDS)
            await self._publisher.send_once(events.TableQuery(table_id="probe"), "probe")

    async def _handle(self, event: OutputEvent) -> None:
        if isinstance(event, Decision):
            await _maybe_await(self._on_decision(event))
        else:
            await super()._handle(event)


class Session:
    """One socket at one seat. Create it with `Gateway.connect`."""

    def __init__(self, gateway: Client, connected: events.PlayerConnected) -> None:
        self.id = connected.session_id
        self._gateway = gateway
        self._identity = connected.model_dump(exclude={"sole"})
        self._last_pong = monotonic()
        self._disconnected: asyncio.Future[str] | None = None

    def pong(self) -> None:
        """Record that the socket is alive. Call it for every pong or other frame received."""
        self._last_pong = monotonic()

    def disconnect(self, reason: str | None = None) -> asyncio.Future[str]:
        """End the session as of its last pong, or of its start if there was none.

        Returns:
            The confirmation, as for `publish`. Further calls return the same one.
        """
        if self._disconnected is None:
            reason = reason[: events.MAX_STRING_LENGTH] if reason else None
            self._disconnected = self._gateway.publish(
                events.PlayerDisconnected(**self._identity, reason=reason),
                time=datetime.now(UTC) - timedelta(seconds=monotonic() - self._last_pong),
            )
        return self._disconnected


class Gateway(Client):
    """Reports players' sessions, and receives countdowns.

    It sends heartbeats while it is open. Opening and closing it end all sessions of its source.

    Args:
        url: The broker's `amqp://` or `amqps://` URL, or one for each node of a cluster.
        source: The name of this process, such as `/gateways/1`. It must survive restarts.
        heartbeat_seconds: The interval between heartbeats. Their TTL is 2.5 intervals.
        **options: See `Options`.
    """

    _role = "gateway"

    def __init__(
        self,
        url: str | Sequence[str],
        source: str,
        *,
        heartbeat_seconds: float = 1,
        **options: Unpack[Options],
    ) -> None:
        super().__init__(url, source, **options)
        self._heartbeat_seconds = heartbeat_seconds
        self._heartbeat = events.GatewayHeartbeat(
            ttl_seconds=HEARTBEATS_PER_TTL * heartbeat_seconds
        )

    def connect(self, table_id: str, seat: int, player_id: str, *, sole: bool = False) -> Session:
        """Open a session with a new id. With `sole`, it replaces the player's others at this seat.

        Raises:
            BufferFullError: If `max_pending` events are unconfirmed.
        """
        event = events.PlayerConnected(
            table_id=table_id, seat=seat, player_id=player_id, session_id=uuid4().hex, sole=sole
        )
        self.publish(event)
        return Session(self, event)

    @asynccontextmanager
    async def _running(self) -> AsyncIterator[None]:
        reset = events.GatewayReset(gateway=self.source)
        await self._publisher.publish(reset)
        # The service cannot detect a crash until it has received a heartbeat.
        backoff = Backoff()
        while not await self._publisher.send_once(self._heartbeat):
            await backoff.sleep()
        heartbeats = asyncio.create_task(self._send_heartbeats())
        try:
            yield
        finally:
            await cancel_all([heartbeats])
            self._publisher.publish(reset)

    async def _send_heartbeats(self) -> None:
        sent_at = monotonic()
        while True:
            await asyncio.sleep(sent_at + self._heartbeat_seconds - monotonic())
            # A heartbeat keeps every session open, so it must not overtake a stuck disconnect.
            await self._publisher.flush()
            sent_at = monotonic()
            await self._publisher.send_once(self._heartbeat)
