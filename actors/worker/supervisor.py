"""A worker's place in the line for one shard: it stands by, owns the shard, hands it over.

RabbitMQ serves one consumer of a shard's queue at a time, the one that registered first.  So the
first delivery says: it is your turn.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from uuid import uuid4

from actors.broker.closing import close
from actors.broker.topology import WORKERS
from actors.broker.transport import (
    Connection,
    ConnectionLost,
    Consumer,
    Delivery,
    Published,
    TransportError,
)
from actors.worker.journal import Journal, JournalError, LeaseLost, is_readable
from actors.worker.lease import Lease, Work
from actors.worker.mailbox import Mailbox
from actors.worker.tasks import pause_for
from actors.worker.telemetry.metrics import Reason
from actors.worker.ticks import probe
from statecharts.base.states import State

PROBE_EVERY = 10.0
"""Seconds between the probes of who stands by, should a wake-up have gone astray."""
SERVED_WITHIN = 0.3
"""Seconds within which the first probe comes back to who is not standing by."""
AGAIN_AFTER_LOSS = 0.5
AGAIN_AFTER_FAULT = 5.0
"""Seconds for which a shard that we cannot serve is left to others."""


class Station:
    """One shard, as one worker sees it, for the time of one connection."""

    def __init__(
        self, work: Work, shard: int, queue: str, journal: str, changed: Callable[[], None]
    ) -> None:
        """`changed` is called whenever `standing` has changed."""
        self.shard = shard
        self.standing = Standing.AWAY
        self.since = work.clock.now()
        """When it came to that, in microseconds since 1970."""
        self.fault = ""
        """Why it is failing."""
        self._log = work.log.bind(shard=shard)
        self._work = replace(work, log=self._log)
        self._queue = queue
        self._journal = journal
        self._changed = changed
        self._release = asyncio.Event()
        self._lacked_commits = False
        self._cannot_read = False
        self._mailbox = Mailbox(work.clock, work.pulse)
        self._lease: Lease | None = None

    @property
    def is_owner(self) -> bool:
        """Whether the shard is ours, or about to be."""
        return self.standing in {Standing.TAKING_OVER, Standing.LIVE}

    @property
    def trouble(self) -> Trouble | None:
        """Why the worker is not ready, as far as it is this shard's affair."""
        if self.standing in WELL:
            return None
        fault = self.fault if self.standing is Standing.FAILING else ""
        return Trouble(self.shard, self.standing, self.since, fault)

    @property
    def seats(self) -> Mapping[State, int]:
        """How many seats of the shard we hold, by state."""
        return self._lease.seats if self._lease else {}

    @property
    def unsent(self) -> int:
        """How many of the shard's messages are not confirmed yet."""
        return self._lease.unsent if self._lease else 0

    async def backlog(self) -> int:
        """How many messages wait in the shard's queue, or here; raises TransportError."""
        survey = await self._work.connection.survey(self._queue)
        return (survey.messages if survey else 0) + len(self._mailbox)

    def release(self) -> None:
        """Hand the shard over, to stand by at the end of the line."""
        self._release.set()

    async def run(self, stop: asyncio.Event) -> None:
        """Stand in line until `stop` is set, then hand over; raises ConnectionLost."""
        while not stop.is_set():
            self._release = asyncio.Event()
            waiting = asyncio.ensure_future(_set_after(stop, self._release))
            try:
                pause = await self._stand()
            finally:
                waiting.cancel()
            if pause:
                await pause_for(pause, stop)

    async def _stand(self) -> float:
        """Stand in line once; returns how long to stay away from it then."""
        mailbox = self._mailbox = Mailbox(self._work.clock, self._work.pulse)
        woken = mailbox.woken
        consumer = await self._work.connection.consume(
            self._queue, mailbox.put, prefetch=self._work.options.prefetch
        )
        try:
            wait = SERVED_WITHIN
            while not woken.is_set() and not self._release.is_set():
                # Not waited for: who is served may be told so before the probe is confirmed.
                asking = asyncio.ensure_future(self._work.connection.publish(probe(self._queue)))
                asking.add_done_callback(_take_note)
                await _wait_for_either(woken, self._release, wait)
                if not woken.is_set():
                    if self._cannot_read and await is_readable(
                        self._work.connection, self._journal
                    ):
                        self._cannot_read = False  # somebody has begun it anew
                    self._stands(Standing.STANDING_BY)
                wait = PROBE_EVERY * random.uniform(0.5, 1)  # noqa: S311 - no secret
            if not self._release.is_set():
                return await self._own(consumer, mailbox)
        finally:
            await close(consumer)
            if self.standing is not Standing.FAILING:
                self._stands(Standing.AWAY)
        return 0

    async def _own(self, consumer: Consumer, mailbox: Mailbox) -> float:
        self._stands(Standing.TAKING_OVER)
        work = self._work
        journal = Journal(work.connection, self._journal, uuid4().hex, work.options.lease_seconds)
        losses = work.figures.losses
        self._lease = Lease(work, self._queue, journal, consumer, mailbox)
        try:
            await self._lease.hold(self._release, self._is_live, test=self._lacked_commits)
        except LeaseLost as lost:
            self._lacked_commits = True
            losses.labels(lost.loss).inc()
            self._log.warning("lease lost", reason=str(lost))
            return AGAIN_AFTER_LOSS * random.uniform(0.5, 1)  # noqa: S311 - no secret
        except JournalError as error:
            self._cannot_read = True
            losses.labels(Reason.JOURNAL).inc()
            return self._fails(str(error))
        except (ConnectionLost, asyncio.CancelledError):  # the worker cancels what it has lost
            losses.labels(Reason.CONNECTION).inc()
            raise
        except TransportError as error:
            losses.labels(Reason.BROKER).inc()
            return self._fails(str(error))
        except Exception as error:  # noqa: BLE001 - a fault of ours costs this shard's lease alone
            self._log.error("a fault of ours ended the lease", exc_info=error)
            losses.labels(Reason.FAULT).inc()
            return self._fails("a fault of ours; the log has it")
        finally:
            self._lease = None
            await journal.close()
        self._log.info("handed over")
        return 0

    def _is_live(self) -> None:
        if self.standing is not Standing.LIVE:
            self._lacked_commits = self._cannot_read = False
            self.fault = ""
            self._log.info("owns the shard")
            self._stands(Standing.LIVE)

    def _fails(self, fault: str) -> float:
        self.fault = fault
        self._log.error("cannot serve the shard", reason=fault)
        self._stands(Standing.FAILING)
        return AGAIN_AFTER_FAULT

    def _stands(self, standing: Standing) -> None:
        """Take note; who cannot read a journal is failing until he can, standing by or not."""
        if not self._cannot_read or standing in {Standing.LIVE, Standing.FAILING}:
            if standing is not self.standing:
                self.since = self._work.clock.now()
            self.standing = standing
            self._changed()


