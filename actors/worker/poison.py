"""Poison messages, which crash every worker that applies them.

A crash redelivers every unacknowledged message, so a high delivery count only makes a message a
*suspect*. To find the message that is to blame, a lease journals an *attempt* at its suspects
before it applies them. If the worker survives, its next record omits that attempt. An attempt that
a new owner finds in the journal has therefore failed. The message is then retried alone, and is
dead-lettered once it has failed `MAX_ATTEMPTS` times.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager

from actors.broker.transport import Delivery, Message
from actors.worker.backoff import backoff_seconds
from actors.worker.context import WorkerContext
from actors.worker.deduplication import dedup_key
from actors.worker.processor import DeliveryProcessor
from actors.worker.ticks import Ticker, is_tick
from statecharts.base.time import from_seconds
from statecharts.messages.batches import is_batch

POISON_DELIVERY_COUNT = 3
"""A message that has been redelivered this often is a suspect."""
MAX_ATTEMPTS = 5
"""Failed attempts at a suspect before it is dead-lettered or, if it is a batch, split."""
MAX_SUSPECTS = 4096
"""The most suspects whose attempts a journal record holds."""
RETRY_SECONDS = 0.25
"""The base of the delay between a handover and a suspect's retry. Each failure doubles it."""


class PoisonGuard:
    """Counts the attempts at a shard's suspects, and keeps poison messages from its processor.

    Args:
        context: The worker's shared state.
        processor: The lease's processor.
        failures: The attempts in the restored journal, by deduplication key.
    """

    def __init__(
        self, context: WorkerContext, processor: DeliveryProcessor, failures: Mapping[str, int]
    ) -> None:
        self._context = context
        self._processor = processor
        self._failures = dict(failures)
        """The attempts of previous owners at messages that are still unprocessed, oldest first."""
        self._taken_over_at = context.clock.now()

    def is_suspect(self, delivery: Delivery) -> bool:
        """Return whether a delivery is unprocessed and may have crashed previous owners."""
        count = delivery.headers.get("x-delivery-count")
        # Until the first redelivery, this header is whatever the publisher sent.
        if not delivery.redelivered or not isinstance(count, int) or count < POISON_DELIVERY_COUNT:
            return False
        return not is_tick(delivery) and not self._processor.deduplicator.has_processed(delivery)

    def needs_isolation(self, delivery: Delivery) -> bool:
        """Return whether a delivery must have a batch of its own.

        Suspects share a batch on their first attempt. After a few crashes, every prefetched message
        is a suspect, and two commits for each of them would hold the shard up. Later attempts are
        made alone. Otherwise the valid events in a poison message's batch would be dead-lettered
        with it.
        """
        return self._count_failures(delivery) > 0 and self.is_suspect(delivery)

    @asynccontextmanager
    async def permit_attempt(self, suspects: Sequence[Delivery]) -> AsyncIterator[None]:
        """Wait until these suspects may be attempted.

        Inside the context, commit both the record of the attempt and the record of its result.
        """
        await self._delay_retry(suspects)
        # Only one shard at a time may make an attempt. A crash counts against every attempt that is
        # under way, so another shard's poison message could otherwise get a player's valid action
        # dead-lettered.
        async with self._context.poison_lock:
            yield

    def attempts(self, suspects: Iterable[Delivery]) -> dict[str, int]:
        """Return the attempts for a journal record, including one at each of these suspects.

        The new attempts are not added to `_failures`. If a batch does not fit into one commit, some
        of its messages are put back into the mailbox. Those messages would otherwise be retried
        alone, as if they had crashed a worker.
        """
        attempts = dict(self._failures)
        distinct_keys = dict.fromkeys(dedup_key(delivery) for delivery in suspects)
        for key in distinct_keys:
            earlier = attempts.pop(key, 0)  # Inserting it again makes it the newest.
            attempts[key] = earlier + 1
        while len(attempts) > MAX_SUSPECTS:
            oldest = next(iter(attempts))
            del attempts[oldest]
        return attempts

    def process(self, delivery: Delivery, now: int, ticker: Ticker) -> list[Message]:
        """Process a delivery unless it has crashed too many owners, and return what to publish."""
        failures = self._count_failures(delivery)
        if failures:
            del self._failures[dedup_key(delivery)]

        if failures < MAX_ATTEMPTS:
            return self._processor.process(delivery, now, ticker)
        if failures == MAX_ATTEMPTS and is_batch(delivery.body):
            return self._processor.split_poison_batch(delivery, now)
        return self._processor.dead_letter_poison(delivery, now)

    def _count_failures(self, delivery: Delivery) -> int:
        if not self._failures:
            return 0  # The usual case, which saves hashing the body.
        return self._failures.get(dedup_key(delivery), 0)

    async def _delay_retry(self, suspects: Sequence[Delivery]) -> None:
        """Wait until the lease is old enough to retry a message, longer with each attempt.

        A worker that keeps crashing at start-up for another reason would otherwise use up the
        attempts of whichever valid event is first in the queue, and dead-letter it.
        """
        failures = max(self._count_failures(delivery) for delivery in suspects)
        if not failures:
            return
        age = backoff_seconds(failures + 1, RETRY_SECONDS, self._context.options.lease_seconds / 2)
        await self._context.clock.wait(asyncio.Event(), self._taken_over_at + from_seconds(age))
