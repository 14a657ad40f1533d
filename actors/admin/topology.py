"""Describe, create and verify the broker topology, and recreate lost journals."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import NamedTuple

from actors.audit.stream import Event, parse_outputs, read_audit
from actors.broker.slots import BROADCAST_KEY, SLOTS
from actors.broker.streams import StreamMissingError, find_end_offset
from actors.broker.topology import EVENTS, Layout, Retention, shared_topology
from actors.broker.transport import Binding, Connection, Message, PublishResult, Topology
from actors.shard.snapshots import ShardSnapshot
from actors.worker import layout
from actors.worker.journal import JournalError, Record, initialize_journal, reader
from actors.worker.layout import LayoutError, declare_missing
from actors.worker.ticks import PROBE_TYPE
from statecharts.base.formatting import escape_unprintable, format_time_of_day
from statecharts.base.states import State
from statecharts.base.time import SECOND
from statecharts.messages.errors import STALE_AFTER
from statecharts.messages.outputs import SeatChanged
from statecharts.policies.policy import Policies

LOOKBACK = 3600 * SECOND
"""How far back to search the audit for open turns. Engines time out older ones themselves."""
MAX_TURNS_SHOWN = 20
_CHANGE_FIELDS = {"table_id", "seat", "hand_id", "turn_id", "player_id", "to", "until"}
_CLOSED_STATES = {State.IDLE, State.AUTO_ACTION}


class DataLoss(NamedTuple):
    """The consequences of recreating lost journals."""

    faults: list[str]
    """One error per unusable journal, or one for a missing layout."""
    slots: list[str]
    """The affected slot ranges, such as `0-31`."""
    turns: list[Event]
    """The latest `seat.changed` event of each open turn found in the audit."""
    problem: str | None = None
    """Why the audit could not be read, if it could not."""


class TopologySpec(NamedTuple):
    """The configured shard count and audit retention."""

    shards: int
    audit: Retention


def describe(active: Layout, audit: Retention) -> Iterator[str]:
    """Yield one line per required exchange, queue and slot range."""
    required = _required_topology(active, audit)
    yield f"generation {active.generation}, {active.shards} shards"
    for exchange in required.exchanges:
        yield f"exchange {exchange.name} ({exchange.kind})"
    for queue in required.queues:
        limits = [
            *(["single active consumer"] if queue.single_active else []),
            *([f"at most {queue.max_bytes >> 20} MiB"] if queue.max_bytes else []),
            *([f"kept for {queue.max_days} days"] if queue.max_days else []),
        ]
        kind = "stream" if queue.kind == "stream" else "quorum queue"
        yield f"{kind} {queue.name}" + (f" ({', '.join(limits)})" if limits else "")
    for shard in range(active.shards):
        slots = active.slots(shard)
        yield f"slots {slots.start} to {slots.stop - 1} go to {active.queue(shard)}"


async def apply(
    connection: Connection,
    spec: TopologySpec,
    policies: Policies,
    now: int,
    *,
    recreate_journals: bool,
) -> tuple[list[str], list[str]]:
    """Create whatever is missing.

    Lost journals are recreated only with `recreate_journals`, because that abandons their open turns.

    Returns:
        The changes made, and the problems that remain.

    Raises:
        LayoutError: If the stored layout is unusable.
        TransportError: If a declaration conflicts or the connection closes.
    """
    active = await layout.find(connection)
    if active is None:
        return await _create(connection, spec, now, recreate_journals=recreate_journals)
    made = await declare_missing(connection, shared_topology(spec.audit))
    done = [f"made {name}" for name in made + await declare_missing(connection, active.queues())]
    if [line async for line in _unrouted(connection, active)]:
        await connection.declare(active.bindings())
        done.append(f"bound the shards' queues to {EVENTS}")
    problems = []
    for shard in range(active.shards):
        journal = active.journal(shard)
        fault = await _journal_error(connection, journal, policies)
        if fault is None:
            continue
        if recreate_journals:
            await _recreate_journal(connection, active, shard, now)
            done.append(f"began {journal} anew")
        else:
            problems.append(
                f"{fault}; --recreate-journals forgets its open turns and makes it again"
            )
    return done, problems


async def check(connection: Connection, spec: TopologySpec, policies: Policies) -> list[str]:
    """Return one line per topology difference or journal error, without changing anything."""
    active = await layout.find(connection)
    if active is None:
        return ["no layout: nothing has been applied to this broker"]
    found = []
    if active.shards != spec.shards:
        found.append(
            f"{active.shards} shards, the setting says {spec.shards}:"
            " `seatwarden reshard` changes it"
        )
    found += await differences(connection, active, spec.audit)
    return [*found, *(await journal_errors(connection, active, policies)).values()]


async def differences(connection: Connection, active: Layout, audit: Retention) -> list[str]:
    """Return the exchanges, queues and bindings that are missing or misconfigured."""
    found = await connection.differences(_required_topology(active, audit))
    if not any("exchange" in line for line in found):
        found += [line async for line in _unrouted(connection, active)]
    return found


async def journal_errors(
    connection: Connection, active: Layout, policies: Policies
) -> dict[int, str]:
    """Try to restore every journal, and return the errors by shard number."""
    found = {}
    for shard in range(active.shards):
        fault = await _journal_error(connection, active.journal(shard), policies)
        if fault is not None:
            found[shard] = fault
    return found


async def _create(
    connection: Connection, spec: TopologySpec, now: int, *, recreate_journals: bool
) -> tuple[list[str], list[str]]:
    first = Layout(1, spec.shards)
    try:
        first = await layout.prepare(connection, first)
    except LayoutError as error:
        if not recreate_journals:
            return [], [str(error)]
        for queue in await layout.find_existing_queues(connection):
            old = Layout(int(queue.split(".")[2]), 1)
            await _unbind(connection, old)
            first = first._replace(generation=old.generation + 1)
    since = now - STALE_AFTER if recreate_journals else now
    await layout.create(connection, first, spec.audit, since)
    return [f"made generation {first.generation} with {first.shards} shards"], []


async def _unbind(connection: Connection, old: Layout) -> None:
    """Unbind the queues of a generation whose shard count is unknown."""
    for shard in range(SLOTS):
        queue = old.queue(shard)
        if await connection.queue_stats(queue) is None:
            return
        keys = (*(f"{slot}.#" for slot in range(SLOTS)), BROADCAST_KEY)
        await connection.unbind(Binding(queue, EVENTS, key) for key in keys)


async def _recreate_journal(connection: Connection, active: Layout, shard: int, now: int) -> None:
    journals = active.journals()
    await declare_missing(connection, journals.only(active.journal(shard)))
    # The outage's length is unknown. Turn starts older than STALE_AFTER are refused anyway.
    empty = Record(ShardSnapshot({}, {}), last_heartbeat=now - STALE_AFTER)
    await initialize_journal(connection, active.journal(shard), empty, overwrite=True)


async def _journal_error(connection: Connection, journal: str, policies: Policies) -> str | None:
    if await connection.queue_stats(journal) is None:
        return f"the journal {journal} is missing"
    last = await reader.find_last_record(
        connection, journal, await find_end_offset(connection, journal)
    )
    if last is None:
        return f"the journal {journal} has no first record"
    try:
        await reader.restore(connection, journal, last, policies)
    except JournalError as error:
        return str(error)
    return None


async def _unrouted(connection: Connection, active: Layout) -> AsyncIterator[str]:
    """Yield a line for each shard whose queue lacks bindings."""
    for shard in range(active.shards):
        missing = []
        for binding in active.bindings().bindings:
            key = binding.key.replace("#", "probe")
            probe = Message(EVENTS, key, b"", kind=PROBE_TYPE, expires=1)
            if binding.queue == active.queue(shard) and (
                await connection.publish(probe) is PublishResult.RETURNED
            ):
                missing.append(binding.key)
        if missing:
            others = f" and {len(missing) - 1} more" if missing[1:] else ""
            yield f"no queue takes events with the key {missing[0]}{others}"


def _required_topology(active: Layout, audit: Retention) -> Topology:
    shared = shared_topology(audit)
    queues = (*shared.queues, *active.queues().queues, *active.journals().queues)
    return Topology(shared.exchanges, queues)


async def preview_loss(connection: Connection, policies: Policies, now: int) -> DataLoss | None:
    """Return what recreating lost journals would abandon, or None if none is lost.

    Open turns are looked up in the audit. Turns still in their first state appear there only if
    workers publish all state changes.
    """
    active = await layout.find(connection)
    if active is None:
        first = Layout(1, 1).queue(0)
        if await layout.read_history(connection) or await connection.queue_stats(first) is None:
            return None
        faults = {0: layout.ORPHANED_QUEUE.format(queue=first)}
        active = Layout(1, 1)  # a single shard covers all slots
    else:
        faults = await journal_errors(connection, active, policies)
    if not faults:
        return None
    slots = [active.slots(shard) for shard in faults]
    named = [f"{one.start}-{one.stop - 1}" for one in slots]
    try:
        open_ = await _open_turns(connection, now)
    except StreamMissingError as error:
        return DataLoss([*faults.values()], named, [], str(error))
    turns = [one for one in open_ if active.shard_of(one["data"]["table_id"]) in faults]
    return DataLoss([*faults.values()], named, turns)


def describe_loss(loss: DataLoss) -> Iterator[str]:
    """Yield the lines to show before the operator confirms the loss."""
    yield from (f"to be begun anew: {escape_unprintable(fault)}" for fault in loss.faults)
    yield f"given up is every turn that is open at the tables of slots {', '.join(loss.slots)}"
    if loss.problem is not None:
        yield f"  which ones cannot be told: {escape_unprintable(loss.problem)}"
        return
    for change in loss.turns[:MAX_TURNS_SHOWN]:
        data = change["data"]
        until = f" until {format_time_of_day(data['until'])}" if data["until"] else ""
        yield escape_unprintable(
            f"  {data['table_id']}/{data['seat']}  turn {data['turn_id']} of hand"
            f" {data['hand_id']}, player {data['player_id']}: {data['to'].replace('_', ' ')}{until}"
        )
    if len(loss.turns) > MAX_TURNS_SHOWN:
        yield f"  and {len(loss.turns) - MAX_TURNS_SHOWN} more"
    seen = "those above" if loss.turns else "none"
    yield (
        f"  of the last hour the audit shows {seen}; it does not show turns that have never"
        " left `acting` or `discarding`, which the engines know"
    )


async def _open_turns(connection: Connection, now: int) -> list[Event]:
    """Return the latest state change of every seat with an open turn."""
    seats: dict[tuple[str, int], Event] = {}
    async with read_audit(connection, now - LOOKBACK) as deliveries:
        async for delivery in deliveries:
            for change in parse_outputs(delivery, SeatChanged, _CHANGE_FIELDS):
                seats[change["data"]["table_id"], change["data"]["seat"]] = change
    return [seats[key] for key in sorted(seats) if seats[key]["data"]["to"] not in _CLOSED_STATES]
