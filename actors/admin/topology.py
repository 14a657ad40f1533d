"""Describe, create, inspect and recreate the broker topology."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple

from actors.admin.formatting import format_slots
from actors.admin.owners import count_workers
from actors.broker.slots import SLOTS
from actors.broker.streams import find_end_offset, read_range
from actors.broker.topology import (
    AUDIT,
    DEFAULT_RETENTION,
    EVENT_EXCHANGES,
    LAYOUT,
    PROBE_TYPE,
    Layout,
    Retention,
    audit_stream,
    shared_topology,
)
from actors.broker.transport import (
    Connection,
    Delivery,
    Message,
    PublishResult,
    Queue,
    Topology,
)
from actors.policy import load_bundled
from actors.shard.snapshots import ShardSnapshot
from actors.timeline import audit_messages
from actors.worker import layout
from actors.worker.journal import JournalError, Record, reader
from actors.worker.options import Options
from statecharts.base.formatting import pluralize
from statecharts.base.states import OPEN_STATES
from statecharts.base.time import from_rfc3339, to_datetime
from statecharts.policies.policy import Policies

Event = dict[str, Any]
_EARLIER_DEFAULT_DAYS = 1825
_EARLIER_SEGMENT_BYTES = 256 << 20
_LIMITS_GUIDE = 'deploy/docs/archive.md, "The audit stream\'s limits"'


def describe(active: Layout, audit: Retention, *, is_created: bool) -> Iterator[str]:
    """Yield one line per required exchange, queue and slot range.

    The settings give the audit stream's limits only until it has been created. An existing stream
    may have other arguments, or a policy, which AMQP does not reveal.
    """
    required = _required_topology(active, audit)
    yield pluralize(active.shards, "shard")
    for exchange in required.exchanges:
        yield f"exchange {exchange.name} (topic)"
    for queue in required.queues:
        if queue.name == AUDIT and is_created:
            yield f"stream {AUDIT} (for its limits, see {_LIMITS_GUIDE})"
        else:
            yield _describe_queue(queue)
    for shard in range(active.shards):
        yield f"slots {format_slots(active, shard)} route to {active.queue(shard)}"


def _describe_queue(queue: Queue) -> str:
    limits = []
    if queue.single_active:
        limits.append("single active consumer")
    mebibytes = (queue.max_bytes or 0) >> 20
    if mebibytes:
        limits.append(f"at most {mebibytes} MiB")
    if queue.max_days:
        limits.append(f"kept for {queue.max_days} days")

    kind = "stream" if queue.kind == "stream" else "quorum queue"
    if not limits:
        return f"{kind} {queue.name}"
    return f"{kind} {queue.name} ({', '.join(limits)})"


async def apply(connection: Connection, options: Options) -> list[str]:
    """Create whatever is missing, and return a line for each change.

    Raises:
        TransportError: If a declaration conflicts or the connection closes.
    """
    is_new = await layout.find(connection) is None
    active = await layout.agree(connection, options.shards)
    if is_new:
        await layout.create(connection, active, options.audit)
        return [f"created {pluralize(active.shards, 'shard')}"]

    problems = await differences(connection, active, options.audit)
    created = await layout.create(connection, active, options.audit)
    changes = [f"created {name}" for name in created]
    if any(_affects_routing(problem) for problem in problems):
        changes.append("bound the shard queues to the event exchanges")
    return changes


def _affects_routing(problem: str) -> bool:
    return "binding" in problem or any(name in problem for name in EVENT_EXCHANGES)


async def find_obstacles(connection: Connection, policies: Policies) -> list[str]:
    """Return the reasons not to recreate the shards: running workers and open turns.

    An unreadable journal is a reason too, because it may contain open turns.
    """
    obstacles = []
    turns = 0
    if workers := await count_workers(connection):
        obstacles.append(f"{pluralize(workers, 'worker')} running")
    active = await layout.find(connection) or Layout(0)
    for shard in range(active.shards):
        try:
            record = await read_journal(connection, active.journal(shard), policies)
        except JournalError:
            obstacles.append(f"{active.journal(shard)} is unreadable and may have open turns")
        else:
            for entry in record.changes.seats.values():
                if entry and entry.value.state in OPEN_STATES:
                    turns += 1
    if turns:
        obstacles.append(f"{pluralize(turns, 'turn')} open")
    return obstacles


async def recreate(connection: Connection, new: Layout, audit: Retention) -> None:
    """Replace all shard queues and journals with empty ones. The audit stream is kept.

    Raises:
        TransportError: If a declaration conflicts or the connection closes.
    """
    await _delete_shards(connection)
    await connection.delete(LAYOUT)
    await connection.declare(new.claim())
    # Delete the shards again. Until the new number of shards was declared just above, a running
    # worker could have recreated the old queues and journals.
    await _delete_shards(connection)
    await layout.create(connection, new, audit)


async def _delete_shards(connection: Connection) -> None:
    # Use the largest possible layout. An interrupted `recreate` may have left the queues of any
    # number of shards.
    names = Layout(SLOTS)
    for shard in range(names.shards):
        await connection.delete(names.queue(shard))
        await connection.delete(names.journal(shard))


async def differences(connection: Connection, active: Layout, audit: Retention) -> list[str]:
    """Return the exchanges, queues and bindings that are missing or misconfigured."""
    problems = await connection.differences(_required_topology(active, audit))
    others = [line for line in problems if AUDIT not in line]
    if others != problems and await _has_earlier_audit_stream(connection, audit):
        problems = others
    if not any("exchange" in line for line in problems):
        problems += [line async for line in _find_missing_bindings(connection, active)]
    return problems


async def _has_earlier_audit_stream(connection: Connection, audit: Retention) -> bool:
    """Return whether the audit stream is as releases up to 3.0 created it with these settings.

    RabbitMQ cannot change a stream's arguments, and replacing the stream would lose its records.
    """
    ages = [audit.days]
    if audit.days == DEFAULT_RETENTION.days:
        ages.append(_EARLIER_DEFAULT_DAYS)
    for days in ages:
        stream = replace(audit_stream(audit), max_days=days, segment_bytes=_EARLIER_SEGMENT_BYTES)
        if not await connection.differences(Topology(queues=(stream,))):
            return True
    return False


async def find_missing(connection: Connection, names: Iterable[str]) -> list[str]:
    """Return those of the named queues and streams that do not exist."""
    return [name for name in names if await connection.queue_stats(name) is None]


class Journals:
    """Restores each journal once, however many of `doctor`'s concurrent checks need it.

    If one check's connection fails, the next check restores the remaining journals through its own
    connection.
    """

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._results: dict[str, Record | JournalError] = {}

    async def read(
        self, connection: Connection, active: Layout, policies: Policies | None
    ) -> list[Record | JournalError]:
        """Return each shard's state, or why its journal cannot be restored."""
        names = [active.journal(shard) for shard in range(active.shards)]
        async with self._lock:
            for name in names:
                if name in self._results:
                    continue
                try:
                    self._results[name] = await read_journal(connection, name, policies)
                except JournalError as error:
                    self._results[name] = error
        return [self._results[name] for name in names]


