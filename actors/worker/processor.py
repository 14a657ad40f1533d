"""Deduplicates, decodes, authorizes and applies the deliveries of one shard.

This module does no broker I/O. Its results depend only on the deliveries, their order and the times
passed in, which are in microseconds since the epoch.
"""

from collections import OrderedDict, defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from hashlib import blake2b

from msgspec import structs
from prometheus_client import Counter
from structlog.typing import FilteringBoundLogger

from actors.broker.clock import ClockStep
from actors.broker.slots import SLOTS, is_routed_correctly
from actors.broker.topology import is_probe
from actors.broker.transport import Delivery, Message
from actors.shard.shard import Shard, Verdict, build_rejection_notice
from actors.shard.snapshots import ShardSnapshot
from actors.worker import messages, replies, ticks
from actors.worker.journal import Record
from actors.worker.mailbox import Received
from actors.worker.options import Options
from actors.worker.telemetry.metrics import UNDECODED, Metrics, SkipReason
from actors.worker.ticks import MAX_CLOCK_SKEW, ArrivalTracker
from statecharts.base.digests import digest128
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND, from_seconds, to_rfc3339
from statecharts.messages.batches import Batch, is_batch, split
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import ConnectionStorm, DecisionMade, Output, TurnUncovered
from statecharts.messages.payloads import Producer
from statecharts.model.context import Outage

POISON_DELIVERY_COUNT = 3
"""A message redelivered this often is suspected of crashing workers (a poison message)."""
MAX_TICK_GAP = ticks.TICK_INTERVAL * 3 // 2
"""A longer gap between ticks may have delayed gateway heartbeats as well."""
MAX_DEADLINES = 64
"""The most deadlines that a tick fires before their decisions are committed and published."""
MAX_SUSPECTS = 4096
MAX_SKEW_WARNINGS = 64
"""The maximum number of publishers per lease whose clock skew is logged."""


