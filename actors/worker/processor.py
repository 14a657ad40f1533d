"""Deduplicates, decodes, authorizes and applies the deliveries of one shard.

This module does no broker I/O. Its results depend only on the deliveries, their order and the times
passed in, which are in microseconds since the epoch.
"""

from collections import OrderedDict, defaultdict
from collections.abc import Callable, Iterable
from functools import partial
from hashlib import blake2b

from msgspec import structs
from prometheus_client import Counter
from structlog.typing import FilteringBoundLogger

from actors.broker.slots import BROADCAST_KEY, SLOTS, is_routed_correctly, slot_of
from actors.broker.topology import is_probe
from actors.broker.transport import Delivery, Message
from actors.shard.late_disconnects import LateDisconnect
from actors.shard.shadow import Comparison
from actors.shard.shard import (
    FAILURE_REASON,
    AuditRecord,
    GatewayExpired,
    Observation,
    Shard,
    Verdict,
    build_refusal_notice,
)
from actors.shard.table_records import TableRecord
from actors.shard.timeline import Timeline
from actors.worker import messages, replies, roles, ticks
from actors.worker.heartbeats import DecodedHeartbeat
from actors.worker.journal import Record
from actors.worker.options import Options
from actors.worker.refusals import BatchRefusals
from actors.worker.telemetry.metrics import UNDECODED, Metrics, SkipReason
from statecharts.base.digests import digest128
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND, from_seconds, to_rfc3339
from statecharts.messages.batches import Batch, is_batch, split
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import (
    DecisionMade,
    EventRefused,
    Output,
    SeatChanged,
    TurnUncovered,
)
from statecharts.model.step import Outage
from statecharts.policies.policy import Policies

POISON_DELIVERY_COUNT = 3
"""A message redelivered this often is suspected of crashing workers (a poison message)."""
MAX_CLOCK_SKEW = 2 * SECOND
"""An event dated further ahead of the worker's clock than this is reported."""
MAX_DEADLINES = 64
"""The most deadlines that a tick fires before their decisions are committed and published."""
MAX_SUSPECTS = 4096
MAX_SKEW_WARNINGS = 64
"""The maximum number of publishers per lease whose clock skew is logged."""


