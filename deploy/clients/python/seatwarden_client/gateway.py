"""The gateway's side of a backend: sessions, pings and heartbeats."""

# ruff: noqa: SLF001 - a session and its gateway are one mechanism

import asyncio
import math
import sys
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from functools import partial
from inspect import iscoroutinefunction
from time import monotonic
from typing import Any, Protocol, Self, Unpack
from uuid import uuid4

from seatwarden_client import events
from seatwarden_client._connection import Backoff, log, raise_if_cancelled
from seatwarden_client.client import Client, Options

HEARTBEAT_KEY = "heartbeat"
# In intervals. See "Timing limits" in the protocol reference.
HEARTBEAT_TTL = 2.5
PONG_TIMEOUT = 1.4
READ_TIMEOUT = 0.1
LATE_SECONDS = 1.5
"""A heartbeat that is confirmed this much later than it was due leaves a gap."""
ROLLBACK_SECONDS = 60
"""Twice the time for which a broker's disk can hold back the service's journal."""
SHUTDOWN_CODES = (1001, 1012)
"""The WebSocket close codes "going away" and "service restart"."""


class WebSocket(Protocol):
    """A connection of the `websockets` package, which the client does not depend on."""

    protocol: Any

    def ping(self) -> Any: ...  # noqa: ANN401 - it differs between asyncio and threads


Ping = Callable[[], object]


