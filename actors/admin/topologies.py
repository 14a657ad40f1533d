"""`seatwarden topology`: what is on the broker, making what is missing, telling what differs."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import NamedTuple

from actors.broker.slots import SLOTS, TO_ALL
from actors.broker.streams import end_of
from actors.broker.topology import EVENTS, Layout, Retention, common
from actors.broker.transport import Binding, Connection, Message, Published, Topology
from actors.shard.snapshots import Picture
from actors.worker import layout
from actors.worker.journal import JournalError, Record, begin
from actors.worker.journal import reader
from actors.worker.layout import LayoutError, ensure
from actors.worker.ticks import PROBE
from statecharts.messages.errors import STALE_AFTER
from statecharts.policies.policy import Policies


class Wanted(NamedTuple):
    """What the settings ask for."""

    shards: int
    audit: Retention


def described(wanted: Layout, audit: Retention) -> Iterator[str]:
    """Yield what there has to be, one line for each thing."""
    there = _whole(wanted, audit)
    yield f"generation {wanted.generation}, {wanted.shards} shards"
    for exchange in there.exchanges:
        yield f"exchange {exchange.name} ({exchange.kind})"
    for queue in there.queues:
        limits = [
            *(["single active consumer"] if queue.single_active else []),
            *([f"at most {queue.max_bytes >> 20} MiB"] if queue.max_bytes else []),
            *([f"kept for {queue.max_days} days"] if queue.max_days else []),
        ]
        kind = "stream" if queue.kind == "stream" else "quorum queue"
        yield f"{kind} {queue.name}" + (f" ({', '.join(limits)})" if limits else "")
    for shard in range(wanted.shards):
        slots = wanted.slots(shard)
        yield f"slots {slots.start} to {slots.stop - 1} go to {wanted.queue(shard)}"


async def apply(
    connection: Connection, wanted: Wanted, known: Policies, now: int, *, begin_anew: bool
) -> tuple[list[str], list[str]]:
    """Make what is missing; returns what was done, and what was left undone and why.

    A lost journal is made again only with `begin_anew`: the turns that were open in it are
    forgotten.  Raises LayoutError, ConnectionLost, TopologyConflict.
    """
    in_force = await layout.find(connection)
    if in_force is None:
        return await _begin(connection, wanted, now, begin_anew=begin_anew)
    made = await ensure(connection, common(wanted.audit))
    done = [f"made {name}" for name in made + await ensure(connection, in_force.queues())]
    if [line async for line in _unrouted(connection, in_force)]:
        await connection.declare(in_force.bindings())
        done.append(f"bound the shards' queues to {EVENTS}")
    undone = []
    for shard in range(in_force.shards):
        journal = in_force.journal(shard)
        fault = await _fault_of(connection, journal, known)
        if fault is None:
            continue
        if begin_anew:
            await _replace(connection, in_force, shard, now)
            done.append(f"began {journal} anew")
        else:
            undone.append(f"{fault}; --begin-anew forgets its open turns and makes it again")
    return done, undone


async def check(connection: Connection, wanted: Wanted, known: Policies) -> list[str]:
    """Return what is missing, other than wanted or unreadable, one line each; makes nothing."""
    in_force = await layout.find(connection)
    if in_force is None:
        return ["no layout: nothing has been applied to this broker"]
    found = []
    if in_force.shards != wanted.shards:
        found.append(
            f"{in_force.shards} shards, the setting says {wanted.shards}:"
            " `seatwarden reshard` changes it"
        )
    found += await differences(connection, in_force, wanted.audit)
    return found + await journal_faults(connection, in_force, known)


async def differences(connection: Connection, in_force: Layout, audit: Retention) -> list[str]:
    """Return what is missing or other than wanted, journals' contents aside; makes nothing."""
    found = await connection.differences(_whole(in_force, audit))
    if not any("exchange" in line for line in found):
        found += [line async for line in _unrouted(connection, in_force)]
    return found


async def journal_faults(connection: Connection, in_force: Layout, known: Policies) -> list[str]:
    """Return what is wrong with the journals; each is read to the ground."""
    return list((await faults_by_shard(connection, in_force, known)).values())


async def faults_by_shard(
    connection: Connection, in_force: Layout, known: Policies
) -> dict[int, str]:
    """Return the same by the numbers of the shards."""
    found = {}
    for shard in range(in_force.shards):
        fault = await _fault_of(connection, in_force.journal(shard), known)
        if fault is not None:
            found[shard] = fault
    return found


async def _begin(
    connection: Connection, wanted: Wanted, now: int, *, begin_anew: bool
) -> tuple[list[str], list[str]]:
    first = Layout(1, wanted.shards)
    try:
        first = await layout.prepare(connection, first)
    except LayoutError as error:
        if not begin_anew:
            return [], [str(error)]
        for queue in await layout.left_over(connection):
            old = Layout(int(queue.split(".")[2]), 1)
            await _unbind(connection, old)
            first = first._replace(generation=old.generation + 1)
    since = now - STALE_AFTER if begin_anew else now
    await layout.establish(connection, first, wanted.audit, since)
    return [f"made generation {first.generation} with {first.shards} shards"], []


async def _unbind(connection: Connection, old: Layout) -> None:
    """Take all events from the queues of a generation of which no layout tells how many it has."""
    for shard in range(SLOTS):
        queue = old.queue(shard)
        if await connection.survey(queue) is None:
            return
        keys = (*(f"{slot}.#" for slot in range(SLOTS)), TO_ALL)
        await connection.unbind(Binding(queue, EVENTS, key) for key in keys)


async def _replace(connection: Connection, in_force: Layout, shard: int, now: int) -> None:
    journals = in_force.journals()
    await ensure(connection, journals.only(in_force.journal(shard)))
    # For how long nobody has worked there cannot be known.  A start waits that long at the most.
    empty = Record(Picture({}, {}), sign_of_life=now - STALE_AFTER)
    await begin(connection, in_force.journal(shard), empty, anew=True)


async def _fault_of(connection: Connection, journal: str, known: Policies) -> str | None:
    """Return what is wrong with a journal; it is read to the ground."""
    if await connection.survey(journal) is None:
        return f"the journal {journal} is missing"
    last = await reader.last_counting(connection, journal, await end_of(connection, journal))
    if last is None:
        return f"the journal {journal} has no first record"
    try:
        await reader.restore(connection, journal, last, known)
    except JournalError as error:
        return str(error)
    return None


async def _unrouted(connection: Connection, in_force: Layout) -> AsyncIterator[str]:
    """Yield a line for each shard whose queue lacks bindings."""
    for shard in range(in_force.shards):
        lacking = []
        for binding in in_force.bindings().bindings:
            key = binding.key.replace("#", "probe")
            probe = Message(EVENTS, key, b"", kind=PROBE, expires=1)
            if binding.queue == in_force.queue(shard) and (
                await connection.publish(probe) is Published.RETURNED
            ):
                lacking.append(binding.key)
        if lacking:
            others = f" and {len(lacking) - 1} more" if lacking[1:] else ""
            yield f"no queue takes events with the key {lacking[0]}{others}"


def _whole(wanted: Layout, audit: Retention) -> Topology:
    once = common(audit)
    queues = (*once.queues, *wanted.queues().queues, *wanted.journals().queues)
    return Topology(once.exchanges, queues)
