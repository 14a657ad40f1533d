"""Convert the audit stream's CloudEvents to archive records, and check stored ones.

A record has a body, which is the event, and columns that are derived from the body. Lookups and the
report rely on the columns. A valid hash does not prove that the columns are right, because the
writer of a record also computes its hash. So readers and `verify` derive the columns again from the
body, and compare them with the stored ones.

The columns must therefore keep their values for every record that any release has written. They
hold only plain facts, such as ids and times. Every judgement about a turn is in `stories`.
"""

import hashlib
import zlib
from collections.abc import Iterable, Iterator, Mapping
from decimal import Decimal
from functools import lru_cache
from typing import Any, NamedTuple

import msgspec
import pydantic_core
import sqlalchemy as sa
import yaml

from actors.archive.bodies import DecisionFields, read_body
from actors.archive.chain import (
    ERASED,
    Record,
    decompress,
    find_players,
    look_up_players,
    record_hash,
    replace_players,
)
from actors.archive.database import ArchiveError, skipped_records
from actors.archive.schema import BOUNDS, JUDGEMENTS, Kind, records, turn_key
from actors.contract import audit
from actors.explain.record import Json, Timeline, parse_time
from actors.timeline import audit_messages, gaps, hands, late_reports, replays, shadow, timeline
from statecharts.base.digests import digest128
from statecharts.base.formatting import escape_unprintable, process_name
from statecharts.base.states import Trigger
from statecharts.messages.payloads import MAX_STRING_LENGTH
from statecharts.policies.fields import JOURNAL_CONTEXT
from statecharts.policies.policy import Policy

Row = Mapping[Any, Any]
"""A stored record, with all its columns."""

_KINDS = {
    timeline.TYPE: Kind.TURN,
    late_reports.DISCONNECT_TYPE: Kind.LATE_DISCONNECT,
    late_reports.RECONNECT_TYPE: Kind.LATE_RECONNECT,
    late_reports.HOLD_TYPE: Kind.LATE_HOLD,
    replays.TYPE: Kind.REPLAY,
    shadow.TYPE: Kind.COMPARISON,
    gaps.TYPE: Kind.GAP,
    hands.HAND_END: Kind.HAND_END,
    audit_messages.POLICY_TYPE: Kind.POLICY,
    "seatwarden.decision.made.v1": Kind.DECISION,
    "seatwarden.seat.changed.v1": Kind.MOVED_DEADLINE,
    "seatwarden.event.refused.v1": Kind.REFUSAL,
    # These two types are not archived. If they concern a recorded turn, its timeline includes them.
    "seatwarden.seat.advice.v1": None,
    "seatwarden.turn.uncovered.v1": None,
}
_IDS = ("table_id", "seat", "hand_id", "turn_id", "player_id")
_MAX_WARNINGS = 10
_MAX_POT = 10**9
"""The cap on the `pot` column, in hundredths of a big blind.

A pot can have 38 digits, which would overflow the column and the report's sums.
"""
_INT32 = 1 - 2**31, 2**31 - 1
_INT64 = 1 - 2**63, 2**63 - 1
_INTEGER_BOUNDS = {
    column.name: _INT64 if isinstance(column.type, sa.BigInteger) else _INT32
    for column in records.c
    if isinstance(column.type, sa.Integer)
} | BOUNDS
_CHAIN_COLUMNS = {"seq", "body", "prev_hash", "hash"}
_DERIVED = [column.name for column in records.c if column.name not in _CHAIN_COLUMNS]
_TURN_DERIVED = [name for name in _DERIVED if name not in JUDGEMENTS]
_NO_TIMELINE = dict.fromkeys(
    (
        "entry_count",
        "shadow",
        "disconnects",
        "returned",
        "extra_ms",
        "protected",
        "free_ms",
        "free_protection",
    ),
    0,
)
MALFORMED = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)
"""The errors that reading a malformed CloudEvent can raise."""


