"""What the journals say afterwards: who owned which shard when, and what each record covered."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from actors.broker import streams
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import Layout
from actors.broker.transport import Connection, ConnectionLostError
from actors.worker import layout
from actors.worker.journal import reader, records
from statecharts.model.context import Outage


class Entry(NamedTuple):
    """A record that counts."""

    epoch: int
    plain: dict[str, Any]
    keys: tuple[str, ...]
    """Of the deliveries that it covers, and no record before it."""

    @property
    def owner(self) -> str:
        return str(self.plain["owner"][0]) if self.plain["owner"] else ""

    @property
    def alive(self) -> int:
        """The sign of life that was known when it was written."""
        return int(self.plain["last_heartbeat"] or 0)


class Noticed(NamedTuple):
    """An interruption, and when it was noticed."""

    place: int
    """In which record."""
    interruption: Outage
    fired: int
    """Deadlines before this instant may have fired all the same, by a tick that was late."""


class Journals(NamedTuple):
    """All records that count, by shard, in their order."""

    layout: Layout
    shards: Sequence[Sequence[Entry]]

    def interruptions(self, shard: int) -> list["Noticed"]:
        """Return the interruptions of a shard as they were noticed, not merged yet."""
        found, known, alive, mark = [], set[tuple[int, int]](), 0, 0
        for place, entry in enumerate(self.shards[shard]):
            facts = entry.plain["metadata"]
            told = {(start, end) for start, end in facts["outages"]}
            found += [
                Noticed(place, Outage(max(start, alive), end), max(start, alive, mark))
                for start, end in told - known
            ]
            known, alive, mark = told, entry.alive, facts["watermark"]
        return found

    def places(self, shard: int) -> dict[str, int]:
        """Return for each message by its id in which record it was."""
        return {
            outgoing[-1]: place
            for place, entry in enumerate(self.shards[shard])
            for outgoing in entry.plain["outbox"]
        }

    def arrivals(self, shard: int) -> dict[str, list[dict[str, int]]]:
        """Return for each delivery by its key when the last event of each table had arrived.

        As often as it was covered; its own table is among them, unless it was known already.
        """
        found: dict[str, list[dict[str, int]]] = defaultdict(list)
        for entry in self.shards[shard]:
            touched = {table: at for table, at, *_ in entry.plain["tables"]}
            for key in entry.keys:
                found[key].append(touched)
        return found

    def faults(self) -> Iterator[str]:
        """Say where more than one may have handled the events of a shard at a time."""
        for shard, entries in enumerate(self.shards):
            number, epochs, seen = 0, [], dict[int, str]()
            for entry in entries:
                epochs.append(entry.epoch)
                if seen.setdefault(entry.epoch, entry.owner) != entry.owner:
                    yield f"shard {shard}: two owners in epoch {entry.epoch}"
                for outgoing in entry.plain["outbox"]:
                    number += 1
                    if outgoing[0] != number:
                        yield f"shard {shard}: message {outgoing[0]} follows {number - 1}"
                        number = outgoing[0]
            if epochs != sorted(epochs):
                yield f"shard {shard}: epochs mixed"


async def read(url: str, tries: int = 3) -> Journals:
    """Read all journals of a broker, from their first record to their end.

    A broker that has just lost a node may leave us without an answer: then they are read anew.
    """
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
        # One after the other: decoding several would keep the broker's answers waiting.
        return Journals(found, [await _read(connection, name) for name in names])
    finally:
        await connection.close()


async def _read(connection: Connection, stream: str) -> list[Entry]:
    until = await streams.find_end_offset(connection, stream)
    counting, entries, kept = reader.FencingFilter(), list[Entry](), list[str]()
    async with streams.read_range(connection, stream, "first", until) as read_:
        async for delivery in read_:
            for found in counting.feed(delivery):
                plain = records.parse(found.body)
                covered = plain["dedup_keys"]
                new = _behind(kept, covered) if plain["all_keys"] else covered
                kept = [*kept, *new][-max(plain["dedup_window"], len(new)) :]
                entries.append(Entry(found.epoch, plain, tuple(new)))
    return entries


def _behind(kept: Sequence[str], whole: Sequence[str]) -> Sequence[str]:
    """Return what a record that names all kept keys adds to those of before."""
    for length in range(min(len(kept), len(whole)), -1, -1):
        if list(kept[len(kept) - length :]) == list(whole[:length]):
            return whole[length:]
    return whole
