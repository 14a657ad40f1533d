"""One run from its beginning to its end, and what is left of it.

When the faults are over the run goes on until nothing is left to be decided: that it comes to that
is part of what is checked.
"""

from __future__ import annotations

import asyncio
import hashlib
import random
import uuid
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass, field
from unittest import mock

from actors.broker.topology import DECISIONS, EVENTS, Layout, common
from actors.broker.transport import Binding, Message, Queue, Topology
from tests.simulation.faults import go_wrong
from tests.simulation.loop import SimLoop, Stuck
from tests.simulation.network import SimBroker
from tests.simulation.plan import Plan
from tests.simulation.traces import Traces, traced
from tests.simulation.world import World

BACKEND = "backend"
MAX_STEPS = 600_000


@dataclass(slots=True)
class Ran:
    """What is left of a run, for the oracle."""

    plan: Plan
    layout: Layout
    broker: SimBroker
    traces: Traces
    problems: list[str]
    faults: Counter[str] = field(default_factory=Counter)
    digest: str = ""
    steps: int = 0
    seconds: float = 0.0


def run(plan: Plan, *, verbose: bool = False) -> Ran:
    """Run a plan; the same plan gives the same run, callback by callback."""
    ids = random.Random(f"ids {plan.seed}")
    state = random.getstate()
    random.seed(plan.seed)
    loop = SimLoop(random.Random(f"loop {plan.seed}"), in_order=plan.in_order, max_steps=MAX_STEPS)
    with ExitStack() as stack:
        traces = stack.enter_context(traced())
        for module in (
            "actors.worker.supervisor",
            "actors.broker.streams",
            "actors.worker.journal.writer",
        ):
            stack.enter_context(mock.patch(f"{module}.uuid4", side_effect=lambda: _a_uuid(ids)))
        for name, size in plan.sizes.items():
            stack.enter_context(mock.patch(name, size))
        try:
            world = World(plan, loop, traces, verbose=verbose)
            try:
                loop.run_until_complete(_live(world))
            except Stuck as stuck:
                world.problems.append(f"{stuck}: {world.unrest()}")
            ran = Ran(
                plan, world.layout, world.broker, traces, world.problems + loop.problems,
                world.faults, "", loop.total, loop.time(),
            )  # fmt: skip
            ran.digest = _digest(ran)
            world.is_over = True
            loop.bury()
        finally:
            loop.close()
            random.setstate(state)
    return ran


async def _live(world: World) -> None:
    """Live through everything."""
    connection = await world.backend()
    queue = Queue(BACKEND)
    await connection.declare(common())
    await connection.declare(Topology(queues=(queue,), bindings=(Binding(BACKEND, DECISIONS),)))
    for slot in range(world.plan.workers):
        world.later(world.start(slot, world.chance.uniform(0, 0.5)))
    for word in world.plan.words:
        world.later(world.publish(word.at, Message(EVENTS, word.key, word.body)))
    for fault in world.plan.faults:
        world.later(go_wrong(world, fault))
    while world.busy:
        await asyncio.wait(world.busy)
    world.say("the faults are over")
    world.loop.at_step.clear()
    world.traces.on_write.clear()
    world.traces.on_decide.clear()
    for slot in range(world.plan.workers):
        process = world.processes.get(slot)
        if process is None or process.is_dead or process.stop.is_set():
            await world.start(slot, 0)
    await world.rest()
    if world.plan.ends_in_order:
        await world.end_in_order()
    world.is_over = True


def _a_uuid(chance: random.Random) -> uuid.UUID:
    return uuid.UUID(int=chance.getrandbits(128))


def _digest(ran: Ran) -> str:
    """Return a digest of the run: its steps, its end, and what every queue has taken and when."""
    told = hashlib.blake2b(digest_size=8)
    told.update(f"{ran.steps} {ran.seconds:.6f}".encode())
    for name, taken in sorted(ran.broker.history.items()):
        for one in taken:
            told.update(f"{name} {one.at} {one.message.routing_key}".encode())
            told.update(one.message.body)
    return told.hexdigest()
