"""A lease: one worker's ownership of one shard, and its commit loop.

The loop processes a batch of deliveries in order and writes the result as one journal record. Only
after reading that record back does it acknowledge the deliveries and publish their outputs. No
state outlives the lease: the next owner restores the shard from the journal.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.transport import (
    Connection,
    ConnectionLost,
    Consumer,
    Delivery,
    Message,
    Published,
)
from actors.shard.shard import Shard
from actors.shard.spans import Commit, Exporter, Spans
from actors.shard.timeline import audit_messages
from actors.worker.journal import Journal, LeaseLost, Loss, Owner, Record
from actors.worker.journal.reader import collector
from actors.worker.mailbox import Mailbox, Pace, Pulse, Received
from actors.worker.options import Options
from actors.worker.outbox import Outbox
from actors.worker.processor import Intake
from actors.worker.tasks import only
from actors.worker.telemetry.metrics import Figures
from actors.worker.ticks import Ticker, is_probe, is_tick
from statecharts.base.states import State
from statecharts.base.time import from_seconds
from statecharts.messages import batches
from statecharts.messages.batches import is_batch
from statecharts.policies.policy import Policies

MAX_TRIES = 5
"""Attempts at a suspected poison message before it is dead-lettered or, if a batch, split."""
GROUP_BYTES = batches.MAX_BYTES
"""A commit batch is closed once it reaches this size."""
FIRST_AGE = 0.25
"""The base lease age in seconds for retrying a suspected poison message; doubles per attempt."""
TICK_RETRY_SECONDS = 0.05
DRAIN_SECONDS = 2.0
"""How long a graceful handover waits for publisher confirms."""


@dataclass(slots=True)
class InForce:
    """The active policies, shared by a worker's shards and read at the start of each batch."""

    policies: Policies


