"""Saying events when they are due, from a process of its own: who measures must not be who feeds.

`python -m actors.bench.feeding` reads an order, says all of it, and prints how late it was itself.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Any

from actors.bench.backlog import NotTaken
from actors.bench.mix import Mix, Said, Storm, said, storm
from actors.broker.clock import SystemClock
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Connection, Message, Published
from actors.cli import loops
from statecharts.base.time import MILLISECOND, SECOND

PAUSE = 0.002
"""Seconds; who slept shorter would do little else."""
READY_AFTER = 2.0
"""Seconds that a feeder has to start."""


@dataclass(frozen=True, slots=True)
class Order:
    """What is to be said."""

    url: str
    began: int
    """When the first turn begins, in microseconds since 1970."""
    mix: Mix | Storm

    @property
    def events(self) -> list[Said]:
        """All of it, in order."""
        if isinstance(self.mix, Mix):
            return said(self.mix, self.began)
        return storm(self.mix, self.began)


@dataclass(frozen=True, slots=True)
class Fed:
    """How late the feeder was: over some tens of milliseconds the measurement is its own."""

    events: int
    late_ms: tuple[float, ...]
    """Of each event, from when it was due until it was handed to the library."""


async def _feed(order: Order) -> Fed:
    from actors.broker.rabbitmq import RabbitTransport  # noqa: PLC0415 - AMQP is needed here alone

    events = order.events
    connection = await RabbitTransport(order.url, name="seatwarden bench feeder").connect()
    try:
        late = await _say(connection, events)
    finally:
        await connection.close()
    return Fed(len(events), tuple(late))


async def _say(connection: Connection, events: Sequence[Said]) -> list[float]:
    clock, late, waiting = SystemClock(), list[float](), set[asyncio.Task[Published]]()

    def answered(task: asyncio.Task[Published]) -> None:
        waiting.discard(task)
        if not task.cancelled() and task.result() is not Published.CONFIRMED:
            raise NotTaken("an event was not taken by the broker")

    for event in events:
        if (ahead := event.at - clock.now()) > 0:
            await asyncio.sleep(max(PAUSE, ahead / SECOND))
        late.append((clock.now() - event.at) / MILLISECOND)
        message = Message(EVENTS, routing_key(event.table_id), event.body)
        task = asyncio.create_task(connection.publish(message))
        waiting.add(task)
        task.add_done_callback(answered)
        if len(late) % 50 == 0:
            await asyncio.sleep(0)
    await asyncio.gather(*waiting)
    return late


async def feed(order: Order, by: str = "actors.bench.feeding") -> Fed:
    """Have a process say it all, by that module, and wait for its end; raises NotTaken."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", by, stdin=pipe, stdout=pipe, stderr=pipe
    )
    out, log = await process.communicate(json.dumps(asdict(order)).encode())
    if process.returncode:
        raise NotTaken(f"the feeder failed: {log.decode(errors='replace')[-2000:]}")
    told: dict[str, Any] = json.loads(out)
    return Fed(told["events"], tuple(told["late_ms"]))


def read() -> Order:
    """Return the order that `feed` has given this process."""
    told = json.loads(sys.stdin.buffer.read())
    kind = Mix if "turns" in told["mix"] else Storm
    return Order(**{**told, "mix": kind(**told["mix"])})


if __name__ == "__main__":
    sys.stdout.write(json.dumps(asdict(loops.run(_feed(read()), "auto"))))
