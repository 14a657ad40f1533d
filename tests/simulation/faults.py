"""What goes wrong in a run: with the broker, with a queue, or with a worker's process."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from tests.simulation.loop import context_of
from tests.simulation.network import SimBroker, SimConnection
from tests.simulation.plan import Fault
from tests.simulation.world import Process, World

UNHEARD = 10.0
"""Seconds without a heartbeat, about, after which one side gives the other up."""


async def go_wrong(world: World, fault: Fault) -> None:
    await asyncio.sleep(fault.at)
    world.say(f"fault: {fault}")
    world.faults[fault.kind] += 1
    if fault.kind in _OF_THE_BROKER:
        begin, end = _OF_THE_BROKER[fault.kind]
        begin(world.broker)
        await asyncio.sleep(fault.seconds)
        end(world.broker)
        if fault.kind == "lose confirms":  # a broker that has lost them has lost connections
            for one in world.processes.values():
                world.cut(one, "the broker lost its memory")
        return
    if fault.kind in _OF_A_QUEUE:
        try:
            _OF_A_QUEUE[fault.kind](world.broker, world.layout.queue(fault.target))
        except KeyError:
            world.say("there is no such queue yet")
        return
    process = world.processes.get(fault.target)
    if fault.kind == "overtake":
        process = _process_of(world, fault.target)
    if process is None or process.is_dead or process.stop.is_set():
        return
    await _OF_A_WORKER[fault.kind](world, process, fault)


def _process_of(world: World, shard: int) -> Process | None:
    """Return the process that owns a shard."""
    lease = world.owner(shard)
    return next(
        (
            one
            for one in world.processes.values()
            if lease is not None and one.connection is lease._context.connection
        ),
        None,
    )


async def _crash(world: World, process: Process, fault: Fault) -> None:
    world.kill(process)
    await world.bury(fault.target, process)


async def _crash_at_step(world: World, process: Process, fault: Fault) -> None:
    if await _at_moment(world, process, fault, lambda: world.kill(process)):
        await world.bury(fault.target, process)


async def _at_moment(world: World, process: Process, fault: Fault, act: Callable[[], None]) -> bool:
    """Do something after some steps of a process; False if it does not come to that.

    Mostly they count from when it begins to write what events have led to, or a decision.
    """
    name, done = process.name, asyncio.Event()

    def act_now() -> None:
        act()
        done.set()

    def count(steps: int) -> None:
        world.loop.at_step[name] = (world.loop.steps[name] + steps, act_now)

    if fault.steps % 3 == 1:
        world.traces.on_write[name] = lambda: count(fault.steps // 3 % 25)
    elif fault.steps % 3 == 2:
        world.traces.on_decide[name] = lambda: count(fault.steps // 3 % 25)
    else:
        count(fault.steps)
    try:
        async with asyncio.timeout(15):
            await done.wait()
    except TimeoutError:
        world.loop.at_step.pop(name, None)
        world.traces.on_write.pop(name, None)
        world.traces.on_decide.pop(name, None)
    return done.is_set()


async def _freeze(world: World, process: Process, fault: Fault) -> None:
    world.loop.freeze(process.name)
    connection = process.connection
    unheard = UNHEARD * world.chance.uniform(0.8, 1.2)
    await asyncio.sleep(min(unheard, fault.seconds))
    if fault.seconds > unheard:
        world.cut(process, "the broker missed its heartbeats", connection)
        await asyncio.sleep(fault.seconds - unheard)
    if not process.is_dead:
        world.say(f"{process.name} wakes")
        world.loop.thaw(process.name)


async def _overtake(world: World, process: Process, fault: Fault) -> None:
    """Freeze an owner at a step, have the broker make another one active, and wake it."""
    if not await _at_moment(world, process, fault, lambda: world.loop.freeze(process.name)):
        return
    if world.chance.random() < 0.5:
        world.later(_lag(world, process, fault))
    world.broker.force_failover(world.layout.queue(fault.target))
    await asyncio.sleep(min(fault.seconds, 4.0) * world.chance.choice((0.01, 0.1, 1)))
    if not process.is_dead:
        world.loop.thaw(process.name)


async def _lag(world: World, process: Process, fault: Fault) -> None:
    """Have the broker show a process late what stands in streams, as a slow replica does."""
    if process.connection is None:
        return
    ways = list(world.broker.readers[process.connection])
    for way in ways:
        way.stall()
    await asyncio.sleep(min(fault.seconds, 6.0))
    for way in ways:
        way.go_on()


async def _split(world: World, process: Process, fault: Fault) -> None:
    transport, connection = process.transport, process.connection
    transport.is_split = True
    if connection is not None:
        connection.stall()
    world.later(_give_up(world, process, connection, fault.seconds))
    unheard = UNHEARD * world.chance.uniform(0.8, 1.2)
    await asyncio.sleep(fault.seconds)
    transport.is_split = False
    if connection is not None:
        connection.go_on()
        if fault.seconds > 0.6 * UNHEARD:
            await asyncio.sleep(max(0.0, unheard - fault.seconds))
            world.cut(process, "the broker missed its heartbeats", connection)


async def _give_up(
    world: World, process: Process, connection: SimConnection | None, seconds: float
) -> None:
    unheard = UNHEARD * world.chance.uniform(0.6, 1.2)
    if connection is None or seconds < unheard:
        return
    await asyncio.sleep(unheard)
    context = context_of(process.name)
    world.loop.call_soon(connection.give_up, "missed heartbeats", context=context)


async def _cut_off(world: World, process: Process, fault: Fault) -> None:
    await _at_moment(world, process, fault, lambda: world.cut(process, "cut"))


async def _hand_over(world: World, process: Process, fault: Fault) -> None:
    process.stop.set()
    assert process.task is not None
    await asyncio.wait([process.task], timeout=6)
    if not process.task.done():
        world.kill(process)
        await world.bury(fault.target, process)
    else:
        await world.start(fault.target, min(fault.seconds, 3.0))


_OF_THE_BROKER: dict[str, tuple[Callable[[SimBroker], None], Callable[[SimBroker], None]]] = {
    "hold confirms": (SimBroker.hold_confirms, SimBroker.release_confirms),
    "lose confirms": (SimBroker.lose_confirms, SimBroker.release_confirms),
    "block": (SimBroker.block, SimBroker.unblock),
    "stop the broker": (SimBroker.stop, SimBroker.start),
}
_OF_A_QUEUE: dict[str, Callable[[SimBroker, str], None]] = {
    "usurp": SimBroker.force_failover,
    "return unnoticed": SimBroker.requeue_unacknowledged,
}
_OF_A_WORKER: dict[str, Callable[[World, Process, Fault], Any]] = {
    "crash": _crash,
    "crash at a step": _crash_at_step,
    "freeze": _freeze,
    "split": _split,
    "cut": _cut_off,
    "hand over": _hand_over,
    "overtake": _overtake,
    "lag": _lag,
}
