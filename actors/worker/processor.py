"""What one shard makes of its queue: for each delivery one verdict, and messages that follow.

No I/O: the deliveries in their order, and the instants at which they are taken, decide everything.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from hashlib import blake2b

from prometheus_client import Counter
from structlog.typing import FilteringBoundLogger

from actors.broker.slots import is_routed_correctly
from actors.broker.transport import Delivery, Message
from actors.shard.shard import Shard, Verdict, build_rejection_notice
from actors.shard.snapshots import ShardSnapshot
from actors.worker import messages, ticks
from actors.worker.journal import Record
from actors.worker.mailbox import Received
from actors.worker.options import Options
from actors.worker.telemetry.metrics import UNDECODED, Metrics, SkipReason
from actors.worker.ticks import MAX_CLOCK_SKEW, ArrivalTracker
from statecharts.base.digests import digest128
from statecharts.base.time import SECOND, from_seconds, to_rfc3339
from statecharts.messages.batches import Batch, is_batch, split
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import ConnectionStorm, DecisionMade, Output, TurnUncovered
from statecharts.model.context import Outage

POISON_DELIVERY_COUNT = 3
"""A message that came back so often may be what ends its owners: it is tried with care."""
MAX_SUSPECTS = 4096
MAX_SKEW_WARNINGS = 64
"""Of so many senders the log tells that their clocks are ahead."""


class DeliveryProcessor:
    """The way of deliveries into a shard, for the time of one lease."""

    def __init__(
        self,
        shard: Shard,
        options: Options,
        log: FilteringBoundLogger,
        figures: Metrics,
        restored: Record,
        now: int,
    ) -> None:
        """Go on with what earlier owners have written; what is committed is in the `figures`."""
        shard.restore(restored.changes)
        self.shard = shard
        self.arrivals = ArrivalTracker(
            restored.changes.watermark, now, trust_broker_timestamps=options.trust_broker_timestamps
        )
        self.last_heartbeat = restored.last_heartbeat
        """The arrival of the last tick, whoever sent it, in microseconds since 1970."""
        self.attempts = dict(restored.attempts)
        """Deliveries under suspicion: how often they were tried without a verdict."""
        self.dedup_window = max(options.prefetch, restored.dedup_window)
        """How many keys are remembered: as many as can be delivered again."""
        self._figures = figures
        self._disbelieved = 0
        self._options = options
        self._publishers = options.publishers
        self._log = log
        self._settle = from_seconds(options.outage_threshold_seconds)
        self._known = dict.fromkeys(restored.dedup_keys)
        """The latest keys, oldest first."""
        self._ahead: set[str] = set()
        """Senders of whose clocks the log has told."""
        self._received, self._awake_since = now, 0
        """When the delivery that is being taken came to us, and since when we were awake."""
        self._group: list[str] = []
        self.events = 0
        """How many were taken since the last record, those of batches one by one."""
        self._decided: list[DecisionMade] = []
        self._counted: list[tuple[Counter, tuple[str, ...]]] = []
        """What is to be counted when it is committed: else it might count twice."""

    def detect_outage(self, arrival: int, now: int) -> list[Message]:
        """Detect an outage and postpone its deadlines before applying what arrived after it.

        A served queue receives a tick every second, so a gap in arrival times is an outage however
        late the queue is read. See "Guarantees" in deploy/clients/README.md.
        """
        if self.last_heartbeat is None:
            self.last_heartbeat = arrival
        since = self.last_heartbeat
        noticed = max((one.end for one in self.shard.outages), default=0)
        if self.arrivals.has_stepped_back:
            self.arrivals.has_stepped_back = False
            self._log.error("clock_stepped_back")
            self.last_heartbeat = min(since, arrival)
            since = min(since, arrival - self._settle)
        elif arrival - since <= self._settle or arrival <= noticed:
            return []
        interruption = Outage(since, max(arrival, now) + self._settle)
        self._count(self._figures.outages)
        outputs = self.shard.apply_outage(interruption, now)
        self._log.warning(
            "outage_detected",
            start=to_rfc3339(interruption.start),
            end=to_rfc3339(interruption.end),
            moved=len(outputs),
        )
        return self._emit(outputs)

    def process(self, received: Received, now: int, awaited: ticks.Ticker) -> list[Message]:
        """Take one delivery; returns the messages that follow from it."""
        self._received, self._awake_since, delivery = received
        if ticks.is_probe(delivery):
            return []
        if ticks.is_tick(delivery):
            return self._process_tick(delivery, now, awaited)
        if delivery.redelivered:
            self._count(self._figures.redeliveries)
        key = self._key(delivery)
        is_known = delivery.redelivered and key in self._known
        self._cover(key)
        if is_known:
            self.events += 1
            self._count(self._figures.events, UNDECODED, SkipReason.DUPLICATE)
            self._pass_over(delivery, now)
            return []
        if is_batch(delivery.body):
            return self._process_batch(delivery, now)
        self.events += 1
        return self._process_event(partial(decode, delivery.body), delivery, lambda: delivery, now)

    def is_suspect(self, delivery: Delivery) -> bool:
        """Say whether a delivery came back so often that it may have ended its owners."""
        returned = delivery.headers.get("x-delivery-count")
        if not isinstance(returned, int) or returned < POISON_DELIVERY_COUNT:
            return False
        return not ticks.is_tick(delivery) and self._key(delivery) not in self._known

    def attempt_count(self, delivery: Delivery) -> int:
        """Return how often a delivery under suspicion was tried without a verdict."""
        return self.attempts.get(self._key(delivery), 0) if self.attempts else 0

    def record_attempts(self, deliveries: Iterable[Delivery]) -> None:
        """Write down that these are tried now; one that stands there twice is tried once."""
        for key in dict.fromkeys(map(self._key, deliveries)):
            self.attempts[key] = self.attempts.pop(key, 0) + 1
        while len(self.attempts) > MAX_SUSPECTS:
            del self.attempts[next(iter(self.attempts))]

    def dead_letter_poison(self, delivery: Delivery, now: int) -> list[Message]:
        """Refuse a delivery that has ended its owners again and again, unread."""
        self._cover(self._key(delivery))
        self.events += 1
        self._log.error("poison_message_dead_lettered")
        return self._failed(delivery, now)

    def split_poison_batch(self, delivery: Delivery, now: int) -> list[Message]:
        """Have the events of such a batch, unread, come again one by one: each is tried alone.

        That is at the price of their order, and better than to park them all.
        """
        self._cover(self._key(delivery))
        self.events += 1
        self._log.error("poison_batch_split")
        try:
            elements = split(delivery.body)
        except EventRejectedError as refusal:
            return self._reject(delivery, refusal, now)
        self._count(self._figures.events, UNDECODED, SkipReason.SPLIT)
        self._pass_over(delivery, now)
        return [
            messages.unbatch(delivery, element, self._vouched(delivery)) for element in elements
        ]

    def drain_changes(self) -> ShardSnapshot:
        """Return what has changed since this was last asked, and how far time has come."""
        return replace(self.shard.drain_changes(), watermark=self.arrivals.watermark)

    def drain_dedup_keys(self) -> tuple[str, ...]:
        """Return the keys of the deliveries taken since this was last asked."""
        covered, self._group = tuple(self._group), []
        self.events = 0
        return covered

    def report_committed(self) -> None:
        """What was taken is in the journal: count it, and log what was decided."""
        for counter, labels in self._counted:
            (counter.labels(*labels) if labels else counter).inc()
        self._counted.clear()
        self._figures.rejected_timestamps.inc(self.arrivals.rejected_timestamps - self._disbelieved)
        self._disbelieved = self.arrivals.rejected_timestamps
        for decision in self._decided:
            labels = decision.rule, decision.action, decision.policy.name
            self._figures.decisions.labels(*labels).inc()
            self._figures.lateness_until_made.observe(decision.late_ms / 1000)
            self._log.info("decision", **_line(decision))
        self._decided.clear()

    def _count(self, counter: Counter, *labels: str) -> None:
        self._counted.append((counter, labels))

    def _cover(self, key: str) -> None:
        self._known.pop(key, None)
        self._known[key] = None
        if len(self._known) > self.dedup_window:
            del self._known[next(iter(self._known))]
        self._group.append(key)
        self.attempts.pop(key, None)

    # -- Time

    def _process_tick(self, delivery: Delivery, now: int, awaited: ticks.Ticker) -> list[Message]:
        tick = ticks.decode_tick(delivery)
        if tick is None:
            self._count(self._figures.unreadable_ticks)
            return []
        ours = awaited.mark_received(tick)
        stamp = delivery.headers.get("timestamp_in_ms")
        arrival = self.arrivals.tick_arrival(
            tick.sent, stamp, self._received, own=ours, oldest_in_flight=awaited.oldest
        )
        told = self.detect_outage(arrival, now)
        self.last_heartbeat = max(arrival, self.last_heartbeat or 0)
        if ours:
            awaited.record_arrival(tick, arrival)
        return [*told, *self._emit(self.shard.fire(arrival, now))]

    def _pass_over(self, delivery: Delivery, now: int) -> None:
        self.arrivals.skip(delivery.headers.get("timestamp_in_ms"), now)

    # -- Events

    def _process_batch(self, delivery: Delivery, now: int) -> list[Message]:
        """Take all events of a batch in their order: each has its own verdict, all one arrival."""
        try:
            batch = Batch(delivery.body)
        except EventRejectedError as refusal:
            self.events += 1
            self._pass_over(delivery, now)
            return self._reject(delivery, refusal, now)
        except Exception as fault:  # noqa: BLE001 - no message may stop the shard
            self.events += 1
            self.shard.internal_errors.append(fault)
            return self._failed(delivery, now)
        self.events += len(batch)
        self._count(self._figures.batches)
        told: list[Message] = []
        for place in range(len(batch)):
            alone = partial(_element, delivery, batch, place)
            told += self._process_event(partial(batch.event, place), delivery, alone, now)
        return told

    def _process_event(
        self, read: Callable[[], Event], delivery: Delivery, alone: Callable[[], Delivery], now: int
    ) -> list[Message]:
        """Take one event; `alone` is how it would have come by itself, if it stands in a batch."""
        try:
            return self._judge(read, delivery, alone, now)
        except Exception as fault:  # noqa: BLE001 - no message may stop the shard
            self.shard.internal_errors.append(fault)
            return self._failed(alone(), now)

    def _judge(
        self, read: Callable[[], Event], delivery: Delivery, alone: Callable[[], Delivery], now: int
    ) -> list[Message]:
        try:
            event = read()
        except EventRejectedError as refusal:
            self._pass_over(delivery, now)
            return self._reject(alone(), refusal, now)
        if self._publishers is not None:
            try:
                self._publishers.check(event, delivery)
            except EventRejectedError as refusal:
                self._pass_over(delivery, now)
                return self._reject(alone(), refusal, now, event.name)
        if not is_routed_correctly(delivery.routing_key, event.table_id):
            if not messages.was_rerouted(delivery):
                self._count(self._figures.events, event.name, SkipReason.REROUTED)
                self._pass_over(delivery, now)
                return [messages.reroute(alone(), event.table_id, self._vouched(delivery))]
            self._count(self._figures.misrouted)
        return self._apply(event, delivery, alone, now)

    def _apply(
        self, event: Event, delivery: Delivery, alone: Callable[[], Delivery], now: int
    ) -> list[Message]:
        stamp = delivery.headers.get("timestamp_in_ms")
        last = self.shard.last_arrival(event)
        arrival = self.arrivals.event_arrival(
            event.timestamp, stamp, self._received, last=last, stall_ended=self._awake_since
        )
        if event.timestamp > arrival + MAX_CLOCK_SKEW:
            self._tell_of_sender(event, arrival)
        told = self.detect_outage(arrival, now)
        applied = self.shard.apply(event, arrival, now)
        told += self._emit(applied.outputs)
        if applied.rejection is not None:
            return [*told, *self._dead(alone(), applied.rejection, now, event.name)]
        self._count(self._figures.events, event.name, applied.verdict)
        if applied.verdict is Verdict.IGNORED:
            self._log.debug("ignored", type=event.name, id=event.id, reason=applied.reason)
        return told

    def _tell_of_sender(self, event: Event, arrival: int) -> None:
        """A sender's clock is ahead: what he says puts off what he will say until it has passed."""
        self._count(self._figures.future_dated)
        if event.source not in self._ahead and len(self._ahead) < MAX_SKEW_WARNINGS:
            self._ahead.add(event.source)
            seconds = round((event.timestamp - arrival) / SECOND, 1)
            self._log.warning("publisher_clock_ahead", source=event.source, seconds=seconds)

    def _failed(self, delivery: Delivery, now: int) -> list[Message]:
        refusal = EventRejectedError(RejectionCode.FAILED, "a fault of ours kept us from taking it")
        return self._reject(delivery, refusal, now)

    def _reject(
        self, delivery: Delivery, refusal: EventRejectedError, now: int, name: str = UNDECODED
    ) -> list[Message]:
        """Refuse a message that the shard has not seen."""
        self.shard.record_rejection(refusal, now)
        notice = build_rejection_notice(refusal, now, digest128(delivery.body.hex()))
        if self.shard.spans is not None:
            self.shard.spans.record_rejection(notice, refusal, now, now)
        return [*self._emit([notice]), *self._dead(delivery, refusal, now, name)]

    def _dead(
        self, delivery: Delivery, refusal: EventRejectedError, now: int, name: str = UNDECODED
    ) -> list[Message]:
        self._count(self._figures.events, name, Verdict.REJECTED)
        self._count(self._figures.rejections, refusal.code)
        self._log.warning(
            "refused",
            code=refusal.code,
            detail=refusal.detail,
            source=refusal.identity.source,
            id=refusal.identity.id,
        )
        # Who reads the letter need not know who may pass on what: it names him who said it.
        speaker = delivery.user if self._publishers is None else self._vouched(delivery)
        return [messages.dead_letter(delivery, refusal, now, speaker)]

    # -- Who says it

    def _vouched(self, delivery: Delivery) -> str | None:
        """Return who has said it first, where that counts."""
        return None if self._publishers is None else self._publishers.principal(delivery)

    def _key(self, delivery: Delivery) -> str:
        return dedup_key(delivery, self._vouched(delivery))

    # -- Outputs

    def _emit(self, outputs: list[Output]) -> list[Message]:
        """Return the messages that publish what is told."""
        for fault in self.shard.internal_errors:
            self._count(self._figures.internal_errors)
            self._log.error("internal_error", exc_info=fault)
        self.shard.internal_errors.clear()
        for output in outputs:
            if isinstance(output, DecisionMade):
                self._decided.append(output)
            elif isinstance(output, ConnectionStorm):
                self._count(self._figures.storms)
            elif isinstance(output, TurnUncovered):
                self._count(self._figures.uncovered, output.reason)
        return [
            messages.output_message(output)
            for output in outputs
            if messages.should_publish(output, all_changes=self._options.all_changes)
        ]


def dedup_key(delivery: Delivery, speaker: str | None = None) -> str:
    """Return what a delivery is known by when it comes again: a digest of all that it says.

    `speaker` is who says it, where that counts: else what somebody was forbidden would be known
    when he comes with it who may say it.
    """
    said = blake2b(delivery.routing_key.encode(), digest_size=8)
    if speaker is not None:
        said.update(b"\0\0" + speaker.encode())
    said.update(b"\0" + delivery.body)
    return said.hexdigest()


def _element(delivery: Delivery, batch: Batch, place: int) -> Delivery:
    """Return the delivery that one event of a batch would have been by itself."""
    return replace(delivery, body=batch.element(place))


def _line(decision: DecisionMade) -> dict[str, object]:
    """What one line of the log says of a decision: no card but the one that goes."""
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