async def read_journal(connection: Connection, journal: str, policies: Policies | None) -> Record:
    """Return the state that a shard's next owner would restore, without taking ownership.

    Raises:
        JournalError: If the journal is unreadable.
    """
    if await connection.queue_stats(journal) is not None:
        end = await find_end_offset(connection, journal)
        if last := await reader.find_last_record(connection, journal, end):
            # Any policies will do, because a journal includes the policies that it uses.
            loaded = policies or load_bundled()
            restored = await reader.restore(connection, journal, last, loaded)
            return restored.record
    return Record(ShardSnapshot({}, {}))


async def _find_missing_bindings(connection: Connection, active: Layout) -> AsyncIterator[str]:
    """Yield a line for each shard whose queue lacks bindings."""
    bindings = active.bindings().bindings
    for shard in range(active.shards):
        probes = [
            Message(binding.exchange, binding.key, b"", kind=PROBE_TYPE, expires=1)
            for binding in bindings
            if binding.queue == active.queue(shard)
        ]
        results = await asyncio.gather(*(connection.publish(probe) for probe in probes))
        answered = zip(probes, results, strict=True)
        missing = [probe for probe, result in answered if result is PublishResult.RETURNED]
        if missing:
            first, *rest = missing
            others = f" (and {len(rest)} more)" if rest else ""
            yield f"missing binding for routing key {first.routing_key} of {first.exchange}{others}"