class Stored(NamedTuple):
    """A stored record that has been checked."""

    row: Row
    body: Any
    """The body as JSON types, with any fields that a later release has added."""
    value: Any
    """The body as the struct for its kind."""


class VerificationError(ArchiveError):
    """The archive fails verification, at the record `seq` if the fault concerns one."""

    def __init__(self, code: str, seq: int | None, problem: str) -> None:
        subject = "" if seq is None else f"record {seq} "
        super().__init__(code, subject + escape_unprintable(problem))
        self.seq = seq


def read_event(event: Json, now: int) -> tuple[Record | None, Any]:
    """Return a CloudEvent's record and the result of `read_body`, if the archive keeps such events.

    A malformed event, or one that a database would reject, raises one of `MALFORMED`. A policy has
    no time of its own, so it gets `now`.
    """
    record, value = _derive(event, now)
    if record is None:
        return None, None
    _check_value("id", record["id"])
    for name, item in record.items():
        if item is not None and name != "body":
            _check_value(name, item)
    for player_id in find_players(msgspec.json.encode(record["body"])):
        _check_value("player_id", player_id)
    return record, value


def _derive(event: Json, now: int) -> tuple[dict[str, Any] | None, Any]:
    if event["type"] not in _KINDS:
        raise ValueError("unknown type; upgrade the archiver before the workers")
    kind = _KINDS[event["type"]]
    data = event["data"]
    if kind is None or not _is_kept(kind, data):
        return None, None
    # Store a worker's gap in the same form as the archiver's own gaps.
    body = data if kind is Kind.GAP else event
    value = read_body(kind, body)

    row: dict[str, Any] = {"id": event["id"], "kind": kind.value, "body": body}
    match kind:
        case Kind.TURN:
            row |= _id_columns(data) | _turn_columns(value.data)
        case Kind.GAP:
            row["time"] = parse_time(value.until)
        case Kind.POLICY:
            _check_policy(value.data)
            row |= {"id": value.data.digest, "time": now, **_policy_columns(value.data)}
        case Kind.HAND_END:
            row |= {"time": parse_time(value.time), **msgspec.structs.asdict(value.data)}
        case _:
            row |= _id_columns(data) | _message_columns(data) | {"time": parse_time(value.time)}
            row |= _own_columns(value.data)
    return row, value


def _is_kept(kind: Kind, data: Json) -> bool:
    if kind is Kind.MOVED_DEADLINE:
        return bool(data["trigger"] == Trigger.OUTAGE)
    if kind is Kind.REFUSAL:
        return bool(data.get("turn_id"))
    return True


def notice_id(kind: Kind, body: audit.GapData | audit.UnreadableRecord, content: bytes) -> str:
    """Return the id of the archiver's own record of a gap or of unreadable content."""
    digest = hashlib.sha256(content).hexdigest()
    since = body.since if isinstance(body, audit.GapData) else None
    return digest128(kind.value, body.offset, digest, since)


def check_hash(row: Row) -> None:
    """Raise `VerificationError` unless a stored record matches its own hash."""
    try:
        intact = record_hash(row) == row["hash"]
    except TypeError:  # SQLite accepts a value of any type in any column.
        intact = False
    if not intact:
        ids = ", ".join(
            f"{name} {row[name]!r}" for name in ("kind", "id", "table_id", "turn_id") if row[name]
        )
        raise VerificationError("record_altered", row["seq"], f"was altered; it now has {ids}")


def check_record(row: Row) -> Any:  # noqa: ANN401 - its type depends on the row's kind
    """Check a stored record's hash and columns, and return the result of `read_body`.

    Raises:
        VerificationError: If it was edited, or the archiver would not have stored it like this.
    """
    check_hash(row)
    return read_content(row, read_text(row), row["player_ref"]).value


def read_text(row: Row) -> bytes:
    """Return a stored record's JSON, with players as references, or raise `VerificationError`."""
    try:
        return decompress(row["body"])
    except (zlib.error, TypeError) as error:
        raise invalid_record(row, error) from error


