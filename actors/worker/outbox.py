"""The transactional outbox: outgoing messages, retained until the broker confirms them.

Messages are published in the background once their journal record is committed. A shard's next
owner republishes unconfirmed messages with the same id and body, so consumers can deduplicate them.
"""

from __future__ import annotations

import asyncio
import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.topology import DEAD_LETTER_EXCHANGE, DECISIONS, EVENT_EXCHANGES
from actors.broker.transport import Connection, Message, PublishResult
from actors.worker.journal import OutboxEntry
from actors.worker.messages import merge_batches
from actors.worker.telemetry.metrics import Metrics
from statecharts.base.time import SECOND, from_rfc3339
from statecharts.messages.batches import load_all
from statecharts.messages.outputs import DecisionMade, EventRefused

MIN_RETRY_SECONDS = 0.2
MAX_RETRY_SECONDS = 5.0
MAX_ATTEMPTS = 20
"""Attempts before a message that a full queue rejects is dropped (about 90 seconds)."""
MAX_UNCONFIRMED = 10_000
"""The shard pauses at this many unconfirmed messages, not counting refusals or retries."""
MAX_RETRYING = 10_000
"""While this many messages await a retry, further failures are dropped or pause the shard."""
URGENT_WINDOW = 128
"""The most decisions and republished events in flight per shard."""
MAX_WINDOW = 16
"""The limit for other messages. Ticks and journal records wait behind them on the connection."""
REFUSAL_WINDOW = 2
"""The limit for refusals and dead letters, which any publisher can cause in any number."""
MAX_REFUSALS = 10_000
"""Further ones are dropped while this many are waiting, so that they never pause the shard."""
_BOUNDED_EXCHANGES = (DECISIONS, DEAD_LETTER_EXCHANGE)
_DECISION_KEY_PREFIX = f"{DecisionMade.name}."
_REFUSAL_KEY_PREFIX = f"{EventRefused.name}."


class _SendQueue:
    """The numbers of committed messages whose first attempt has not finished."""

    def __init__(self) -> None:
        self.waiting: deque[int] = deque()
        self.in_flight: set[int] = set()

    def __len__(self) -> int:
        return len(self.waiting) + len(self.in_flight)

    def take(self, window: int, before: float = math.inf) -> Iterator[int]:
        """Yield waiting numbers below `before` until `window` are in flight."""
        while self.waiting and self.waiting[0] < before and len(self.in_flight) < window:
            self.in_flight.add(number := self.waiting.popleft())
            yield number


