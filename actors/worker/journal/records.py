"""Journal records: their contents, their encoding and the rolling checkpoint.

A record holds the result of one commit batch: state changes, outgoing messages and deduplication
keys. It is encoded as JSON and split into messages of at most `MAX_PART_BYTES`. The epoch and
sequence number are headers, so a reader can apply the fencing rule without decoding the body.
"""

from base64 import b64decode, b64encode
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, NamedTuple

import pydantic_core
from pydantic import ValidationError

from actors.broker.topology import MAX_MESSAGE_BYTES
from actors.broker.transport import Delivery, Message
from actors.shard import snapshots
from actors.shard.snapshots import SeatKey, ShardSnapshot
from statecharts.model.seat import SnapshotError
from statecharts.policies.policy import Policies, Policy

VERSION = 6
"""The format of a record, including its seat snapshots. Other versions are rejected."""

MAX_PART_BYTES = MAX_MESSAGE_BYTES
RECORD = "seatwarden.record"
MARKER = "seatwarden.marker"
EPOCH, NUMBER, PART_INDEX, MORE = "epoch", "number", "part", "more"
MIN_REWRITTEN_ENTRIES = 8
"""A record rewrites as many unchanged entries as it has changed ones, but at least this many."""
ALL_KEYS_INTERVAL = 64
"""The number of records between full copies of the deduplication keys and the gateways."""
Entry = SeatKey | str
"""The key of a seat or the id of a table."""


class OutboxEntry(NamedTuple):
    """An outbox message and its sequence number within the shard."""

    number: int
    message: Message


class Owner(NamedTuple):
    """The worker that wrote a record, and when it acquired the shard."""

    worker: str
    since: int


@dataclass(frozen=True, slots=True)
class Record:
    """The result of one commit batch. Times are Unix microseconds."""

    changes: ShardSnapshot
    outbox: tuple[OutboxEntry, ...] = ()
    sent_through: int = 0
    """Outbox messages up to this number have been confirmed or dropped."""
    dedup_keys: tuple[str, ...] = ()
    """Deduplication keys of the processed deliveries."""
    dedup_window: int = 0
    """The number of keys to retain, which is the number of possible redeliveries."""
    last_heartbeat: int | None = None
    """The arrival time of the last tick."""
    attempts: Mapping[str, int] = field(default_factory=dict)
    """Attempt counts of suspected poison messages, by deduplication key."""
    owner: Owner | None = None
    expects_redelivery: bool = False
    """Whether an owner has left a message unacknowledged in the shard's queue."""


class PartHeader(NamedTuple):
    """The position of a record part in the journal."""

    epoch: int
    number: int
    part: int
    """The zero-based index within the record."""
    more: bool
    """Whether another part follows."""


class Checkpoint:
    """Tracks the oldest journal offset that a restore still needs.

    There are no full snapshots. Instead, each record also rewrites some of the least recently
    written entries, so that offset keeps advancing.
    """

    def __init__(self) -> None:
        self._entries: dict[Entry, int] = {}
        """The offset at which each entry was last written, oldest first."""
        self._unconfirmed: deque[tuple[int, int]] = deque()
        """The last outbox number and the offset of each record with unconfirmed messages."""
        self._all_keys_offset: int | None = None
        self._records_since_all_keys = 0

    @property
    def needs_all_keys(self) -> bool:
        """Whether the next record must include all deduplication keys."""
        return self._all_keys_offset is None or self._records_since_all_keys >= ALL_KEYS_INTERVAL

    def entries_to_rewrite(self, changed: Collection[Entry]) -> list[Entry]:
        """Return the unchanged entries to rewrite along with `changed`."""
        count = max(MIN_REWRITTEN_ENTRIES, len(changed))
        first = islice(self._entries, count + len(changed))
        return [entry for entry in first if entry not in changed][:count]

    def restore_offset(
        self, writing: Collection[Entry], sent_through: int, *, all_keys: bool
    ) -> int | None:
        """Return the oldest offset needed after the next record, or None if none is needed."""
        offsets = (
            next((offset for entry, offset in self._entries.items() if entry not in writing), None),
            next((offset for last, offset in self._unconfirmed if last > sent_through), None),
            None if all_keys else self._all_keys_offset,
        )
        return min((offset for offset in offsets if offset is not None), default=None)

    def register(
        self,
        offset: int,
        entries: Iterable[Entry],
        removed: Iterable[Entry],
        outbox: int,
        sent_through: int,
        *,
        all_keys: bool,
    ) -> None:
        """Register the record at `offset`. `outbox` is its last outbox number, or 0."""
        for entry in entries:
            self._entries.pop(entry, None)
            self._entries[entry] = offset
        for entry in removed:
            self._entries.pop(entry, None)
        if outbox:
            self._unconfirmed.append((outbox, offset))
        while self._unconfirmed and self._unconfirmed[0][0] <= sent_through:
            self._unconfirmed.popleft()
        self._records_since_all_keys += 1
        if all_keys:
            self._all_keys_offset, self._records_since_all_keys = offset, 0