def _required_topology(active: Layout, audit: Retention) -> Topology:
    shared = shared_topology(audit)
    parts = shared, active.claim(), active.queues(), active.journals()
    return Topology(shared.exchanges, tuple(queue for part in parts for queue in part.queues))


class AuditTail(NamedTuple):
    """The audit stream's latest messages. They include every message from the time `since` on."""

    bodies: list[bytes]
    since: int

    async def select(self, types: Collection[str]) -> AsyncIterator[Event]:
        """Yield the records of these types, oldest first."""
        for body in self.bodies:
            # Let `doctor`'s other checks run. They time the broker's replies, and decoding all the
            # messages at once would make the broker seem slow.
            await asyncio.sleep(0)
            for record in _decode_records(body):
                if record["type"] in types:
                    yield record


async def read_audit(
    connection: Connection, since: int, max_messages: int, max_bytes: int
) -> AuditTail:
    """Read the audit stream from approximately the time `since` until its end.

    At most the latest `max_messages` messages are read. The oldest of them are then dropped until
    the rest decompress to at most `max_bytes`.

    Raises:
        StreamMissingError: If the audit stream does not exist.
    """
    end = await find_end_offset(connection, AUDIT)
    async with read_range(connection, AUDIT, to_datetime(since), end) as deliveries:
        first = await anext(deliveries, None)
    if first is None:
        return AuditTail([], since)

    start = max(first.offset or 0, end - max_messages)
    async with read_range(connection, AUDIT, start, end) as deliveries:
        bodies, is_cut = await _keep_latest(deliveries, max_bytes)
    if is_cut or start != first.offset:
        since = max(since, _find_first_commit_time(bodies))
    return AuditTail(bodies, since)


def _decode_records(body: bytes) -> Iterator[Event]:
    try:
        records = audit_messages.decode(body)
    except ValueError:
        return  # A damaged message, which the archiver reports.
    for record in records:
        match record:
            case {"type": str(), "data": dict()}:
                yield record


def _find_first_commit_time(bodies: Iterable[bytes]) -> int:
    """Return the time of the latest record in the first readable message, or 0 without one."""
    for body in bodies:
        times = (record["time"] for record in _decode_records(body) if "time" in record)
        with suppress(TypeError, ValueError):
            return max(from_rfc3339(time) for time in times)
    return 0


async def _keep_latest(
    deliveries: AsyncIterator[Delivery], max_bytes: int
) -> tuple[list[bytes], bool]:
    """Return the latest bodies, and whether any older bodies were dropped.

    Together, the returned bodies decompress to at most `max_bytes`.
    """
    kept = deque[tuple[bytes, int]]()
    total = 0
    is_cut = False
    async for delivery in deliveries:
        try:
            size = len(audit_messages.decompress(delivery.body))
        except ValueError:
            continue  # A marker, or a damaged message.
        kept.append((delivery.body, size))
        total += size
        while total > max_bytes:
            _, dropped = kept.popleft()
            total -= dropped
            is_cut = True
    return [body for body, _ in kept], is_cut
