"""Generates a simulation plan from a seed: the configuration, the messages and the faults.

The buffer is a short wait for delayed events before the grace period.

A `sole` session replaces the player's other sessions.
"""

import json
import math
import random
from dataclasses import dataclass
from functools import partial
from typing import Any

from actors.broker.slots import BROADCAST_KEY, GROUPS, routing_key
from actors.worker.options import Options
from statecharts.base.digests import digest128
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339, to_rfc3339
from statecharts.policies.fields import GraceTier
from statecharts.policies.policy import Policies, Policy
from tests.support.workers import exchange_for

START = from_rfc3339("2026-03-01T12:00:00Z")
REPLACEMENT = "/g3"
HORIZON = 16.0
"""Seconds within which turns begin and faults happen."""
SMALL_CLOCK_ERROR = 20 * MILLISECOND
"""The error of a clock that NTP keeps."""
FAULT_KINDS = (
    "crash",
    "crash-at-step",
    "freeze",  # Like SIGSTOP followed by SIGCONT.
    "partition",
    "drop-connection",
    "graceful-restart",
    "failover",  # The broker activates another consumer without notifying the owner.
    "freeze-and-failover",
    "requeue",  # The broker redelivers unacknowledged messages without closing the channel.
    "stream-lag",
    "hold-confirms",
    "lose-confirms",
    "block",  # A memory or disk alarm.
    "broker-restart",
    "clock-step",
)
PREFETCH = "actors.worker.options.Options.prefetch"
MAX_DEADLINES = "actors.worker.processor.MAX_DEADLINES"
SIZES = {
    "actors.worker.journal.records.MAX_PART_BYTES": 500,
    "actors.worker.journal.reader.FIRST_WINDOW": 3,
    "actors.worker.journal.records.ALL_KEYS_INTERVAL": 4,
    "actors.worker.journal.records.MIN_REWRITTEN_ENTRIES": 1,
    "actors.worker.journal.writer.READ_AHEAD": 40,
    "actors.broker.topology.SEGMENT_BYTES": 2000,
    "actors.broker.streams.PREFETCH": 4,
    "actors.worker.outbox.outbox.MAX_UNCONFIRMED": 3,
    "actors.worker.outbox.lanes.GATEWAY_WINDOW": 1,
    "actors.worker.outbox.lanes.MAX_WINDOW": 2,
    "actors.worker.outbox.lanes.URGENT_WINDOW": 3,
}
REQUIRES_FIFO = {"actors.worker.journal.records.MAX_PART_BYTES"}
"""Overrides that require FIFO scheduling, because a separate task publishes each record part."""
SHARD_FAULTS = frozenset({"failover", "freeze-and-failover", "requeue"})
GARBAGE = (b"", b"\xff{", b"[]", b'{"specversion": "1.0"}')
INVALID_ELEMENTS = (b"null", b"[]", b'"]"', b'{"specversion": "1.0"}')
"""Invalid elements to insert into batches."""


@dataclass(frozen=True, slots=True)
class ScheduledMessage:
    """A message to publish, and when (seconds from the start)."""

    at: float
    exchange: str
    key: str
    body: bytes


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault, its start and duration in seconds, and the worker or shard that it affects."""

    kind: str
    at: float
    seconds: float
    target: int
    steps: int
    """Selects the event loop step, for faults that strike at a specific step."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The random choices made before a run. Scheduling choices are made during the run."""

    seed: int
    options: Options
    workers: int
    policies: Policies
    messages: tuple[ScheduledMessage, ...]
    faults: tuple[Fault, ...]
    latency: tuple[float, float]
    """The minimum and maximum one-way network latency in seconds."""
    lag: tuple[float, float]
    """The minimum and maximum extra delay of deliveries in seconds."""
    fifo: bool
    """Whether callbacks run in order rather than randomly."""
    clock_offsets: tuple[int, ...]
    """Each worker's clock error in microseconds."""
    stops_gracefully: bool
    sizes: dict[str, int]
    """Reduced values for constants, so that a short run reaches those limits."""


