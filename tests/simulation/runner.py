"""Runs one simulation and checks its outcome."""

import asyncio
import hashlib
import random
import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from unittest import mock

from actors.broker.topology import DECISIONS, shared_topology
from actors.broker.transport import Binding, Message, Queue, Topology
from tests.simulation.faults import inject_fault
from tests.simulation.loop import SimLoop, StuckError
from tests.simulation.oracle import Oracle
from tests.simulation.plan import Plan, generate
from tests.simulation.recorder import record_leases
from tests.simulation.world import BACKEND, World
from tests.support.garbage import collecting_only_when_tuned

MAX_STEPS = 600_000
UUID_USERS = (
    "actors.broker.streams",
    "actors.worker.live_stream",
    "actors.worker.supervisor",
    "actors.worker.worker",
)


@dataclass(frozen=True, slots=True)
class Result:
    """The invariant violations and statistics of one run."""

    seed: int
    failures: list[str]
    faults: Counter[str]
    digest: str
    steps: int
    decisions: int


@contextmanager
def open_world(plan: Plan, *, verbose: bool = False) -> Iterator[World]:
    """Yield a world without workers, in which every random choice follows from the plan's seed."""
    ids = random.Random(f"ids {plan.seed}")
    loop = SimLoop(random.Random(f"loop {plan.seed}"), fifo=plan.fifo, max_steps=MAX_STEPS)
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
        stack.enter_context(collecting_only_when_tuned())
        world = World(plan, loop, stack.enter_context(record_leases()), verbose=verbose)
        try:
            yield world
        finally:
            world.is_over = True
            loop.cancel_all()


def run(plan: Plan, *, verbose: bool = False) -> Result:
    """Run a plan and check the outcome. The same plan always runs the same callbacks."""
    with open_world(plan, verbose=verbose) as world:
        loop = world.loop
        try:
            loop.run_until_complete(_simulate(world))
        except StuckError as error:
            world.problems.append(f"{error}: {world.pending_work()}")
        problems, digest, steps = world.problems + loop.problems, _digest(world), loop.total
    failures = problems + Oracle(world).check()
    decisions = sum(
        entry.message.routing_key.startswith("decision.made.")
        for entry in world.broker.history[BACKEND]
    )
    return Result(plan.seed, failures, world.faults, digest, steps, decisions)


def run_seed(seed: int) -> Result:
    """Run the plan generated from a seed."""
    return run(generate(seed))


async def _simulate(world: World) -> None:
    """Publish the events, inject the faults, then wait until every turn is decided."""
    connection = await world.backend()
    queue = Queue(BACKEND)
    await connection.declare(shared_topology())
    await connection.declare(Topology(queues=(queue,), bindings=(Binding(BACKEND, DECISIONS),)))
    for index in range(world.plan.workers):
        world.spawn(world.start(index, world.rng.uniform(0, 0.5)))
    for message in world.plan.messages:
        world.spawn(world.publish(message.at, Message(message.exchange, message.key, message.body)))
    for fault in world.plan.faults:
        world.spawn(inject_fault(world, fault))
    while world.tasks:
        await asyncio.wait(world.tasks)
    world.log("fault injection finished")
    world.loop.at_step.clear()
    world.recording.on_write.clear()
    world.recording.on_decide.clear()
    for index in range(world.plan.workers):
        process = world.processes.get(index)
        if process is None or process.is_dead or process.stop.is_set():
            await world.start(index, 0)
    await world.wait_until_idle()
    if world.plan.stops_gracefully:
        await world.stop_workers()
    world.is_over = True


def _digest(world: World) -> str:
    """Hash the step count, the end time and the history of every queue."""
    digest = hashlib.blake2b(digest_size=8)
    digest.update(f"{world.loop.total} {world.loop.time():.6f}".encode())
    for name, entries in sorted(world.broker.history.items()):
        for entry in entries:
            digest.update(f"{name} {entry.at} {entry.message.routing_key}".encode())
            digest.update(entry.message.body)
    return digest.hexdigest()
