"""The gateway's side of a backend: sessions, pings and heartbeats."""

import asyncio
import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from inspect import isawaitable
from time import monotonic
from typing import Self, Unpack
from uuid import uuid4

from seatwarden_client import events
from seatwarden_client._connection import Backoff, log, raise_if_cancelled
from seatwarden_client._publisher import Publisher
from seatwarden_client.client import Client, Options

HEARTBEAT_KEY = "heartbeat"
# In intervals. See "Timing limits" in the protocol reference.
HEARTBEAT_TTL = 2.5
PONG_TIMEOUTS = (1.4, 0.1)
"""The second wait lets a gateway that was stalled during the first read the waiting pongs."""
LATE_SECONDS = 1.5
"""A heartbeat that is confirmed this much later than it was due leaves a gap."""
ROLLBACK_SECONDS = 60
"""Twice the time for which a broker's disk can hold back the service's journal."""


class Session:
    """One connection of one player, at any number of tables. A `with` block closes it."""

    def __init__(self, publisher: Publisher, player_id: str) -> None:
        self._publisher = publisher
        self._player_id = player_id
        self._seats: dict[str, int] = {}
        # Each report has a new session id, so no disconnect can be confused with an earlier one.
        self._reported: dict[str, events.PlayerConnected] = {}
        self._ended: dict[str, tuple[events.PlayerDisconnected, datetime]] = {}
        self._closed_at = math.inf
        self._last_pong: float | None = None
        self._ponged = asyncio.Event()
        self._is_alive = True
        self._watcher: asyncio.Task[None] | None = None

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
        self.leave(table_id)
        self._connect(table_id, seat, sole=sole)
        self._seats[table_id] = seat
        if not self._is_alive:  # The socket may have died while the player was being seated.
            self._disconnect(table_id)

    def leave(self, table_id: str) -> None:
        """End the session at one table."""
        self._seats.pop(table_id, None)
        self._disconnect(table_id)
        self._ended.pop(table_id, None)

    def pong(self) -> None:
        """Record that the socket is alive, and report the player as back if it was lost."""
        self._last_pong = monotonic()
        self._ponged.set()
        if self._closed_at == math.inf:
            self._is_alive = True
            for table_id in self._seats.keys() - self._reported.keys():
                self._connect(table_id, self._seats[table_id])

    def close(self, reason: str | None = None) -> None:
        """End the session at all its tables, as of the last pong if there was one."""
        self._closed_at = min(self._closed_at, monotonic())
        if self._watcher:
            self._watcher.cancel()
        self._lose(reason[: events.MAX_STRING_LENGTH] if reason else None)

    def _connect(self, table_id: str, seat: int, *, sole: bool = False) -> None:
        event = events.PlayerConnected(
            table_id=table_id,
            seat=seat,
            player_id=self._player_id,
            session_id=uuid4().hex,
            sole=sole and self._is_alive,
        )
        if not self._publisher.publish(event).done():  # Otherwise the next pong tries again.
            self._reported[table_id] = event

    def _disconnect(self, table_id: str, reason: str | None = None) -> None:
        if connected := self._reported.pop(table_id, None):
            time = self._publisher.now()
            if not self._is_alive and self._last_pong is not None:
                time -= timedelta(seconds=monotonic() - self._last_pong)
            event = events.PlayerDisconnected(
                **connected.model_dump(exclude={"sole"}), reason=reason
            )
            self._publisher.publish(event, time=time, force=True)
            self._ended[table_id] = event, time

    def _lose(self, reason: str | None) -> None:
        self._is_alive = False
        for table_id in list(self._reported):
            self._disconnect(table_id, reason)

    def _restate(self) -> None:
        self._reported.clear()  # The reset has ended them, and a disconnect would blame the player.
        if self._is_alive:
            for table_id, seat in self._seats.items():
                self._connect(table_id, seat)
        else:  # A service that knows of no session assumes that the player is connected.
            for event, time in self._ended.values():
                self._publisher.publish(event, time=time, force=True)

    def _watch(self, ping: Callable[[], object], interval: float) -> None:
        self._last_pong = monotonic()
        self._watcher = asyncio.create_task(self._send_pings(ping, interval))

    async def _send_pings(self, ping: Callable[[], object], interval: float) -> None:
        sending, sent_at = None, monotonic()
        async with asyncio.TaskGroup() as tasks:
            while True:
                await asyncio.sleep(sent_at + interval - monotonic())
                sent_at = monotonic()
                self._ponged.clear()
                if sending is None or sending.done():  # Writing to a dead socket can block.
                    sending = tasks.create_task(self._ping(ping))
                for timeout in PONG_TIMEOUTS:
                    with suppress(TimeoutError):
                        async with asyncio.timeout(timeout * interval):
                            await self._ponged.wait()
                if not self._ponged.is_set():
                    self._lose("ping-timeout")

    async def _ping(self, ping: Callable[[], object]) -> None:
        try:
            result = ping()
            if (await result if isawaitable(result) else result) is True:
                self.pong()
        except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - the backend's code
            raise_if_cancelled()
            if self._is_alive:
                log.warning("pinging player %s failed: %r", self._player_id, error)