def read_content(row: Row, text: bytes, player: str | None) -> Stored:
    """Parse a stored record, or raise `VerificationError` if a column contradicts its body.

    Args:
        row: The record.
        text: Its JSON.
        player: What stands in `text` for the player in the column `player_ref`.
    """
    try:
        body = pydantic_core.from_json(text, allow_inf_nan=False)
        expected, value = _derive_columns(row, body)
    except MALFORMED as error:
        raise invalid_record(row, error) from error
    if expected.get("player_id") == player and player is not None:
        expected["player_ref"] = row["player_ref"]
    elif expected.get("player_id") is not None:
        expected["player_ref"] = ""
    names = _TURN_DERIVED if row["kind"] == Kind.TURN else _DERIVED
    if list(map(row.get, names)) != list(map(expected.get, names)):
        differing = [name for name in names if row[name] != expected.get(name)]
        problem = f"contradicts its body in {', '.join(differing)}"
        raise VerificationError("record_invalid", row["seq"], problem)
    return Stored(row, body, value)


def invalid_record(row: Row, error: Exception) -> VerificationError:
    """Return the error for a stored record whose content cannot be read."""
    cause = f"{type(error).__name__}: {error}"[:200]
    return VerificationError("record_invalid", row["seq"], f"cannot be read: {cause}")


def load_records(db: sa.Connection, rows: Iterable[Row]) -> list[Stored]:
    """Return the result of `read_records` as a list."""
    return list(read_records(db, rows))


def read_records(db: sa.Connection, rows: Iterable[Row]) -> Iterator[Stored]:
    """Yield the rows that pass `check_record`, with the players' ids, and `skip` the others."""
    intact = []
    refs: set[str] = set()
    for row in rows:
        try:
            check_hash(row)
            text = read_text(row)
            refs.update(read_players(row, text))
        except VerificationError as error:
            skip(db, row, error)
        else:
            intact.append((row, text))

    ids = look_up_players(db, refs)
    for row, text in intact:
        player = row["player_ref"] and ids.get(row["player_ref"], ERASED)
        try:
            yield read_content(row, replace_players(text, ids), player)
        except VerificationError as error:
            skip(db, row, error)


def read_players(row: Row, text: bytes) -> list[str]:
    """Return the player references in a stored record's JSON, or raise `VerificationError`."""
    try:
        return find_players(text)
    except ValueError as error:
        raise invalid_record(row, error) from error


def skip(db: sa.Connection, row: Row, error: VerificationError) -> None:
    """Add a record to the transaction's `skipped_records`, which its caller must report."""
    skipped_records(db)[row["seq"]] = f"Skipped: {error}."


def describe_skipped(db: sa.Connection) -> list[str]:
    """Return warnings about the records that this transaction has skipped, if any."""
    warnings = list(skipped_records(db).values())
    if not warnings:
        return []
    advice = f"Records skipped: {len(warnings)}. Run `seatwarden archive verify`."
    return [*warnings[:_MAX_WARNINGS], advice]


def _derive_columns(row: Row, body: Json) -> tuple[dict[str, Any], Any]:
    """Return the columns that a stored record should have, and the result of `read_body`.

    Columns that cannot be derived from the body are copied from `row`.
    """
    kind = Kind(row["kind"])
    if kind not in {Kind.PRUNE, Kind.ERASURE, Kind.GAP, Kind.UNREADABLE}:
        record, value = _derive(body, row["time"])
        if record is None:
            raise ValueError("the archive does not keep such events")
        return record, value

    value = read_body(kind, body)
    given = {name: row[name] for name in ("id", "kind", "time")}
    if kind is Kind.GAP:
        given["time"] = parse_time(value.until)
    elif kind is not Kind.UNREADABLE:
        # On PostgreSQL, only the database's owner can append a prune or an erasure, so their
        # columns are taken on trust.
        own = "pruned_before" if kind is Kind.PRUNE else "player_ref"
        given[own] = row[own]
    return given, value


