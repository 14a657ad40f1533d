"""The transactional outbox: outgoing messages, retained until the broker confirms them.

Messages are published in the background once their journal record is committed. A shard's next
owner republishes unconfirmed messages with the same id and body, so consumers can deduplicate them.

Messages wait in *lanes*, each with a channel of its own, because a queue without a leader holds up
everything behind its first message on a channel. The turns' outputs normally share one lane, which
keeps them in order. If the broker confirms ticks but not that lane, the outbox *isolates* their
recipients: each gateway gets its own copies in its own lane, and each engine one lane for decisions
and one for the rest. What a stalled lane cannot deliver is eventually dropped.
"""

from __future__ import annotations

import asyncio
import math
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import chain
from operator import attrgetter
from urllib.parse import unquote

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.topology import AUDIT, DEAD_LETTER_EXCHANGE, DECISIONS, EVENT_EXCHANGES
from actors.broker.transport import Connection, Message, PublishResult
from actors.worker.journal import OutboxEntry
from actors.worker.messages import merge_batches
from actors.worker.publisher import OutputPublisher
from actors.worker.telemetry.metrics import Metrics
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339
from statecharts.messages.batches import load_all
from statecharts.messages.outputs import DecisionMade, EventRefused
from statecharts.model.context import TICK_INTERVAL

MIN_RETRY_SECONDS = 0.2
MAX_RETRY_SECONDS = 5.0
STALL_AFTER = 1500 * MILLISECOND
"""A lane is stalled once a message that it has sent stays unconfirmed for longer than this."""
DROP_AFTER = 90 * SECOND
"""The age at which a stalled lane drops an output. Until then, a restore must read its record."""
ISOLATE_FOR = 60 * SECOND
"""How long recipients stay isolated after the last stall. It outlasts `publisher.RENEW_AFTER`."""
MAX_UNCONFIRMED = 10_000
"""The shard pauses at this many unconfirmed messages, not counting refusals or isolated outputs."""
MAX_STALLED = 10_000
"""A stalled lane with more outputs than this drops the oldest."""
URGENT_WINDOW = 128
"""The most decisions or republished events in flight per lane."""
MAX_WINDOW = 16
"""The limit for other messages, which compete with ticks and journal records for the event loop."""
REFUSAL_WINDOW = 2
"""The limit for refusals and dead letters, which any publisher can cause in any number."""
MAX_REFUSALS = 10_000
"""Further ones are dropped while this many are waiting, so that they never pause the shard."""
_SHARED = DECISIONS
_REFUSAL_LANES = (EventRefused.name, DEAD_LETTER_EXCHANGE)
_LOSSLESS_LANES = (AUDIT, *EVENT_EXCHANGES)
_DECISION_KEY_PREFIX = f"{DecisionMade.name}."
_REFUSAL_KEY_PREFIX = f"{EventRefused.name}."


@dataclass(slots=True, eq=False)
class _Copy:
    """A committed message, or one recipient's copy of it. Times are `Outbox._uptime`."""

    number: int
    message: Message
    committed_at: int
    sent_at: float = math.inf
    """When it was first sent, or last moved up in its channel."""
    position: int = 0
    """Its place among the messages that the worker has sent."""
    failures: int = 0
    was_returned: bool = False
    """Whether the last attempt found no queue. It is then kept until the worker has restored it."""


class _SendQueue:
    """Messages that are sent in order, with at most `window` in flight."""

    def __init__(self, window: int) -> None:
        self._window = window
        self.waiting: deque[_Copy] = deque()
        self.in_flight: dict[_Copy, None] = {}

    def take(self, before: float = math.inf) -> Iterator[_Copy]:
        """Yield the waiting messages with numbers below `before`, until the window is full."""
        while (
            self.waiting and self.waiting[0].number < before and len(self.in_flight) < self._window
        ):
            self.in_flight[copy := self.waiting.popleft()] = None
            yield copy