def generate(seed: int, kinds: tuple[str, ...] = FAULT_KINDS) -> Plan:
    """Generate the plan for a seed, using only the given kinds of fault."""
    rng = random.Random(seed)
    shards = rng.choice((1, 1, 2, 3))
    workers = rng.choice((1, 2, 2, 3))
    if has_group(seed):
        shards = rng.choice((4, 7))
        workers = 5
    prefetch = rng.choice((2, 3, 5, 10, 50))
    options = Options(
        commit_batch_size=rng.choice((1, 2, 5, 50)),
        commit_interval_seconds=random.Random(f"gather {seed}").choice((0.0, 0.0, 0.02, 0.5)),
        lease_seconds=5.0,
        shards=shards,
        outage_threshold_seconds=3.0,
        all_changes=rng.random() < 0.3,
    )
    latency = rng.choice(((0.0, 0.0), (0.0002, 0.002), (0.001, 0.02), (0.0, 0.3)))
    is_small = rng.random() < 0.5
    fifo = rng.random() < 0.4
    skew = rng.choice((0, 0, 0, SMALL_CLOCK_ERROR, 10 * SECOND))
    policies = _policies(rng)
    messages = _messages(rng) + _heartbeats(seed) + _storm(seed)
    return Plan(
        seed,
        options,
        workers,
        policies,
        _batched(sorted(messages, key=lambda message: message.at), seed),
        tuple(_faults(rng, workers, shards, kinds)),
        latency,
        rng.choice(((0.0, 0.0), (0.0, 0.005), (0.0, 0.1))),
        fifo,
        tuple(rng.randint(-skew, skew) for _ in range(workers)),
        rng.random() < 0.3,
        {PREFETCH: prefetch}
        | ({MAX_DEADLINES: 2} if has_storm(seed) else {})
        | {
            name: size
            for name, size in SIZES.items()
            if is_small and rng.random() < 0.6 and (fifo or name not in REQUIRES_FIFO)
        },
    )


def has_group(seed: int) -> bool:
    """Return whether a seed's plan has enough workers for the order of the standbys to matter."""
    return seed % 20 == 17


def _policies(rng: random.Random) -> Policies:
    grace = (GraceTier(seconds=2, pot_below_big_blinds=5), GraceTier(seconds=3.5))
    bases = (
        Policy(name="a", grace=grace, buffer_seconds=1),
        Policy(
            name="b", grace=grace, buffer_seconds=0.5, buffer_for="disconnected",
            time_bank_while_disconnected="always", min_seconds_after_return=2,
            disconnected_before_turn="no_grace",
        ),
        Policy(name="c", grace=grace, buffer_seconds=2, time_bank_while_disconnected="never"),
    )  # fmt: skip
    policies = [
        Policy.model_validate({**policy.model_dump(), **_optional_features(rng)})
        for policy in bases
    ]
    return Policies({policy.name: policy for policy in policies}, rng.choice("abc"))


def _optional_features(rng: random.Random) -> dict[str, Any]:
    """Pick optional policy features, with limits low enough to be reached."""
    features = {
        "budget": {"seconds": 3, "per": rng.choice(("hand", "sitting", "table"))},
        "grace_starts_at": "disconnect",
        "all_in_protection": {"uses": 1, "not_for_reasons": ["kicked"]},
        "advice": [{"advise": "sit_out", "after_decisions": rng.choice((1, 2))}],
        "covers_draws": True,
    }
    chosen = {key: value for key, value in features.items() if rng.random() < 0.3}
    if "grace_starts_at" in chosen:  # The grace period starts before a buffer could.
        chosen |= {"buffer_seconds": 0, "buffer_for": "everyone"}
    if "budget" in chosen:
        chosen["min_seconds_after_return"] = 0
    return chosen


def _faults(rng: random.Random, workers: int, shards: int, allowed: tuple[str, ...]) -> list[Fault]:
    if rng.random() < 0.1:
        return []
    kinds = rng.sample(allowed, min(len(allowed), rng.randint(1, 4)))
    faults = []
    for _ in range(rng.randint(1, 6)):
        kind = rng.choice(kinds)
        target = rng.randrange(shards if kind in SHARD_FAULTS else workers)
        seconds = rng.choice((0.05, 1.0, 4.0, 8.0, 14.0)) * rng.uniform(0.2, 1.2)
        steps = round(math.exp(rng.uniform(0, math.log(4000))))
        faults.append(Fault(kind, rng.uniform(0, HORIZON), seconds, target, steps))
    return faults