def encode(record: Record, restore_offset: int | None, *, all_keys: bool) -> bytes:
    """Encode a record as JSON.

    Args:
        record: The record.
        restore_offset: The offset at which a restore must start, or None if this record suffices.
        all_keys: Whether the record holds all deduplication keys and gateways, not just changes.
    """
    snapshot = record.changes
    seats = [entry for entry in snapshot.seats.values() if entry is not None]
    turns = (entry.value.turn for entry in seats if entry.value.turn)
    in_use = {turn.policy.digest: turn.policy for turn in turns}
    data = {
        "version": VERSION,
        "restore_offset": restore_offset,
        "owner": record.owner,
        "last_heartbeat": record.last_heartbeat,
        "metadata": snapshots.dump_metadata(snapshot),
        "seats": [snapshots.dump_seat(entry) for entry in seats],
        "removed_seats": [key for key, entry in snapshot.seats.items() if entry is None],
        "tables": [
            snapshots.dump_table(table_id, entry)
            for table_id, entry in snapshot.tables.items()
            if entry is not None
        ],
        "removed_tables": [
            table_id for table_id, entry in snapshot.tables.items() if entry is None
        ],
        "policies": {
            digest: policy.model_dump(mode="json", exclude_defaults=True)
            for digest, policy in in_use.items()
        },
        "outbox": [_dump_outbox_entry(entry) for entry in record.outbox],
        "sent_through": record.sent_through,
        "dedup_keys": record.dedup_keys,
        "all_keys": all_keys,
        "dedup_window": record.dedup_window,
        "attempts": record.attempts,
        "expects_redelivery": record.expects_redelivery,
    }
    return pydantic_core.to_json(data)


def to_messages(stream: str, body: bytes, epoch: int, number: int) -> Iterator[Message]:
    """Split an encoded record into stream messages, numbered from `number`."""
    for part, start in enumerate(range(0, len(body), MAX_PART_BYTES)):
        more = int(start + MAX_PART_BYTES < len(body))
        headers = {EPOCH: epoch, NUMBER: number + part, PART_INDEX: part, MORE: more}
        yield Message(
            "", stream, body[start : start + MAX_PART_BYTES], "application/json", RECORD, headers
        )  # fmt: skip


def read_header(delivery: Delivery) -> PartHeader | None:
    """Return a record part's position, or None for any other message."""
    if delivery.kind != RECORD:
        return None
    values = [delivery.headers.get(name) for name in (EPOCH, NUMBER, PART_INDEX, MORE)]
    epoch, number, part, more = (value if isinstance(value, int) else -1 for value in values)
    return (
        None if -1 in (epoch, number, part, more) else PartHeader(epoch, number, part, bool(more))
    )


def parse(body: bytes) -> dict[str, Any]:
    """Parse a record's JSON and check its version.

    Raises:
        SnapshotError: If the body is malformed or has a different version.
    """
    try:
        record = pydantic_core.from_json(body)
    except ValueError as error:
        raise SnapshotError(f"a record is not valid JSON: {error}") from None
    if not isinstance(record, dict):
        raise SnapshotError("a record is not a JSON object")
    if (version := record.get("version")) != VERSION:
        raise SnapshotError(
            f"a record of version {version!r} is not supported (expected {VERSION})"
        )
    return record


def load_outbox_entry(entry: list[Any]) -> OutboxEntry:
    """Decode one entry of a record's `outbox`."""
    number, exchange, key, body, content_type, kind, headers, id_ = entry
    data = body.encode() if isinstance(body, str) else b64decode(body[0])
    return OutboxEntry(number, Message(exchange, key, data, content_type, kind, headers, id_))


def load_policies(dumped: Mapping[str, Any], loaded: Policies) -> dict[str, Policy]:
    """Return the journaled and the loaded policies, by digest."""
    try:
        journaled = {digest: Policy.from_journal(keys) for digest, keys in dumped.items()}
    except ValidationError as error:
        raise SnapshotError(f"a policy in the journal cannot be read: {error}") from None
    return {**journaled, **loaded.by_digest}


def _dump_outbox_entry(entry: OutboxEntry) -> list[Any]:
    number, message = entry
    body: str | list[str]
    try:
        body = message.body.decode()
    except UnicodeDecodeError:
        body = [b64encode(message.body).decode()]
    return [
        number, message.exchange, message.routing_key, body,
        message.content_type, message.kind, dict(message.headers), message.id,
    ]  # fmt: skip
