"""The whole loop under any messages: a worker on the memory transport, in virtual time.

Each delivery gets one verdict; nothing is lost, whoever dies meanwhile; the next turn is decided as
ever.
"""

from __future__ import annotations

import json
from collections import Counter
from zlib import crc32

from actors.broker.memory import MemoryTransport
from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Connection, Message, PublishResult
from actors.worker.options import Options
from actors.worker.permissions import parse_publishers
from actors.worker.telemetry.metrics import SkipReason
from actors.worker.ticks import TICK_TYPE
from statecharts.base.time import to_rfc3339
from statecharts.messages.batches import Batch, is_batch
from statecharts.messages.errors import EventRejectedError, RejectionCode
from tests.property.fuzz.decoder import FoundError
from tests.support.telemetry import counts
from tests.support.workers import QUEUE, WorkerHarness, settle

USERS = ("engine", "gateway", "stranger")
PARTED_BY = b"\n"
MOST_MESSAGES = 8
PLAYED_BY_ONE = 100
"""So many inputs a house sees before there is a new one."""


class Houses:
    """Plays inputs, in one house after the other; to be used within one event loop."""

    def __init__(self) -> None:
        self._house: WorkerHarness | None = None
        self._senders: dict[str, Connection] = {}
        self._played = 0

    async def play(self, data: bytes) -> Counter[str]:
        """Have a worker take messages parted by line feeds; returns what came of them.

        Raises FoundError.
        """
        house = await self._open()
        before = len(house.dead_letters())
        figures, expected, is_exact = house.worker.metrics, 0, True
        counted = sum(counts(figures.events).values()) - _twice(counts(figures.events))
        for line in data.split(PARTED_BY)[:MOST_MESSAGES]:
            chance = crc32(line)
            await self._send(line, chance)
            expected += 0 if chance % 16 == 1 else _events_in(line)
            if chance % 16 == 0:
                await house.kill()
                house.start()
                is_exact = False  # what was not committed counts with the next worker
        await settle()
        if crc32(data) % 8 == 0:  # deadlines pass, with ticks between them
            for _ in range(24):
                house.clock.advance(900_000)
                await settle()
        await self._check_next(house)
        told = self._checked(house, before)
        now = sum(counts(figures.events).values()) - _twice(counts(figures.events))
        if is_exact and now - counted != expected + 1:  # and the turn of `_check_next`
            raise FoundError(f"{expected + 1} events, {now - counted} verdicts")
        return told

    async def _send(self, line: bytes, chance: int) -> None:
        user = USERS[chance // 16 % len(USERS)] if chance // 64 % 4 == 0 else "engine"
        signed = chance // 256 % 8 != 0
        key = _key_of(line, chance)
        message = Message(EVENTS, key, line, user=user if signed else None)
        if chance % 16 == 1:
            message = Message("", QUEUE, line, kind=TICK_TYPE)
        if await self._senders[user].publish(message) is not PublishResult.CONFIRMED:
            raise FoundError(f"nobody takes what has the key {key!r}")

    async def _check_next(self, house: WorkerHarness) -> None:
        """Play a turn at a table of its own: it must be decided, once, as ever."""
        self._played += 1
        turn_id = f"next-{self._played}"
        body = {
            "specversion": "1.0", "id": turn_id, "source": "/next",
            "type": "seatwarden.turn.started.v1", "time": to_rfc3339(house.clock.now()),
            "subject": f"{turn_id}/1",
            "data": {
                "hand_id": "h", "turn_id": turn_id, "player_id": "p", "turn_seconds": 0.5,
                "format": "cash", "to_call": 0, "contributed": 0, "pots": [0], "big_blind": 2,
            },
        }  # fmt: skip
        message = Message(EVENTS, routing_key(turn_id), json.dumps(body).encode(), user="engine")
        await self._senders["engine"].publish(message)
        await settle()
        for _ in range(4):
            house.clock.advance(300_000)
            await settle()
        found = [one for one in house.decisions() if one[0] == turn_id]
        if len(found) != 1 or found[0][1:3] != ("check", "turn-timeout"):
            raise FoundError(f"the next turn came to {found}")

    def _checked(self, house: WorkerHarness, before: int) -> Counter[str]:
        """See that nothing is left over, and nothing failed; returns what came of it."""
        left = [one for one in house.broker.messages(QUEUE) if one.kind != TICK_TYPE]
        if left:
            raise FoundError(f"{len(left)} messages are left in the queue: {left[0].body[:80]!r}")
        if errors := house.worker.counts["internal_errors"]:
            raise FoundError(f"{errors} internal errors")
        codes = Counter(str(one.headers["code"]) for one in house.dead_letters()[before:])
        if RejectionCode.FAILED in codes:
            raise FoundError("a message was parked")
        told = Counter(one["code"] for one in house.payloads("event.refused"))
        made = Counter(decisions=len(house.decisions()) - 1)
        house.outputs.clear()
        if told.keys() != codes.keys() or any(told[code] < count for code, count in codes.items()):
            raise FoundError(f"dead letters {codes}, told {told}")
        if house.running is None or house.running.done():
            raise FoundError("the worker has ended")
        return codes + made

    async def _open(self) -> WorkerHarness:
        if self._house is not None and self._played % PLAYED_BY_ONE:
            return self._house
        await self.close()
        listed = parse_publishers("engine:turns+sessions,gateway:sessions", "guest")
        house = self._house = WorkerHarness(Options(publishers=listed), timestamps=True)
        await house.connect_backend()
        for user in USERS:
            self._senders[user] = await MemoryTransport(house.broker, user=user).connect()
        house.start()
        await house.worker.ready.wait()
        await settle()
        return house

    def forget(self) -> None:
        """Begin with a new house, whatever the old one does."""
        if self._house is not None and self._house.running is not None:
            self._house.running.cancel()
        self._house = None

    async def close(self) -> None:
        """Stop what works."""
        if self._house is not None:
            await self._house.stop()
            self._house = None


def _key_of(line: bytes, chance: int) -> str:
    """Return the key that its table asks for, mostly."""
    if chance // 2048 % 8 == 0:
        return BROADCAST_KEY if chance // 16384 % 2 else "7.wrong"
    try:
        said = json.loads(line)
        subject = (said[0] if isinstance(said, list) else said)["subject"]
        return routing_key(subject.partition("/")[0])
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return "0.unreadable"


def _events_in(line: bytes) -> int:
    """Return how many verdicts a message gets: of a batch that can be opened, each event one."""
    if not is_batch(line):
        return 1
    try:
        return len(Batch(line))
    except EventRejectedError:
        return 1


def _twice(events: Counter[tuple[str, str]]) -> int:
    """Return how many verdicts were not the last one on their event: it was moved."""
    return sum(count for (_, taken), count in events.items() if taken == SkipReason.REROUTED)
