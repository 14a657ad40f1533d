"""A lease: one worker's ownership of one shard, and its commit loop.

The loop processes batches of deliveries in order and writes the results to a journal record. Only
after reading that record back does it acknowledge the deliveries and publish their outputs. No
state outlives the lease: the next owner restores the shard from the journal.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.topology import is_probe
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Consumer,
    Delivery,
    Message,
    PublishResult,
)
from actors.timeline import audit_messages
from actors.timeline.gaps import Gap, GapReason
from actors.worker import recovery
from actors.worker.heartbeats import DecodedHeartbeat, HeartbeatQueue
from actors.worker.journal import Journal, LeaseLossReason, LeaseLostError, Owner, Record
from actors.worker.journal.records import policies_in_use
from actors.worker.journal.writer import ELECTION_SECONDS
from actors.worker.live_stream import LiveStream
from actors.worker.mailbox import Mailbox
from actors.worker.options import Options
from actors.worker.outbox import Outbox
from actors.worker.processor import DeliveryProcessor
from actors.worker.publisher import OutputPublisher
from actors.worker.replies import ReplyPublisher
from actors.worker.tasks import unwrap_group
from actors.worker.telemetry.metrics import Metrics
from actors.worker.ticks import Ticker, is_tick
from statecharts.base.states import State
from statecharts.base.time import MILLISECOND, from_seconds
from statecharts.messages import batches
from statecharts.messages.batches import is_batch
from statecharts.policies.policy import Policies

MAX_ATTEMPTS = 5
"""Attempts at a suspected poison message before it is dead-lettered or, if a batch, split."""
MAX_BATCH_BYTES = batches.MAX_BYTES
"""A batch of deliveries is closed once it reaches this size."""
MAX_BATCH_TIME = 30 * MILLISECOND
"""It is also closed after this long.

No shard can send a tick while a batch holds the event loop. If long batches added up to the outage
threshold, a worker that is only busy would stop every turn's clock and impair the turns.
"""
MIN_BATCH_EVENTS = 16
"""Fewer events are not worth a commit of their own, however slow the machine."""
POISON_RETRY_SECONDS = 0.25
"""How long after a takeover a suspected poison message is retried. Doubles with each attempt."""
DRAIN_SECONDS = 2.0
"""How long a graceful handover waits for publisher confirms."""


@dataclass(slots=True)
class ActivePolicies:
    """The active policies, shared by a worker's shards and read at the start of each batch."""

    policies: Policies


