"""Following the whole service for as long as somebody looks, on a connection of its own.

Whoever serves the page, it shows all: what is followed are the streams, not this process's shards.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.topology import DEAD_LETTERS, WORKERS, Layout
from actors.broker.transport import Connection, ConnectionLost, Message, Transport, TransportError
from actors.console.projections.audits import AuditFollower
from actors.console.projections.breath import Breath
from actors.console.projections.journals import ShardFollower
from actors.console.projections.layouts import follow_layout
from actors.worker.layout import LayoutError
from actors.worker.tasks import only
from statecharts.policies.policy import Policies

LOOKS_FOR = 60.0
"""Seconds after the last question in which what is known is kept up to date."""
SURVEY_EVERY = 3.0
LETTERS_EVERY = 10.0
QUIET = 2.0
"""Seconds without a sign of life of any shard; then the broker is asked whether it takes words."""
NOWHERE = "seatwarden.nowhere"
"""No queue has this name: what is sent there comes back, from a broker that takes messages."""
FIRST_DELAY, MAX_DELAY = 0.5, 2.0


class Away(Exception):
    """The broker cannot be asked now; the message says why."""


class _NobodyLooks(Exception):
    """How following ends."""


class Watch:
    """What is known of the service; `look` keeps it known."""

    def __init__(
        self,
        transport: Transport,
        known: Callable[[], Policies],
        clock: Clock,
        log: FilteringBoundLogger,
        looks_for: float = LOOKS_FOR,
    ) -> None:
        """`known` gives the policies at hand; nothing is asked of the broker before `look`."""
        self.shards: list[ShardFollower] = []
        self.breath = Breath()
        self.clock = clock
        self.known = known
        self.audit = AuditFollower(clock, self.breath)
        self.workers: int | None = None
        self.letters: int | None = None
        """How many were refused and lie there; None if that is not known."""
        self.has_letters = True
        """Whether there is a queue for them, as far as is known."""
        self.takes_nothing: int | None = None
        """Since when the broker takes no messages."""
        self._transport = transport
        self._looks_for = looks_for
        self.log = log
        self._connection: Connection | None = None
        self.fault: tuple[int, str] | None = None
        """Since when the broker cannot be reached, and why."""
        self.layout_fault: str | None = None
        self._looked = float("-inf")
        self._is_wanted = asyncio.Event()
        self._connected = asyncio.Event()

    # -- For who asks

    def look(self) -> None:
        """Somebody looks: what is known is kept up to date for a minute."""
        self._looked = asyncio.get_running_loop().time()
        self._is_wanted.set()

    async def settle(self, patience: float) -> None:
        """Wait until it is known how all stands, so many seconds at the most."""
        loop = asyncio.get_running_loop()
        until = loop.time() + patience
        while not self._is_settled and loop.time() < until:  # noqa: ASYNC110 - of many followers
            await asyncio.sleep(0.02)

    async def connection(self, patience: float = 5.0) -> Connection:
        """Return the connection to the broker, for reading; raises Away."""
        self.look()
        with suppress(TimeoutError):
            async with asyncio.timeout(patience):
                await self._connected.wait()
        if self._connection is None:
            raise Away(self.fault[1] if self.fault else "the broker has not answered yet")
        return self._connection

    async def connect(self) -> Connection:
        """Return one more connection, which is the caller's to close; raises Away."""
        try:
            return await self._transport.connect()
        except TransportError as error:
            raise Away(str(error)) from error

    @property
    def behind(self) -> float | None:
        """Seconds of journals or audit that this has yet to read; None if that is not known."""
        now = self.clock.now()
        found = [one.behind(now) for one in self.shards if one.problem is None]
        if self.audit.problem is None:
            found.append(self.audit.behind(now))
        known = [one for one in found if one is not None]
        if not known or len(known) < len(found):
            return None
        return round(max(known), 1)

    @property
    def reading(self) -> list[str]:
        """What of this is no fault: it takes a moment after somebody has begun to look."""
        told = []
        shards = [str(one.shard) for one in self.shards if not one.is_settled]
        if shards:
            of = "journal of shard" if len(shards) == 1 else "journals of the shards"
            told.append(f"Still reading the {of} {', '.join(shards)}.")
        if not self.audit.problem and not self.audit.is_settled and self._connection is not None:
            told.append("Still reading what was decided in the last hour.")
        return told

    @property
    def is_cut_off(self) -> bool:
        """Whether what is known is from before: the broker cannot be reached from here."""
        return self.fault is not None

    @property
    def _is_settled(self) -> bool:
        if self.fault is not None or self.layout_fault is not None:
            return True
        return (
            bool(self.shards)
            and all(one.is_settled for one in self.shards)
            and self.audit.is_settled
            and self.workers is not None
        )

    # -- Following

    async def run(self) -> None:
        """Follow while somebody looks, until cancelled."""
        loop = asyncio.get_running_loop()
        delay = 0.0
        while True:
            await self._is_wanted.wait()
            if delay:
                await asyncio.sleep(delay)
            if loop.time() > self._looked + self._looks_for:
                self._is_wanted.clear()
                continue
            try:
                await self._follow()
                delay = 0.0
            except (TransportError, LayoutError) as error:
                was_connected = self.fault is None
                self._note(error)
                delay = FIRST_DELAY if was_connected else min(2 * delay, MAX_DELAY)

    def _note(self, error: TransportError | LayoutError) -> None:
        told = str(error).removesuffix(".")
        if told not in (self.layout_fault, self.fault[1] if self.fault else None):
            self.log.info("the console cannot follow the service", reason=told)
        if isinstance(error, LayoutError):
            self.layout_fault, self.fault = told, None
        else:
            since = self.fault[0] if self.fault else self.clock.now()
            self.fault = (since, told)

    async def _follow(self) -> None:
        """Follow on one connection; returns when nobody looks any more."""
        connection = await self._transport.connect()
        try:
            self._connection = connection
            self._connected.set()
            self.log.info("the console follows the service: somebody looks")
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._until_nobody_looks())
                tasks.create_task(self._until_lost(connection))
                tasks.create_task(self._follow_shards(connection))
                tasks.create_task(self.audit.run(connection))
                tasks.create_task(self._survey(connection))
                tasks.create_task(self._see_whether_blocked())
        except BaseExceptionGroup as several:
            error = only(several, (_NobodyLooks, TransportError, LayoutError))
            if not isinstance(error, _NobodyLooks):
                raise error from None
            self._forget()
        finally:
            self._connection = None
            self._connected.clear()
            await connection.close()

    def _forget(self) -> None:
        """Nobody looks: nothing is kept."""
        self.shards, self.workers, self.letters, self.has_letters = [], None, None, True
        self.audit = AuditFollower(self.clock, self.breath)
        self.log.info("the console follows no more: nobody looks")

    async def _until_nobody_looks(self) -> None:
        loop = asyncio.get_running_loop()
        while (left := self._looked + self._looks_for - loop.time()) > 0:  # noqa: ASYNC110 - a time
            await asyncio.sleep(left)
        self._is_wanted.clear()
        raise _NobodyLooks

    async def _until_lost(self, connection: Connection) -> None:
        raise ConnectionLost(await asyncio.shield(connection.lost))

    async def _follow_shards(self, connection: Connection) -> None:
        """Follow the shards of the layout in force; another layout has others."""
        running: asyncio.Task[None] | None = None
        async with asyncio.TaskGroup() as tasks:

            def begin(layout: Layout) -> None:
                nonlocal running
                if running is not None:
                    running.cancel()
                self.fault = self.layout_fault = None
                running = tasks.create_task(self._follow_layout(connection, layout))

            await follow_layout(connection, begin)

    async def _follow_layout(self, connection: Connection, layout: Layout) -> None:
        before = {one.shard: one for one in self.shards if one.layout == layout}
        self.shards = [
            ShardFollower(layout, shard, self.known, self.clock, self.breath)
            for shard in range(layout.shards)
        ]
        for one in self.shards:  # what was known stands until it is known anew
            if one.shard in before:
                one.rows = before[one.shard].rows
        async with asyncio.TaskGroup() as tasks:
            for one in self.shards:
                tasks.create_task(one.run(connection))

    async def _survey(self, connection: Connection) -> None:
        """Ask how many workers there are, and how much waits for each shard or was refused."""
        loop = asyncio.get_running_loop()
        asked = float("-inf")
        while True:
            try:
                found = await connection.survey(WORKERS)
                self.workers = found.consumers if found else 0
                for one in self.shards:
                    queue = await connection.survey(one.layout.queue(one.shard))
                    one.backlog = queue.messages if queue else None
                if loop.time() > asked + LETTERS_EVERY:
                    letters, asked = await connection.survey(DEAD_LETTERS), loop.time()
                    self.letters = letters.messages if letters else None
                    self.has_letters = letters is not None
            except ConnectionLost:
                raise
            except TransportError as error:  # a node of the broker is down
                self.log.info("a queue cannot be looked at", reason=str(error))
            await asyncio.sleep(SURVEY_EVERY if self.shards else 0.1)

    async def _see_whether_blocked(self) -> None:
        """While no shard shows life, offer the broker a word on a connection of its own.

        One that is short of memory or disk says so to who publishes, and to nobody else.
        """
        while True:
            await asyncio.sleep(SURVEY_EVERY)
            now = self.clock.now()
            lags = [one.lag(now) for one in self.shards if one.rows is not None]
            if not lags or min(lag or 0.0 for lag in lags) < QUIET:
                continue
            try:
                connection = await self._transport.connect()
            except TransportError as error:  # the other connection will say so as well
                self.log.info("the broker cannot be asked", reason=str(error))
                continue
            try:
                await self._offer(connection)
            except TransportError as error:
                self.log.info("the broker does not let us ask", reason=str(error))
            finally:
                self.takes_nothing = None
                await connection.close()

    async def _offer(self, connection: Connection) -> None:
        """Have a word sent back; as long as the broker does not take it, note since when."""
        sending = asyncio.ensure_future(connection.publish(Message("", NOWHERE, b"")))
        try:
            while not sending.done():
                await asyncio.wait([sending], timeout=SURVEY_EVERY)
                if not sending.done() and connection.is_blocked and self.takes_nothing is None:
                    self.takes_nothing = self.clock.now()
            await sending
        finally:
            sending.cancel()