@lru_cache(maxsize=256)  # Every audit message repeats its policies.
def _find_digest(text: str) -> str:
    """Return the digest of a policy's YAML text, or raise `ValueError`."""
    try:
        if any(isinstance(token, yaml.AliasToken) for token in yaml.scan(text)):
            raise ValueError("the policy has aliases, which can expand without limit")
        # `JOURNAL_CONTEXT` skips the checks that apply only to new policies, so that a check added
        # in a later release cannot make an untouched archive invalid. Unlike the journal's reader,
        # this still refuses unknown keys, because the digest would not cover them.
        return Policy.model_validate(yaml.safe_load(text), context=JOURNAL_CONTEXT).digest
    except (yaml.YAMLError, RecursionError) as error:
        raise ValueError("the policy is not valid YAML") from error


def _check_policy(policy: audit.PolicyData) -> None:
    # The archive keeps only the first text for each digest. Without this check, a forged text would
    # prevent the real one from being stored.
    if _find_digest(policy.text) != policy.digest:
        raise ValueError("the policy's text does not match its digest")


def _id_columns(data: Json) -> dict[str, Any]:
    return {**{name: data.get(name) for name in _IDS}, "turn_key": turn_key(data)}


def _policy_columns(policy: audit.PolicyVersion) -> dict[str, Any]:
    return {"policy": policy.name, "policy_digest": policy.digest}


def _turn_columns(timeline: Timeline) -> dict[str, Any]:
    return {
        "time": parse_time(timeline.last_time),
        "started_at": parse_time(timeline.started_at),
        "decided_at": parse_time(timeline.decision.deadline) if timeline.decision else None,
        "entry_count": len(timeline.entries) + timeline.omitted_entries,
        "ended_by": timeline.closed_by,
        "shadow": int(timeline.is_shadow),
        "uncovered": timeline.uncovered,
        **_policy_columns(timeline.policy),
    }


def _message_columns(data: Json) -> dict[str, Any]:
    """Return the columns of any record that concerns a turn, but is not its timeline."""
    if "entries" in data or "facts" in data:
        raise ValueError("only a timeline has entries and facts")
    return {
        **_NO_TIMELINE,
        "started_at": _parse_optional_time(data.get("started_at")),
        "decided_at": _parse_optional_time(data.get("deadline")),
        "rule": data.get("rule"),
        "action": data.get("action"),
        "gateway": process_name(data["gateway"]) if "gateway" in data else None,
        "missed": data.get("missed"),
    }


def _own_columns(data: object) -> dict[str, Any]:
    """Return the columns that only a decision or a comparison has."""
    if isinstance(data, DecisionFields):
        return {
            "time": parse_time(data.deadline),
            "late_ms": data.late_ms,
            **_policy_columns(data.policy),
        }
    if not isinstance(data, audit.ComparisonData):
        return {}
    return {
        "comparison": data.result,
        "engine_action": data.engine_action,
        "returned": int(data.returned),
        "entry_count": data.revision,
        "disconnected_at": _parse_optional_time(data.disconnected_at),
        "returned_at": _parse_optional_time(data.returned_at),
        "shadow": 1,
        "wait_ms": data.wait_ms,
        "pot": _parse_pot(data.pot_big_blinds),
        **_policy_columns(data.policy),
    }


def _parse_optional_time(time: str | None) -> int | None:
    return None if time is None else parse_time(time)


def _parse_pot(big_blinds: str | None) -> int | None:
    if big_blinds is None:
        return None
    hundredths = Decimal(big_blinds) * 100
    return round(hundredths.min(_MAX_POT).max(0))


def _check_value(name: str, value: object) -> None:
    """Reject a value that a database would reject, or would convert and so break the hash."""
    if name in _INTEGER_BOUNDS:
        low, high = _INTEGER_BOUNDS[name]
        if type(value) is not int or not low <= value <= high:
            raise ValueError(f"{name} must be an integer from {low} to {high}")
    elif not isinstance(value, str) or len(value) > MAX_STRING_LENGTH:
        raise ValueError(f"{name} must be text of at most {MAX_STRING_LENGTH} characters")
