"""Convert a full shard snapshot to and from the JSON of a journal record."""

from collections.abc import Mapping
from typing import Any

from actors.shard.shard import Shard
from actors.shard.snapshots import load_metadata, load_seat, load_table
from actors.timeline.recorder import RecorderSnapshot
from actors.worker.journal import records
from statecharts.policies.policy import Policy


def dump(record: records.Record) -> dict[str, Any]:
    return records.parse(records.encode(record, None, records.policies_in_use(record)).body)


def load(data: Mapping[str, Any], policies: Mapping[str, Policy]) -> records.Record:
    rows = {tuple(row[0][:2]): row for row in data["seats"]}
    seats = {key: load_seat(row, policies) for key, row in rows.items()}
    tables = {key: load_table(table) for key, table in data["tables"].items()}
    recordings = {
        key: recording
        for key, row in rows.items()
        if (recording := records.load_recording(row, policies))
    }
    return records.Record(
        load_metadata(data["metadata"], seats, tables),
        recordings=RecorderSnapshot(recordings, records.load_hands(data["tables"])),
    )


def round_trip(record: records.Record) -> records.Record:
    """Return a shard's state as the next owner would read it, which must be the same."""
    restored = load(dump(record), records.policies_in_use(record))
    assert (restored.changes, restored.recordings) == (record.changes, record.recordings)
    return restored


def restore_copy(shard: Shard) -> Shard:
    """Return a new shard restored from this one's snapshot, after a round trip through JSON."""
    successor = Shard(shard.policies, max_clock_lag=shard.max_clock_lag)
    successor.restore(round_trip(records.Record(shard.snapshot())).changes)
    return successor