# -- Messages


class _TableGenerator:
    """Generates one table's events, at random times and at times close to deadlines."""

    def __init__(self, rng: random.Random, table: str) -> None:
        self.messages: list[ScheduledMessage] = []
        self._rng = rng
        self._table = table
        self._turns = 0
        self._hands = 0

    def generate(self) -> None:
        for seat in range(1, self._rng.choice((2, 2, 3))):
            self._generate_seat(seat)

    def generate_heartbeats(self, gateway: str) -> None:
        """Send a heartbeat every second, with occasional stalls, until the gateway dies."""
        rng = self._rng
        at, dies_at = _round(rng.uniform(0, 2)), rng.uniform(2, HORIZON + 10)
        data = {"ttl_seconds": rng.choice((1.5, 2.5, 4)), "batch_changes": True}
        while at < dies_at:
            self._emit(at, "gateway.heartbeat", "-", data, source=gateway, key=BROADCAST_KEY)
            at = _round(at + rng.choice((1, 1, 1, 1, 2.5, 5)))

    def generate_replacement(self) -> None:
        """Start a gateway that keeps serving, after the others have died. That ends any hold."""
        data = {"ttl_seconds": 600}
        at = HORIZON + 20
        self._emit(
            at, "gateway.heartbeat", "-", data, source=REPLACEMENT, key=BROADCAST_KEY, is_valid=True
        )

    def generate_expiry(self, ends_at: float) -> None:
        """Start a disconnected player's turn that ends at a given time."""
        data = {
            "hand_id": "h1", "turn_id": f"{self._table}-u1", "player_id": f"{self._table}-p1",
            "turn_seconds": 2, "format": "cash", "connected": False, "batch_decision": True,
            "to_call": self._rng.choice((0, 0, 100)), "contributed": 50, "pots": [150],
            "big_blind": 100,
        }  # fmt: skip
        self._emit(_round(ends_at - 2), "turn.started", f"{self._table}/1", data)

    def _generate_seat(self, seat: int) -> None:
        rng, player = self._rng, f"{self._table}-p{seat}"
        at = _round(rng.uniform(0.1, 4))
        if rng.random() < 0.6:
            self._presence(at - 0.1, seat, player, "player.connected")
        while at < HORIZON:
            seconds = self._turn(at, seat, player)
            at = _round(at + seconds + rng.uniform(0.2, 7))

    def _turn(self, at: float, seat: int, player: str) -> float:
        rng = self._rng
        self._turns += 1
        if rng.random() < 0.6:
            self._hands += 1
        seconds = rng.choice((1, 1.5, 2, 3, 5))
        bank = rng.choice((0, 0, 1, 2))
        turn, hand = f"{self._table}-u{self._turns}", f"h{self._hands}"
        data: dict[str, Any] = {
            "hand_id": hand, "turn_id": turn, "player_id": player, "turn_seconds": seconds,
            "format": "tournament" if rng.random() < 0.03 else "cash",
        }  # fmt: skip
        if rng.random() < 0.2:
            data["connected"] = rng.random() < 0.6
        if rng.random() < 0.1:
            data["policy"] = rng.choice("abcd")
        data |= self._turn_details(bank) | {"batch_decision": self._turns % 3 != 0}
        data["batch_changes"] = self._turns % 5 != 0
        self._emit(at, "turn.started", f"{self._table}/{seat}", data)
        ends = (seconds, seconds + bank, seconds + 1, seconds + 3, seconds + bank + 4.5)

        def random_time() -> float:
            if rng.random() < 0.3:
                return _round(at + rng.choice(ends) + rng.choice((-0.001, 0, 0.001)))
            return _round(at + rng.uniform(-0.2, seconds + 6))

        for _ in range(rng.choice((0, 0, 1, 1, 2, 3))):
            name = rng.choice(("player.disconnected", "player.disconnected", "player.connected"))
            self._presence(random_time(), seat, player, name)
        if "cards" in data and rng.random() < 0.6:
            card = rng.choice(("As", "Kd", None, "2h"))
            subject = f"{self._table}/{seat}"
            self._emit(random_time(), "card.chosen", subject, {"hand_id": hand, "card": card})
        if rng.random() < 0.55:
            by = rng.choice(("player", "player", "engine", "decision"))
            acted = {"hand_id": hand, "turn_id": turn, "by": by}
            self._emit(random_time(), "turn.acted", f"{self._table}/{seat}", acted)
        self._emit_lifecycle_events(random_time, hand, seat, player)
        self._emit_timing_events(random_time, turn, seat, player)
        return seconds

    def _turn_details(self, bank: int) -> dict[str, Any]:
        rng, kind = self._rng, self._rng.random()
        if kind < 0.15:
            return {"kind": "discard", "cards": ["As", "Kd", "7c"]}
        if kind < 0.2:
            return {"kind": "draw", "time_bank_seconds": bank}
        contributed = rng.choice((0, 50, 50))
        return {
            "to_call": rng.choice((0, 100, 100, 100)), "contributed": contributed,
            "pots": [contributed + rng.choice((100, 900))], "big_blind": 100,
            "time_bank_seconds": bank,
        }  # fmt: skip

    def _emit_timing_events(self, random_time: Any, turn: str, seat: int, player: str) -> None:
        rng, subject = self._rng, f"{self._table}/{seat}"
        if rng.random() < 0.06:
            self._emit(random_time(), "turn.cancelled", subject, {"turn_id": turn})
        if rng.random() < 0.1:
            extension = {"turn_id": turn, "seconds": rng.choice((0.5, 2))}
            self._emit(random_time(), "turn.extended", subject, extension)
        if rng.random() < 0.06:
            paused = random_time()
            self._emit(paused, "table.paused", self._table, {})
            self._emit(_round(paused + rng.uniform(0, 4)), "table.resumed", self._table, {})
        if rng.random() < 0.05:
            self._emit(random_time(), "protection.reset", self._table, {"player_id": player})

    def _emit_lifecycle_events(self, random_time: Any, hand: str, seat: int, player: str) -> None:
        rng = self._rng
        if rng.random() < 0.12:
            self._emit(random_time(), "hand.ended", self._table, {"hand_id": hand})
        if rng.random() < 0.06:
            subject = f"{self._table}/{seat}"
            self._emit(random_time(), "seat.vacated", subject, {"player_id": player})
        if rng.random() < 0.02:
            self._emit(random_time(), "table.closed", self._table, {})
        if rng.random() < 0.06:
            gateway = rng.choice(("/g1", "/g2"))
            self._emit(random_time(), "gateway.reset", "-", {"gateway": gateway}, key=BROADCAST_KEY)

    def _presence(self, at: float, seat: int, player: str, name: str) -> None:
        session = self._rng.choice(("s1", "s1", "s2"))
        data: dict[str, Any] = {"player_id": player, "session_id": session}
        if name == "player.disconnected" and self._rng.random() < 0.3:
            data["reason"] = self._rng.choice(("closed", "kicked"))
        if name == "player.connected" and self._rng.random() < 0.2:
            data["sole"] = True
        source = {"s1": "/g1", "s2": "/g2"}[session]
        self._emit(at, name, f"{self._table}/{seat}", data, source=source)

    def _emit(
        self, at: float, name: str, subject: str, data: dict[str, Any],
        *, source: str = "/engine", key: str | None = None, is_valid: bool = False,
    ) -> None:  # fmt: skip
        rng = self._rng
        at = max(0.0, at)
        late = _round(rng.uniform(0, 1.5)) if rng.random() < 0.1 else 0.0
        event = {
            "specversion": "1.0", "id": f"{self._table}-e{len(self.messages)}", "source": source,
            "type": f"seatwarden.{name}.v1", "time": to_rfc3339(START + round(at * SECOND)),
            "subject": subject, "data": data,
        }  # fmt: skip
        event |= _trace(event["id"])
        roll = 1 if is_valid else rng.random()
        if roll < 0.01:
            event["type"] = "seatwarden.unknown.type.v1"
        elif roll < 0.02:
            event["time"] = to_rfc3339(START - 700 * SECOND)
        body = json.dumps(event).encode()
        if key is None:
            table = self._table if rng.random() > 0.02 else f"t{rng.randrange(99)}"
            key = routing_key(table)
        scheduled = partial(ScheduledMessage, exchange=exchange_for(name), key=key)
        self.messages.append(scheduled(at + late, body=body))
        while rng.random() < 0.08:
            duplicate = json.dumps(event | _trace(f"{event['id']} {len(self.messages)}")).encode()
            self.messages.append(scheduled(at + late + rng.uniform(0, 4), body=duplicate))
        if rng.random() < 0.01:
            garbage = rng.choice(GARBAGE) or f"{len(self.messages)}".encode()
            self.messages.append(scheduled(at, body=garbage))


