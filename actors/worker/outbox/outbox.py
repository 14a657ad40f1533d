"""One shard's outgoing messages, from their commit to their confirm.

1. `add` numbers the messages of a commit, and the lease writes them to the journal.
2. `mark_committed` puts them into their lanes (see `routing`). Nothing is published before that.
3. `run` publishes them in the background, and retries those that the broker rejects.
4. Confirms advance `sent_through`, which the next journal record stores.

The shard's next owner calls `restore`, and republishes everything after `sent_through` with the
same id and body. So a message is published at least once, and consumers can deduplicate it.

A *lane* holds the messages for one AMQP channel. It has *stalled* if the broker confirms the
shard's ticks, but not the lane's messages (see `stalls`). The outputs of turns normally share one
lane. If that lane stalls, their recipients are *isolated*: each engine and gateway gets its own
*copy* of a message, in a lane of its own, so that one broken queue cannot delay the others.

Three kinds of message are dropped: outputs that match no queue, messages that a stalled lane has
held for too long, and *refusals* beyond `MAX_REFUSALS`. A refusal is the notice or the dead letter
for an event that the service has refused. Audit records and rerouted events are never dropped.
"""

import asyncio
import math
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import replace

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.topology import AUDIT, DECISIONS
from actors.broker.transport import Connection, Message, PublishResult
from actors.worker.backoff import backoff_seconds
from actors.worker.journal import OutboxEntry
from actors.worker.outbox.changes import ChangeBatcher
from actors.worker.outbox.lanes import Copy, Lane
from actors.worker.outbox.routing import (
    LOSSLESS_LANES,
    REFUSAL_LANES,
    SHARED_LANE,
    find_routes,
    is_decision,
    normal_lane,
)
from actors.worker.outbox.stalls import StallDetector
from actors.worker.outputs import merge_batches
from actors.worker.publisher import OutputPublisher
from actors.worker.storm import Storm
from actors.worker.telemetry.metrics import Metrics
from statecharts.base.time import SECOND, from_rfc3339
from statecharts.messages.batches import load_all

MIN_RETRY_SECONDS = 0.2
MAX_RETRY_SECONDS = 5.0
MAX_UNCONFIRMED = 10_000
"""The shard stops processing while this many messages are unconfirmed.

Refusals, and the outputs in the lanes of isolated recipients, do not count.
"""
MAX_REFUSALS = 10_000
"""The most refusals and dead letters that may wait. More are dropped, and never stop the shard."""