@dataclass(frozen=True, slots=True)
class WorkerContext:
    """The dependencies shared by a worker's shards."""

    connection: Connection
    active: ActivePolicies
    clock: Clock
    options: Options
    log: FilteringBoundLogger
    metrics: Metrics
    name: str
    outputs: OutputPublisher
    replies: ReplyPublisher
    heartbeat_stream: LiveStream
    poison_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held while a shard processes suspected poison messages."""


class LeaseWatchdog:
    """Ends a lease after `seconds` without a commit, since another worker may have taken over.

    Time spent waiting for a confirm does not count, up to `ELECTION_SECONDS`, and the timer
    restarts while the broker blocks the connection. No other worker could commit then either.
    Ending the lease would only add a restore of the shard to the outage, once the broker is back.
    """

    def __init__(
        self, connection: Connection, seconds: float, is_waiting: Callable[[], bool]
    ) -> None:
        self._connection = connection
        self._seconds = seconds
        self._is_waiting = is_waiting
        self.reset()

    def reset(self) -> None:
        """Restart the timer."""
        self._last = asyncio.get_running_loop().time()
        self._waited = 0.0

    def check(self) -> None:
        """Raise LeaseLostError if the timer has expired."""
        if self._connection.is_blocked:
            self.reset()
        if self._elapsed() > self._seconds + min(self._waited, ELECTION_SECONDS):
            detail = f"nothing was committed for {self._elapsed():.1f} s"
            raise LeaseLostError(LeaseLossReason.EXPIRED, detail)

    async def run(self, set_stalled: Callable[[bool], None]) -> None:
        """Check periodically until cancelled, reporting whether a commit is overdue."""
        loop = asyncio.get_running_loop()
        while True:
            started = loop.time()
            await asyncio.sleep(self._seconds / 10)
            if self._is_waiting():
                self._waited += loop.time() - max(started, self._last)
            self.check()
            set_stalled(self._elapsed() > self._seconds)

    def _elapsed(self) -> float:
        return asyncio.get_running_loop().time() - self._last


class Lease:
    """Runs a shard, from its `restored` state, on the deliveries that arrive in `mailbox`."""

    def __init__(
        self,
        context: WorkerContext,
        queue: str,
        slots: range,
        journal: Journal,
        consumer: Consumer,
        mailbox: Mailbox,
        restored: Record,
    ) -> None:
        self._context = context
        self._queue = queue
        self._journal = journal
        self._consumer = consumer
        self._mailbox = mailbox
        self._is_sending_tick = False
        self._reschedule_tick = asyncio.Event()
        self._retained: list[Delivery] = []
        """The processed delivery that is still unacknowledged, if any."""
        self._uncommitted: list[Delivery] = []
        """The processed deliveries that await a commit."""
        options, clock = context.options, context.clock
        lost = recovery.find_gap(restored, mailbox)
        if lost is GapReason.JOURNAL_ROLLED_BACK:
            restored = recovery.forget_uncertain(restored)
        self._known_policies = policies_in_use(restored)
        """Every policy that a turn may have, including those since replaced, by digest."""
        self._processor = DeliveryProcessor(
            context.active.policies,
            options,
            context.log,
            context.metrics,
            replace(restored, last_tick=restored.last_tick or clock.now()),
            slots,
        )
        self._outbox = Outbox(
            context.connection, context.outputs, context.log, context.metrics, clock
        )
        self._outbox.restore(restored.outbox, restored.sent_through)
        self._watchdog = LeaseWatchdog(
            context.connection,
            options.lease_seconds,
            lambda: journal.is_waiting or self._is_sending_tick,
        )
        self._ticker = Ticker(
            f"{context.name}-{journal.epoch}-{clock.now()}",
            clock,
            from_seconds(options.outage_threshold_seconds),
            restored.last_tick,
            restored.changes.watermark,
        )
        self._heartbeats = HeartbeatQueue(self._ticker)
        self._owner = Owner(context.name, clock.now())
        if lost:
            gap = Gap(lost, queue, restored.last_tick, clock.now())
            self._processor.report_gap(gap, restored.changes)
            self._ticker.report_data_loss()

    async def hold(
        self,
        release: asyncio.Event,
        on_live: Callable[[], None],
        set_stalled: Callable[[bool], None],
    ) -> None:
        """Process deliveries until released, then drain the outbox.

        Args:
            release: Set to request a handover.
            on_live: Called after each batch once a tick has completed its round trip.
            set_stalled: Called periodically with whether a commit is overdue.

        Raises:
            LeaseLostError: If another worker may have taken over.
            ConnectionLostError: If the connection closes.
        """
        try:
            async with asyncio.TaskGroup() as tasks:
                background = [
                    tasks.create_task(self._watchdog.run(set_stalled)),
                    tasks.create_task(self._keep_ticking()),
                    tasks.create_task(self._outbox.run(self._watchdog.check)),
                    tasks.create_task(self._fail_when_lost()),
                    tasks.create_task(self._wake_on(release)),
                ]
                await self._loop(release, on_live)
                await self._drain()
                for task in background:
                    task.cancel()
        except BaseExceptionGroup as errors:
            raise unwrap_group(errors, (LeaseLostError, ConnectionLostError)) from None

    @property
    def restore_offset(self) -> int:
        """The journal offset at which the next owner's restore will start."""
        return self._journal.restore_offset or 0

    @property
    def seats(self) -> Mapping[State, int]:
        """The number of seats in each state."""
        return self._processor.shard.state_counts

    @property
    def unconfirmed(self) -> int:
        """The number of unconfirmed outbox messages."""
        return len(self._outbox)

    @property
    def stalled(self) -> Mapping[str, int]:
        """The number of messages that the broker is not taking, by recipient."""
        return self._outbox.stalled

    @property
    def without_heartbeats(self) -> Mapping[str, int]:
        """The number of sessions of each gateway that sends no heartbeats."""
        return self._processor.reporter.without_heartbeats

    def receive_heartbeat(self, heartbeat: DecodedHeartbeat) -> None:
        """Queue a gateway's heartbeat behind the deliveries that have arrived."""
        self._heartbeats.put(heartbeat, self._mailbox.last_tag)

    async def _loop(self, release: asyncio.Event, on_live: Callable[[], None]) -> None:
        clock, mailbox, next_batch = self._context.clock, self._mailbox, 0
        interval = from_seconds(self._context.options.commit_interval_seconds)
        # This record marks the journal as owned before any delivery is processed. Otherwise a crash
        # before the first commit would leave what a power cut leaves: redeliveries and no record.
        await self._commit([])
        await self._finish_tick()
        while not release.is_set():
            now = clock.now()
            if mailbox and (not 0 < next_batch - now <= interval or mailbox.urgent.is_set()):
                mailbox.urgent.clear()
                await self._process_next_batch()
                next_batch = now + interval
                if self._ticker.returned:
                    on_live()
            elif mailbox:
                await clock.wait(mailbox.urgent, next_batch)
            else:
                mailbox.wakeup.clear()
                await clock.wait(mailbox.wakeup, None)

    async def _process_next_batch(self) -> None:
        """Process the next batch, first journaling any attempt at a suspected poison message."""
        await self._outbox.wait_for_capacity()
        batch, suspects = self._next_batch()
        if not suspects:
            await self._process_batch(batch, may_defer=True)
            return
        await self._delay_retry(suspects)
        # One shard at a time. A crash counts against every attempt that is under way, so another
        # shard's poison message could otherwise get a player's valid action dead-lettered.
        async with self._context.poison_lock:
            self._processor.deduplicator.record_attempts(suspects)
            await self._commit([])
            await self._process_batch(batch, may_defer=False)

    async def _delay_retry(self, suspects: list[Delivery]) -> None:
        """Wait until this lease is old enough to retry a message, longer with each attempt.

        A worker that keeps crashing at start-up for another reason would otherwise use up the
        attempts of whichever valid event is first in the queue, and dead-letter it.
        """
        if attempts := max(map(self._processor.deduplicator.attempt_count, suspects)):
            options, clock = self._context.options, self._context.clock
            age = min(POISON_RETRY_SECONDS * 2**attempts, options.lease_seconds / 2)
            await clock.wait(asyncio.Event(), self._owner.since + from_seconds(age))

    async def _process_batch(self, batch: list[Delivery], *, may_defer: bool) -> None:
        """Apply a batch and, unless it can wait for a later one, commit and acknowledge it.

        A tick with many deadlines ends the batch and takes several commits.
        """
        processor = self._processor
        processor.shard.policies = self._context.active.policies
        self._known_policies |= processor.shard.policies.by_digest
        processor.reads_heartbeats = self._context.heartbeat_stream.is_readable
        now, messages = self._apply_outages()
        for index, delivery in enumerate(batch):
            if index and self._is_batch_full(now):
                self._mailbox.put_back(batch[index:])
                del batch[index:]
                break
            for heartbeat in self._heartbeats.pop_before(delivery):
                messages.extend(processor.process_heartbeat(heartbeat, now))
            messages.extend(self._process(delivery, now))
        if self._mailbox:
            # The batch was full. A tick among the rest has already signalled its arrival, so it
            # would wait a commit interval for each batch ahead of it, and its decisions with it.
            self._mailbox.urgent.set()
        self._uncommitted += batch
        events, ticks = processor.event_count, sum(map(is_tick, self._uncommitted))
        if may_defer and not (messages or ticks or processor.has_replies) and self._can_defer(now):
            self._reschedule_tick.set()
            return
        deliveries, self._uncommitted = self._uncommitted, []
        if processor.deduplicator.uncommitted and all(map(_is_transient, deliveries)):
            # None of these replaces the retained delivery. If they pushed its key out of the
            # window, the next owner would take its redelivery for a rollback of the journal.
            for retained in self._retained:
                processor.deduplicator.register(retained)
        if messages or not all(map(is_probe, deliveries)):
            await self._commit(messages)
            self._context.metrics.commit_batch_size.observe(events + ticks)
        await self._acknowledge(deliveries)
        await self._finish_tick()

    async def _finish_tick(self) -> None:
        """Fire the rest of a tick's deadlines, even if a previous owner received it.

        No delivery may come in between. These commits acknowledge nothing, so their loss in a power
        cut would go unnoticed, although their decisions were published. If the next owner applied
        an action or a reconnect first, it would contradict one of them.
        """
        processor = self._processor
        while processor.unfinished_tick:
            await self._outbox.wait_for_capacity()
            await self._commit(processor.fire(processor.unfinished_tick, self._context.clock.now()))

    def _process(self, delivery: Delivery, now: int) -> list[Message]:
        """Process a delivery, unless it has crashed too many owners."""
        attempts = self._processor.deduplicator.attempt_count(delivery)
        if attempts <= MAX_ATTEMPTS:
            return self._processor.process(delivery, now, self._ticker)
        if attempts == MAX_ATTEMPTS + 1 and is_batch(delivery.body):
            return self._processor.split_poison_batch(delivery, now)
        return self._processor.dead_letter_poison(delivery, now)

    def _apply_outages(self) -> tuple[int, list[Message]]:
        """Stop the clocks for any outage before a batch. Return the time and the messages."""
        now, outages = self._ticker.drain_outages()
        return now, [
            item for outage in outages for item in self._processor.apply_outage(outage, now)
        ]

    def _is_batch_full(self, started: int) -> bool:
        """Return whether it is time to commit. One delivery can hold many events."""
        events = self._processor.event_count
        return (
            events >= self._context.options.commit_batch_size
            or self._processor.unfinished_tick is not None
            or (events >= MIN_BATCH_EVENTS and self._context.clock.now() - started > MAX_BATCH_TIME)
        )

    def _can_defer(self, started: int) -> bool:
        """Return whether deliveries without outputs may wait for the commit of the next tick."""
        has_room = len(self._uncommitted) < self._context.options.max_retained
        return has_room and not self._is_batch_full(started)

    async def _acknowledge(self, deliveries: list[Delivery]) -> None:
        """Acknowledge everything except the latest event or tick that cannot expire.

        A standby learns that it is active only from a delivery. If this worker died with an empty
        queue, deadlines would wait for the standby's next probe, up to 10 s later. `recovery` also
        needs that redelivery: without it, a handover would look like a purged queue.
        """
        self._watchdog.check()
        pending = [*self._retained, *deliveries]
        while len(pending) > 1 and _is_transient(pending[-1]):
            await self._consumer.acknowledge(pending.pop().tag)
        self._retained = [pending.pop()]
        if pending:
            await self._consumer.acknowledge(pending[-1].tag, multiple=True)

    def _next_batch(self) -> tuple[list[Delivery], list[Delivery]]:
        """Return the next batch and the suspected poison messages in it.

        Suspects share a batch on their first attempt. A few crashes make a whole prefetch suspect,
        and two commits for each message would hold the shard up. Later attempts are isolated, or
        one poison message would take the valid events in its batch to the dead letters with it.
        """
        batch: list[Delivery] = []
        suspects: list[Delivery] = []
        size, limit = 0, self._context.options.commit_batch_size
        while self._mailbox and len(batch) < limit and size < MAX_BATCH_BYTES:
            delivery = self._mailbox.first
            is_suspect = self._processor.deduplicator.is_suspect(delivery)
            is_isolated = is_suspect and self._processor.deduplicator.attempt_count(delivery) > 0
            if is_isolated and batch:
                break
            batch.append(self._mailbox.pop())
            size += len(delivery.body)
            if is_suspect:
                suspects.append(delivery)
            if is_isolated:
                break
        return batch, suspects

    async def _commit(self, messages: list[Message]) -> None:
        """Commit all that has been processed as one record, then release its messages."""
        self._reschedule_tick.set()
        commit = self._processor.take_commit(self._journal.entries_to_rewrite)
        audit = audit_messages.collect(messages, commit.audit)
        entries = self._outbox.add([*messages, *audit_messages.encode(audit, self._known_policies)])
        owner = self._owner._replace(reads_heartbeats=self._context.heartbeat_stream.is_readable)
        record = replace(
            commit.record, outbox=entries, sent_through=self._outbox.sent_through, owner=owner
        )
        loop, metrics = asyncio.get_running_loop(), self._context.metrics
        started = loop.time()
        size = await self._journal.commit(record)
        self._watchdog.reset()
        metrics.commits.observe(loop.time() - started)
        metrics.journal_bytes.inc(size)
        self._processor.reporter.committed()
        self._outbox.mark_committed()
        # Not earlier: an engine applies the decision in a reply. If this record were then fenced,
        # the next owner could decide the same turn differently.
        self._context.replies.send(commit.replies)

    async def _drain(self) -> None:
        """Wait for publisher confirms and journal them, so the next owner need not republish."""
        with suppress(TimeoutError):
            async with asyncio.timeout(DRAIN_SECONDS):
                await self._outbox.flush()
        await self._commit([])
        if self._uncommitted:
            await self._acknowledge(self._uncommitted)

    async def _keep_ticking(self) -> None:
        """Send ticks independently of the commit loop.

        A tick's place in the queue decides who was in time. Sent after a slow commit, it would let
        a late action count, and the gap between its confirms would look like an outage.
        """
        while True:
            now, earliest = self._ticker.now(), self._processor.shard.deadlines.next()
            due = self._ticker.due(earliest[0] if earliest else None)
            if due > now:
                self._reschedule_tick.clear()
                await self._context.clock.wait(self._reschedule_tick, due)
            else:
                await self._send_tick()

    async def _send_tick(self) -> None:
        self._is_sending_tick = True
        result = await self._context.connection.publish(self._ticker.next(self._queue))
        self._is_sending_tick = False
        if result is PublishResult.CONFIRMED:
            self._ticker.confirm()
            self._outbox.tick_confirmed()

    async def _fail_when_lost(self) -> None:
        raise LeaseLostError(*await asyncio.shield(self._journal.lost))

    async def _wake_on(self, release: asyncio.Event) -> None:
        await release.wait()
        self._mailbox.wakeup.set()


def _is_transient(delivery: Delivery) -> bool:
    """Return whether a delivery could disappear from the queue before it is redelivered."""
    return delivery.can_expire or is_probe(delivery)
