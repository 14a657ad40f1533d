"""Journal records: their contents, their encoding and the rolling checkpoint.

A record holds the result of one commit batch: state changes, outgoing messages and deduplication
keys. It is encoded as a JSON array, compressed and split into messages of at most `MAX_PART_BYTES`.
The epoch and sequence number are headers, so a reader can apply the fencing rule without decoding
the body.

A record has only some of the shard's *entries*, which are its seats and tables: those that changed,
and a few unchanged ones that `Checkpoint` chooses to rewrite. Likewise, most records have only the
new deduplication keys, the changed metadata and the new policies. From time to time, a record has a
*full copy* of those three, and is marked `all_keys`.
"""

from base64 import b64decode, b64encode
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sized
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import chain, islice
from typing import Any, NamedTuple

import msgspec
import pydantic_core
from pydantic import ValidationError

from actors import zstd
from actors.broker.topology import MAX_MESSAGE_BYTES
from actors.broker.transport import Delivery, Message
from actors.shard import snapshots
from actors.shard.snapshots import Key, SeatKey, ShardSnapshot, SnapshotEntry
from actors.timeline.hands import DiscardHand
from actors.timeline.recorder import RecorderSnapshot
from actors.timeline.recording import SeatRecording, load_seat_recording
from statecharts.model.seat import SnapshotError, dump_model
from statecharts.policies.policy import Policies, Policy

VERSION = 11
"""The version of the record format.

A worker rejects records of any other version. So do not change the version when you add a field, or
workers of different releases could not hand shards to each other.
"""

MAX_PART_BYTES = MAX_MESSAGE_BYTES
RECORD = "seatwarden.record"
MARKER = "seatwarden.marker"

# The headers of a record part.
EPOCH = "epoch"
NUMBER = "number"
PART_INDEX = "part"
MORE = "more"

MAX_EXPANDED_BYTES = 64 << 20
"""The limit on decompression. A larger record is stored uncompressed."""
MIN_REWRITTEN_ENTRIES = 32
"""Unchanged entries are rewritten in groups of at least this many, which compress better."""
MIN_REWRITTEN_BYTES = 64 << 10
"""A group may have fewer than `MIN_REWRITTEN_ENTRIES` if it has about this many bytes."""
CHECKPOINT_RECORDS = 512
"""The number of records over which an idle shard aims to rewrite all its entries.

The resulting rate is kept between 1 and 8 entries per record.
"""
REWRITTEN_SHARE = 0.2
"""The least share of the journal's bytes that are rewrites. It raises the rate in a busy shard.

With 0.2, every entry has been rewritten by the time that the journal has grown by five times the
size of the shard's state.
"""
ALL_KEYS_INTERVAL = 256
"""The most records between full copies of the deduplication keys, metadata and policies."""
ALL_KEYS_STATES = 3
"""A full copy is also due once the journal has grown by this many times the shard's state.

This limits the cost of a restore, which reads everything since the last full copy.
"""
ALL_KEYS_MIN_BYTES = 1_200_000
"""The least growth for which `ALL_KEYS_STATES` makes a full copy due.

Without this minimum, the copies would be a large part of a small shard's journal.
"""

_FIELDS = (
    "version", "restore_offset", "owner", "last_tick", "metadata", "seats", "removed_seats",
    "tables", "removed_tables", "policies", "outbox", "sent_through", "dedup_keys", "all_keys",
    "dedup_window", "attempts", "unfinished_tick",
)  # fmt: skip
_ENCODER = msgspec.json.Encoder(enc_hook=dump_model)


class OutboxEntry(NamedTuple):
    """An outbox message and its sequence number within the shard."""

    number: int
    message: Message


class Owner(NamedTuple):
    """The worker that wrote a record, and when it acquired the shard."""

    worker: str
    since: int
    reads_heartbeats: bool = True
    """Whether it could read the heartbeat stream, for `doctor`."""


@dataclass(frozen=True, slots=True)
class Record:
    """The result of one commit batch. Times are Unix microseconds."""

    changes: ShardSnapshot
    outbox: tuple[OutboxEntry, ...] = ()
    sent_through: int = 0
    """Outbox messages up to this number have been confirmed or dropped."""
    dedup_keys: tuple[str, ...] = ()
    """Deduplication keys of the processed events and ticks."""
    dedup_window: int = 0
    """The number of keys to retain. It is the most deliveries that can be redelivered."""
    last_tick: int | None = None
    """The send time of the last tick or, before the first, when the shard was first owned."""
    attempts: Mapping[str, int] = field(default_factory=dict)
    """Attempt counts of suspected poison messages, by deduplication key."""
    owner: Owner | None = None
    unfinished_tick: int | None = None
    """The send time of a tick that has more deadlines to fire, which must precede any delivery."""
    recordings: RecorderSnapshot = field(default_factory=RecorderSnapshot)
    """The unfinished audit records of the seats and tables in `changes`."""


