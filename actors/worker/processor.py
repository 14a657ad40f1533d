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

from actors.broker.slots import is_addressed_right
from actors.broker.transport import Delivery, Message
from actors.shard.shard import Shard, Verdict, refused
from actors.shard.snapshots import Picture
from actors.worker import messages, ticks
from actors.worker.journal import Record
from actors.worker.mailbox import Received
from actors.worker.options import Options
from actors.worker.telemetry.metrics import UNREAD, Figures, Taken
from actors.worker.ticks import AHEAD, Arrivals
from statecharts.base.digests import long
from statecharts.base.time import SECOND, from_seconds, to_rfc3339
from statecharts.messages.batches import Batch, is_batch, split
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.events import Event, decode
from statecharts.messages.outputs import ConnectionStorm, DecisionMade, Output, TurnUncovered
from statecharts.model.context import Interruption

SUSPICIOUS = 3
"""A message that came back so often may be what ends its owners: it is tried with care."""
MAX_TRYING = 4096
MAX_AHEAD = 64
"""Of so many senders the log tells that their clocks are ahead."""


class Intake:
    """The way of deliveries into a shard, for the time of one lease."""

    def __init__(
        self,
        shard: Shard,
        options: Options,
        log: FilteringBoundLogger,
        figures: Figures,
        restored: Record,
        now: int,
    ) -> None:
        """Go on with what earlier owners have written; what is committed is in the `figures`."""
        shard.restore(restored.changes)
        self.shard = shard
        self.arrivals = Arrivals(restored.changes.mark, now, broker_stamps=options.broker_stamps)
        self.sign_of_life = restored.sign_of_life
        """The arrival of the last tick, whoever sent it, in microseconds since 1970."""
        self.trying = dict(restored.trying)
        """Deliveries under suspicion: how often they were tried without a verdict."""
        self.keep = max(options.prefetch, restored.keep)
        """How many keys are remembered: as many as can be delivered again."""
        self._figures = figures
        self._disbelieved = 0
        self._options = options
        self._publishers = options.publishers
        self._log = log
        self._settle = from_seconds(options.settle_seconds)
        self._known = dict.fromkeys(restored.covered)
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

    def notice_interruption(self, arrival: int, now: int) -> list[Message]:
        """Detect an outage and postpone its deadlines before applying what arrived after it.

        A served queue receives a tick every second, so a gap in arrival times is an outage however
        late the queue is read. See "Guarantees" in deploy/clients/README.md.
        """
        if self.sign_of_life is None:
            self.sign_of_life = arrival
        since = self.sign_of_life
        noticed = max((one.end for one in self.shard.interruptions), default=0)
        if self.arrivals.has_stepped_back:
            self.arrivals.has_stepped_back = False
            self._log.error("a clock has stepped back: ours, the broker's, or an earlier owner's")
            self.sign_of_life = min(since, arrival)
            since = min(since, arrival - self._settle)
        elif arrival - since <= self._settle or arrival <= noticed:
            return []
        interruption = Interruption(since, max(arrival, now) + self._settle)
        self._count(self._figures.outages)
        outputs = self.shard.interrupt(interruption, now)
        self._log.warning(
            "interrupted: deadlines from start on have moved to end",
            start=to_rfc3339(interruption.start),
            end=to_rfc3339(interruption.end),
            moved=len(outputs),
        )
        return self._told(outputs)

    def take(self, received: Received, now: int, awaited: ticks.Ticker) -> list[Message]:
        """Take one delivery; returns the messages that follow from it."""
        self._received, self._awake_since, delivery = received
        if ticks.is_probe(delivery):
            return []
        if ticks.is_tick(delivery):
            return self._tick(delivery, now, awaited)
        if delivery.redelivered:
            self._count(self._figures.redeliveries)
        key = self._key(delivery)
        is_known = delivery.redelivered and key in self._known
        self._cover(key)
        if is_known:
            self.events += 1
            self._count(self._figures.events, UNREAD, Taken.KNOWN)
            self._pass_over(delivery, now)
            return []
        if is_batch(delivery.body):
            return self._batch(delivery, now)
        self.events += 1
        return self._event(partial(decode, delivery.body), delivery, lambda: delivery, now)

    def suspects(self, delivery: Delivery) -> bool:
        """Say whether a delivery came back so often that it may have ended its owners."""
        returned = delivery.headers.get("x-delivery-count")
        if not isinstance(returned, int) or returned < SUSPICIOUS:
            return False
        return not ticks.is_tick(delivery) and self._key(delivery) not in self._known

    def tries(self, delivery: Delivery) -> int:
        """Return how often a delivery under suspicion was tried without a verdict."""
        return self.trying.get(self._key(delivery), 0) if self.trying else 0

    def try_(self, deliveries: Iterable[Delivery]) -> None:
        """Write down that these are tried now; one that stands there twice is tried once."""
        for key in dict.fromkeys(map(self._key, deliveries)):
            self.trying[key] = self.trying.pop(key, 0) + 1
        while len(self.trying) > MAX_TRYING:
            del self.trying[next(iter(self.trying))]

    def park(self, delivery: Delivery, now: int) -> list[Message]:
        """Refuse a delivery that has ended its owners again and again, unread."""
        self._cover(self._key(delivery))
        self.events += 1
        self._log.error("parked: a message that has ended its workers again and again")
        return self._failed(delivery, now)

    def take_apart(self, delivery: Delivery, now: int) -> list[Message]:
        """Have the events of such a batch, unread, come again one by one: each is tried alone.

        That is at the price of their order, and better than to park them all.
        """
        self._cover(self._key(delivery))
        self.events += 1
        self._log.error("taken apart: a batch that has ended its workers again and again")
        try:
            elements = split(delivery.body)
        except Refusal as refusal:
            return self._refused(delivery, refusal, now)
        self._count(self._figures.events, UNREAD, Taken.APART)
        self._pass_over(delivery, now)
        return [messages.apart(delivery, element, self._vouched(delivery)) for element in elements]

    def take_changes(self) -> Picture:
        """Return what has changed since this was last asked, and how far time has come."""
        return replace(self.shard.take_changes(), mark=self.arrivals.mark)

    def take_covered(self) -> tuple[str, ...]:
        """Return the keys of the deliveries taken since this was last asked."""
        covered, self._group = tuple(self._group), []
        self.events = 0
        return covered

    def committed(self) -> None:
        """What was taken is in the journal: count it, and log what was decided."""
        for counter, labels in self._counted:
            (counter.labels(*labels) if labels else counter).inc()
        self._counted.clear()
        self._figures.rejected_timestamps.inc(self.arrivals.disbelieved - self._disbelieved)
        self._disbelieved = self.arrivals.disbelieved
        for decision in self._decided:
            labels = decision.rule, decision.action, decision.policy.name
            self._figures.decisions.labels(*labels).inc()
            self._figures.made.observe(decision.late_ms / 1000)
            self._log.info("decision", **_line(decision))
        self._decided.clear()

    def _count(self, counter: Counter, *labels: str) -> None:
        self._counted.append((counter, labels))

    def _cover(self, key: str) -> None:
        self._known.pop(key, None)
        self._known[key] = None
        if len(self._known) > self.keep:
            del self._known[next(iter(self._known))]
        self._group.append(key)
        self.trying.pop(key, None)

    # -- Time

    def _tick(self, delivery: Delivery, now: int, awaited: ticks.Ticker) -> list[Message]:
        tick = ticks.read(delivery)
        if tick is None:
            self._count(self._figures.unreadable_ticks)
            return []
        ours = awaited.is_back(tick)
        stamp = delivery.headers.get("timestamp_in_ms")
        arrival = self.arrivals.of_tick(
            tick.sent, stamp, self._received, ours=ours, awaited=awaited.oldest
        )
        told = self.notice_interruption(arrival, now)
        self.sign_of_life = max(arrival, self.sign_of_life or 0)
        if ours:
            awaited.arrived(tick, arrival)
        return [*told, *self._told(self.shard.fire(arrival, now))]

    def _pass_over(self, delivery: Delivery, now: int) -> None:
        self.arrivals.pass_over(delivery.headers.get("timestamp_in_ms"), now)

    # -- Events

    def _batch(self, delivery: Delivery, now: int) -> list[Message]:
        """Take all events of a batch in their order: each has its own verdict, all one arrival."""
        try:
            batch = Batch(delivery.body)
        except Refusal as refusal:
            self.events += 1
            self._pass_over(delivery, now)
            return self._refused(delivery, refusal, now)
        except Exception as fault:  # noqa: BLE001 - no message may stop the shard
            self.events += 1
            self.shard.faults.append(fault)
            return self._failed(delivery, now)
        self.events += len(batch)
        self._count(self._figures.batches)
        told: list[Message] = []
        for place in range(len(batch)):
            alone = partial(_element, delivery, batch, place)
            told += self._event(partial(batch.event, place), delivery, alone, now)
        return told

    def _event(
        self, read: Callable[[], Event], delivery: Delivery, alone: Callable[[], Delivery], now: int
    ) -> list[Message]:
        """Take one event; `alone` is how it would have come by itself, if it stands in a batch."""
        try:
            return self._judge(read, delivery, alone, now)
        except Exception as fault:  # noqa: BLE001 - no message may stop the shard
            self.shard.faults.append(fault)
            return self._failed(alone(), now)

    def _judge(
        self, read: Callable[[], Event], delivery: Delivery, alone: Callable[[], Delivery], now: int
    ) -> list[Message]:
        try:
            event = read()
        except Refusal as refusal:
            self._pass_over(delivery, now)
            return self._refused(alone(), refusal, now)
        if self._publishers is not None:
            try:
                self._publishers.check(event, delivery)
            except Refusal as refusal:
                self._pass_over(delivery, now)
                return self._refused(alone(), refusal, now, event.name)
        if not is_addressed_right(delivery.routing_key, event.table_id):
            if not messages.was_moved(delivery):
                self._count(self._figures.events, event.name, Taken.MOVED)
                self._pass_over(delivery, now)
                return [messages.moved(alone(), event.table_id, self._vouched(delivery))]
            self._count(self._figures.misrouted)
        return self._apply(event, delivery, alone, now)

    def _apply(
        self, event: Event, delivery: Delivery, alone: Callable[[], Delivery], now: int
    ) -> list[Message]:
        stamp = delivery.headers.get("timestamp_in_ms")
        last = self.shard.last_arrival(event)
        arrival = self.arrivals.of_event(
            event.stamp, stamp, self._received, last=last, awake_since=self._awake_since
        )
        if event.stamp > arrival + AHEAD:
            self._tell_of_sender(event, arrival)
        told = self.notice_interruption(arrival, now)
        applied = self.shard.apply(event, arrival, now)
        told += self._told(applied.outputs)
        if applied.refusal is not None:
            return [*told, *self._dead(alone(), applied.refusal, now, event.name)]
        self._count(self._figures.events, event.name, applied.verdict)
        if applied.verdict is Verdict.IGNORED:
            self._log.debug("ignored", type=event.name, id=event.id, reason=applied.reason)
        return told

    def _tell_of_sender(self, event: Event, arrival: int) -> None:
        """A sender's clock is ahead: what he says puts off what he will say until it has passed."""
        self._count(self._figures.future_dated)
        if event.source not in self._ahead and len(self._ahead) < MAX_AHEAD:
            self._ahead.add(event.source)
            seconds = round((event.stamp - arrival) / SECOND, 1)
            self._log.warning("a sender's clock is ahead", source=event.source, seconds=seconds)

    def _failed(self, delivery: Delivery, now: int) -> list[Message]:
        refusal = Refusal(Code.FAILED, "a fault of ours kept us from taking it")
        return self._refused(delivery, refusal, now)

    def _refused(
        self, delivery: Delivery, refusal: Refusal, now: int, name: str = UNREAD
    ) -> list[Message]:
        """Refuse a message that the shard has not seen."""
        self.shard.note_refused(refusal, now)
        notice = refused(refusal, now, long(delivery.body.hex()))
        if self.shard.spans is not None:
            self.shard.spans.refused(notice, refusal, now, now)
        return [*self._told([notice]), *self._dead(delivery, refusal, now, name)]

    def _dead(
        self, delivery: Delivery, refusal: Refusal, now: int, name: str = UNREAD
    ) -> list[Message]:
        self._count(self._figures.events, name, Verdict.REFUSED)
        self._count(self._figures.refusals, refusal.code)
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
        return None if self._publishers is None else self._publishers.speaker(delivery)

    def _key(self, delivery: Delivery) -> str:
        return key_of(delivery, self._vouched(delivery))

    # -- Outputs

    def _told(self, outputs: list[Output]) -> list[Message]:
        """Return the messages that publish what is told."""
        for fault in self.shard.faults:
            self._count(self._figures.internal_errors)
            self._log.error("a fault of ours; the seat is as it was", exc_info=fault)
        self.shard.faults.clear()
        for output in outputs:
            if isinstance(output, DecisionMade):
                self._decided.append(output)
            elif isinstance(output, ConnectionStorm):
                self._count(self._figures.storms)
            elif isinstance(output, TurnUncovered):
                self._count(self._figures.uncovered, output.reason)
        return [
            messages.of_output(output)
            for output in outputs
            if messages.is_told(output, all_changes=self._options.all_changes)
        ]


def key_of(delivery: Delivery, speaker: str | None = None) -> str:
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
