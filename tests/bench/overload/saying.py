"""A process that says what is said in an overload, each event with the time at which it is said.

`python -m tests.bench.overload.saying` reads an order, one line, and says it until its input ends,
and what has begun then; each second it prints how many events of each shard it has said, and as its
last line what it has said in all.
"""

from __future__ import annotations

import asyncio
import json
import os
import select
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass
from typing import Any

from actors.bench.mix import Mix, Said
from actors.broker.clock import SystemClock
from actors.broker.slots import SLOTS, routing_key, slot_of
from statecharts.base.time import SECOND, to_rfc3339
from tests.bench.overload.said import Order, Phase, Word, words
from tests.bench.overload.wire import ON_THE_WAY, NotPublished, Publisher

SHARDS = 8
TELL_EVERY = SECOND
A_STRETCH = 50
"""After so many events the clock is read again, and the socket served."""
IDLE = 0.002
MAX_LINE = 1 << 28
ENDS_WITHIN = 60.0
"""Seconds from when it is told to end: the turns that are open are said to their ends."""


class Told(Exception):
    """The process that says it all has failed; the message has its last words."""


@dataclass(frozen=True, slots=True)
class Account:
    """What was said."""

    said: tuple[int, ...]
    """Events of each shard."""
    watched: tuple[Said, ...]
    """Those of the watched turns, with their true times."""
    most_behind_ms: float
    """From when an event was due until it was said."""


class Saying:
    """Says words when they are due, as fast as the broker takes them."""

    def __init__(self, publisher: Publisher, tell: Callable[[list[int]], None]) -> None:
        """`tell` is called each second with how many events of each shard were said."""
        self._publisher = publisher
        self._tell = tell
        self._clock = SystemClock()
        self._told_at = 0
        self._places: dict[str, tuple[str, int]] = {}
        self._said = [0] * SHARDS
        self._watched: list[Said] = []
        self._behind = 0

    def run(self, order: Order, is_over: Callable[[], bool]) -> Account:
        """Say it all; returns when all is confirmed; raises NotPublished."""
        for stretch, now in self._due(words(order, self._clock.now, is_over)):
            stamp = to_rfc3339(now)
            for word in stretch:
                self._say(word, stamp.encode(), now)
        while self._publisher.waiting:
            self._publisher.turn(IDLE)
        self._publisher.close()
        return Account(tuple(self._said), tuple(self._watched), self._behind / 1000)

    def _due(self, said: Iterable[Word]) -> Iterable[tuple[list[Word], int]]:
        """Yield words that are due, some at a time, with the time; serve the socket meanwhile."""
        stretch: list[Word] = []
        now = self._turn(0)
        for word in said:
            if word.due > now and stretch:
                yield stretch, now
                stretch = []
            while word.due > now:
                now = self._turn(max(IDLE, (word.due - now) / SECOND))
            stretch.append(word)
            if len(stretch) == A_STRETCH:
                yield stretch, now
                stretch, now = [], self._turn(0)
        if stretch:
            yield stretch, now

    def _turn(self, seconds: float) -> int:
        """Serve the socket, until there is room for more; returns the time."""
        publisher, clock = self._publisher, self._clock
        until = clock.now() + seconds * SECOND
        publisher.turn(0)
        while (left := until - clock.now()) > 0 or publisher.waiting > ON_THE_WAY:
            publisher.turn(left / SECOND if left > 0 else IDLE)
        now = clock.now()
        if now - self._told_at >= TELL_EVERY:
            self._told_at = now
            self._tell(self._said)
        return now

    def _say(self, word: Word, stamp: bytes, now: int) -> None:
        place = self._places.get(word.table_id)
        if place is None:
            shard = slot_of(word.table_id) * SHARDS // SLOTS
            place = self._places[word.table_id] = routing_key(word.table_id), shard
        key, shard = place
        body = b"".join((word.before, stamp, word.after))
        self._publisher.publish(key, body)
        self._said[shard] += 1
        self._behind = max(self._behind, now - word.due)
        if word.is_watched:
            self._watched.append(Said(now, word.table_id, body))


class Running:
    """The process, as who has started it sees it."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        """Listen to it."""
        self.said: list[int] = [0] * SHARDS
        """Events of each shard, as of a moment ago."""
        self._process = process
        self._account = ""
        self._is_to_end = False
        self._listening = asyncio.create_task(self._listen())

    def check(self) -> None:
        """Raise Told if it has ended by itself."""
        if self._listening.done() and not self._is_to_end:
            raise Told

    async def end(self) -> Account:
        """Have it end in good order, and return what it has said; raises Told."""
        assert self._process.stdin is not None
        self._is_to_end = True
        self._process.stdin.close()
        async with asyncio.timeout(ENDS_WITHIN):
            await self._listening
            if await self._process.wait() or not self._account:
                raise Told
        told: dict[str, Any] = json.loads(self._account)
        watched = tuple(Said(at, table, body.encode()) for at, table, body in told["watched"])
        return Account(tuple(told["said"]), watched, told["most_behind_ms"])

    async def _listen(self) -> None:
        assert self._process.stdout is not None
        async for line in self._process.stdout:
            if line.startswith(b"["):
                self.said = json.loads(line)
            else:
                self._account = line.decode()


@asynccontextmanager
async def saying(order: Order) -> AsyncIterator[Running]:
    """Start the process, to be ended at the end if it still runs; raises Told with its log."""
    argv, pipe = ("-m", "tests.bench.overload.saying"), asyncio.subprocess.PIPE
    with tempfile.TemporaryFile(prefix="seatwarden-bench-") as log:
        process = await asyncio.create_subprocess_exec(
            sys.executable, *argv, stdin=pipe, stdout=pipe, stderr=log, limit=MAX_LINE
        )
        try:
            assert process.stdin is not None
            process.stdin.write(json.dumps(asdict(order)).encode() + b"\n")
            yield Running(process)
        except Told:
            log.seek(0)
            words = log.read().decode(errors="replace")[-2000:]
            raise Told(f"what says the events has failed; its log ends:\n{words}") from None
        finally:
            if process.returncode is None:
                process.kill()
            await process.wait()


def read(line: bytes) -> Order:
    """Return the order that `saying` has given this process."""
    told = json.loads(line)
    phases = tuple(Phase(*phase) for phase in told["phases"])
    return Order(**{**told, "phases": phases, "watched": Mix(**told["watched"])})


def _main() -> None:
    # Unbuffered: what is left of the input is its end, and `select` is to see that.
    order = read(_line(sys.stdin.fileno()))

    def is_over() -> bool:
        readable, _, _ = select.select([sys.stdin], [], [], 0)
        return bool(readable)

    def tell(said: list[int]) -> None:
        sys.stdout.write(f"{json.dumps(said)}\n")
        sys.stdout.flush()

    with Publisher(order.url) as publisher:
        account = Saying(publisher, tell).run(order, is_over)
    watched = [(one.at, one.table_id, one.body.decode()) for one in account.watched]
    told = {"said": account.said, "watched": watched, "most_behind_ms": account.most_behind_ms}
    sys.stdout.write(f"{json.dumps(told)}\n")


def _line(file: int) -> bytes:
    told = b""
    while not told.endswith(b"\n"):
        if not (some := os.read(file, 1 << 16)):
            raise NotPublished("there is no order")
        told += some
    return told


if __name__ == "__main__":
    _main()