class Outbox:
    """The unconfirmed messages of one shard, in order of their numbers.

    Args:
        connection: The lease's connection, for the audit records.
        publisher: Publishes everything else.
        log: The logger.
        metrics: The worker's metrics.
        clock: The worker's clock.
        storm: The worker's storm, during which only urgent messages and batches are sent.
        changes: Packs the committed `seat.changed` messages into batches.
    """

    def __init__(
        self,
        connection: Connection,
        publisher: OutputPublisher,
        log: FilteringBoundLogger,
        metrics: Metrics,
        clock: Clock,
        storm: Storm,
        changes: ChangeBatcher,
    ) -> None:
        self._changes = changes
        self._connection = connection
        self._publisher = publisher
        self._log = log
        self._metrics = metrics
        self._clock = clock
        self._storm = storm
        self._is_awaited = False
        """Whether the lease is waiting for confirms."""
        self._last = 0
        """The number of the latest message."""
        self._uncommitted: list[OutboxEntry] = []
        self._unconfirmed: dict[int, int] = {}
        """For each message's number, how many of its copies are neither confirmed nor dropped.

        The count is 0 until the message has been committed.
        """
        self._lanes: dict[str, Lane] = {}
        self._stalls = StallDetector(clock.now())
        self._has_failures = asyncio.Event()
        self._to_send = asyncio.Event()
        self._progress = asyncio.Event()

    def __len__(self) -> int:
        """Return the number of unconfirmed messages."""
        return len(self._unconfirmed)

    @property
    def sent_through(self) -> int:
        """The number up to which all messages are confirmed or dropped."""
        if not self._unconfirmed:
            return self._last
        oldest = next(iter(self._unconfirmed))
        return oldest - 1

    @property
    def stalled(self) -> Counter[str]:
        """The number of messages in stalled lanes.

        The key is the recipient's `source`, or the lane's name if the lane has no single recipient.
        """
        counts = Counter[str]()
        for lane in self._lanes.values():
            if lane.is_stalled:
                counts[lane.label] += len(lane)
        return counts

    # -- Accepting messages

    def restore(self, entries: Iterable[OutboxEntry], sent_through: int) -> None:
        """Load the previous owner's unconfirmed messages and schedule them for publishing."""
        self._uncommitted = list(entries)
        self._unconfirmed = {entry.number: 0 for entry in self._uncommitted}
        self._last = max((sent_through, *self._unconfirmed))
        self.mark_committed()

    def add(self, messages: Iterable[Message]) -> tuple[OutboxEntry, ...]:
        """Assign numbers to one commit's messages, and hold them until `mark_committed`."""
        entries = []
        for message in self._shed_refusals(merge_batches(messages)):
            self._last += 1
            self._unconfirmed[self._last] = 0
            entries.append(OutboxEntry(self._last, message))
        self._uncommitted += entries
        return tuple(entries)

    def mark_committed(self) -> None:
        """Release all added messages for publishing."""
        for number, message in self._changes.pack(self._uncommitted, self.sent_through):
            self._enqueue(number, message, self._stalls.uptime)
        self._uncommitted.clear()

    def _shed_refusals(self, messages: list[Message]) -> list[Message]:
        if self._count(*REFUSAL_LANES) < MAX_REFUSALS:
            return messages
        kept = [message for message in messages if normal_lane(message) not in REFUSAL_LANES]
        if dropped := len(messages) - len(kept):
            self._log.error("refusals_dropped", count=dropped)
            self._metrics.dropped.inc(dropped)
        return kept

    def _enqueue(self, number: int, message: Message, committed_at: int) -> None:
        for route in find_routes(message, isolate=self._stalls.is_isolating):
            if route.lane not in self._lanes:
                answered = self._publisher.answered[route.lane]
                self._lanes[route.lane] = Lane(route.lane, route.recipient, answered)
            self._lanes[route.lane].put(Copy(number, route.message, committed_at))
            self._unconfirmed[number] += 1
        self._to_send.set()

    def _remove(self, copy: Copy) -> None:
        self._unconfirmed[copy.number] -= 1
        if not self._unconfirmed[copy.number]:
            del self._unconfirmed[copy.number]

    def _count(self, *lanes: str) -> int:
        return sum(len(self._lanes[name]) for name in lanes if name in self._lanes)

    # -- Waiting for confirms

    async def wait_for_capacity(self) -> None:
        """Wait until the outbox is below `MAX_UNCONFIRMED`."""
        while self._count(SHARED_LANE, *LOSSLESS_LANES) >= MAX_UNCONFIRMED:
            await self._wait_for_progress()

    async def flush(self) -> None:
        """Wait until every committed message is confirmed, has failed or is in a stalled lane."""
        while any(lane.has_first_attempts and not lane.is_stalled for lane in self._lanes.values()):
            await self._wait_for_progress()

    async def _wait_for_progress(self) -> None:
        self._progress.clear()
        self._is_awaited = True
        self._to_send.set()
        try:
            await self._progress.wait()
        finally:
            self._is_awaited = False

    # -- Publishing

    async def run(self, check_lease: Callable[[], None]) -> None:
        """Publish committed messages and retry failures, until cancelled.

        Args:
            check_lease: Called before each round of publishing. It raises if the lease has expired.

        Raises:
            ExceptionGroup: Containing ConnectionLostError or the error from `check_lease`.
        """
        self._publisher.connect()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._retry())
            held_until = None
            while True:
                await self._clock.wait(self._to_send, held_until)
                self._to_send.clear()
                # In a storm (see `storm`), hold back the messages that are not urgent. But send
                # them if the lease is waiting for confirms, in `wait_for_capacity` or `flush`. The
                # lease commits nothing while it waits, so holding them back would delay its
                # handover, or make `LeaseWatchdog` end the lease.
                held_until = None if self._is_awaited else self._storm.until
                # Also hold back the messages that are not urgent while the shard is committing more
                # decisions. A channel sends one message per pass of the event loop, and a pass is
                # long while shards fire deadlines. If a storm's decisions were queued behind
                # countdowns, they would not be sent until the storm had ended.
                decisions_follow = any(is_decision(entry.message) for entry in self._uncommitted)
                only_urgent = decisions_follow or held_until is not None
                for lane in self._lanes.values():
                    if copies := lane.take(only_urgent=only_urgent):
                        task = tasks.create_task(self._send(lane, copies, check_lease))
                        lane.tasks.add(task)
                        task.add_done_callback(lane.tasks.discard)

    async def _send(self, lane: Lane, copies: list[Copy], check_lease: Callable[[], None]) -> None:
        """Publish one round of messages, await the confirms and schedule any retries."""
        check_lease()
        publishes = [self._publish(lane.name, copy) for copy in copies]
        results = await asyncio.gather(*publishes, return_exceptions=True)
        for copy, result in zip(copies, results, strict=True):
            if isinstance(result, BaseException):
                raise result
            lane.settle(copy)
            if result is PublishResult.RETURNED and is_decision(copy.message):
                self._report_unroutable(copy.message)
            if _is_final(copy.message, result):
                lane.is_stalled = False
                self._remove(copy)
            else:
                self._record_failure(lane, copy, result)
        self._to_send.set()
        self._progress.set()

    async def _publish(self, lane: str, copy: Copy) -> PublishResult:
        """Publish one message on its lane's channel, and wait for the broker's answer."""
        loop = asyncio.get_running_loop()
        started = loop.time()
        copy.sent_at = min(copy.sent_at, self._stalls.uptime_at(self._clock.now()))
        copy.position = next(self._publisher.positions)

        if lane == AUDIT:
            result = await self._connection.publish(copy.message)
        elif lane == SHARED_LANE:
            result = await self._publisher.publish(copy.message)
        else:
            result = await self._publisher.publish(replace(copy.message, channel=lane))

        self._publisher.answered[lane] = max(self._publisher.answered[lane], copy.position)
        if _is_final(copy.message, result):
            # The copy stays in flight until the rest of its round is answered. Clear `sent_at`, so
            # that the copy does not make the lane seem stalled meanwhile.
            copy.sent_at = math.inf
        if result is PublishResult.CONFIRMED:
            self._report_confirm(copy.message, loop.time() - started)
        return result

    def _record_failure(self, lane: Lane, copy: Copy, result: PublishResult) -> None:
        copy.failures += 1
        copy.was_returned = result is PublishResult.RETURNED
        if copy.failures == 1:
            self._log.warning("publish_failed", key=copy.message.routing_key)
        lane.failed.append(copy)
        self._has_failures.set()

    async def _retry(self) -> None:
        """Queue failed messages again, with exponential backoff."""
        while True:
            await self._has_failures.wait()
            failures = (copy.failures for lane in self._lanes.values() for copy in lane.failed)
            most = max(failures, default=1)
            await asyncio.sleep(backoff_seconds(most, MIN_RETRY_SECONDS, MAX_RETRY_SECONDS))
            self._has_failures.clear()
            for lane in self._lanes.values():
                lane.retry_failed()
            self._to_send.set()

    def _report_confirm(self, message: Message, seconds: float) -> None:
        self._metrics.confirms.observe(seconds)
        if is_decision(message):
            # Read the deadlines from the body, because a previous owner may have made these
            # decisions.
            for decision in load_all(message.body):
                lateness = self._clock.now() - from_rfc3339(decision["time"])
                self._metrics.lateness_until_confirmed.observe(lateness / SECOND)

    def _report_unroutable(self, decisions: Message) -> None:
        self._metrics.unroutable.inc(len(load_all(decisions.body)))
        self._log.error(
            "decision_unroutable",
            exchange=DECISIONS,
            key=decisions.routing_key,
            hint="the engine has stopped, or has not declared and bound its queue",
        )

    # -- Reacting to stalls

    def tick_confirmed(self) -> None:
        """Look for stalled lanes, now that a confirmed tick shows that the broker is working."""
        is_check_due = self._stalls.count_tick(self._clock.now())
        if is_check_due:
            self._check_lanes()
        # Reconnect if the connection is lost. After a stall, also renew the connection, because the
        # stalled channel may never be answered again.
        self._publisher.connect(renew=self._stalls.is_isolating or bool(self.stalled))

    def _check_lanes(self) -> None:
        for lane in self._lanes.values():
            self._stalls.note_progress(lane, self._publisher.answered[lane.name])

        shared = self._lanes.get(SHARED_LANE)
        if shared and self._stalls.is_overdue(shared):
            self._isolate_recipients(shared)

        for lane in list(self._lanes.values()):
            if not lane.is_stalled and self._stalls.is_overdue(lane):
                lane.is_stalled = True
                self._log.error("outputs_stalled", recipient=lane.label)
            if lane.is_stalled and lane.recipient is not None:
                self._stalls.isolate()
            if lane.is_stalled and lane.name not in LOSSLESS_LANES:
                self._drop_oldest(lane)
            if len(lane) == 0:
                del self._lanes[lane.name]
        self._progress.set()

    def _isolate_recipients(self, shared: Lane) -> None:
        """Replace each message in the shared lane with a copy for each of its recipients."""
        self._stalls.isolate()
        for copy in shared.clear():
            self._enqueue(copy.number, copy.message, copy.committed_at)
            self._remove(copy)

    def _drop_oldest(self, lane: Lane) -> None:
        dropped = self._stalls.drop_oldest(lane)
        if not dropped:
            return
        for copy in dropped:
            self._remove(copy)
        self._log.error("messages_dropped", recipient=lane.label, count=len(dropped))
        self._metrics.dropped.inc(len(dropped))
        # `StallDetector.drop_oldest` has put the lane's remaining messages back, either to be
        # retried or to be sent again. Wake both of the tasks that handle them.
        self._has_failures.set()
        self._to_send.set()


def _is_final(message: Message, result: PublishResult) -> bool:
    """Return whether a message needs no retry.

    An output that matches no binding is not retried, because the backend manages its own queues.
    Any other message waits until the worker has restored its destination.
    """
    if result is PublishResult.RETURNED:
        return message.exchange == DECISIONS
    return result is PublishResult.CONFIRMED
