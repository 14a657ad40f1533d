"""Convert a full shard snapshot to and from the JSON of a journal record."""

from collections.abc import Mapping
from typing import Any

from actors.shard.snapshots import ShardSnapshot, load_metadata, load_seat, load_table
from actors.worker.journal import records
from statecharts.policies.policy import Policy


def dump(snapshot: ShardSnapshot) -> dict[str, Any]:
    policies = records.policies_in_use(snapshot)
    return records.parse(records.encode(records.Record(snapshot), None, policies))


def load(data: Mapping[str, Any], policies: Mapping[str, Policy]) -> ShardSnapshot:
    entries = [load_seat(seat, policies) for seat in data["seats"]]
    seats = {(entry.value.table_id, entry.value.number): entry for entry in entries}
    tables = {key: load_table(table) for key, table in data["tables"].items()}
    return load_metadata(data["metadata"], seats, tables)
