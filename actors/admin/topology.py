"""Describe, create and inspect the broker topology, and recreate lost journals."""

import asyncio
from collections.abc import AsyncIterator, Collection, Iterator
from typing import Any, NamedTuple

from actors.admin.formatting import format_slots
from actors.broker.slots import SLOTS
from actors.broker.streams import StreamMissingError, find_end_offset, read_range
from actors.broker.topology import (
    AUDIT,
    EVENTS,
    PROBE_TYPE,
    Layout,
    Retention,
    shared_topology,
)
from actors.broker.transport import (
    Binding,
    Connection,
    Message,
    PublishResult,
    Topology,
)
from actors.shard import audit_messages
from actors.shard.snapshots import ShardSnapshot
from actors.worker import layout
from actors.worker.journal import JournalError, Record, initialize_journal, reader
from actors.worker.layout import LayoutError, declare_missing
from actors.worker.options import Options
from statecharts.base.formatting import escape_unprintable, format_time_of_day, pluralize
from statecharts.base.states import State
from statecharts.base.time import SECOND, to_datetime
from statecharts.messages.outputs import SeatChanged
from statecharts.messages.payloads import full_type
from statecharts.policies.policy import Policies

Event = dict[str, Any]
LOOKBACK = 3600 * SECOND
"""How far back to search the audit stream for open turns. Engines time out older ones."""
MAX_TURNS_SHOWN = 20
_CHANGE_FIELDS = {"table_id", "seat", "hand_id", "turn_id", "player_id", "to", "until"}
_CLOSED_STATES = {State.IDLE, State.AUTO_ACTION}


class DataLoss(NamedTuple):
    """The consequences of recreating lost journals."""

    slots: str
    """The affected slot ranges, such as `0-31, 64-95`."""
    lines: list[str]
    """What to show before the operator confirms: the errors and the open turns."""


def describe_layout(active: Layout) -> str:
    """Return a summary such as `8 shards (generation 1)`."""
    return f"{pluralize(active.shards, 'shard')} (generation {active.generation})"


def describe(active: Layout, audit: Retention) -> Iterator[str]:
    """Yield one line per required exchange, queue and slot range."""
    required = _required_topology(active, audit)
    yield describe_layout(active)
    for exchange in required.exchanges:
        yield f"exchange {exchange.name} (topic)"
    for queue in required.queues:
        limits = [
            *(["single active consumer"] if queue.single_active else []),
            *([f"at most {queue.max_bytes >> 20} MiB"] if queue.max_bytes else []),
            *([f"kept for {queue.max_days} days"] if queue.max_days else []),
        ]
        kind = "stream" if queue.kind == "stream" else "quorum queue"
        yield f"{kind} {queue.name}" + (f" ({', '.join(limits)})" if limits else "")
    for shard in range(active.shards):
        yield f"slots {format_slots(active, shard)} route to {active.queue(shard)}"


async def apply(
    connection: Connection,
    options: Options,
    policies: Policies,
    now: int,
    *,
    recreate_journals: bool,
) -> tuple[list[str], list[str]]:
    """Create whatever is missing.

    Recreating a lost journal abandons its open turns, so it requires `recreate_journals`.

    Returns:
        The changes made, and the problems that remain.

    Raises:
        LayoutError: If the stored layout is unusable.
        TransportError: If a declaration conflicts or the connection closes.
    """
    active = await layout.find(connection)
    if active is None:
        return await _create(connection, options, now, recreate_journals=recreate_journals)
    created = await declare_missing(connection, shared_topology(options.audit))
    changes = [
        f"created {name}" for name in created + await declare_missing(connection, active.queues())
    ]
    if [line async for line in _find_missing_bindings(connection, active)]:
        await connection.declare(active.bindings())
        changes.append(f"bound the shard queues to {EVENTS}")
    problems = []
    for shard, error in (await journal_errors(connection, active, policies)).items():
        if recreate_journals:
            await _recreate_journal(connection, active, shard, now)
            changes.append(f"recreated {active.journal(shard)}")
        else:
            problems.append(f"{error}; --recreate-journals replaces it, abandoning open turns")
    return changes, problems


async def find_orphaned_queue(connection: Connection) -> str | None:
    """Return a leftover queue if the layout stream was deleted, and otherwise None."""
    queues = await layout.find_existing_queues(connection)
    return queues[-1] if queues and not await layout.read_history(connection) else None


async def differences(connection: Connection, active: Layout, audit: Retention) -> list[str]:
    """Return the exchanges, queues and bindings that are missing or misconfigured."""
    problems = await connection.differences(_required_topology(active, audit))
    if not any("exchange" in line for line in problems):
        problems += [line async for line in _find_missing_bindings(connection, active)]
    return problems


async def journal_errors(
    connection: Connection, active: Layout, policies: Policies
) -> dict[int, str]:
    """Try to restore every journal, and return the errors by shard number."""
    errors = {}
    for shard in range(active.shards):
        try:
            await read_journal(connection, active.journal(shard), policies)
        except JournalError as error:
            errors[shard] = str(error)
    return errors


async def _create(
    connection: Connection, options: Options, now: int, *, recreate_journals: bool
) -> tuple[list[str], list[str]]:
    new = Layout(1, options.shards)
    try:
        new = await layout.prepare(connection, new)
    except LayoutError as error:
        if not recreate_journals:
            return [], [str(error)]
        for queue in await layout.find_existing_queues(connection):
            old = Layout(int(queue.split(".")[2]), 1)
            await _unbind(connection, old)
            new = new._replace(generation=old.generation + 1)
    await layout.create(connection, new, options.audit, now)
    return [f"created {describe_layout(new)}"], []


