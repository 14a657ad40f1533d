"""Runs one simulation and checks its outcome."""

from __future__ import annotations

import asyncio
import hashlib
import random
import uuid
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass
from unittest import mock

from actors.broker.topology import DECISIONS, EVENTS, shared_topology
from actors.broker.transport import Binding, Message, Queue, Topology
from tests.simulation.faults import go_wrong
from tests.simulation.loop import SimLoop, Stuck
from tests.simulation.oracle import Oracle
from tests.simulation.plan import Plan, make
from tests.simulation.recorder import traced
from tests.simulation.world import BACKEND, World

MAX_STEPS = 600_000
UUID_USERS = ("actors.broker.streams", "actors.worker.journal.writer", "actors.worker.supervisor")


@dataclass(frozen=True, slots=True)
class Result:
    """The invariant violations and statistics of one run."""

    seed: int
    failures: list[str]
    faults: Counter[str]
    digest: str
    steps: int
    decisions: int


def run(plan: Plan, *, verbose: bool = False) -> Result:
    """Run a plan and check the outcome. The same plan always runs the same callbacks."""
    ids = random.Random(f"ids {plan.seed}")
    loop = SimLoop(random.Random(f"loop {plan.seed}"), in_order=plan.in_order, max_steps=MAX_STEPS)
    with ExitStack() as stack:
        stack.callback(loop.close)
        stack.callback(random.setstate, random.getstate())
        random.seed(plan.seed)
        for module in UUID_USERS:
            stack.enter_context(
                mock.patch(
                    f"{module}.uuid4", side_effect=lambda: uuid.UUID(int=ids.getrandbits(128))
                )
            )
        for name, size in plan.sizes.items():
            stack.enter_context(mock.patch(name, size))
        world = World(plan, loop, stack.enter_context(traced()), verbose=verbose)
        try:
            loop.run_until_complete(_simulate(world))
        except Stuck as error:
            world.problems.append(f"{error}: {world.unrest()}")
        problems, digest, steps = world.problems + loop.problems, _digest(world), loop.total
        world.is_over = True
        loop.bury()
    failures = problems + Oracle(world).judge()
    decisions = sum(
        entry.message.routing_key.startswith("decision.made.")
        for entry in world.broker.history[BACKEND]
    )
    return Result(plan.seed, failures, world.faults, digest, steps, decisions)


def run_seed(seed: int) -> Result:
    """Run the plan generated from a seed."""
    return run(make(seed))


async def _simulate(world: World) -> None:
    """Publish the events, inject the faults, then wait until every turn is decided."""
    connection = await world.backend()
    queue = Queue(BACKEND)
    await connection.declare(shared_topology())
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


def _digest(world: World) -> str:
    """Hash the step count, the end time and the history of every queue."""
    digest = hashlib.blake2b(digest_size=8)
    digest.update(f"{world.loop.total} {world.loop.time():.6f}".encode())
    for name, taken in sorted(world.broker.history.items()):
        for one in taken:
            digest.update(f"{name} {one.at} {one.message.routing_key}".encode())
            digest.update(one.message.body)
    return digest.hexdigest()