class DeliveryProcessor:
    """Turns deliveries into state changes and outgoing messages for the duration of one lease.

    Args:
        shard: An empty shard, into which `restored` is loaded.
        options: The worker's options.
        log: The logger.
        metrics: Updated by `report_committed`.
        restored: The state read from the journal.
        now: The current time.
        clock_steps: The clock's growing list of forward steps.
        slots: The shard's slots.
    """

    def __init__(
        self,
        shard: Shard,
        options: Options,
        log: FilteringBoundLogger,
        metrics: Metrics,
        restored: Record,
        now: int,
        clock_steps: Sequence[ClockStep] = (),
        slots: range = range(SLOTS),
    ) -> None:
        shard.restore(restored.changes)
        self._clock_steps, self._steps_applied = clock_steps, len(clock_steps)
        self.shard = shard
        self._slots = slots
        self.arrivals = ArrivalTracker(
            restored.changes.watermark, now, trust_broker_timestamps=options.trust_broker_timestamps
        )
        self.last_heartbeat = restored.last_heartbeat
        """The arrival time of the last tick from any owner."""
        self.attempts = dict(restored.attempts)
        """Unfinished attempts at suspected poison messages, by deduplication key."""
        self.dedup_window = max(options.prefetch, restored.dedup_window)
        """The number of keys to retain, which is the number of possible redeliveries."""
        self.expects_redelivery = restored.expects_redelivery
        self._metrics = metrics
        self._reported_timestamp_rejections = 0
        self._options = options
        self._publishers = options.publishers
        self._log = log
        self._outage_threshold = from_seconds(options.outage_threshold_seconds)
        self._recent_keys = OrderedDict.fromkeys(restored.dedup_keys)
        """Recent deduplication keys, oldest first."""
        self._skewed_sources: set[str] = set()
        """Event sources whose clock skew has been logged."""
        self._received_at, self._stall_ended = now, 0
        """The times from the `Received` value that is being processed."""
        self._uncommitted_keys: list[str] = []
        self.events = 0
        """Events processed since the last record, counting each element of a batch."""
        self.unfinished_tick: int | None = None
        """The arrival time of a tick with deadlines left. Pass it to `fire` before any delivery."""
        self.replies: list[Message] = []
        """Replies to queries. The caller sends them after the commit and clears the list."""
        self._pending_decisions: list[DecisionMade] = []
        self._pending_counts = defaultdict[tuple[Counter, tuple[str, ...]], int](int)
        """Increments deferred until the commit, so that a retried batch is not counted twice."""
        self._is_new_shard = restored.owner is None and not restored.changes.seats
        """True until the first owner of an empty shard applies an event or a tick."""

    def detect_outage(self, arrival: int, now: int) -> list[Message]:
        """Detect an outage and postpone its deadlines before applying what arrived after it.

        A served queue receives a tick every second, so a gap in arrival times is an outage however
        late the queue is read. See "Guarantees" in deploy/clients/protocol.md.
        """
        if self.last_heartbeat is None:
            self.last_heartbeat = arrival
        since = self.last_heartbeat
        outputs: list[Output] = []
        for start, size in self._clock_steps[self._steps_applied :]:
            if arrival > start:
                self._steps_applied += 1
                self._log.warning("clock_stepped_forward", seconds=size / SECOND)
                # Broker timestamps need not have jumped with the worker's clock.
                trusted = self._options.trust_broker_timestamps
                skipped = min(size, arrival - start) if trusted else size
                outputs += self.shard.apply_clock_step(skipped, now)
        if self.arrivals.clock_moved_backwards:
            self.arrivals.clock_moved_backwards = False
            self._log.error("clock_stepped_back", hint="check NTP on all workers and the broker")
            self.last_heartbeat = min(since, arrival)
            since = min(since, arrival - self._outage_threshold)
        elif not self._is_outage(since, arrival) or any(
            arrival <= outage.end for outage in self.shard.outages
        ):
            return self._emit(outputs) if outputs else []
        return self._emit([*outputs, *self._apply_outage(since, max(arrival, now), now)])

    def detect_data_loss(self, first: Delivery, now: int) -> list[Message]:
        """Check a lease's first event or tick for a queue that was recreated or purged.

        Owners always leave a message unacknowledged, so an intact queue starts with a redelivery.
        """
        is_lost = self.expects_redelivery and not first.redelivered
        self.expects_redelivery = True
        if not is_lost:
            return []
        since = min(self.last_heartbeat or now, now)
        self._count(self._metrics.queues_lost)
        self._log.error("shard_queue_lost", since=to_rfc3339(since))
        return self._emit(self._apply_outage(since, now, now))

    def _apply_outage(self, since: int, until: int, now: int) -> list[Output]:
        outage = Outage(since, until + self._outage_threshold)
        outputs = self.shard.apply_outage(outage, now)
        # The wait for a new shard's first worker needs no alert unless events were waiting too.
        if not self._is_new_shard:
            self._count(self._metrics.outages)
            self._log.warning(
                "outage_detected",
                start=to_rfc3339(outage.start),
                end=to_rfc3339(outage.end),
                postponed=len(outputs),
            )
        return outputs

    def process(self, received: Received, now: int, ticker: ticks.Ticker) -> list[Message]:
        """Process one delivery and return the messages to publish after the commit."""
        self._received_at, self._stall_ended = received.at, received.stall_ended
        delivery = received.delivery
        if is_probe(delivery):
            return []
        if ticks.is_tick(delivery):
            return self._process_tick(delivery, now, ticker)
        if delivery.redelivered:
            self._count(self._metrics.redeliveries)
        key = self._key(delivery)
        is_duplicate = delivery.redelivered and key in self._recent_keys
        self._mark_processed(key)
        if is_duplicate:
            self.events += 1
            self._count(self._metrics.events, UNDECODED, SkipReason.DUPLICATE)
            self._skip(delivery, now)
            return []
        if (owned := messages.select_owned(delivery, self._slots)) is None:
            self._skip(delivery, now)
            return []
        return self._process_body(owned, now)

    def _process_body(self, delivery: Delivery, now: int) -> list[Message]:
        if isinstance(size := delivery.headers.get(messages.TRUNCATED), int):
            self.events += 1
            self._skip(delivery, now)
            limit = messages.size_limit(delivery.body)
            detail = f"the message has {size} bytes; the limit is {limit}"
            return self._reject(delivery, EventRejectedError(RejectionCode.TOO_LARGE, detail), now)
        if is_batch(delivery.body):
            return self._process_batch(delivery, now)
        self.events += 1
        return self._process_event(partial(decode, delivery.body), delivery, lambda: delivery, now)

    def fire(self, before: int, now: int) -> list[Message]:
        """Fire one batch of a tick's deadlines, and return the messages to publish."""
        outputs = self.shard.fire(before, now, min(MAX_DEADLINES, self._options.commit_batch_size))
        self.unfinished_tick = before if self.shard.has_overdue(before) else None
        return self._emit(outputs)

    def is_suspect(self, delivery: Delivery) -> bool:
        """Return whether a delivery is unprocessed and may have crashed previous owners."""
        count = delivery.headers.get("x-delivery-count")
        if not isinstance(count, int) or count < POISON_DELIVERY_COUNT:
            return False
        return not ticks.is_tick(delivery) and self._key(delivery) not in self._recent_keys

    def attempt_count(self, delivery: Delivery) -> int:
        """Return the number of unfinished attempts at a suspected poison message."""
        return self.attempts.get(self._key(delivery), 0) if self.attempts else 0

    def record_attempts(self, deliveries: Iterable[Delivery]) -> None:
        """Count one attempt for each distinct delivery."""
        for key in dict.fromkeys(map(self._key, deliveries)):
            self.attempts[key] = self.attempts.pop(key, 0) + 1
        while len(self.attempts) > MAX_SUSPECTS:
            del self.attempts[next(iter(self.attempts))]

    def dead_letter_poison(self, delivery: Delivery, now: int) -> list[Message]:
        """Reject a message that repeatedly crashed workers, without decoding it."""
        self._mark_processed(self._key(delivery))
        self.events += 1
        self._log.error("poison_message_dead_lettered")
        return self._reject_as_failed(delivery, now)

    def split_poison_batch(self, delivery: Delivery, now: int) -> list[Message]:
        """Republish the events of a poison batch individually, without decoding them.

        The events lose their place in the queue, but only the poison event is dead-lettered.
        """
        self._mark_processed(self._key(delivery))
        self.events += 1
        self._log.error("poison_batch_split")
        owned = messages.select_owned(delivery, self._slots)
        try:
            elements = split(owned.body) if owned else []
        except EventRejectedError as rejection:
            return self._reject(delivery, rejection, now)
        self._count(self._metrics.events, UNDECODED, SkipReason.SPLIT)
        self._skip(delivery, now)
        return [
            messages.unbatch(delivery, element, self._principal(delivery)) for element in elements
        ]

    def drain_changes(self) -> ShardSnapshot:
        """Return the state changes since the last call, with the current watermark."""
        return replace(self.shard.drain_changes(), watermark=self.arrivals.watermark)

    def drain_dedup_keys(self) -> tuple[str, ...]:
        """Return the keys of the deliveries processed since the last call, and reset `events`."""
        keys, self._uncommitted_keys = tuple(self._uncommitted_keys), []
        self.events = 0
        return keys

    def report_committed(self) -> None:
        """Update the metrics and log the decisions of the record that was just committed."""
        for (counter, labels), amount in self._pending_counts.items():
            (counter.labels(*labels) if labels else counter).inc(amount)
        self._pending_counts.clear()
        self._metrics.rejected_timestamps.inc(
            self.arrivals.rejected_timestamps - self._reported_timestamp_rejections
        )
        self._reported_timestamp_rejections = self.arrivals.rejected_timestamps
        for decision in self._pending_decisions:
            labels = decision.rule, decision.action, decision.policy.name
            self._metrics.decisions.labels(*labels).inc()
            self._metrics.lateness_until_made.observe(decision.late_ms / 1000)
            self._log.info("decision", **_log_fields(decision))
        self._pending_decisions.clear()

    def _count(self, counter: Counter, *labels: str) -> None:
        self._pending_counts[counter, labels] += 1

    def _mark_processed(self, key: str) -> None:
        self._recent_keys[key] = None
        self._recent_keys.move_to_end(key)
        if len(self._recent_keys) > self.dedup_window:
            self._recent_keys.popitem(last=False)
        self._uncommitted_keys.append(key)
        self.attempts.pop(key, None)

    # -- Time

    def _is_outage(self, last_tick: int, arrival: int) -> bool:
        """Return whether a gap exceeds the threshold, or is about to make a gateway expire."""
        gap = arrival - last_tick
        return gap > self._outage_threshold or (
            gap > MAX_TICK_GAP
            and self.shard.gateways.is_expiring(arrival + ticks.TICK_INTERVAL, self.shard.outages)
        )

    def _process_tick(self, delivery: Delivery, now: int, ticker: ticks.Ticker) -> list[Message]:
        tick = ticks.decode_tick(delivery)
        if tick is None:
            self._count(self._metrics.unreadable_ticks)
            return []
        own = ticker.mark_received(tick)
        timestamp_header = delivery.headers.get("timestamp_in_ms")
        arrival = self.arrivals.tick_arrival(
            tick.sent, timestamp_header, self._received_at, own=own, oldest_in_flight=ticker.oldest
        )
        outgoing = self.detect_outage(arrival, now)
        self._is_new_shard = False
        self.last_heartbeat = max(arrival, self.last_heartbeat or 0)
        if own:
            ticker.record_arrival(tick, arrival)
        return [*outgoing, *self.fire(arrival, now)]

    def _skip(self, delivery: Delivery, now: int) -> None:
        self.arrivals.skip(delivery.headers.get("timestamp_in_ms"), now)

    # -- Events

    def _process_batch(self, delivery: Delivery, now: int) -> list[Message]:
        """Process a batch's events in order, accepting or rejecting each separately."""
        try:
            batch = Batch(delivery.body)
        except EventRejectedError as rejection:
            self.events += 1
            self._skip(delivery, now)
            return self._reject(delivery, rejection, now)
        except Exception as error:  # noqa: BLE001 - no message may stop the shard
            self.events += 1
            self.shard.internal_errors.append(error)
            return self._reject_as_failed(delivery, now)
        self.events += len(batch)
        self._count(self._metrics.batches)
        outgoing: list[Message] = []
        batch.decode_ahead()
        for index in range(len(batch)):
            extract = partial(_element, delivery, batch, index)
            outgoing += self._process_event(partial(batch.event, index), delivery, extract, now)
        return outgoing

    def _process_event(
        self,
        read: Callable[[], Event],
        delivery: Delivery,
        extract: Callable[[], Delivery],
        now: int,
    ) -> list[Message]:
        """Process one event, rejecting it if an internal error occurs.

        Args:
            read: Decodes the event.
            delivery: The delivery that contains the event, possibly a batch.
            extract: Returns a delivery with only this event, for dead-lettering or rerouting.
            now: The current time.
        """
        try:
            return self._validate_and_apply(read, delivery, extract, now)
        except Exception as error:  # noqa: BLE001 - no message may stop the shard
            self.shard.internal_errors.append(error)
            return self._reject_as_failed(extract(), now)

    def _validate_and_apply(
        self,
        read: Callable[[], Event],
        delivery: Delivery,
        extract: Callable[[], Delivery],
        now: int,
    ) -> list[Message]:
        try:
            event = read()
        except EventRejectedError as rejection:
            self._skip(delivery, now)
            return self._reject(extract(), rejection, now)
        if self._publishers is not None:
            try:
                self._publishers.check(event, delivery)
            except EventRejectedError as rejection:
                self._skip(delivery, now)
                return self._reject(extract(), rejection, now, event.name)
        if event.name is Trigger.TABLE_QUERY:
            return self._answer(event, extract(), now)
        if not is_routed_correctly(delivery.routing_key, event.table_id):
            if messages.REROUTED not in delivery.headers:
                self._count(self._metrics.events, event.name, SkipReason.REROUTED)
                self._skip(delivery, now)
                return [messages.reroute(extract(), event.table_id, self._principal(delivery))]
            self._count(self._metrics.misrouted)
        return self._apply(event, delivery, extract, now)

    def _answer(self, query: Event, delivery: Delivery, now: int) -> list[Message]:
        self._skip(delivery, now)
        try:
            replies.check_query(query, delivery)
        except EventRejectedError as rejection:
            return self._reject(delivery, rejection, now, query.name)
        # A decision can name a discarded card, which gateways may not read.
        is_engine = delivery.routing_key.split(".")[1:2] != [Producer.GATEWAY.value] and (
            self._publishers is None or self._publishers.is_engine(delivery)
        )
        state = self.shard.query(query, now, with_decisions=is_engine)
        self.replies.append(replies.reply_message(delivery, state))
        self._count(self._metrics.events, query.name, Verdict.APPLIED)
        return []

    def _apply(
        self, event: Event, delivery: Delivery, extract: Callable[[], Delivery], now: int
    ) -> list[Message]:
        timestamp_header = delivery.headers.get("timestamp_in_ms")
        last = self.shard.last_arrival(event)
        self._is_new_shard = False
        arrival = self.arrivals.event_arrival(
            event.timestamp,
            timestamp_header,
            self._received_at,
            last=last,
            stall_ended=self._stall_ended,
        )
        if event.timestamp > arrival + MAX_CLOCK_SKEW:
            self._report_clock_skew(event, arrival)
        outgoing = self.detect_outage(arrival, now)
        result = self.shard.apply(event, arrival, now)
        outgoing += self._emit(result.outputs)
        if result.rejection is not None:
            return [*outgoing, *self._dead_letter(extract(), result.rejection, now, event.name)]
        self._count(self._metrics.events, event.name, result.verdict)
        if result.verdict is Verdict.IGNORED:
            self._log.debug("event_ignored", type=event.name, id=event.id, reason=result.reason)
        return outgoing

    def _report_clock_skew(self, event: Event, arrival: int) -> None:
        """Count a future-dated event, and log the first from each publisher."""
        self._count(self._metrics.future_dated)
        if (
            event.source not in self._skewed_sources
            and len(self._skewed_sources) < MAX_SKEW_WARNINGS
        ):
            self._skewed_sources.add(event.source)
            seconds = round((event.timestamp - arrival) / SECOND, 1)
            self._log.warning("publisher_clock_ahead", source=event.source, seconds=seconds)

    def _reject_as_failed(self, delivery: Delivery, now: int) -> list[Message]:
        rejection = EventRejectedError(
            RejectionCode.FAILED, "the event could not be processed because of an internal error"
        )
        return self._reject(delivery, rejection, now)

    def _reject(
        self, delivery: Delivery, rejection: EventRejectedError, now: int, name: str = UNDECODED
    ) -> list[Message]:
        """Reject a message that was not applied to the shard."""
        self.shard.record_rejection(rejection, now)
        notice = build_rejection_notice(rejection, now, digest128(delivery.body.hex()))
        if notice.recipient is None:
            notice = notice.model_copy(update={"recipient": messages.find_sender(delivery)})
        if self.shard.spans is not None:
            self.shard.spans.record_rejection(notice, rejection, now, now)
        if replies.can_reply(delivery):
            self.replies.append(replies.reply_message(delivery, notice))
        return [*self._emit([notice]), *self._dead_letter(delivery, rejection, now, name)]

    def _dead_letter(
        self, delivery: Delivery, rejection: EventRejectedError, now: int, name: str = UNDECODED
    ) -> list[Message]:
        self._count(self._metrics.events, name, Verdict.REJECTED)
        self._count(self._metrics.rejections, rejection.code)
        self._log.warning(
            "event_rejected",
            code=rejection.code,
            detail=rejection.detail,
            source=rejection.identity.source,
            id=rejection.identity.id,
        )
        # A worker may have forwarded this message. Record the user who first published it, so
        # that the dead letter can be republished on their behalf.
        principal = delivery.user if self._publishers is None else self._principal(delivery)
        return [messages.dead_letter(delivery, rejection, now, principal)]

    # -- Publisher identity

    def _principal(self, delivery: Delivery) -> str | None:
        """Return the original publisher, or None if it is unknown or permissions are disabled."""
        return None if self._publishers is None else self._publishers.principal(delivery)

    def _key(self, delivery: Delivery) -> str:
        return dedup_key(delivery, self._principal(delivery))

    # -- Outputs

    def _emit(self, outputs: list[Output]) -> list[Message]:
        """Report internal errors, count the outputs and return the messages to publish."""
        for error in self.shard.internal_errors:
            self._count(self._metrics.internal_errors)
            self._log.error("internal_error", exc_info=error)
        self.shard.internal_errors.clear()
        for gateway in self.shard.expired_gateways:
            self._count(self._metrics.gateway_expiries)
            self._log.warning("gateway_expired", gateway=gateway)
        self.shard.expired_gateways.clear()
        if not outputs:
            return []
        for output in outputs:
            if isinstance(output, DecisionMade):
                self._pending_decisions.append(output)
            elif isinstance(output, ConnectionStorm):
                self._count(self._metrics.storms)
            elif isinstance(output, TurnUncovered):
                self._count(self._metrics.uncovered, output.reason)
        return [
            messages.output_message(output)
            for output in outputs
            if messages.should_publish(output, all_changes=self._options.all_changes)
        ]


def dedup_key(delivery: Delivery, principal: str | None = None) -> str:
    """Return the digest by which a redelivery is recognized.

    It includes the publisher, if given. Otherwise an authorized event could be skipped as a
    duplicate of a rejected copy from another user.
    """
    digest = blake2b(delivery.routing_key.encode(), digest_size=8)
    if principal is not None:
        digest.update(b"\0\0" + principal.encode())
    digest.update(b"\0" + delivery.body)
    return digest.hexdigest()


def _element(delivery: Delivery, batch: Batch, index: int) -> Delivery:
    """Return a delivery containing only one element of a batch."""
    return structs.replace(delivery, body=batch.element(index))


def _log_fields(decision: DecisionMade) -> dict[str, object]:
    """Return a decision's log fields. The only card included is the discarded one."""
    return {
        "action": decision.action.value,
        **({"card": decision.card} if decision.card else {}),
        "rule": decision.rule.value,
        "table": decision.table_id,
        "seat": decision.seat,
        "hand": decision.hand_id,
        "turn": decision.turn_id,
        "player": decision.player_id,
        "connected": decision.connected,
        "late_ms": decision.late_ms,
    }