class PartHeader(NamedTuple):
    """The position of a record part in the journal."""

    epoch: int
    number: int
    part: int
    """The zero-based index within the record."""
    more: bool
    """Whether another part follows."""


class RecordSize(NamedTuple):
    """The bytes of JSON in a whole record, and in each of its seats and tables."""

    total: int
    entries: Mapping[Key, int]


class EncodedRecord(NamedTuple):
    """A record as the journal stores it, and its size before compression."""

    body: bytes
    size: RecordSize


class LazyRecord(NamedTuple):
    """A parsed record whose seats and tables are still JSON. `fields` has the rest, by name."""

    fields: dict[str, Any]
    seats: dict[SeatKey, bytes]
    tables: dict[str, bytes]
    size: RecordSize


class _WrittenEntry(msgspec.Struct, frozen=True, gc=False):
    """The offset at which a seat or table was last written, and its size there."""

    offset: int
    size: int


class Checkpoint:
    """Tracks the oldest journal offset that a restore still needs.

    The journal has no full snapshots, so a restore must read back to the least recently written
    entry. To keep that offset advancing, records also rewrite some of the least recently written
    entries. The rate of rewriting depends on the bytes written, as well as on the number of
    records, because a busy shard's records are a hundred times as large as an idle shard's.

    A restore also needs the oldest record with unconfirmed messages, and the last full copy.
    """

    def __init__(self) -> None:
        self._entries: dict[Key, _WrittenEntry] = {}
        """Least recently written first."""
        self._state_bytes = 0
        """The sum of the entries' sizes."""
        self._last_record_bytes = 0
        self._unconfirmed: deque[tuple[int, int]] = deque()
        """The last outbox number and the offset of each record with unconfirmed messages."""
        self._all_keys_offset: int | None = None
        self._records_since_all_keys = 0
        self._bytes_since_all_keys = 0
        # The first record rewrites a group at once, so that even a brief ownership advances the
        # offset.
        self._rewrites_due: float = MIN_REWRITTEN_ENTRIES

    @property
    def needs_all_keys(self) -> bool:
        """Whether the next record must include all deduplication keys, metadata and policies."""
        if self._all_keys_offset is None or self._records_since_all_keys >= ALL_KEYS_INTERVAL:
            return True
        max_bytes = max(ALL_KEYS_MIN_BYTES, ALL_KEYS_STATES * self._state_bytes)
        return self._bytes_since_all_keys >= max_bytes

    def entries_to_rewrite(self, changed: Collection[Key]) -> list[Key]:
        """Return the unchanged entries to rewrite along with `changed`."""
        if not self._entries:
            return []
        mean_size = self._state_bytes / len(self._entries)
        idle_rate = min(len(self._entries) / CHECKPOINT_RECORDS, 8)
        busy_rate = REWRITTEN_SHARE * self._last_record_bytes / mean_size
        self._rewrites_due += max(1, idle_rate, busy_rate)
        group = min(MIN_REWRITTEN_ENTRIES, MIN_REWRITTEN_BYTES / mean_size)
        if self._rewrites_due < group:
            return []
        count = int(self._rewrites_due)
        self._rewrites_due -= count
        first = islice(self._entries, count + len(changed))
        return [entry for entry in first if entry not in changed][:count]

    def restore_offset(
        self, writing: Collection[Key], sent_through: int, *, all_keys: bool
    ) -> int | None:
        """Return the oldest offset that a restore will need once the next record is written.

        Return None if that record will suffice by itself.
        """
        needed = []
        for entry, written in self._entries.items():
            if entry not in writing:
                needed.append(written.offset)
                break
        for last_message, offset in self._unconfirmed:
            if last_message > sent_through:
                needed.append(offset)
                break
        if not all_keys and self._all_keys_offset is not None:
            needed.append(self._all_keys_offset)
        return min(needed, default=None)

    def register(
        self,
        offset: int,
        size: RecordSize,
        removed: Iterable[Key],
        outbox: int,
        sent_through: int,
        *,
        all_keys: bool,
    ) -> None:
        """Register the record at `offset`. `outbox` is its last outbox number, or 0."""
        for entry in (*size.entries, *removed):
            if previous := self._entries.pop(entry, None):
                self._state_bytes -= previous.size
        for entry, entry_size in size.entries.items():
            self._entries[entry] = _WrittenEntry(offset, entry_size)
            self._state_bytes += entry_size
        self._last_record_bytes = size.total
        if outbox:
            self._unconfirmed.append((outbox, offset))
        while self._unconfirmed and self._unconfirmed[0][0] <= sent_through:
            self._unconfirmed.popleft()
        self._records_since_all_keys += 1
        self._bytes_since_all_keys += size.total
        if all_keys:
            self._all_keys_offset = offset
            self._records_since_all_keys = 0
            self._bytes_since_all_keys = 0


