"""Fault injection for the broker, shard queues and worker processes."""

import asyncio
from collections.abc import Callable
from typing import Any

from statecharts.base.time import from_seconds
from tests.simulation.loop import process_context
from tests.simulation.network import SimBroker, SimConnection
from tests.simulation.plan import Fault
from tests.simulation.world import BACKEND, Process, World

HEARTBEAT_TIMEOUT = 10.0
"""The approximate seconds without a heartbeat after which a peer closes the connection."""


async def inject_fault(world: World, fault: Fault) -> None:
    await asyncio.sleep(fault.at)
    world.log(f"fault: {fault}")
    world.faults[fault.kind] += 1
    if fault.kind in _BROKER_FAULTS:
        begin, end = _BROKER_FAULTS[fault.kind]
        begin(world.broker)
        await asyncio.sleep(fault.seconds)
        end(world.broker)
        if fault.kind == "lose-confirms":  # A real broker loses confirms only with the connection.
            for affected in world.processes.values():
                world.cut(affected, "the broker lost its pending confirms")
        return
    if fault.kind in _QUEUE_FAULTS:
        try:
            _QUEUE_FAULTS[fault.kind](world.broker, world.layout.queue(fault.target))
        except KeyError:
            world.log("there is no such queue yet")
        return
    process = world.processes.get(fault.target)
    if fault.kind == "freeze-and-failover":
        process = _owner_process(world, fault.target)
    if process is None or process.is_dead or process.stop.is_set():
        return
    await _WORKER_FAULTS[fault.kind](world, process, fault)


def _owner_process(world: World, shard: int) -> Process | None:
    """Return the process that owns a shard."""
    lease = world.owner(shard)
    return next(
        (
            process
            for process in world.processes.values()
            if lease is not None and lease._context.connection in process.connections
        ),
        None,
    )


async def _crash(world: World, process: Process, fault: Fault) -> None:
    world.kill(process)
    await world.replace_process(fault.target, process)


async def _crash_at_step(world: World, process: Process, fault: Fault) -> None:
    if await _run_at_step(world, process, fault, lambda: world.kill(process)):
        await world.replace_process(fault.target, process)