class Session:
    """One connection of one player, at any number of tables. A `with` block closes it."""

    def __init__(
        self, gateway: "Gateway", player_id: str, ping: Ping, socket: WebSocket | None
    ) -> None:
        self._gateway = gateway
        self._player_id = player_id
        self._socket = socket
        self._seats: dict[str, int] = {}
        # Each report has a new session id, so no disconnect can be confused with an earlier one.
        self._reported: dict[str, events.PlayerConnected] = {}
        self._ended: dict[str, tuple[events.PlayerDisconnected, datetime]] = {}
        self._is_alive = True
        self._closed_at = math.inf
        self._ponged_at = monotonic()
        self._waiting_since = math.inf
        self._tasks = [*map(asyncio.create_task, (self._send_pings(ping), self._enforce_timeout()))]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def is_alive(self) -> bool:
        """Whether the session is neither closed nor waiting for an overdue pong."""
        return self._is_alive

    def join(self, table_id: str, seat: int, *, sole: bool = False) -> None:
        """Report the player at a seat, which replaces this session's other seat at the table.

        With `sole`, it also replaces the player's other sessions at the seat.
        """
        events.SeatEvent(table_id=table_id, seat=seat)  # An invalid seat must change nothing.
        self.leave(table_id)
        self._seats[table_id] = seat
        self._connect(table_id, sole=sole and self._is_alive)
        if not self._is_alive:  # The socket may have died while the player was being seated.
            self._disconnect(table_id)

    def leave(self, table_id: str) -> None:
        """End the session at one table."""
        self._seats.pop(table_id, None)
        self._disconnect(table_id)
        self._ended.pop(table_id, None)

    def pong(self) -> None:
        """Record that the socket is alive, and report the player as back if it was lost."""
        self._gateway._doubts_pings = False
        if self._closed_at == math.inf:
            self._is_alive, self._ponged_at = True, monotonic()
            # The next ping replaces this, unless the current one blocks for ever.
            self._waiting_since = self._ponged_at + self._gateway._interval
            for table_id in self._seats.keys() - self._reported.keys():
                self._connect(table_id)

    def close(self, reason: str | None = None) -> None:
        """End the session at all its tables, as of the last pong."""
        if self._closed_at < math.inf:
            return
        self._closed_at = monotonic()
        for task in self._tasks:
            task.cancel()
        lose = partial(self._lose, reason[: events.MAX_STRING_LENGTH] if reason else None)
        if self._socket and _is_shutting_down(self._socket):
            # A server closes its sockets before the gateway. That is not the players' disconnect.
            asyncio.get_running_loop().call_later(self._gateway._interval, lose)
        else:
            lose()

    def _connect(self, table_id: str, *, sole: bool = False) -> None:
        event = events.PlayerConnected(
            table_id=table_id,
            seat=self._seats[table_id],
            player_id=self._player_id,
            session_id=uuid4().hex,
            sole=sole,
        )
        if self._gateway._report(event):  # Otherwise the next pong tries again.
            self._reported[table_id] = event

    def _disconnect(self, table_id: str, reason: str | None = None) -> None:
        if connected := self._reported.pop(table_id, None):
            silence = 0 if self._is_alive else monotonic() - self._ponged_at
            time = self._gateway._publisher.now() - timedelta(seconds=silence)
            ids = connected.model_dump(exclude={"sole"})
            self._ended[table_id] = events.PlayerDisconnected(**ids, reason=reason), time
            self._gateway._report(*self._ended[table_id])

    def _lose(self, reason: str | None) -> None:
        self._is_alive = False
        for table_id in list(self._reported):
            self._disconnect(table_id, reason)

    def _restate(self) -> None:
        self._reported.clear()  # The reset has ended them, and a disconnect would blame the player.
        if self._is_alive:
            for table_id in self._seats:
                self._connect(table_id)
        else:  # A service that knows of no session assumes that the player is connected.
            for event, time in self._ended.values():
                self._gateway._report(event, time)

    async def _send_pings(self, ping: Ping) -> None:
        def enter() -> object:
            # The timeout starts only here, because a stalled backend is not the player's fault.
            self._waiting_since = min(self._waiting_since, monotonic())
            return ping()

        sent_at = monotonic()
        while True:
            await asyncio.sleep(sent_at + self._gateway._interval - monotonic())
            if self._ponged_at >= sent_at:
                self._waiting_since = math.inf
            sent_at = monotonic()
            try:
                if await self._gateway._backend.call(enter) is True:
                    self.pong()
            except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - not our code
                raise_if_cancelled()
                if self._socket:  # Its ping fails only once it has closed.
                    self.close()
                elif self._is_alive:
                    log.warning("pinging player %s failed: %r", self._player_id, error)

    async def _enforce_timeout(self) -> None:
        interval, backend = self._gateway._interval, self._gateway._backend
        timeout = PONG_TIMEOUT * interval
        while True:
            left = self._waiting_since + timeout - monotonic()
            if left > 0 or not self._is_alive:
                await asyncio.sleep(left if 0 < left < timeout else timeout)
                continue
            # A backend that was stalled meanwhile must get to read the pongs that are waiting.
            await backend.wait_until_running()
            await asyncio.sleep(READ_TIMEOUT * interval)
            await backend.wait_until_running()
            if self._waiting_since + timeout <= monotonic():
                self._gateway._explain_missing_pongs()
                self._lose("ping-timeout")