class _Lane:
    """The unconfirmed messages of one channel.

    Args:
        recipient: The `source` of an isolated engine or gateway, or None for a standing lane.
        window: The limit for messages that are not urgent.
        answered: The highest position that the broker has answered on the channel.
    """

    def __init__(self, recipient: str | None, window: int, answered: int) -> None:
        self.recipient = recipient
        self.urgent, self.others = _SendQueue(URGENT_WINDOW), _SendQueue(window)
        self.retries = _SendQueue(MAX_WINDOW)
        self.queues = self.urgent, self.others, self.retries
        self.failed: list[_Copy] = []
        """The messages that await their next retry."""
        self.tasks: set[asyncio.Task[None]] = set()
        self.is_stalled = False
        self.answered = answered
        """How far the broker had answered the channel at the last check."""

    def __len__(self) -> int:
        sizes = (len(queue.waiting) + len(queue.in_flight) for queue in self.queues)
        return len(self.failed) + sum(sizes)

    def put(self, copy: _Copy) -> None:
        """Queue a message for its first attempt."""
        # A rerouted action must reach its shard before the turn's deadline.
        is_urgent = _is_decision(copy.message) or copy.message.exchange in EVENT_EXCHANGES
        (self.urgent if is_urgent else self.others).waiting.append(copy)

    def take(self, *, only_urgent: bool) -> list[_Copy]:
        """Return the messages to publish next, in order. None overtakes an urgent one."""
        urgent = [*self.urgent.take()]
        if only_urgent:
            return urgent
        before = self.urgent.waiting[0].number if self.urgent.waiting else math.inf
        copies = chain(urgent, self.others.take(before), self.retries.take())
        return sorted(copies, key=attrgetter("number"))

    def sent(self) -> Iterator[_Copy]:
        """Return the messages that have been sent at least once."""
        return chain(self.failed, self.retries.waiting, *(each.in_flight for each in self.queues))

    def follow(self, answered: int, now: int) -> None:
        """Restart the wait of the messages that are only queued behind others that are moving.

        All shards share the channel, and in a storm a message can wait in it for seconds. Isolating
        the recipients would then multiply the messages of a worker that is already behind.
        """
        if answered > self.answered:
            for copy in chain(self.urgent.in_flight, self.others.in_flight):
                if copy.position > answered:
                    copy.sent_at = now
        self.answered = answered

    def clear(self) -> list[_Copy]:
        """Stop waiting for confirms, and remove and return all messages in order."""
        copies = [*self.sent(), *self.urgent.waiting, *self.others.waiting]
        for task in self.tasks:
            task.cancel()
        for queue in self.queues:
            queue.waiting.clear()
            queue.in_flight.clear()
        self.failed.clear()
        return sorted(copies, key=attrgetter("number"))


