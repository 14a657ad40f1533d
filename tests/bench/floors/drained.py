"""A floor as a process of its own: drains a queue with another program, and tells how fast.

`python -m tests.bench.floors.drained ORDER` prints the seconds from the first delivery to the last
acknowledgement, and the processor time of them.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import asdict, dataclass
from typing import NamedTuple

from actors.cli import loops
from tests.bench.floors import libraries, selecting, timers
from tests.bench.floors.watch import Watch

SECONDS = 120
"""After which a floor is taken for stuck."""


@dataclass(frozen=True, slots=True)
class Order:
    """What to drain, and how."""

    floor: str
    url: str
    queue: str
    answers: str
    """The queue that answers go to."""
    events: int
    loop: loops.Wanted = "asyncio"


class Drained(NamedTuple):
    """What a floor took, in seconds."""

    seconds: float
    processor: float


Floor = Callable[[libraries.Queues, Watch], Awaitable[None]]
FLOORS: Mapping[str, Floor] = {
    "aio-pika": libraries.bare,
    "aio-pika answering": libraries.answering,
    "faststream": libraries.faststream,
    "pika": selecting.bare,
    "timers": timers.decided,
}


async def drain(order: Order) -> Drained:
    """Have a process drain a queue; raises RuntimeError if it fails."""
    argv = ("-m", "tests.bench.floors.drained", json.dumps(asdict(order)))
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(sys.executable, *argv, stdout=pipe, stderr=pipe)
    out, err = await process.communicate()
    if process.returncode:
        raise RuntimeError(f"the floor {order.floor} failed:\n{err.decode()[-3000:]}")
    return Drained(*json.loads(out))


async def _drain(order: Order) -> Drained:
    watch = Watch(order.events)
    async with asyncio.timeout(SECONDS):
        queues = libraries.Queues(order.url, order.queue, order.answers)
        await FLOORS[order.floor](queues, watch)
    return Drained(watch.ended[0] - watch.began[0], watch.ended[1] - watch.began[1])


if __name__ == "__main__":
    asked = Order(**json.loads(sys.argv[1]))
    sys.stdout.write(json.dumps(loops.run(_drain(asked), asked.loop)))