class DeliveryProcessor:
    """Turns deliveries into state changes and outgoing messages for the duration of one lease.

    Args:
        policies: The policies for new turns.
        options: The worker's options.
        log: The logger.
        metrics: Updated by `report_committed`.
        restored: The state read from the journal.
        slots: The shard's slots.
    """

    def __init__(
        self,
        policies: Policies,
        options: Options,
        log: FilteringBoundLogger,
        metrics: Metrics,
        restored: Record,
        slots: range = range(SLOTS),
    ) -> None:
        self.shard = Shard(
            policies,
            max_clock_lag=from_seconds(options.max_clock_lag),
            timelines="all" if options.audit_all_turns else "eventful",
            all_changes=options.all_changes,
            observer=self._observe,
        )
        self.shard.restore(restored.changes)
        self.audit: list[AuditRecord] = []
        """Audit records. The caller commits them and clears the list."""
        self._slots = slots
        self.last_tick = restored.last_tick
        """The send time of the last tick from any owner."""
        self.attempts = dict(restored.attempts)
        """Unfinished attempts at suspected poison messages, by deduplication key."""
        self.dedup_window = max(options.prefetch, restored.dedup_window)
        """The number of keys to retain, which is the number of possible redeliveries."""
        self.expects_redelivery = restored.expects_redelivery
        self._metrics = metrics
        self._options = options
        self._log = log
        self._recent_keys = OrderedDict.fromkeys(restored.dedup_keys)
        """Recent deduplication keys, oldest first."""
        self._skewed_sources: set[str] = set()
        """Event sources whose clock skew has been logged."""
        self._uncommitted_keys: list[str] = []
        self.events = 0
        """Events processed since the last record, counting each element of a batch."""
        self.unfinished_tick: int | None = None
        """The send time of a tick with deadlines left. Pass it to `fire` before any delivery."""
        self.replies: list[Message] = []
        """Replies to queries. The caller sends them after the commit and clears the list."""
        self._batch_refusals: BatchRefusals | None = None
        """Set while the elements of a batch are processed."""
        self._pending_decisions: list[DecisionMade] = []
        self._pending_counts = defaultdict[tuple[Counter, tuple[str, ...]], int](int)
        """Increments deferred until the commit, so that a retried batch is not counted twice."""

    def apply_outage(self, outage: Outage, now: int) -> list[Message]:
        """Stop the turns' clocks. Only an outage with recovery time is counted, and alerted on."""
        outputs, length = self.shard.apply_outage(outage, now), outage.end - outage.start
        is_long = length > from_seconds(self._options.outage_threshold_seconds)
        if length < 0:
            self.last_tick = self.last_tick and self.last_tick + length
            self._log.warning("clock_set_back", seconds=-length / SECOND, hint="check NTP")
        else:
            if is_long:
                self._count(self._metrics.outages)
            (self._log.warning if is_long else self._log.debug)(
                "outage_detected",
                start=to_rfc3339(outage.start),
                end=to_rfc3339(outage.end),
                moved=len(outputs),
            )
        return self._emit(outputs)

    def detect_data_loss(self, first: Delivery) -> bool:
        """Return whether a lease's first event or tick reveals a recreated or purged queue.

        Owners always leave a message unacknowledged, so an intact queue starts with a redelivery.
        """
        is_lost = self.expects_redelivery and not first.redelivered
        self.expects_redelivery = True
        if is_lost:
            self._count(self._metrics.queues_lost)
            self._log.error("shard_queue_lost", since=to_rfc3339(self.last_tick or 0))
        return is_lost

    def process(self, delivery: Delivery, now: int, ticker: ticks.Ticker) -> list[Message]:
        """Process one delivery and return the messages to publish after the commit."""
        if is_probe(delivery):
            return []
        if ticks.is_tick(delivery):
            if (sent := ticker.receive(delivery)) is None:
                return []
            self.last_tick = sent
            return self.fire(sent, now)
        if delivery.redelivered:
            self._count(self._metrics.redeliveries)
        key = dedup_key(delivery)
        is_duplicate = delivery.redelivered and key in self._recent_keys
        self._mark_processed(key)
        if is_duplicate:
            self.events += 1
            self._count(self._metrics.events, UNDECODED, SkipReason.DUPLICATE)
            return []
        if (owned := messages.select_owned(delivery, self._slots)) is None:
            return []
        return self.process_body(owned, now)

    def process_heartbeat(self, heartbeat: DecodedHeartbeat, now: int) -> list[Message]:
        """Apply a heartbeat from the stream."""
        return self._apply(heartbeat.event, lambda: heartbeat.delivery, now)

    def process_body(self, delivery: Delivery, now: int) -> list[Message]:
        """Apply, reroute or refuse the contents of a message, without deduplicating it."""
        if isinstance(size := delivery.headers.get(messages.TRUNCATED), int):
            self.events += 1
            limit = messages.size_limit(delivery.body)
            detail = f"the message has {size} bytes; the limit is {limit}"
            return self._refuse(delivery, EventRefusedError(RefusalCode.TOO_LARGE, detail), now)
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
        # Until the first redelivery, this header is whatever the publisher sent.
        if not delivery.redelivered or not isinstance(count, int) or count < POISON_DELIVERY_COUNT:
            return False
        return not ticks.is_tick(delivery) and dedup_key(delivery) not in self._recent_keys

    def attempt_count(self, delivery: Delivery) -> int:
        """Return the number of unfinished attempts at a suspected poison message."""
        return self.attempts.get(dedup_key(delivery), 0) if self.attempts else 0

    def record_attempts(self, deliveries: Iterable[Delivery]) -> None:
        """Count one attempt for each distinct delivery."""
        for key in dict.fromkeys(map(dedup_key, deliveries)):
            self.attempts[key] = self.attempts.pop(key, 0) + 1
        while len(self.attempts) > MAX_SUSPECTS:
            del self.attempts[next(iter(self.attempts))]

    def dead_letter_poison(self, delivery: Delivery, now: int) -> list[Message]:
        """Refuse a message that repeatedly crashed workers, without decoding it."""
        self._mark_processed(dedup_key(delivery))
        self.events += 1
        self._log.error("poison_message_dead_lettered")
        return self._refuse_as_failed(delivery, now)

    def split_poison_batch(self, delivery: Delivery, now: int) -> list[Message]:
        """Republish the events of a poison batch individually, without decoding them.

        The events lose their place in the queue, but only the poison event is dead-lettered.
        """
        if not roles.is_key_checked(delivery):  # Republishing would vouch for its key.
            return self.dead_letter_poison(delivery, now)
        self._mark_processed(dedup_key(delivery))
        self.events += 1
        self._log.error("poison_batch_split")
        owned = messages.select_owned(delivery, self._slots)
        try:
            elements = split(owned.body) if owned else []
        except EventRefusedError as refusal:
            return self._refuse(delivery, refusal, now)
        self._count(self._metrics.events, UNDECODED, SkipReason.SPLIT)
        return [messages.unbatch(delivery, element) for element in elements]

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
        for decision in self._pending_decisions:
            # A discard's rule would tell a gateway whether the player held the card that it sent.
            rule = decision.action if decision.card else decision.rule
            labels = rule, decision.action, decision.policy.name
            self._metrics.decisions.labels(*labels).inc()
            self._metrics.lateness_until_made.observe(decision.late_ms / 1000)
            self._log.info("decision", **_log_fields(decision))
        self._pending_decisions.clear()

    def _count(self, counter: Counter, *labels: str, amount: int = 1) -> None:
        self._pending_counts[counter, labels] += amount

    def _mark_processed(self, key: str) -> None:
        self._recent_keys[key] = None
        self._recent_keys.move_to_end(key)
        if len(self._recent_keys) > self.dedup_window:
            self._recent_keys.popitem(last=False)
        self._uncommitted_keys.append(key)
        self.attempts.pop(key, None)

    # -- Events

    def _process_batch(self, delivery: Delivery, now: int) -> list[Message]:
        """Process a batch's events in order, accepting or refusing each separately."""
        try:
            batch = Batch(delivery.body)
        except EventRefusedError as refusal:
            self.events += 1
            return self._refuse(delivery, refusal, now)
        except Exception as error:  # noqa: BLE001 - no message may stop the shard
            self.events += 1
            self._observe(error)
            return self._refuse_as_failed(delivery, now)
        self._count(self._metrics.batches)
        outgoing: list[Message] = []
        refusals = self._batch_refusals = BatchRefusals(len(delivery.body))
        indexes = refusals.group_short(batch.elements)
        self.events += max(1, len(indexes))
        for index in indexes:
            extract = partial(_element, delivery, batch, index)
            outgoing += self._process_event(partial(batch.event, index), delivery, extract, now)
        self._batch_refusals = None
        for count, body, summary in refusals.groups():
            group = structs.replace(delivery, body=body)
            outgoing += self._report(group, summary, now, UNDECODED, count)
        return outgoing

    def _process_event(
        self,
        read: Callable[[], Event],
        delivery: Delivery,
        extract: Callable[[], Delivery],
        now: int,
    ) -> list[Message]:
        """Process one event, refusing it if an internal error occurs.

        Args:
            read: Decodes the event.
            delivery: The delivery that contains the event, possibly a batch.
            extract: Returns a delivery with only this event, for dead-lettering or rerouting.
            now: The current time.
        """
        try:
            return self._validate_and_apply(read, delivery, extract, now)
        except Exception as error:  # noqa: BLE001 - no message may stop the shard
            self._observe(error)
            return self._refuse_as_failed(extract(), now)

    def _validate_and_apply(
        self,
        read: Callable[[], Event],
        delivery: Delivery,
        extract: Callable[[], Delivery],
        now: int,
    ) -> list[Message]:
        try:
            event = read()
        except EventRefusedError as refusal:
            return self._refuse(extract(), refusal, now)
        try:
            event = roles.authorize(event, delivery)
        except EventRefusedError as refusal:
            return self._refuse(extract(), refusal, now, event.name)
        # The routing key proves nothing: a CC header delivers a copy to any other shard.
        is_here = is_routed_correctly(delivery.routing_key, event.table_id) and (
            not event.table_id or slot_of(event.table_id) in self._slots
        )
        if event.name is Trigger.TABLE_QUERY:
            return self._answer(event, extract(), now, is_here=is_here)
        if is_here:
            return self._apply(event, extract, now)
        if messages.REROUTED in delivery.headers:
            detail = "routing key: rerouted to the wrong shard; run `seatwarden topology check`"
            misrouted = EventRefusedError(RefusalCode.INVALID, detail, event.identity)
            return self._refuse(extract(), misrouted, now, event.name)
        self._count(self._metrics.events, event.name, SkipReason.REROUTED)
        return [messages.reroute(extract(), event.table_id)]

    def _answer(
        self, query: Event, delivery: Delivery, now: int, *, is_here: bool
    ) -> list[Message]:
        try:
            replies.check_query(query, delivery, is_here=is_here)
        except EventRefusedError as refusal:
            return self._refuse(delivery, refusal, now, query.name)
        state = self.shard.query(query, now)
        self.replies.append(replies.reply_message(delivery, state))
        self._count(self._metrics.events, query.name, Verdict.APPLIED)
        return []

    def _apply(self, event: Event, extract: Callable[[], Delivery], now: int) -> list[Message]:
        arrival = now
        if event.timestamp > now:
            # Such events are dated on arrival, so they need distinct times to keep their order.
            arrival = max(now, self.shard.watermark + 1)
            if event.timestamp > now + MAX_CLOCK_SKEW:
                self._report_clock_skew(event, now)
        result = self.shard.apply(event, arrival)
        if (refusal := result.refusal) is not None:
            outgoing = self._emit([o for o in result.outputs if not isinstance(o, EventRefused)])
            if not self._group(delivery := extract(), refusal):
                outgoing += self._report(delivery, refusal, now, event.name)
            return outgoing
        self._count(self._metrics.events, event.name, result.verdict)
        if result.verdict is Verdict.IGNORED:
            self._log.debug("event_ignored", type=event.name, id=event.id, reason=result.reason)
        return self._emit(result.outputs)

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

    def _refuse_as_failed(self, delivery: Delivery, now: int) -> list[Message]:
        refusal = EventRefusedError(RefusalCode.FAILED, FAILURE_REASON)
        return self._refuse(delivery, refusal, now)

    def _refuse(
        self, delivery: Delivery, refusal: EventRefusedError, now: int, name: str = UNDECODED
    ) -> list[Message]:
        """Refuse a message that was not applied to the shard."""
        self.shard.record_refusal(refusal, now, delivery.user)
        if self._group(delivery, refusal):
            return []
        return self._report(delivery, refusal, now, name)

    def _group(self, delivery: Delivery, refusal: EventRefusedError) -> bool:
        """Return whether a refusal is left to be reported with others at the end of its batch."""
        batch = self._batch_refusals
        return batch is not None and batch.group(delivery.body, refusal)

    def _report(
        self, delivery: Delivery, refusal: EventRefusedError, now: int, name: str, count: int = 1
    ) -> list[Message]:
        """Return the refusal and the dead letter for `count` refused events."""
        # Every shard receives a broadcast, and only an internal error can differ between them.
        is_copy = delivery.routing_key == BROADCAST_KEY and 0 not in self._slots
        if is_copy and refusal.code is not RefusalCode.FAILED:
            return []
        notice = build_refusal_notice(refusal, now, digest128(delivery.body.hex()))
        source = notice.recipient or messages.find_sender(delivery)
        notice = notice.model_copy(update={"recipient": source, "refused_user": delivery.user})
        if replies.can_reply(delivery):
            self.replies.append(replies.reply_message(delivery, notice))
        letter = self._dead_letter(delivery, refusal, now, name, count)
        return [messages.refusal_message(notice, delivery), letter]

    def _dead_letter(
        self, delivery: Delivery, refusal: EventRefusedError, now: int, name: str, count: int = 1
    ) -> Message:
        self._count(self._metrics.events, name, Verdict.REFUSED, amount=count)
        self._count(self._metrics.refusals, refusal.code, amount=count)
        self._log.warning(
            "event_refused",
            code=refusal.code,
            detail=refusal.detail,
            source=refusal.identity.source,
            id=refusal.identity.id,
            user=delivery.user,
        )
        return messages.dead_letter(delivery, refusal, now)

    # -- Outputs

    def _observe(self, observation: Observation) -> None:
        """Derive audit records, metrics and logs from what the shard has done."""
        match observation:
            case Timeline() | Comparison() | TableRecord():
                self.audit.append(observation)
            case LateDisconnect():
                self.audit.append(observation)
                gateway = self._metrics.gateway_label(observation.gateway)
                self._count(self._metrics.late_disconnects, gateway, observation.missed)
            case GatewayExpired():
                self._count(self._metrics.gateway_expiries)
                self._log.warning("gateway_expired", gateway=observation.source)
            case Exception():
                self._count(self._metrics.internal_errors)
                self._log.error("internal_error", exc_info=observation)

    def _emit(self, outputs: list[Output]) -> list[Message]:
        """Count the outputs and return the messages that publish them."""
        for output in outputs:
            if isinstance(output, DecisionMade):
                self._pending_decisions.append(output)
            elif isinstance(output, TurnUncovered):
                self._count(self._metrics.uncovered, output.reason)
        return [messages.output_message(output, self._audience(output)) for output in outputs]

    def _audience(self, output: Output) -> tuple[str, ...]:
        return self.shard.gateways_at(output.table_id) if isinstance(output, SeatChanged) else ()


def dedup_key(delivery: Delivery) -> str:
    """Return the digest by which a redelivery is recognized."""
    digest = blake2b(delivery.routing_key.encode(), digest_size=8)
    digest.update(b"\0" + delivery.body)
    return digest.hexdigest()


def _element(delivery: Delivery, batch: Batch, index: int) -> Delivery:
    """Return a delivery containing only one element of a batch."""
    return structs.replace(delivery, body=batch.elements[index])


def _log_fields(decision: DecisionMade) -> dict[str, object]:
    """Return a decision's log fields, which include no card."""
    return {
        "action": decision.action.value,
        "rule": decision.rule.value,
        "table": decision.table_id,
        "seat": decision.seat,
        "hand": decision.hand_id,
        "turn": decision.turn_id,
        "player": decision.player_id,
        "connected": decision.connected,
        "late_ms": decision.late_ms,
    }