class Gateway(Client):
    """Reports players' sessions, and receives the countdowns of their tables.

    It sends heartbeats while it is open. Opening and closing it end all sessions of its source.

    Args:
        url: The broker's `amqp://` or `amqps://` URL, or one for each node of a cluster.
        source: The name of this process, such as `/gateways/1`, or a list from which it takes the
            first that no other process is using.
        heartbeat_seconds: The interval between heartbeats and between pings. A gateway or socket
            counts as dead after 2.5 intervals.
        **options: See `Options`.
    """

    _role = "gateway"

    def __init__(
        self,
        url: str | Sequence[str],
        source: str | Sequence[str],
        *,
        heartbeat_seconds: float = 1,
        **options: Unpack[Options],
    ) -> None:
        super().__init__(url, source, **options)
        self._interval = heartbeat_seconds
        self._heartbeat = events.GatewayHeartbeat(ttl_seconds=HEARTBEAT_TTL * heartbeat_seconds)
        self._sessions: set[Session] = set()

    def session(self, player_id: str) -> Session:
        """Open a session for a transport that detects dead connections within 2.5 seconds itself.

        Raises:
            ClientClosedError: If the client is not open.
        """
        self._check_open()
        self._sessions.add(session := Session(self._publisher, player_id))
        return session

    def watch(self, player_id: str, ping: Callable[[], object]) -> Session:
        """Open a session that is lost when a pong is overdue, and is back with the next pong.

        The socket is never closed. Call `Session.close` when it closes.

        Args:
            player_id: The player.
            ping: Sends a ping, and may be `async`. It is called every second. Either call
                `Session.pong` for each pong, or wait for the pong in `ping` and return `True`.

        Raises:
            ClientClosedError: If the client is not open.
        """
        session = self.session(player_id)
        session._watch(ping, self._interval)  # noqa: SLF001 - same module
        return session

    async def _run_role(self, source: str, ready: asyncio.Event) -> None:
        stated_on, confirmed_at, key = None, -math.inf, HEARTBEAT_KEY
        backoff = Backoff(max_seconds=self._interval)

        def has_gap() -> bool:
            return monotonic() - confirmed_at > self._interval + LATE_SECONDS

        while True:
            # A heartbeat keeps every session open, so it must not overtake a stuck disconnect.
            await self._publisher.flush()
            link = await self._publisher.wait_for_link()
            if link is not stated_on or has_gap():
                # A broker that lost power has lost the service's record of the latest events.
                self._publisher.publish(events.GatewayReset(gateway=source), force=True)
                for session in self._sessions:
                    session._restate()  # noqa: SLF001 - same module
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
                self._sessions = {s for s in self._sessions if s._closed_at > saved}  # noqa: SLF001
            await asyncio.sleep(sent_at + self._interval - monotonic())

    def _stop_role(self) -> None:
        for session in list(self._sessions):
            session.close()
        if self.source:
            self._publisher.publish(events.GatewayReset(gateway=self.source), force=True)