def _take_note(asking: asyncio.Future[Published]) -> None:
    """A lost connection is told by itself."""
    if not asking.cancelled():
        asking.exception()


async def _set_after(first: asyncio.Event, second: asyncio.Event) -> None:
    await first.wait()
    second.set()


async def _wait_for_either(one: asyncio.Event, other: asyncio.Event, seconds: float) -> None:
    waits = [asyncio.ensure_future(event.wait()) for event in (one, other)]
    try:
        await asyncio.wait(waits, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()


class Standing(StrEnum):
    """How a worker stands to a shard."""

    AWAY = "away"
    STANDING_BY = "standing by"
    TAKING_OVER = "taking over"
    LIVE = "live"
    FAILING = "failing"


WELL = frozenset({Standing.STANDING_BY, Standing.LIVE})
"""A worker that stands so to each of its shards is ready."""


@dataclass(frozen=True, slots=True)
class Trouble:
    """A shard to which the worker stands otherwise than it should, since when, and why."""

    shard: int
    standing: Standing
    since: int
    """Microseconds since 1970."""
    fault: str
    """"" if it is only on its way."""


@dataclass(frozen=True, slots=True)
class Readiness:
    """The answer; `reason` is "" if the worker is ready."""

    since: int
    """When it became ready, or stopped being so: microseconds since 1970."""
    reason: str
    troubles: tuple[Trouble, ...] = ()

    @property
    def is_ready(self) -> bool:
        """Whether the worker is ready."""
        return not self.reason


def of_shards(troubles: tuple[Trouble, ...]) -> str:
    """Say which shards are in trouble.

    >>> of_shards((Trouble(3, Standing.AWAY, 0, ""), Trouble(5, Standing.FAILING, 0, "no way")))
    'not at work: shard 3 (away), 5 (failing: no way)'
    """
    told = (
        f"{one.shard} ({one.standing}{f': {one.fault}' if one.fault else ''})" for one in troubles
    )
    return f"not at work: shard {', '.join(told)}"


REBALANCE_SECONDS = 1.0
ROUNDS = 2
"""So often in a row a share must have been exceeded: a worker that joins registers step by step."""


class Census:
    """Counts the workers once a second."""

    def __init__(self, connection: Connection, stations: Sequence[Station]) -> None:
        """Of the shards that `stations` own, those beyond this worker's share are released."""
        self._connection = connection
        self._stations = stations
        self.workers = 1

    async def run(self) -> None:
        """Register, and count until cancelled; raises ConnectionLost."""
        await self._connection.consume(WORKERS, _ignore, prefetch=1)
        exceeded = 0
        while True:
            await asyncio.sleep(REBALANCE_SECONDS)
            survey = await self._connection.survey(WORKERS)
            self.workers = max(1, survey.consumers if survey else 1)
            owned = [station for station in self._stations if station.is_owner]
            share = -(-len(self._stations) // self.workers)
            exceeded = exceeded + 1 if len(owned) > share else 0
            if exceeded >= ROUNDS:
                exceeded = 0
                for station in owned[share:]:
                    station.release()


def _ignore(delivery: Delivery) -> None:
    """Nothing is sent there."""