def _messages(rng: random.Random) -> list[ScheduledMessage]:
    messages: list[ScheduledMessage] = []
    for table in rng.sample(range(100), rng.randint(1, 4)):
        generator = _TableGenerator(rng, f"t{table}")
        generator.generate()
        messages += generator.messages
    return messages


def _heartbeats(seed: int) -> list[ScheduledMessage]:
    rng = random.Random(f"heartbeats {seed}")
    generator = _TableGenerator(rng, "heartbeats")
    for gateway in rng.choice(((), (), ("/g1",), ("/g1", "/g2"))):
        generator.generate_heartbeats(gateway)
    if generator.messages:
        generator.generate_replacement()
    return generator.messages


def has_storm(seed: int) -> bool:
    """Return whether a seed's plan has more turns that end together than fit into a commit."""
    return seed % 3 == 2


def _storm(seed: int) -> list[ScheduledMessage]:
    if not has_storm(seed):
        return []
    rng = random.Random(f"storm {seed}")
    ends_at = rng.uniform(3, HORIZON)
    spread = rng.choice((0, 0.01, 0.3))
    messages: list[ScheduledMessage] = []
    for table in range(rng.choice((8, 20))):
        generator = _TableGenerator(rng, f"s{table}")
        generator.generate_expiry(ends_at + rng.uniform(0, spread))
        messages += generator.messages
    return messages


