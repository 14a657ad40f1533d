"""One shard, followed from its journal: read from where it is complete, then on and on.

What counts is known as its owners know it (`Counting`): what an owner writes behind the marker of
his successor is void.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from actors.broker.clock import Clock
from actors.broker.topology import Layout
from actors.broker.transport import Connection, ConnectionLost, Since, TransportError
from actors.console.projections.breath import Breath
from actors.console.projections.reader import Reader, reading
from actors.console.projections.rows import Rows
from actors.worker.journal import records
from actors.worker.journal.reader import Counting, Found, JournalError
from statecharts.base.time import SECOND, to_datetime
from statecharts.model.seat import SnapshotError
from statecharts.policies.policy import Policies

PREFETCH = 100
LOOK_BACK: tuple[int | None, ...] = (15, 600, 86_400, None)
"""Seconds: so far back an owner's latest record is looked for; at last from the beginning.

There is one at least every second while a shard has an owner.
"""
QUIET = 1.0
"""After so many seconds without a message, that stretch of the journal has nothing."""
RECENT = 2
"""Seconds: a picture whose shard has lived since then is shown; an older one is read on first."""
LONGEST = 3.0
"""Seconds after which it is shown all the same: the shard may lag, and never be quiet."""
AGAIN = 5.0
"""Seconds after which a journal that could not be read is tried again."""


class _JournalMissing(Exception):
    """There is none."""


class ShardFollower:
    """One shard of the layout in force."""

    def __init__(
        self,
        layout: Layout,
        shard: int,
        known: Callable[[], Policies],
        clock: Clock,
        breath: Breath,
    ) -> None:
        """Nothing is known before `run`."""
        self.shard = shard
        self.rows: Rows | None = None
        """None before the journal has been read."""
        self.problem: str | None = None
        """Why the journal cannot be read."""
        self.is_missing = False
        """Whether that is because there is none."""
        self.backlog: int | None = None
        """Messages that wait for the shard, as far as that is known."""
        self.layout = layout
        self._stream = layout.journal(shard)
        self._reader: Reader | None = None
        """Which brings the shown rows up to date."""
        self._known = known
        self._clock = clock
        self._breath = breath

    @property
    def is_settled(self) -> bool:
        """Whether it is known how the shard stands, or why not."""
        return self.rows is not None or self.problem is not None

    @property
    def place(self) -> str:
        """Which shard this is, in words."""
        slots = self.layout.slots(self.shard)
        return f"shard {self.shard} (slots {slots.start}-{slots.stop - 1})"

    @property
    def fault(self) -> str | None:
        """What is wrong with the journal and what follows from it, in sentences."""
        if self.problem is None:
            return None
        if self.is_missing:
            return (
                f"Nobody decides for the tables of {self.place}: its"
                f" journal {self._stream} is missing."
            )
        return f"Shard {self.shard} cannot be shown: {self.problem}."

    def behind(self, now: int) -> float | None:
        """Return how many seconds of the journal are not read yet; None if that is not known."""
        life = None if self.rows is None else self.rows.sign_of_life
        if self._reader is None or life is None:
            return None
        return min(self._reader.unread_for, max(0.0, (now - life) / SECOND))

    def lag(self, now: int) -> float | None:
        """Return how many seconds ago the owner lived, by what is written; None if not known.

        What is not read yet is no fault of the owner's, and is told apart.
        """
        life = None if self.rows is None else self.rows.sign_of_life
        behind = self.behind(now)
        if behind is None or life is None:
            return None
        return max(0.0, (now - life) / SECOND - behind)

    async def run(self, connection: Connection) -> None:
        """Follow until cancelled; raises ConnectionLost."""
        while True:
            try:
                await self._follow(connection)
            except ConnectionLost:
                raise
            except _JournalMissing:
                self._fail(f"the journal {self._stream} is missing")
                self.is_missing = True
            except (JournalError, SnapshotError, TransportError) as error:
                self._fail(str(error))
            except (LookupError, ValueError, TypeError) as error:
                self._fail(f"a record that is none of ours ({type(error).__name__}: {error})")
            await asyncio.sleep(AGAIN)

    def _fail(self, reason: str) -> None:
        told = reason if self._stream in reason else f"the journal {self._stream}: {reason}"
        self.problem, self.rows, self.is_missing = told, None, False

    async def _follow(self, connection: Connection) -> None:
        if await connection.survey(self._stream) is None:
            raise _JournalMissing
        for back in LOOK_BACK:
            since: Since = (
                "first" if back is None else to_datetime(self._clock.now() - back * SECOND)
            )
            async with reading(connection, self._stream, since, prefetch=PREFETCH) as reader:
                counting = Counting()
                found = await self._first(reader, counting)
                try:
                    if found:
                        await self._go_on(connection, reader, counting, found)
                finally:
                    self._reader = None
        raise JournalError(f"the journal {self._stream} has no first record")

    async def _first(self, reader: Reader, counting: Counting) -> list[Found]:
        """Return the first records that are known to count; none if there are none there."""
        while (delivery := await reader.next(QUIET)) is not None:
            if found := counting.hear(delivery):
                return found
        return []

    async def _go_on(
        self, connection: Connection, reader: Reader, counting: Counting, found: list[Found]
    ) -> None:
        """Lay down what there is, and then whatever comes, for ever."""
        loop = asyncio.get_running_loop()
        rows, begun = Rows(self._known()), loop.time()
        await self._lay_base(connection, rows, found[0])
        while True:
            for one in found:
                self._lay(rows, one)
                await self._breath.rest()
            is_now = self._clock.now() - (rows.sign_of_life or 0) < RECENT * SECOND
            if self.rows is not rows and (is_now or loop.time() > begun + LONGEST):
                self._show(rows, reader)
            delivery = await reader.next(None if self.rows is rows else QUIET)
            if delivery is None:  # nobody owns it: what was last written is what there is
                self._show(rows, reader)
                found = []
            else:
                found = counting.hear(delivery)

    def _show(self, rows: Rows, reader: Reader) -> None:
        self.rows, self.problem, self.is_missing = rows, None, False
        self._reader = reader

    async def _lay_base(self, connection: Connection, rows: Rows, first: Found) -> None:
        """Lay down the records which give the whole picture together with `first`."""
        since = records.plain(first.body)["complete_from"]
        if since is None or since >= first.first:
            return
        counting, begins = Counting(proven=True), None
        async with reading(connection, self._stream, since, prefetch=PREFETCH) as reader:
            while True:
                delivery = await reader.next()  # `first` comes at the latest
                if delivery is None or (delivery.offset or 0) >= first.first:
                    break
                begins = delivery.offset if begins is None else begins
                for found in counting.hear(delivery):
                    self._lay(rows, found)
                    await self._breath.rest()
        if begins != since:
            raise JournalError(
                f"the journal {self._stream} has lost records that are still needed (from offset"
                f" {since}, its oldest is {begins}): its retention is too small"
            )

    def _lay(self, rows: Rows, found: Found) -> None:
        with self._breath.working():
            rows.lay(records.plain(found.body))
