"""Fuzz target: a worker on the in-memory broker, in virtual time.

Every event must be counted exactly once, the queue must drain even if the worker is killed, and a
valid turn sent afterwards must be decided normally.

A tick is a timer message that a worker sends through a shard's queue.
"""

import json
from collections import Counter
from zlib import crc32

from actors.broker.memory import MemoryTransport
from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import ENGINE_EVENTS, GATEWAY_EVENTS
from actors.broker.transport import Connection, Message, PublishResult
from actors.worker.telemetry.metrics import SkipReason
from actors.worker.ticks import TICK_TYPE
from statecharts.base.time import to_rfc3339
from statecharts.messages.batches import Batch, is_batch
from statecharts.messages.errors import EventRefusedError, RefusalCode
from tests.property.fuzz.decoder import FuzzError
from tests.support.telemetry import counts
from tests.support.workers import QUEUE, WorkerHarness, exchange_for, settle

USERS = ("engine", "gateway", "stranger")
SEPARATOR = b"\n"
MAX_MESSAGES = 8
INPUTS_PER_WORKER = 100


class WorkerTarget:
    """Runs inputs against a worker that is replaced periodically. Use it in one event loop."""

    def __init__(self) -> None:
        self._harness: WorkerHarness | None = None
        self._senders: dict[str, Connection] = {}
        self._inputs_run = 0

    async def run(self, data: bytes) -> Counter[str]:
        """Publish newline-separated messages, and return the counts of refusals and decisions."""
        harness = await self._ensure_worker()
        before = len(harness.dead_letters())
        metrics, expected, is_exact = harness.worker.metrics, 0, True
        count_before = sum(counts(metrics.events).values()) - _count_rerouted(
            counts(metrics.events)
        )
        for line in data.split(SEPARATOR)[:MAX_MESSAGES]:
            checksum = crc32(line)  # a source of randomness that a replay reproduces
            await self._send(line, checksum)
            expected += 0 if checksum % 16 == 1 else _count_events(line)
            if checksum % 16 == 0:
                await harness.kill()
                harness.start()
                is_exact = False  # the next worker counts the uncommitted events
        await settle()
        if crc32(data) % 8 == 0:  # let deadlines expire
            for _ in range(24):
                harness.clock.advance(900_000)
                await settle()
        await self._check_next_turn(harness)
        results = self._check_outputs(harness, before)
        count_after = sum(counts(metrics.events).values()) - _count_rerouted(counts(metrics.events))
        if is_exact and count_after - count_before != expected + 1:  # `_check_next_turn` adds one
            raise FuzzError(f"{expected + 1} events, {count_after - count_before} results")
        return results

    async def _send(self, line: bytes, checksum: int) -> None:
        user = USERS[checksum // 16 % len(USERS)] if checksum // 64 % 4 == 0 else "engine"
        has_user_id = checksum // 256 % 8 != 0
        exchange, key = _choose_route(line, checksum)
        message = Message(exchange, key, line, user=user if has_user_id else None)
        if checksum % 16 == 1:
            message = Message("", QUEUE, line, kind=TICK_TYPE)
        if await self._senders[user].publish(message) is not PublishResult.CONFIRMED:
            raise FuzzError(f"publish failed for routing key {key!r}")

    async def _check_next_turn(self, harness: WorkerHarness) -> None:
        """Check that a valid turn at a new table is decided exactly once."""
        self._inputs_run += 1
        turn_id = f"next-{self._inputs_run}"
        body = {
            "specversion": "1.0", "id": turn_id, "source": "/next",
            "type": "seatwarden.turn.started.v1", "time": to_rfc3339(harness.clock.now()),
            "subject": f"{turn_id}/1",
            "data": {
                "hand_id": "h", "turn_id": turn_id, "player_id": "p", "turn_seconds": 0.5,
                "format": "cash", "to_call": 0, "contributed": 0, "pots": [0], "big_blind": 2,
            },
        }  # fmt: skip
        message = Message(
            ENGINE_EVENTS, routing_key(turn_id), json.dumps(body).encode(), user="engine"
        )
        await self._senders["engine"].publish(message)
        await settle()
        for _ in range(5):  # The turn time and the buffer.
            harness.clock.advance(900_000)
            await settle()
        decisions = [decision for decision in harness.decisions() if decision[0] == turn_id]
        if len(decisions) != 1 or decisions[0][1:3] != ("check", "turn-timeout"):
            raise FuzzError(f"unexpected decisions for the next turn: {decisions}")

    def _check_outputs(self, harness: WorkerHarness, before: int) -> Counter[str]:
        """Check that the queue is empty, the worker is healthy and refusals were reported."""
        remaining = [
            message for message in harness.broker.messages(QUEUE) if message.kind != TICK_TYPE
        ]
        if remaining:
            raise FuzzError(
                f"{len(remaining)} messages are left in the queue: {remaining[0].body[:80]!r}"
            )
        if errors := harness.worker.counts["internal_errors"]:
            raise FuzzError(f"{errors} internal errors")
        codes = Counter(str(message.headers["code"]) for message in harness.dead_letters()[before:])
        if RefusalCode.FAILED in codes:
            raise FuzzError("a message was dead-lettered after an internal error")
        notices = Counter(message["code"] for message in harness.payloads("event.refused"))
        decisions = Counter(decisions=len(harness.decisions()) - 1)
        harness.outputs.clear()
        if notices.keys() != codes.keys() or any(
            notices[code] < count for code, count in codes.items()
        ):
            raise FuzzError(f"dead letters {codes}, refusal notices {notices}")
        if harness.running is None or harness.running.done():
            raise FuzzError("the worker has exited")
        return codes + decisions

    async def _ensure_worker(self) -> WorkerHarness:
        if self._harness is not None and self._inputs_run % INPUTS_PER_WORKER:
            return self._harness
        await self.close()
        # A lease runs in real time, and must not expire because the machine is busy.
        harness = self._harness = WorkerHarness()
        await harness.connect_backend()
        for user in USERS:
            self._senders[user] = await MemoryTransport(harness.broker, user=user).connect()
        harness.start()
        await harness.worker.ready.wait()
        await settle()
        return harness

    def reset(self) -> None:
        """Cancel the worker, so that the next input gets a new one."""
        if self._harness is not None and self._harness.running is not None:
            self._harness.running.cancel()
        self._harness = None

    async def close(self) -> None:
        """Stop the worker."""
        if self._harness is not None:
            await self._harness.stop()
            self._harness = None


def _choose_route(line: bytes, checksum: int) -> tuple[str, str]:
    """Return the message's exchange and routing key, or occasionally wrong ones."""
    if checksum // 2048 % 8 == 0:
        routes = (
            (GATEWAY_EVENTS, BROADCAST_KEY),
            (ENGINE_EVENTS, "7"),
            (GATEWAY_EVENTS, "7"),
            ("", QUEUE),
        )
        return routes[checksum // 16384 % 4]
    try:
        parsed = json.loads(line)
        first = parsed[0] if isinstance(parsed, list) else parsed
        return exchange_for(first["type"]), routing_key(first["subject"].partition("/")[0] or "t1")
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return ENGINE_EVENTS, "0"


def _count_events(line: bytes) -> int:
    """Return the number of events in a message. An unreadable batch counts as one."""
    if not is_batch(line):
        return 1
    try:
        return len(Batch(line))
    except EventRefusedError:
        return 1


def _count_rerouted(events: Counter[tuple[str, str]]) -> int:
    """Return the number of rerouted events, which are counted again on their second delivery."""
    return sum(count for (_, result), count in events.items() if result == SkipReason.REROUTED)
