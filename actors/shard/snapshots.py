"""Full and partial snapshots of a shard, and their JSON encoding.

A step replaces a seat or table, and never modifies it, so a snapshot shares them with the shard
instead of copying them. Times are microseconds since the Unix epoch.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any

from msgspec import Struct, convert

from actors.shard.gateways import Gateway, GatewayStatus, find_sources
from actors.shard.holds import HoldState
from statecharts.model import seat as seats
from statecharts.model.clock import Interval
from statecharts.model.context import ShardContext
from statecharts.model.presence import SessionReset
from statecharts.model.seat import Seat
from statecharts.model.table import Table
from statecharts.policies.policy import Policy

SeatKey = tuple[str, int]
"""Table id and seat number. Simultaneous deadlines fire in the order of their keys."""
Key = SeatKey | str
"""The key of a seat or the id of a table."""


class SnapshotEntry[Value](Struct, frozen=True, array_like=True, gc=False):
    """A seat or table, with the arrival time of its last event."""

    value: Value
    last_arrival: int


@dataclass(frozen=True, slots=True)
class ShardSnapshot:
    """All or some of a shard's seats and tables. The other fields (metadata) are always complete.

    Attributes:
        seats: Seats by key. None marks an evicted seat.
        tables: Tables by id. None marks an evicted table.
        resets: Recent gateway resets.
        outages: Recent outages.
        seq_floor: The initial sequence number of new seats.
        last_sweep: When the shard last looked for idle seats to evict.
        watermark: The latest arrival time processed.
        gateways: The gateways that send heartbeats.
        last_tick: The time up to which deadlines have fired.
        latest_date: The latest date of any event.
        holds: The periods in which no player could reach the room.
    """

    seats: Mapping[SeatKey, SnapshotEntry[Seat] | None]
    tables: Mapping[str, SnapshotEntry[Table] | None]
    resets: tuple[SessionReset, ...] = ()
    outages: tuple[Interval, ...] = ()
    seq_floor: int = 0
    last_sweep: int = 0
    watermark: int = 0
    gateways: tuple[Gateway, ...] = ()
    last_tick: int = 0
    latest_date: int = 0
    holds: HoldState = HoldState()  # noqa: RUF009 - it is frozen

    def resets_by_gateway(self) -> dict[str, tuple[SessionReset, ...]]:
        """Return `resets`, grouped by gateway."""
        grouped: dict[str, tuple[SessionReset, ...]] = {}
        for reset in self.resets:
            grouped[reset.source] = (*grouped.get(reset.source, ()), reset)
        return grouped


_METADATA = [item.name for item in fields(ShardSnapshot) if item.name not in {"seats", "tables"}]


def load_seat(data: Sequence[Any], policies: Mapping[str, Policy]) -> SnapshotEntry[Seat]:
    """Rebuild a seat from its entry's decoded JSON, given the policies by digest.

    Raises:
        SnapshotError: If the seat cannot be restored.
    """
    values, last_arrival, *_ = data
    return SnapshotEntry(seats.load(values, policies), last_arrival)


def load_table(data: Sequence[Any]) -> SnapshotEntry[Table]:
    """Rebuild a table from its entry's decoded JSON."""
    values, last_arrival, *_ = data
    return SnapshotEntry(convert(values, Table), last_arrival)


def dump_metadata(snapshot: ShardSnapshot, previous: ShardSnapshot | None) -> dict[str, Any]:
    """Return the fields, other than seats and tables, that differ from those of `previous`.

    In a field that is a tuple, an item that `previous` also has is replaced by an integer: its old
    index minus its new index. `merge_metadata` can rebuild the tuple from that, with its order and
    without any removed items. Most of the integers are equal, so they compress to almost nothing.
    """
    changes = {}
    for name in _METADATA:
        value = getattr(snapshot, name)
        old = getattr(previous, name, None)
        if value == old:
            continue
        if isinstance(old, tuple):
            value = _dump_items(value, old)
        changes[name] = value
    return changes


def _dump_items(items: Sequence[object], previous: Sequence[object]) -> list[object]:
    positions = {item: index for index, item in enumerate(previous)}
    dumped = list(items)
    for index, item in enumerate(items):
        position = positions.get(item)
        if position is not None:
            dumped[index] = position - index
    return dumped


def merge_metadata(metadata: dict[str, Any], changes: Mapping[str, Any]) -> None:
    """Update `metadata` with the output of `dump_metadata`, after a round trip through JSON."""
    for name, value in changes.items():
        if name not in _METADATA:
            continue  # It was added by a later release.
        if isinstance(value, list):
            items = list(value)
            for index, item in enumerate(value):
                if isinstance(item, int):  # the distance that a known item has moved
                    items[index] = metadata[name][index + item]
            metadata[name] = items
        else:
            metadata[name] = value


def load_metadata(
    data: Mapping[str, Any],
    seats: Mapping[SeatKey, SnapshotEntry[Seat] | None],
    tables: Mapping[str, SnapshotEntry[Table] | None],
) -> ShardSnapshot:
    """Build a snapshot from complete metadata and the given seats and tables."""
    metadata = convert({**data, "seats": {}, "tables": {}}, ShardSnapshot)
    return replace(metadata, seats=seats, tables=tables)


def build_context(snapshot: ShardSnapshot, table: Table) -> ShardContext:
    """Return the context needed to step one of the table's seats outside a shard."""
    resets = snapshot.resets_by_gateway()
    return ShardContext(
        table,
        resets,
        snapshot.outages,
        snapshot.last_tick,
        latest_date=snapshot.latest_date,
        silent_gateways=find_sources(snapshot.gateways, GatewayStatus.SILENT),
        stopped_gateways=find_sources(snapshot.gateways, GatewayStatus.STOPPED),
    )