async def _unbind(connection: Connection, old: Layout) -> None:
    """Unbind the queues of a generation whose shard count is unknown."""
    keys = [binding.key for binding in reversed(old.bindings().bindings)]
    for shard in range(SLOTS):
        queue = old.queue(shard)
        if await connection.queue_stats(queue) is None:
            return
        await connection.unbind(Binding(queue, EVENTS, key) for key in keys)


async def _recreate_journal(connection: Connection, active: Layout, shard: int, now: int) -> None:
    journals = active.journals()
    await declare_missing(connection, journals.only(active.journal(shard)))
    empty = Record(ShardSnapshot({}, {}), last_tick=now)
    await initialize_journal(connection, active.journal(shard), empty, overwrite=True)


async def read_journal(connection: Connection, journal: str, policies: Policies) -> Record:
    """Return a shard's committed state, without taking ownership.

    Raises:
        JournalError: If the journal is missing, empty or unreadable.
    """
    if await connection.queue_stats(journal) is None:
        raise JournalError(f"the journal {journal} is missing")
    last = await reader.find_last_record(
        connection, journal, await find_end_offset(connection, journal)
    )
    if last is None:
        raise JournalError(f"the journal {journal} is empty")
    return (await reader.restore(connection, journal, last, policies)).record


async def _find_missing_bindings(connection: Connection, active: Layout) -> AsyncIterator[str]:
    """Yield a line for each shard whose queue lacks bindings."""
    bindings = active.bindings().bindings
    for shard in range(active.shards):
        keys = [binding.key for binding in bindings if binding.queue == active.queue(shard)]
        probes = (
            Message(EVENTS, key.replace("#", "probe"), b"", kind=PROBE_TYPE, expires=1)
            for key in keys
        )
        results = zip(keys, await asyncio.gather(*map(connection.publish, probes)), strict=True)
        missing = [key for key, result in results if result is PublishResult.RETURNED]
        if missing:
            others = f" (and {len(missing) - 1} more)" if missing[1:] else ""
            yield f"missing binding for routing key {missing[0]}{others}"


def _required_topology(active: Layout, audit: Retention) -> Topology:
    shared = shared_topology(audit)
    queues = (*shared.queues, *active.queues().queues, *active.journals().queues)
    return Topology(shared.exchanges, queues)


async def preview_loss(connection: Connection, policies: Policies, now: int) -> DataLoss | None:
    """Return what recreating lost journals would abandon, or None if none is lost.

    Open turns are looked up in the audit stream. Turns still in their first state appear there only
    if workers publish all state changes.
    """
    active = await layout.find(connection)
    if active is None:
        queue = await find_orphaned_queue(connection)
        if queue is None:
            return None
        errors = {0: layout.ORPHANED_QUEUE.format(queue=queue)}
        active = Layout(1, 1)  # a single shard covers all slots
    else:
        errors = await journal_errors(connection, active, policies)
    if not errors:
        return None
    slots = ", ".join(format_slots(active, shard) for shard in errors)
    lines = [*errors.values(), f"recreating abandons all open turns at tables in slots {slots}"]
    try:
        turns = await _find_open_turns(connection, now)
        lines += _describe_turns([t for t in turns if active.shard_of(t["table_id"]) in errors])
    except StreamMissingError as error:
        lines.append(f"  cannot list these turns: {error}")
    return DataLoss(slots, [*map(escape_unprintable, lines)])


def _describe_turns(turns: list[Event]) -> Iterator[str]:
    for turn in turns[:MAX_TURNS_SHOWN]:
        until = f" until {format_time_of_day(turn['until'])} UTC" if turn["until"] else ""
        yield (
            f"  {turn['table_id']}/{turn['seat']}  turn {turn['turn_id']} of hand"
            f" {turn['hand_id']}, player {turn['player_id']}: {turn['to'].replace('_', ' ')}{until}"
        )
    if len(turns) > MAX_TURNS_SHOWN:
        yield f"  and {len(turns) - MAX_TURNS_SHOWN} more"
    yield (
        f"  found {pluralize(len(turns), 'open turn')} in the last hour of the audit stream;"
        " turns still in `acting` or `discarding` may not be listed"
    )


async def read_audit(
    connection: Connection, since: int, types: Collection[str], limit: int | None = None
) -> AsyncIterator[Event]:
    """Yield the audit records of these types, from up to `limit` messages.

    Raises:
        StreamMissingError: If the audit stream does not exist.
    """
    end = await find_end_offset(connection, AUDIT)
    async with read_range(connection, AUDIT, to_datetime(since), end) as deliveries:
        async for delivery in deliveries:
            try:
                records = audit_messages.decode(delivery.body)
            except ValueError:
                records = []  # A marker, or a damaged message, which the archiver reports.
            for record in records:
                match record:
                    case {"type": str(type_), "data": dict()} if type_ in types:
                        yield record
            if delivery.tag == limit:
                return


async def _find_open_turns(connection: Connection, now: int) -> list[Event]:
    """Return the payload of the latest state change of every seat with an open turn."""
    seats: dict[tuple[str, int], Event] = {}
    async for change in read_audit(connection, now - LOOKBACK, {full_type(SeatChanged.name)}):
        if (data := change["data"]).keys() >= _CHANGE_FIELDS:
            seats[data["table_id"], data["seat"]] = data
    return [seats[key] for key in sorted(seats) if seats[key]["to"] not in _CLOSED_STATES]