def policies_in_use(record: Record) -> dict[str, Policy]:
    """Return the policies of a record's turns, by digest."""
    seats = [entry.value for entry in record.changes.seats.values() if entry]
    for recording in record.recordings.seats.values():
        seats += [shadow.seat for shadow in recording.shadows]
    return {seat.turn.policy.digest: seat.turn.policy for seat in seats if seat.turn}


def encode(
    record: Record,
    restore_offset: int | None,
    policies: Mapping[str, Policy],
    previous: ShardSnapshot | None = None,
) -> EncodedRecord:
    """Encode and compress a record.

    Args:
        record: The record.
        restore_offset: The offset at which a restore must start, or None if this record suffices.
        policies: The policies to include, by digest.
        previous: The preceding record's changes, whose metadata is not repeated. If None, the
            record must hold all deduplication keys, and `policies` all that the shard uses.
    """
    snapshot = record.changes
    recordings = record.recordings
    seats = {
        key: _dump_entry(entry, recordings.seats.get(key))
        for key, entry in snapshot.seats.items()
        if entry
    }
    tables = {
        table_id: _dump_entry(entry, recordings.hands.get(table_id))
        for table_id, entry in snapshot.tables.items()
        if entry
    }
    data = {  # In the order of `_FIELDS`.
        "version": VERSION,
        "restore_offset": restore_offset,
        "owner": record.owner,
        "last_tick": record.last_tick,
        "metadata": snapshots.dump_metadata(snapshot, previous),
        "seats": list(seats.values()),
        "removed_seats": [key for key, entry in snapshot.seats.items() if entry is None],
        "tables": tables,
        "removed_tables": [
            table_id for table_id, entry in snapshot.tables.items() if entry is None
        ],
        # Store defaults too, because a default can depend on other keys and on the release.
        "policies": {digest: policy.model_dump(mode="json") for digest, policy in policies.items()},
        "outbox": [_dump_outbox_entry(entry) for entry in record.outbox],
        "sent_through": record.sent_through,
        "dedup_keys": record.dedup_keys,
        "all_keys": previous is None,
        "dedup_window": record.dedup_window,
        "attempts": record.attempts,
        "unfinished_tick": record.unfinished_tick,
    }
    body = _ENCODER.encode(list(data.values()))
    size = _measure(body, seats, tables)
    if size.total <= MAX_EXPANDED_BYTES:
        body = zstd.compress(body)
    return EncodedRecord(body, size)


def _dump_entry(entry: SnapshotEntry[Any], recording: object) -> msgspec.Raw:
    return msgspec.Raw(_ENCODER.encode((entry.value, entry.last_arrival, recording)))


def _measure(
    json: bytes, seats: Mapping[SeatKey, Sized], tables: Mapping[str, Sized]
) -> RecordSize:
    entries: Iterable[tuple[Key, Sized]] = chain(seats.items(), tables.items())
    return RecordSize(len(json), {key: len(entry) for key, entry in entries})


def to_messages(stream: str, body: bytes, epoch: int, number: int) -> Iterator[Message]:
    """Split an encoded record into stream messages, numbered from `number`."""
    for part, start in enumerate(range(0, len(body), MAX_PART_BYTES)):
        more = int(start + MAX_PART_BYTES < len(body))
        headers = {EPOCH: epoch, NUMBER: number + part, PART_INDEX: part, MORE: more}
        chunk = body[start : start + MAX_PART_BYTES]
        yield Message("", stream, chunk, "application/octet-stream", RECORD, headers)


def read_header(delivery: Delivery) -> PartHeader | None:
    """Return a record part's position, or None for any other message."""
    if delivery.kind != RECORD:
        return None
    values = [delivery.headers.get(name) for name in (EPOCH, NUMBER, PART_INDEX, MORE)]
    match values:
        case [int(epoch), int(number), int(part), int(more)] if -1 not in values:
            return PartHeader(epoch, number, part, bool(more))
    return None