def _batched(messages: list[ScheduledMessage], seed: int) -> tuple[ScheduledMessage, ...]:
    """Combine some messages into batches per slot or group, sent at its last message's time."""
    rng = random.Random(f"batches {seed}")
    share = rng.choice((0, 0, 0.5, 0.9))
    max_size = rng.choice((1, 3, 8, 20))
    max_wait = rng.choice((1.0, 4.0, 8.0))
    groups = {str(slot): name for name in GROUPS for slot in GROUPS[name]} if seed % 4 else {}
    scheduled: list[ScheduledMessage] = []
    waiting: dict[tuple[str, str], list[ScheduledMessage]] = {}

    def flush(route: tuple[str, str]) -> None:
        batch, (slot, exchange) = waiting.pop(route), route
        elements = [item.body for item in batch]
        if rng.random() < 0.1:
            elements.insert(rng.randint(0, len(elements)), rng.choice(INVALID_ELEMENTS))
        space = rng.choice((b"", b" ", b"\n"))
        body = b"[" + (b"," + space).join(elements) + space + b"]"
        key = slot if slot in GROUPS else batch[0].key
        scheduled.append(ScheduledMessage(batch[-1].at, exchange, key, body))

    for message in messages:
        route = groups.get(message.key, message.key), message.exchange
        if rng.random() < 0.03:  # Misroute the message.
            route = rng.choice([route, *(other for other in waiting if other[1] == route[1])])
        if waiting.get(route) and message.at - waiting[route][0].at > max_wait:
            flush(route)
        if message.body in GARBAGE or rng.random() >= share:
            scheduled.append(message)
            continue
        waiting.setdefault(route, []).append(message)
        if len(waiting[route]) == max_size:
            flush(route)
    for route in [*waiting]:
        flush(route)
    return tuple(sorted(scheduled, key=lambda message: message.at))


def _trace(name: object) -> dict[str, str]:
    """Derive optional trace attributes from a name, without consuming random numbers."""
    digest = digest128(name)
    variants = {
        "0": {"traceparent": f"00-{digest}-{digest[:16]}-01"},
        "1": {"traceparent": f"00-{digest}-{digest[:16]}-00", "tracestate": f"k={digest}"},
        "2": {"traceparent": "invalid"},
    }
    return variants.get(str(int(digest[0], 16) // 4), {})


def _round(seconds: float) -> float:
    return round(seconds, 3)