class Outbox:
    """The unconfirmed messages of one shard, in order of their numbers."""

    def __init__(self, log: FilteringBoundLogger, metrics: Metrics, clock: Clock) -> None:
        self._log = log
        self._metrics = metrics
        self._clock = clock
        self._last = 0
        self._uncommitted: list[OutboxEntry] = []
        self._urgent, self._others, self._refusals = _SendQueue(), _SendQueue(), _SendQueue()
        self._unconfirmed: dict[int, Message] = {}
        self._failures: dict[int, int] = {}
        """Failed attempts by message number."""
        self._has_failures = asyncio.Event()
        self._to_send = asyncio.Event()
        self._progress = asyncio.Event()

    def __len__(self) -> int:
        """Return the number of unconfirmed messages."""
        return len(self._unconfirmed)

    def restore(self, entries: Iterable[OutboxEntry], sent_through: int) -> None:
        """Load the previous owner's unconfirmed messages and schedule them for publishing."""
        self._uncommitted = [*entries]
        self._unconfirmed = dict(self._uncommitted)
        self._last = max((sent_through, *self._unconfirmed))
        self.mark_committed()

    @property
    def sent_through(self) -> int:
        """The number up to which all messages are confirmed or dropped."""
        return next(iter(self._unconfirmed)) - 1 if self._unconfirmed else self._last

    def add(self, messages: Iterable[Message]) -> tuple[OutboxEntry, ...]:
        """Assign numbers to one commit's messages, and hold them until `mark_committed`."""
        kept = enumerate(self._shed_refusals(merge_batches(messages)), self._last + 1)
        entries = tuple(OutboxEntry(number, message) for number, message in kept)
        self._unconfirmed.update(entries)
        self._uncommitted += entries
        self._last += len(entries)
        return entries

    def mark_committed(self) -> None:
        """Release all added messages for publishing."""
        for number, message in self._uncommitted:
            # A rerouted action must reach its shard before the turn's deadline.
            if _is_decision(message) or message.exchange in EVENT_EXCHANGES:
                self._urgent.waiting.append(number)
            elif _is_refusal(message):
                self._refusals.waiting.append(number)
            else:
                self._others.waiting.append(number)
            self._to_send.set()
        self._uncommitted.clear()

    async def wait_for_capacity(self) -> None:
        """Wait until the outbox is below `MAX_UNCONFIRMED`."""
        await self._wait_while(lambda: self._backlog >= MAX_UNCONFIRMED)

    async def flush(self) -> None:
        """Wait until every committed message is confirmed or has failed at least once."""
        await self._wait_while(lambda: any((self._urgent, self._others, self._refusals)))

    async def run(self, connection: Connection, check_lease: Callable[[], None]) -> None:
        """Publish committed messages and retry failures, until cancelled.

        Args:
            connection: The broker connection.
            check_lease: Called before each round of publishing. It raises if the lease has expired.

        Raises:
            ExceptionGroup: Containing ConnectionLostError or the error from `check_lease`.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._resend(connection, check_lease))
            while True:
                await self._to_send.wait()
                self._to_send.clear()
                if numbers := self._next_batch():
                    tasks.create_task(self._send(connection, check_lease, numbers))

    @property
    def _backlog(self) -> int:
        return len(self) - len(self._refusals) - min(len(self._failures), MAX_RETRYING)

    async def _wait_while(self, condition: Callable[[], bool]) -> None:
        while condition():
            self._progress.clear()
            await self._progress.wait()

    def _shed_refusals(self, messages: Iterable[Message]) -> Iterator[Message]:
        is_full, dropped = len(self._refusals) >= MAX_REFUSALS, 0
        for message in messages:
            if is_full and _is_refusal(message):
                dropped += 1
            else:
                yield message
        if dropped:
            self._log.error("refusals_dropped", count=dropped)
            self._metrics.dropped.inc(dropped)

    async def _send(
        self, connection: Connection, check_lease: Callable[[], None], numbers: list[int]
    ) -> None:
        check_lease()
        await self._publish(connection, numbers)
        for queue in (self._urgent, self._others, self._refusals):
            queue.in_flight.difference_update(numbers)
        self._to_send.set()

    async def _resend(self, connection: Connection, check_lease: Callable[[], None]) -> None:
        """Retry failed messages with exponential backoff."""
        delay = MIN_RETRY_SECONDS
        while True:
            await self._has_failures.wait()
            await asyncio.sleep(delay)
            failed = list(self._failures)
            for start in range(0, len(failed), MAX_WINDOW):
                check_lease()
                await self._publish(connection, failed[start : start + MAX_WINDOW])
            delay = min(2 * delay, MAX_RETRY_SECONDS) if self._failures else MIN_RETRY_SECONDS

    async def _publish(self, connection: Connection, numbers: list[int]) -> None:
        """Publish messages, await the confirms and schedule any retries."""
        results = await asyncio.gather(
            *(self._publish_one(connection, self._unconfirmed[number]) for number in numbers),
            return_exceptions=True,
        )
        for number, result in zip(numbers, results, strict=True):
            if isinstance(result, BaseException):
                raise result
            if self._is_final(self._unconfirmed[number], result):
                self._remove(number)
            else:
                self._record_failure(number, result)
        if not self._failures:
            self._has_failures.clear()
        self._progress.set()

    async def _publish_one(self, connection: Connection, message: Message) -> PublishResult:
        """Publish one message and record its latency."""
        loop = asyncio.get_running_loop()
        started = loop.time()
        result = await connection.publish(message)
        if result is PublishResult.CONFIRMED:
            self._metrics.confirms.observe(loop.time() - started)
            if _is_decision(message):
                # Read the deadlines from the body, since a previous owner may have decided them.
                for decision in load_all(message.body):
                    lateness = self._clock.now() - from_rfc3339(decision["time"])
                    self._metrics.lateness_until_confirmed.observe(lateness / SECOND)
        return result

    def _next_batch(self) -> list[int]:
        """Return the messages to publish next, in order. None overtakes an urgent one."""
        urgent = [*self._urgent.take(URGENT_WINDOW)]
        # A channel sends one message per pass of the event loop, and a pass is long while shards
        # fire deadlines. Behind their own countdowns, a storm's decisions would wait for its end.
        if any(_is_decision(message) for _, message in self._uncommitted):
            return urgent
        before = self._urgent.waiting[0] if self._urgent.waiting else math.inf
        refusals = self._refusals.take(REFUSAL_WINDOW, before)
        return sorted([*urgent, *self._others.take(MAX_WINDOW, before), *refusals])

    def _is_final(self, message: Message, result: PublishResult) -> bool:
        """Return whether a message needs no retry.

        An output that matches no binding is not retried, because the backend manages its own
        queues. Any other message waits until the worker has restored its destination.
        """
        if result is PublishResult.RETURNED and message.exchange == DECISIONS:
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

    def _record_failure(self, number: int, result: PublishResult) -> None:
        message = self._unconfirmed[number]
        key = message.routing_key
        attempts = self._failures[number] = self._failures.get(number, 0) + 1
        self._has_failures.set()
        if attempts == 1:
            self._log.warning("publish_failed", key=key)
        # Waiting for a full queue would stop the shard, and each retry sends other queues a copy.
        is_full = result is PublishResult.NACKED and message.exchange in _BOUNDED_EXCHANGES
        if is_full and (attempts >= MAX_ATTEMPTS or len(self._failures) > MAX_RETRYING):
            self._log.error("message_dropped", key=key)
            self._metrics.dropped.inc()
            self._remove(number)

    def _remove(self, number: int) -> None:
        del self._unconfirmed[number]
        self._failures.pop(number, None)


def _is_refusal(message: Message) -> bool:
    return message.exchange == DEAD_LETTER_EXCHANGE or (
        message.exchange == DECISIONS and message.routing_key.startswith(_REFUSAL_KEY_PREFIX)
    )


def _is_decision(message: Message) -> bool:
    return message.exchange == DECISIONS and message.routing_key.startswith(_DECISION_KEY_PREFIX)