@dataclass(frozen=True, slots=True)
class Work:
    """The dependencies shared by a worker's shards."""

    connection: Connection
    in_force: InForce
    clock: Clock
    options: Options
    log: FilteringBoundLogger
    figures: Figures
    name: str
    pulse: Pulse
    trying: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held while a shard processes suspected poison messages."""
    exporter: Exporter | None = None


class Watch:
    """Ends a lease after `seconds` without a commit, since another worker may have taken over.

    The timer restarts while the broker blocks the connection.
    """

    def __init__(self, connection: Connection, seconds: float) -> None:
        self._connection = connection
        self._seconds = seconds
        self._last = asyncio.get_running_loop().time()

    def committed(self) -> None:
        """Restart the timer."""
        self._last = asyncio.get_running_loop().time()

    def check(self) -> None:
        """Raise LeaseLost if the timer has expired."""
        now = asyncio.get_running_loop().time()
        if self._connection.is_blocked:
            self._last = now
        if now - self._last > self._seconds:
            detail = f"nothing was committed for {now - self._last:.1f} s"
            raise LeaseLost(Loss.NO_COMMITS, detail)

    async def keep(self) -> None:
        """Check periodically until cancelled."""
        while True:
            await asyncio.sleep(self._seconds / 10)
            self.check()


class Lease:
    """Runs one shard on the deliveries that `consumer` puts into `mailbox`."""

    def __init__(
        self,
        work: Work,
        queue: str,
        journal: Journal,
        consumer: Consumer,
        mailbox: Mailbox,
    ) -> None:
        self._work = work
        self._queue = queue
        self._journal = journal
        self._consumer = consumer
        self._mailbox = mailbox
        self._ticks: set[asyncio.Task[Published]] = set()
        self._is_restored = False
        self._taken = 0
        """Events processed since the last tick was sent."""
        self._pace = Pace(work.options.group, from_seconds(work.options.gather_seconds))

    async def hold(
        self, release: asyncio.Event, is_live: Callable[[], None], *, test: bool
    ) -> None:
        """Restore the shard, process deliveries until released, then drain the outbox.

        Args:
            release: Set to request a handover.
            is_live: Called after each batch once a tick has completed its round trip.
            test: Passed to `Journal.open`.

        Raises:
            LeaseLost: If another worker may have taken over.
            JournalError: If the journal is missing or unreadable.
            ConnectionLost: If the connection closes.
        """
        loop = asyncio.get_running_loop()
        began = loop.time()
        restored = await self._journal.open(self._work.in_force.policies, test=test)
        with collector.rests():
            self._begin(restored)
        self._work.figures.restores.observe(loop.time() - began)
        try:
            async with asyncio.TaskGroup() as tasks:
                background = [
                    tasks.create_task(self._watch.keep()),
                    tasks.create_task(self._keep_ticking(tasks)),
                    tasks.create_task(self._outbox.run(self._work.connection, self._watch.check)),
                    tasks.create_task(self._end_with_journal()),
                    tasks.create_task(self._wake_on(release)),
                ]
                await self._loop(tasks, release, is_live)
                await self._drain()
                for task in (*background, *self._ticks):
                    task.cancel()
        except BaseExceptionGroup as errors:
            raise only(errors, (LeaseLost, ConnectionLost)) from None

    @property
    def seats(self) -> Mapping[State, int]:
        """The number of seats in each state. Empty until the shard is restored."""
        return self._intake.shard.states if self._is_restored else {}

    @property
    def unsent(self) -> int:
        """The number of unconfirmed outbox messages. Zero until the shard is restored."""
        return len(self._outbox) if self._is_restored else 0

    def _begin(self, restored: Record) -> None:
        work = self._work
        options, clock = work.options, work.clock
        lag = from_seconds(options.max_clock_lag)
        spans = None if work.exporter is None else Spans()
        shard = Shard(work.in_force.policies, max_clock_lag=lag, timelines=True, spans=spans)
        self._intake = Intake(shard, options, work.log, work.figures, restored, clock.now())
        self._outbox = Outbox(work.log, work.figures, clock)
        self._outbox.restore(restored.outbox, restored.sent_through)
        self._watch = Watch(work.connection, options.lease_seconds)
        self._ticker = Ticker(f"{work.name}-{self._journal.epoch}")
        self._owner = Owner(work.name, clock.now())
        self._is_restored = True

    async def _loop(
        self, tasks: asyncio.TaskGroup, release: asyncio.Event, is_live: Callable[[], None]
    ) -> None:
        clock, ticker, deadlines = self._work.clock, self._ticker, self._intake.shard.deadlines
        pace, mailbox = self._pace, self._mailbox
        await self._commit([])  # Proves that this epoch is the newest.
        quarter = max(1, self._work.options.prefetch // 4)
        while not release.is_set():
            now = clock.now()
            soonest = deadlines.next()
            due = ticker.due(soonest[0] if soonest else None)
            if self._taken >= quarter and not ticker.is_awaited:
                due = now
            if now >= due and self._send_tick(tasks, now):
                continue
            await clock.wait(mailbox.woken, due if now < due else None)
            mailbox.woken.clear()
            if mailbox and (now := clock.now()) < pace.at:
                await clock.wait(mailbox.has_tick, min(pace.at, due) if now < due else pace.at)
            if mailbox and ((now := clock.now()) >= pace.at or mailbox.has_tick.is_set()):
                mailbox.has_tick.clear()
                pace.takes(now)
                await self._take_group()
                if ticker.has_returned:
                    is_live()
            if mailbox:
                mailbox.woken.set()

    async def _take_group(self) -> None:
        """Process the next batch, first journaling any attempt at a suspected poison message."""
        await self._outbox.room()
        group, suspects = self._next_group()
        if not suspects:
            await self._take(group)
            return
        await self._delay_retry(suspects)
        # One shard at a time, so that a crash is not blamed on another shard's message.
        async with self._work.trying:
            self._intake.try_(suspects)
            await self._commit([])
            await self._take(group)

    async def _delay_retry(self, suspects: list[Delivery]) -> None:
        """Delay a retry, so that an unrelated crash at start-up is not blamed on the message."""
        if tries := max(map(self._intake.tries, suspects)):
            options, clock = self._work.options, self._work.clock
            age = min(FIRST_AGE * 2**tries, options.lease_seconds / 2)
            await clock.wait(asyncio.Event(), self._owner.since + from_seconds(age))

    async def _take(self, group: list[Received]) -> None:
        """Apply and commit a batch, then acknowledge all but its last delivery.

        If this worker dies, the broker redelivers that last message, which activates a standby.
        """
        loop, intake = asyncio.get_running_loop(), self._intake
        intake.shard.policies = self._work.in_force.policies
        began = loop.time()
        now, messages = self._work.clock.now(), list[Message]()
        for index, received in enumerate(group):
            delivery = received.delivery
            if intake.events >= self._pace.events:  # One delivery can hold many events.
                self._mailbox.put_back(group[index:])
                del group[index:]
                break
            tries = intake.tries(delivery)
            if tries <= MAX_TRIES:
                messages.extend(intake.take(received, now, self._ticker))
            elif tries == MAX_TRIES + 1 and is_batch(delivery.body):
                messages.extend(intake.take_apart(delivery, now))
            else:
                messages.extend(intake.park(delivery, now))
        deliveries = [one.delivery for one in group]
        events, ticks = intake.events, sum(map(is_tick, deliveries))
        # One tick can fire the deadlines of many seats.
        self._pace.took(loop.time() - began, max(events, intake.shard.changed))
        if messages or not all(map(is_probe, deliveries)):
            await self._commit(messages)
            self._work.figures.groups.observe(events + ticks)
        self._taken += events
        if (last := deliveries[-1].tag) > 1:
            self._watch.check()
            await self._consumer.acknowledge(last - 1, multiple=True)

    def _next_group(self) -> tuple[list[Received], list[Delivery]]:
        """Return the next batch and the suspected poison messages in it.

        Suspects share a batch on their first attempt and are isolated on later attempts.
        """
        group: list[Received] = []
        suspects: list[Delivery] = []
        size = 0
        while self._mailbox and len(group) < self._pace.events and size < GROUP_BYTES:
            delivery = self._mailbox.first
            is_suspect = self._intake.suspects(delivery)
            is_alone = is_suspect and self._intake.tries(delivery) > 0
            if is_alone and group:
                break
            group.append(self._mailbox.take())
            size += len(delivery.body)
            if is_suspect:
                suspects.append(delivery)
            if is_alone:
                break
        return group, suspects

    async def _commit(self, messages: list[Message]) -> None:
        """Commit one record, then release its messages for publishing."""
        intake = self._intake
        messages.extend(audit_messages(intake.shard.take_timelines()))
        record = Record(
            intake.take_changes(),
            self._outbox.add(messages),
            self._outbox.sent_through,
            intake.take_covered(),
            intake.keep,
            intake.sign_of_life,
            dict(intake.trying),
            self._owner,
        )
        loop, figures = asyncio.get_running_loop(), self._work.figures
        exporter, spans = self._work.exporter, intake.shard.spans
        began, start = loop.time(), self._work.clock.now()
        size = await self._journal.commit(self._journal.with_oldest(record, intake.shard.entries))
        self._watch.committed()
        figures.commits.observe(loop.time() - began)
        figures.journal_bytes.inc(size)
        intake.committed()
        self._outbox.committed()
        if exporter is not None and spans is not None and (finished := spans.take()):
            covered, end = len(record.covered), self._work.clock.now()
            exporter.committed(finished, Commit(self._queue, start, end, covered, size))

    async def _drain(self) -> None:
        """Wait for publisher confirms and journal them, so the next owner need not republish."""
        with suppress(TimeoutError):
            async with asyncio.timeout(DRAIN_SECONDS):
                await self._outbox.empty()
        await self._commit([])

    def _send_tick(self, tasks: asyncio.TaskGroup, now: int) -> bool:
        """Send a tick unless one is both unconfirmed and in flight. Return whether it was sent.

        Ticks buffered while the broker is unavailable would hide the outage when it recovers.
        """
        if self._ticks and self._ticker.is_awaited:
            return False
        self._taken = 0
        tick = self._ticker.next(now)
        self._intake.arrivals.tick_sent(now)
        task = tasks.create_task(self._work.connection.publish(tick.message(self._queue)))
        self._ticks.add(task)
        task.add_done_callback(self._tick_answered)
        return True

    def _tick_answered(self, task: asyncio.Task[Published]) -> None:
        self._ticks.discard(task)
        self._mailbox.woken.set()

    async def _keep_ticking(self, tasks: asyncio.TaskGroup) -> None:
        """Send periodic ticks while the commit loop is busy, so load is not taken for an outage."""
        clock, never = self._work.clock, asyncio.Event()
        while True:
            await clock.wait(never, self._ticker.regular)
            if not self._send_tick(tasks, clock.now()):
                await asyncio.sleep(TICK_RETRY_SECONDS)

    async def _end_with_journal(self) -> None:
        raise LeaseLost(*await asyncio.shield(self._journal.lost))

    async def _wake_on(self, release: asyncio.Event) -> None:
        await release.wait()
        self._mailbox.woken.set()