def parse(body: bytes) -> dict[str, Any]:
    """Decompress a record, check its version and return its known fields by name.

    Raises:
        SnapshotError: If the body is malformed or has a different version.
    """
    with _reporting_corruption():
        values = pydantic_core.from_json(_decompress(body))
    return _name_fields(values)


def parse_lazily(body: bytes) -> LazyRecord:
    """Parse a record, except for its seats and tables.

    A restore needs only the last version of each seat and table, so it decodes them later.

    Raises:
        SnapshotError: As for `parse`.
    """
    with _reporting_corruption():
        json = _decompress(body)
        values = _split_record(json)
        if isinstance(values, list):
            values = [
                value if name in {"seats", "tables"} else pydantic_core.from_json(bytes(value))
                for name, value in zip(_FIELDS, values, strict=False)
            ]
        fields = _name_fields(values)
        # A `Raw` would keep its whole record in memory, so each entry is copied.
        seats = {_read_seat_key(seat): bytes(seat) for seat in _split_seats(fields.pop("seats"))}
        tables = {key: bytes(table) for key, table in _split_tables(fields.pop("tables")).items()}
    return LazyRecord(fields, seats, tables, _measure(json, seats, tables))


class _SeatHead(msgspec.Struct, array_like=True):
    """The first fields of a `Seat`."""

    table_id: str
    number: int


class _SeatEntryHead(msgspec.Struct, array_like=True):
    seat: _SeatHead


_split_record = msgspec.json.Decoder(list[msgspec.Raw] | dict[str, Any]).decode
_split_seats = msgspec.json.Decoder(list[msgspec.Raw]).decode
_split_tables = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_decode_seat_head = msgspec.json.Decoder(_SeatEntryHead).decode


def _read_seat_key(entry: msgspec.Raw) -> SeatKey:
    seat = _decode_seat_head(entry).seat
    return seat.table_id, seat.number


@contextmanager
def _reporting_corruption() -> Iterator[None]:
    try:
        yield
    except (ValueError, RecursionError, msgspec.DecodeError) as error:
        raise SnapshotError(f"a record is corrupt: {error}") from None


def _decompress(body: bytes) -> bytes:
    if not body.startswith(zstd.MAGIC):
        return body
    return zstd.decompress(body, MAX_EXPANDED_BYTES)


def _name_fields(values: object) -> dict[str, Any]:
    """Check a record's version, and return its known fields by name."""
    if not isinstance(values, list) or not values:
        raise SnapshotError("a record is not a JSON array that starts with a version")
    version = values[0]
    if version != VERSION:
        raise SnapshotError(
            f"a record of version {version!r} is not supported (expected {VERSION})"
        )
    record = dict(zip(_FIELDS, values, strict=False))
    if len(record) < len(_FIELDS):
        raise SnapshotError(f"a record has {len(values)} fields instead of {len(_FIELDS)}")
    return record


def load_owner(values: list[Any] | None) -> Owner | None:
    """Decode a record's `owner`."""
    if not values:
        return None
    known = values[: len(Owner._fields)]  # A later release may have added more.
    return Owner(*known)


def load_recording(seat: list[Any], policies: Mapping[str, Policy]) -> SeatRecording | None:
    """Decode the unfinished audit records in one entry of a record's `seats`."""
    _, _, recording, *_ = seat
    if not recording:
        return None
    return load_seat_recording(recording, policies)


def load_hands(tables: Mapping[str, list[Any]]) -> dict[str, DiscardHand]:
    """Decode the hands with a discard in a record's `tables`."""
    hands = {table_id: hand for table_id, (_, _, hand, *_) in tables.items() if hand}
    return msgspec.convert(hands, dict[str, DiscardHand])


def load_outbox_entry(entry: list[Any]) -> OutboxEntry:
    """Decode one entry of a record's `outbox`."""
    number, exchange, key, body, content_type, kind, headers, id_, bcc, *_ = entry
    data = body.encode() if isinstance(body, str) else b64decode(body[0])
    message = Message(exchange, key, data, content_type, kind, headers, id_, bcc=tuple(bcc))
    return OutboxEntry(number, message)


def load_policies(dumped: Mapping[str, Any], loaded: Policies) -> dict[str, Policy]:
    """Return the journaled and the loaded policies, by digest."""
    try:
        journaled = {digest: Policy.from_journal(keys, digest) for digest, keys in dumped.items()}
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
        message.content_type, message.kind, dict(message.headers), message.id, message.bcc,
    ]  # fmt: skip
