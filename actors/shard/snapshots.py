"""Pictures of a shard: what it knows, or what of it has changed, and their form as JSON types.

A picture shares the shard's values, which are replaced and never changed in place: taking one
copies nothing.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, NamedTuple, TypeVar

from pydantic import TypeAdapter

from actors.shard import history
from actors.shard.history import TurnHistory
from statecharts.model import seat as seats
from statecharts.model.context import Outage, ShardContext, Storm
from statecharts.model.presence import SessionReset
from statecharts.model.seat import Seat
from statecharts.model.table import Table
from statecharts.policies.policy import Policy

SeatKey = tuple[str, int]
"""Table id and seat number: the order in which deadlines of one instant fire."""

Value = TypeVar("Value")


_TABLE = TypeAdapter(Table)


class SnapshotEntry(NamedTuple, Generic[Value]):
    """A value, and when something last arrived for it (microseconds since 1970)."""

    value: Value
    last_arrival: int
    history: TurnHistory | None = None
    """Of a seat's turn, where stories are told."""


@dataclass(frozen=True, slots=True)
class ShardSnapshot:
    """A shard's seats and tables (None: dropped), and its own facts, which are always complete."""

    seats: Mapping[SeatKey, SnapshotEntry[Seat] | None]
    tables: Mapping[str, SnapshotEntry[Table] | None]
    resets: tuple[SessionReset, ...] = ()
    outages: tuple[Outage, ...] = ()
    seq_floor: int = 0
    last_sweep: int = 0
    watermark: int = 0
    storms: tuple[Storm, ...] = ()


def dump(picture: ShardSnapshot) -> dict[str, Any]:
    """Return a whole picture, fit for JSON."""
    return {
        "seats": [dump_seat(known) for known in picture.seats.values() if known is not None],
        "tables": [
            dump_table(table_id, known)
            for table_id, known in picture.tables.items()
            if known is not None
        ],
        **dump_metadata(picture),
    }


def load(plain: Mapping[str, Any], policies: Mapping[str, Policy]) -> ShardSnapshot:
    """Return the picture that `dump` gave; raises SnapshotError (see `seat.load`)."""
    known = [load_seat(seat, policies) for seat in plain["seats"]]
    return load_metadata(
        plain,
        {(one.value.table_id, one.value.number): one for one in known},
        dict(load_table(table) for table in plain["tables"]),
    )


def dump_seat(known: SnapshotEntry[Seat]) -> tuple[Any, ...]:
    """Return one seat, fit for JSON."""
    story = None if known.history is None else history.dump(known.history)
    return known.last_arrival, story, seats.dump(known.value)


def load_seat(plain: Sequence[Any], policies: Mapping[str, Policy]) -> SnapshotEntry[Seat]:
    """Return the seat that `dump_seat` gave; raises SnapshotError (see `seat.load`)."""
    touched, story, snapshot = plain
    known = None if story is None else history.load(story)
    return SnapshotEntry(seats.load(snapshot, policies), touched, known)


def dumped_seat_key(plain: Sequence[Any]) -> SeatKey:
    """Return whose seat `dump_seat` gave."""
    _, table_id, number, *_ = plain[2]
    return table_id, number


def dump_table(table_id: str, known: SnapshotEntry[Table]) -> tuple[Any, ...]:
    """Return one table, fit for JSON."""
    return table_id, known.last_arrival, *known.value


def load_table(plain: Sequence[Any]) -> tuple[str, SnapshotEntry[Table]]:
    """Return the table that `dump_table` gave."""
    table_id, touched, *values = plain
    return table_id, SnapshotEntry(_TABLE.validate_python(values), touched)


def dump_metadata(picture: ShardSnapshot) -> dict[str, Any]:
    """Return the shard's own facts, fit for JSON."""
    return {
        "resets": picture.resets,
        "outages": picture.outages,
        "seq_floor": picture.seq_floor,
        "last_sweep": picture.last_sweep,
        "watermark": picture.watermark,
        "storms": picture.storms,
    }


def load_metadata(
    plain: Mapping[str, Any],
    seats: Mapping[SeatKey, SnapshotEntry[Seat] | None],
    tables: Mapping[str, SnapshotEntry[Table] | None],
) -> ShardSnapshot:
    """Return the picture of these seats and tables with the facts that `dump_facts` gave."""
    return ShardSnapshot(
        seats,
        tables,
        tuple(SessionReset(*reset) for reset in plain["resets"]),
        tuple(Outage(*one) for one in plain["outages"]),
        plain["seq_floor"],
        plain["last_sweep"],
        plain["watermark"],
        tuple(Storm(*storm) for storm in plain["storms"]),
    )


def build_context(facts: ShardSnapshot, table: Table) -> ShardContext:
    """Return what a step of a seat reads beside it: the facts of a shard, and of its table."""
    resets: dict[int, tuple[SessionReset, ...]] = {}
    for reset in facts.resets:
        resets[reset.source] = (*resets.get(reset.source, ()), reset)
    return ShardContext(table, resets, facts.outages, facts.storms)