class Outbox:
    """The unconfirmed messages of one shard, in order of their numbers.

    Args:
        connection: The lease's connection, for the audit records.
        publisher: Publishes everything else.
        log: The logger.
        metrics: The worker's metrics.
        clock: The worker's clock.
    """

    def __init__(
        self,
        connection: Connection,
        publisher: OutputPublisher,
        log: FilteringBoundLogger,
        metrics: Metrics,
        clock: Clock,
    ) -> None:
        self._connection = connection
        self._publisher = publisher
        self._log = log
        self._metrics = metrics
        self._clock = clock
        self._last = 0
        self._uncommitted: list[OutboxEntry] = []
        self._unconfirmed: dict[int, int] = {}
        """How many copies of each message are left, by number."""
        self._lanes: dict[str, _Lane] = {}
        """By the name of their channel."""
        self._uptime = 0
        """For how many microseconds the broker has confirmed this lease's ticks."""
        self._last_tick = clock.now()
        self._next_check = self._isolated_until = 0
        self._has_failures = asyncio.Event()
        self._to_send = asyncio.Event()
        self._progress = asyncio.Event()

    def __len__(self) -> int:
        """Return the number of unconfirmed messages."""
        return len(self._unconfirmed)

    def restore(self, entries: Iterable[OutboxEntry], sent_through: int) -> None:
        """Load the previous owner's unconfirmed messages and schedule them for publishing."""
        self._uncommitted = [*entries]
        self._unconfirmed = {entry.number: 0 for entry in self._uncommitted}
        self._last = max((sent_through, *self._unconfirmed))
        self.mark_committed()

    @property
    def sent_through(self) -> int:
        """The number up to which all messages are confirmed or dropped."""
        return next(iter(self._unconfirmed)) - 1 if self._unconfirmed else self._last

    @property
    def stalled(self) -> Counter[str]:
        """The number of messages in stalled lanes, by the recipient's `source` or the lane."""
        counts = Counter[str]()
        for name, lane in self._lanes.items():
            if lane.is_stalled:
                counts[lane.recipient or name] += len(lane)
        return counts

    def add(self, messages: Iterable[Message]) -> tuple[OutboxEntry, ...]:
        """Assign numbers to one commit's messages, and hold them until `mark_committed`."""
        kept = enumerate(self._shed_refusals(merge_batches(messages)), self._last + 1)
        entries = tuple(OutboxEntry(number, message) for number, message in kept)
        self._unconfirmed.update((entry.number, 0) for entry in entries)
        self._uncommitted += entries
        self._last += len(entries)
        return entries

    def mark_committed(self) -> None:
        """Release all added messages for publishing."""
        for number, message in self._uncommitted:
            self._enqueue(number, message, self._uptime)
        self._uncommitted.clear()

    def tick_confirmed(self) -> None:
        """Find the lanes that have stalled, now that the broker has shown that it works.

        Only the time between regular confirms counts. Otherwise a disk alarm or an election would
        stall every lane, and drop outputs that the broker is about to take.
        """
        now = self._clock.now()
        self._uptime += min(max(0, now - self._last_tick), TICK_INTERVAL)
        self._last_tick = now
        if self._uptime >= self._next_check:  # Every deadline has a tick of its own.
            self._next_check = self._uptime + TICK_INTERVAL // 2
            self._check_lanes()
        self._publisher.connect(renew=self._is_isolating or bool(self.stalled))

    async def wait_for_capacity(self) -> None:
        """Wait until the outbox is below `MAX_UNCONFIRMED`."""
        await self._wait_while(lambda: self._count(_SHARED, *_LOSSLESS_LANES) >= MAX_UNCONFIRMED)

    async def flush(self) -> None:
        """Wait until every committed message is confirmed, has failed or is in a stalled lane."""
        await self._wait_while(
            lambda: any(
                queue.waiting or queue.in_flight
                for lane in self._lanes.values()
                for queue in (lane.urgent, lane.others)
                if not lane.is_stalled
            )
        )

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
            while True:
                await self._to_send.wait()
                self._to_send.clear()
                # A channel sends one message per pass of the event loop, and a pass is long while
                # shards fire deadlines. Behind their own countdowns, a storm's decisions would wait
                # for its end.
                has_more = any(_is_decision(message) for _, message in self._uncommitted)
                for name, lane in self._lanes.items():
                    if copies := lane.take(only_urgent=has_more):
                        task = tasks.create_task(self._send(name, lane, copies, check_lease))
                        lane.tasks.add(task)
                        task.add_done_callback(lane.tasks.discard)

    # -- Lanes

    @property
    def _is_isolating(self) -> bool:
        return self._uptime < self._isolated_until

    def _enqueue(self, number: int, message: Message, committed_at: int) -> None:
        for name, recipient, routed in _route(message, isolate=self._is_isolating):
            if name not in self._lanes:
                window = REFUSAL_WINDOW if name in _REFUSAL_LANES else MAX_WINDOW
                self._lanes[name] = _Lane(recipient, window, self._publisher.answered[name])
            self._lanes[name].put(_Copy(number, routed, committed_at))
            self._unconfirmed[number] += 1
        self._to_send.set()

    def _remove(self, copy: _Copy) -> None:
        self._unconfirmed[copy.number] -= 1
        if not self._unconfirmed[copy.number]:
            del self._unconfirmed[copy.number]

    def _count(self, *names: str) -> int:
        return sum(len(self._lanes.get(name, ())) for name in names)

    def _check_lanes(self) -> None:
        for name, lane in self._lanes.items():
            lane.follow(self._publisher.answered[name], self._uptime)
        if (shared := self._lanes.get(_SHARED)) and self._is_overdue(shared):
            self._isolated_until = self._uptime + ISOLATE_FOR
            for copy in shared.clear():
                self._enqueue(copy.number, copy.message, copy.committed_at)
                self._remove(copy)
        for name, lane in [*self._lanes.items()]:
            if self._is_overdue(lane) and not lane.is_stalled:
                lane.is_stalled = True
                self._log.error("outputs_stalled", recipient=lane.recipient or name)
            if lane.is_stalled and lane.recipient is not None:
                self._isolated_until = self._uptime + ISOLATE_FOR
            if lane.is_stalled and name not in _LOSSLESS_LANES:
                self._drop_oldest(name, lane)
            if not lane:
                del self._lanes[name]
        self._progress.set()

    def _is_overdue(self, lane: _Lane) -> bool:
        return any(self._uptime - copy.sent_at > STALL_AFTER for copy in lane.sent())

    def _drop_oldest(self, name: str, lane: _Lane) -> None:
        """Drop what a stalled lane has held for too long, or has no room for."""

        def is_expired(copy: _Copy) -> bool:
            return self._uptime - copy.committed_at > DROP_AFTER and not copy.was_returned

        excess, dropped = len(lane) - MAX_STALLED, 0
        if excess <= 0 and not any(map(is_expired, lane.sent())):
            return
        for copy in lane.clear():
            if dropped < excess or is_expired(copy):
                dropped += 1
                self._remove(copy)
            elif copy.failures:
                lane.failed.append(copy)
            else:
                lane.put(copy)
        self._log.error("messages_dropped", recipient=lane.recipient or name, count=dropped)
        self._metrics.dropped.inc(dropped)
        self._has_failures.set()
        self._to_send.set()

    def _shed_refusals(self, messages: Iterable[Message]) -> Iterator[Message]:
        is_full, dropped = self._count(*_REFUSAL_LANES) >= MAX_REFUSALS, 0
        for message in messages:
            if is_full and _standing_lane(message) in _REFUSAL_LANES:
                dropped += 1
            else:
                yield message
        if dropped:
            self._log.error("refusals_dropped", count=dropped)
            self._metrics.dropped.inc(dropped)

    async def _wait_while(self, condition: Callable[[], bool]) -> None:
        while condition():
            self._progress.clear()
            await self._progress.wait()

    # -- Publishing

    async def _send(
        self, name: str, lane: _Lane, copies: list[_Copy], check_lease: Callable[[], None]
    ) -> None:
        """Publish messages, await the confirms and schedule any retries."""
        check_lease()
        results = await asyncio.gather(
            *(self._publish(name, copy) for copy in copies), return_exceptions=True
        )
        for copy, result in zip(copies, results, strict=True):
            if isinstance(result, BaseException):
                raise result
            for queue in lane.queues:
                queue.in_flight.pop(copy, None)
            if self._is_final(copy.message, result):
                lane.is_stalled = False
                self._remove(copy)
            else:
                self._record_failure(lane, copy, result)
        self._to_send.set()
        self._progress.set()

    async def _publish(self, lane: str, copy: _Copy) -> PublishResult:
        """Publish one message and record its latency."""
        loop, message = asyncio.get_running_loop(), copy.message
        started, copy.sent_at = loop.time(), min(copy.sent_at, self._uptime)
        copy.position = next(self._publisher.positions)
        if lane == AUDIT:
            result = await self._connection.publish(message)
        else:
            routed = message if lane == _SHARED else replace(message, channel=lane)
            result = await self._publisher.publish(routed)
        self._publisher.answered[lane] = max(self._publisher.answered[lane], copy.position)
        if result is PublishResult.CONFIRMED or _is_unroutable(message, result):
            copy.sent_at = math.inf  # It stays in flight until the rest of its round is answered.
        if result is PublishResult.CONFIRMED:
            self._metrics.confirms.observe(loop.time() - started)
            if _is_decision(message):
                # Read the deadlines from the body, since a previous owner may have decided them.
                for decision in load_all(message.body):
                    lateness = self._clock.now() - from_rfc3339(decision["time"])
                    self._metrics.lateness_until_confirmed.observe(lateness / SECOND)
        return result

    def _is_final(self, message: Message, result: PublishResult) -> bool:
        """Return whether a message needs no retry.

        An output that matches no binding is not retried, because the backend manages its own
        queues. Any other message waits until the worker has restored its destination.
        """
        if _is_unroutable(message, result):
            if _is_decision(message):
                self._metrics.unroutable.inc(len(load_all(message.body)))
                self._log.error(
                    "decision_unroutable",
                    exchange=DECISIONS,
                    key=message.routing_key,
                    hint="the engine has stopped, or has not declared and bound its queue",
                )
            return True
        return result is PublishResult.CONFIRMED

    def _record_failure(self, lane: _Lane, copy: _Copy, result: PublishResult) -> None:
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
            failed = (copy for lane in self._lanes.values() for copy in lane.failed)
            rounds = max((copy.failures for copy in failed), default=1)
            await asyncio.sleep(min(MIN_RETRY_SECONDS * 2 ** min(rounds - 1, 8), MAX_RETRY_SECONDS))
            self._has_failures.clear()
            for lane in self._lanes.values():
                lane.retries.waiting += lane.failed
                lane.failed.clear()
            self._to_send.set()


def _route(message: Message, *, isolate: bool) -> Iterator[tuple[str, str | None, Message]]:
    """Yield each copy of a message with its lane and, if that is isolated, its recipient."""
    lane = _standing_lane(message)
    if lane != _SHARED or not isolate:
        yield lane, None, message
        return
    # A gateway that observes a table binds its `seat.changed`, and so can stall the lane in which
    # the engine receives those. It cannot bind decisions.
    engine = message.routing_key.rpartition(".")[2]
    kind = DecisionMade.name if _is_decision(message) else "engine"
    yield f"{kind}.{engine}", unquote(engine), replace(message, bcc=())
    for key in message.bcc:
        yield key, unquote(key.partition(".")[2]), replace(message, routing_key=key, bcc=())


def _standing_lane(message: Message) -> str:
    if message.exchange == DECISIONS and message.routing_key.startswith(_REFUSAL_KEY_PREFIX):
        return EventRefused.name
    return message.exchange or AUDIT


def _is_unroutable(message: Message, result: PublishResult) -> bool:
    return result is PublishResult.RETURNED and message.exchange == DECISIONS


def _is_decision(message: Message) -> bool:
    return message.exchange == DECISIONS and message.routing_key.startswith(_DECISION_KEY_PREFIX)