async def _run_at_step(
    world: World, process: Process, fault: Fault, action: Callable[[], None]
) -> bool:
    """Call `action` after some steps of a process. Return False if that point is never reached.

    In two thirds of the cases, counting starts at the next commit of events or of a decision, where
    a failure is most likely to expose a bug.
    """
    name, done = process.name, asyncio.Event()

    def trigger() -> None:
        action()
        done.set()

    def schedule(steps: int) -> None:
        world.loop.at_step[name] = (world.loop.steps[name] + steps, trigger)

    if fault.steps % 3 == 1:
        world.recording.on_write[name] = lambda: schedule(fault.steps // 3 % 25)
    elif fault.steps % 3 == 2:
        world.recording.on_decide[name] = lambda: schedule(fault.steps // 3 % 25)
    else:
        schedule(fault.steps)
    try:
        async with asyncio.timeout(15):
            await done.wait()
    except TimeoutError:
        world.loop.at_step.pop(name, None)
        world.recording.on_write.pop(name, None)
        world.recording.on_decide.pop(name, None)
    return done.is_set()


async def _freeze(world: World, process: Process, fault: Fault) -> None:
    world.loop.freeze(process.name)
    connections = process.connections
    timeout = HEARTBEAT_TIMEOUT * world.rng.uniform(0.8, 1.2)
    await asyncio.sleep(min(timeout, fault.seconds))
    if fault.seconds > timeout:
        world.cut(process, "the broker missed its heartbeats", connections)
        await asyncio.sleep(fault.seconds - timeout)
    if not process.is_dead:
        world.log(f"{process.name} resumes")
        world.loop.thaw(process.name)


async def _freeze_and_fail_over(world: World, process: Process, fault: Fault) -> None:
    """Freeze an owner, make another worker the active consumer, then resume the old owner."""
    if not await _run_at_step(world, process, fault, lambda: world.loop.freeze(process.name)):
        return
    if world.rng.random() < 0.5:
        world.spawn(_delay_streams(world, process, fault))
    world.broker.force_failover(world.layout.queue(fault.target))
    await asyncio.sleep(min(fault.seconds, 4.0) * world.rng.choice((0.01, 0.1, 1)))
    if not process.is_dead:
        world.loop.thaw(process.name)


async def _delay_streams(world: World, process: Process, fault: Fault) -> None:
    """Delay a process's stream deliveries, as a lagging replica would."""
    pipes = [pipe for each in process.connections for pipe in world.broker.readers[each]]
    for pipe in pipes:
        pipe.stall()
    seconds = min(fault.seconds, 6.0)
    if seconds > world.plan.options.lease_seconds:
        world.long_stream_delays[process.name] += 1
    await asyncio.sleep(seconds)
    for pipe in pipes:
        pipe.resume()


async def _partition(world: World, process: Process, fault: Fault) -> None:
    transport, connections = process.transport, process.connections
    transport.is_partitioned = True
    for connection in connections:
        connection.stall()
        world.spawn(_time_out_client(world, process, connection, fault.seconds))
    timeout = HEARTBEAT_TIMEOUT * world.rng.uniform(0.8, 1.2)
    await asyncio.sleep(fault.seconds)
    transport.is_partitioned = False
    for connection in connections:
        connection.resume()
    if fault.seconds > 0.6 * HEARTBEAT_TIMEOUT:
        await asyncio.sleep(max(0.0, timeout - fault.seconds))
        world.cut(process, "the broker missed its heartbeats", connections)


async def _time_out_client(
    world: World, process: Process, connection: SimConnection, seconds: float
) -> None:
    timeout = HEARTBEAT_TIMEOUT * world.rng.uniform(0.6, 1.2)
    if seconds < timeout:
        return
    await asyncio.sleep(timeout)
    context = process_context(process.name)
    world.loop.call_soon(connection.time_out, "missed heartbeats", context=context)


async def _drop_connection(world: World, process: Process, fault: Fault) -> None:
    def drop() -> None:
        """Cut one of the process's connections, or all of them."""
        connections = process.connections
        one = world.rng.sample(connections, min(1, len(connections)))
        world.cut(process, "drop-connection", world.rng.choice((one, connections)))

    await _run_at_step(world, process, fault, drop)


async def _step_clock(world: World, process: Process, fault: Fault) -> None:
    size = from_seconds(fault.seconds) * world.rng.choice((-1, 1))
    await _run_at_step(world, process, fault, lambda: process.clock.step(size))


async def _restart_gracefully(world: World, process: Process, fault: Fault) -> None:
    process.stop.set()
    assert process.task is not None
    await asyncio.wait([process.task], timeout=6)
    if not process.task.done():
        world.kill(process)
        await world.replace_process(fault.target, process)
    else:
        await world.start(fault.target, min(fault.seconds, 3.0))


_BROKER_FAULTS: dict[str, tuple[Callable[[SimBroker], None], Callable[[SimBroker], None]]] = {
    "hold-confirms": (SimBroker.hold_confirms, SimBroker.release_held_confirms),
    "lose-confirms": (SimBroker.lose_confirms, SimBroker.release_confirms),
    "block": (SimBroker.block, SimBroker.unblock),
    "leaderless-backend": (lambda broker: broker.lose_leader(BACKEND), SimBroker.elect_leaders),
    "broker-restart": (SimBroker.stop, SimBroker.start),
}
_QUEUE_FAULTS: dict[str, Callable[[SimBroker, str], None]] = {
    "failover": SimBroker.force_failover,
    "requeue": SimBroker.requeue_unacknowledged,
}
_WORKER_FAULTS: dict[str, Callable[[World, Process, Fault], Any]] = {
    "crash": _crash,
    "crash-at-step": _crash_at_step,
    "freeze": _freeze,
    "partition": _partition,
    "drop-connection": _drop_connection,
    "graceful-restart": _restart_gracefully,
    "freeze-and-failover": _freeze_and_fail_over,
    "stream-lag": _delay_streams,
    "clock-step": _step_clock,
}