class Gateway(Client):
    """Reports players' sessions, and receives the countdowns of their tables.

    It sends heartbeats while it is open. Closing it ends all its sessions as the operator's
    shutdown, which costs the players nothing, so close it before their sockets.

    Args:
        url: The broker's `amqp://` or `amqps://` URL, or one for each node of a cluster.
        heartbeat_seconds: The interval between heartbeats and between pings. A gateway or socket
            counts as dead after 2.5 intervals.
        **options: See `Options`.
    """

    _role = "gateway"

    def __init__(
        self, url: str | Sequence[str], *, heartbeat_seconds: float = 1, **options: Unpack[Options]
    ) -> None:
        super().__init__(url, **options)
        self._interval = heartbeat_seconds
        self._heartbeat = events.GatewayHeartbeat(ttl_seconds=HEARTBEAT_TTL * heartbeat_seconds)
        self._sessions: set[Session] = set()
        """The open sessions, and those whose closing the service could still forget."""
        self._doubts_pings = True

    def watch(self, player_id: str, ping: Ping | WebSocket) -> Session:
        """Open a session that is lost when a pong is overdue, and is back with the next pong.

        The socket is never closed. Call `Session.close` when it closes.

        Args:
            player_id: The player.
            ping: A connection of the `websockets` package, or a function that sends a ping. That
                may be `async`, and is called every second. Either call `Session.pong` for each
                pong, or wait for the pong in the function and return `True`.

        Raises:
            TypeError: If an argument is of another kind.
            ClientClosedError: If the client is not open.
        """
        self._check_open()
        if type(player_id) is not str or not 0 < len(player_id) <= events.MAX_STRING_LENGTH:
            raise TypeError(f"player_id must be a str of 1 to 256 characters, not {player_id!r}")
        socket: Any = getattr(ping, "__self__", ping)  # Its `ping` method does not return True.
        module = self._backend.websockets_module
        if issubclass(type(socket), getattr(sys.modules.get(module), "Connection", ())):
            session = Session(self, player_id, _websocket_ping(socket), socket)
        elif callable(ping):
            self._backend.check("ping", ping)
            session = Session(self, player_id, ping, None)
        else:
            raise TypeError(
                f"watch needs a {module}.Connection or a function that sends a ping, not {ping!r}"
            )
        self._sessions.add(session)
        return session

    def _check_event(self, event: object) -> None:
        if not isinstance(event, events.CardChosen):
            raise TypeError(f"a gateway reports sessions with watch, and cannot publish {event!r}")

    def _report(self, event: events.SeatEvent, ended: datetime | None = None) -> bool:
        """Publish a session's event, unless the gateway has closed or a connect does not fit."""
        is_end = ended is not None
        return self._open and not self._publisher.publish(event, time=ended, force=is_end).done()

    def _explain_missing_pongs(self) -> None:
        if self._doubts_pings:
            self._doubts_pings = False
            log.warning(
                "%s: a ping timed out, and no session has had a pong yet. If your code does not"
                " call Session.pong or return True from ping, every player counts as disconnected",
                self.source,
            )

    async def _run_role(self, ready: asyncio.Event) -> None:
        stated_on, confirmed_at, key = None, -math.inf, HEARTBEAT_KEY
        backoff = Backoff(max_seconds=self._interval)

        def has_gap() -> bool:
            return monotonic() - confirmed_at > self._interval + LATE_SECONDS

        while True:
            # A heartbeat vouches for every session, so it needs pings to be running, and must not
            # overtake a stuck disconnect.
            await self._backend.wait_until_running()
            await self._publisher.flush()
            link = await self._publisher.wait_for_link()
            if link is not stated_on or has_gap():
                # A broker that lost power has lost the service's record of the latest events.
                self._reset()
                for session in self._sessions:
                    session._restate()
                await self._publisher.flush()
                # This heartbeat waits in every shard's queue, even if no worker is running.
                stated_on, confirmed_at, key = link, monotonic(), "all"
            sent_at = monotonic()
            if not await self._publisher.send_once(self._heartbeat, key=key):
                await backoff.sleep()
                continue
            ready.set()  # The service cannot detect a crash until it has received a heartbeat.
            if not has_gap():
                confirmed_at, key = monotonic(), HEARTBEAT_KEY
                saved = confirmed_at - ROLLBACK_SECONDS
                self._sessions = {each for each in self._sessions if each._closed_at > saved}
            await asyncio.sleep(sent_at + self._interval - monotonic())

    def _stop_role(self) -> None:
        for session in self._sessions:
            session.close()  # This reports nothing, because the gateway has closed.
        self._reset()

    def _reset(self) -> None:
        self._publisher.publish(events.GatewayReset(gateway=self.source), force=True)


def _websocket_ping(socket: WebSocket) -> Ping:
    """Return a function that pings a connection, and returns True after its pong."""

    async def ping() -> bool:
        await (await socket.ping())
        return True

    # In a thread, nothing ends the wait if the connection closes.
    return ping if iscoroutinefunction(socket.ping) else lambda: socket.ping().wait(5)


def _is_shutting_down(socket: WebSocket) -> bool:
    sent = socket.protocol.close_sent
    return bool(sent and sent.code in SHUTDOWN_CODES and not socket.protocol.close_rcvd_then_sent)
