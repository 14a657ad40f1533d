"""Read the journals after a test, to recover ownership, outages and arrival times.

A tick is a timer message that a worker sends through a shard's queue.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import Any, NamedTuple

from actors.broker import streams
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import Layout
from actors.broker.transport import Connection, ConnectionLostError
from actors.shard.snapshots import merge_metadata
from actors.worker import layout
from actors.worker.journal import reader, records
from statecharts.model.clock import Interval


class Entry(NamedTuple):
    """A committed journal record."""

    epoch: int
    record: dict[str, Any]
    keys: tuple[str, ...]
    """The deduplication keys that this record adds."""

    @property
    def owner(self) -> str:
        return str(self.record["owner"][0]) if self.record["owner"] else ""

    @property
    def last_tick(self) -> int:
        """The send time of the last tick up to this record."""
        return int(self.record["last_tick"] or 0)

    def arrival(self, table: str) -> int:
        """Return the arrival time of a table's last event in this record, or 0."""
        _, last_arrival, *_ = self.record["tables"].get(table, (None, 0))
        return int(last_arrival)


class Step(NamedTuple):
    """What one record shows of a shard's inputs."""

    fired_before: int
    """The time of the last tick before this record."""
    entry: Entry
    outages: Collection[Interval]
    """The stopped intervals that are new or have grown."""


class Journals(NamedTuple):
    """The committed records of each shard, in order."""

    layout: Layout
    shards: Sequence[Sequence[Entry]]

    def steps(self, shard: int) -> Iterator[Step]:
        """Yield the steps of a shard."""
        known, fired_before = set[Interval](), 0
        metadata: dict[str, Any] = {}
        for entry in self.shards[shard]:
            merge_metadata(metadata, entry.record["metadata"])
            outages = {(start, end) for start, end in metadata["outages"]}
            yield Step(fired_before, entry, outages - known)
            known, fired_before = outages, entry.last_tick

    def fencing_violations(self) -> Iterator[str]:
        """Yield any evidence that two workers processed a shard at the same time."""
        for shard, entries in enumerate(self.shards):
            number, epochs, seen = 0, [], dict[int, str]()
            for entry in entries:
                epochs.append(entry.epoch)
                if seen.setdefault(entry.epoch, entry.owner) != entry.owner:
                    yield f"shard {shard}: two owners in epoch {entry.epoch}"
                for outgoing in entry.record["outbox"]:
                    number += 1
                    if outgoing[0] != number:
                        yield f"shard {shard}: message {outgoing[0]} follows {number - 1}"
                        number = outgoing[0]
            if epochs != sorted(epochs):
                yield f"shard {shard}: epochs out of order"


async def read(url: str, tries: int = 3) -> Journals:
    """Read all journals, reconnecting if a cluster that just lost a node drops the connection."""
    while True:
        tries -= 1
        try:
            return await _read_all(url)
        except ConnectionLostError:
            if not tries:
                raise


async def _read_all(url: str) -> Journals:
    connection = await RabbitTransport(url).connect()
    try:
        found = await layout.find(connection)
        assert found is not None
        names = [found.journal(shard) for shard in range(found.shards)]
        # Sequentially, because decoding blocks the event loop and would delay the other reads.
        return Journals(found, [await _read(connection, name) for name in names])
    finally:
        await connection.close()


async def _read(connection: Connection, stream: str) -> list[Entry]:
    until = await streams.find_end_offset(connection, stream)
    fencing, entries, window = reader.FencingFilter(), list[Entry](), list[str]()
    async with streams.read_range(connection, stream, "first", until) as deliveries:
        async for delivery in deliveries:
            for found in fencing.feed(delivery):
                record = records.parse(found.body)
                keys = record["dedup_keys"]
                new = _new_keys(window, keys) if record["all_keys"] else keys
                window = [*window, *new][-max(record["dedup_window"], len(new)) :]
                entries.append(Entry(found.epoch, record, tuple(new)))
    return entries


def _new_keys(window: Sequence[str], full_window: Sequence[str]) -> Sequence[str]:
    """Return the keys in a full deduplication window that the previous window lacked."""
    for length in range(min(len(window), len(full_window)), -1, -1):
        if list(window[len(window) - length :]) == list(full_window[:length]):
            return full_window[length:]
    return full_window
