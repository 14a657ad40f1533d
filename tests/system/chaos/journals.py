"""Read the journals after a test, to recover ownership, outages and arrival times.

A tick is a timer message that a worker sends through a shard's queue.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from actors.broker import streams
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import Layout
from actors.broker.transport import Connection, ConnectionLostError
from actors.shard.snapshots import merge_metadata
from actors.worker import layout
from actors.worker.journal import reader, records
from statecharts.model.context import Outage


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
    def last_heartbeat(self) -> int:
        """The arrival time of the last tick before this record."""
        return int(self.record["last_heartbeat"] or 0)


class DetectedOutage(NamedTuple):
    """An outage and the point at which the worker detected it."""

    record_index: int
    """The index of the record that first contains it."""
    outage: Outage
    fired_before: int
    """A delayed tick may already have fired the deadlines before this time."""


class Journals(NamedTuple):
    """The committed records of each shard, in order."""

    layout: Layout
    shards: Sequence[Sequence[Entry]]

    def outages(self, shard: int) -> list["DetectedOutage"]:
        """Return a shard's outages as they were detected, before overlapping ones were merged."""
        found, known, last_heartbeat, watermark = [], set[tuple[int, int]](), 0, 0
        metadata: dict[str, Any] = {}
        for index, entry in enumerate(self.shards[shard]):
            merge_metadata(metadata, entry.record["metadata"])
            current = {(start, end) for start, end in metadata["outages"]}
            found += [
                DetectedOutage(
                    index,
                    Outage(max(start, last_heartbeat), end),
                    max(start, last_heartbeat, watermark),
                )
                for start, end in current - known
            ]
            known, last_heartbeat, watermark = current, entry.last_heartbeat, metadata["watermark"]
        return found

    def output_indexes(self, shard: int) -> dict[str, int]:
        """Map each output id to the index of its record."""
        return {
            outgoing[-1]: index
            for index, entry in enumerate(self.shards[shard])
            for outgoing in entry.record["outbox"]
        }

    def arrivals(self, shard: int) -> dict[str, list[dict[str, int]]]:
        """Map each deduplication key to the last arrival times of the tables in its record.

        The list has one item for each record that contains the key.
        """
        found: dict[str, list[dict[str, int]]] = defaultdict(list)
        for entry in self.shards[shard]:
            table_arrivals = {table: at for table, at, *_ in entry.record["tables"]}
            for key in entry.keys:
                found[key].append(table_arrivals)
        return found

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
