"""Convert the audit stream's CloudEvents to archive records, and check stored ones.

A record has a body, which is the event, and columns that are derived from the body. Lookups and the
report rely on the columns. A valid hash does not prove that the columns are right, because the
writer of a record also computes its hash. So readers and `verify` derive the columns again from the
body, and compare them with the stored ones.
"""

import hashlib
import zlib
from collections.abc import Iterable, Mapping
from decimal import Decimal
from functools import lru_cache
from typing import Any, NamedTuple

import pydantic_core
import sqlalchemy as sa
import yaml

from actors.archive.chain import Record, decompress, find_players, load_bodies, record_hash
from actors.archive.columns import derive_message_columns, derive_turn_columns
from actors.archive.database import ArchiveError, skipped_records
from actors.archive.schema import BOUNDS, Kind, records, turn_key
from actors.contract.audit import ComparisonData, PolicyData, PolicyVersion
from actors.explain.record import Json, parse_time
from actors.explain.story import Story, read_story
from actors.timeline import audit_messages, gaps, hands, late_reports, shadow, timeline
from statecharts.base.digests import digest128
from statecharts.base.formatting import escape_unprintable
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
_IDS = {"table_id": str, "seat": int, "hand_id": str, "turn_id": str, "player_id": str}
_REQUIRED: dict[Kind, dict[str, type]] = {
    Kind.TURN: _IDS,  # `read_story` checks the other fields.
    Kind.DECISION: {
        **_IDS,
        "policy": dict,
        "action": str,
        "rule": str,
        "deadline": str,
        "late_ms": int,
    },
    Kind.LATE_DISCONNECT: {
        **_IDS,
        "started_at": str,
        "trigger": str,
        "gateway": str,
        "disconnected_at": str,
        "missed": str,
        "by_operator": bool,
    },
    Kind.LATE_RECONNECT: {**_IDS, "started_at": str, "gateway": str, "reconnected_at": str},
    Kind.COMPARISON: {**_IDS, "policy": dict, "result": str, "returned": bool, "revision": int},
    Kind.MOVED_DEADLINE: {**_IDS, "to": str, "until": object},
    Kind.REFUSAL: {"turn_id": str, "code": str, "detail": str},
    Kind.POLICY: {"name": str, "digest": str, "text": str},
    Kind.GAP: {"reason": str, "since": object, "until": str},
    Kind.UNREADABLE: {"reason": str, "offset": int},
    Kind.HAND_END: {"table_id": str, "hand_id": str},
    Kind.PRUNE: {"user": str, "reason": str, "through": int, "hash": str},
    Kind.ERASURE: {"user": str, "reason": str, "unreadable": list},
}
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
MALFORMED = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)
"""The errors that reading a malformed CloudEvent can raise."""


class Content(NamedTuple):
    """The content of a stored record, with players as references."""

    text: bytes
    body: Any
    story: Story | None
    """The story, if the record is a timeline."""


class VerificationError(ArchiveError):
    """The archive fails verification, at the record `seq` if the fault concerns one."""

    def __init__(self, code: str, seq: int | None, problem: str) -> None:
        subject = "" if seq is None else f"record {seq} "
        super().__init__(code, subject + escape_unprintable(problem))
        self.seq = seq


def to_record(event: Json, now: int = 0) -> Record | None:
    """Return the record for a CloudEvent, or None if the archive does not keep such events.

    A malformed event, or one that a database would reject, raises one of `MALFORMED`.

    Args:
        event: The CloudEvent.
        now: The time to give a policy, which has none of its own.
    """
    record, _ = _derive(event, now)
    if record:
        text = pydantic_core.to_json(event)
        pydantic_core.from_json(text, allow_inf_nan=False)  # Readers must be able to parse it.
        for player_id in find_players(text):
            _check_value("player_id", player_id)
    return record


def _derive(event: Json, now: int) -> tuple[Record | None, Story | None]:
    """Return the record for a CloudEvent and, if it is a timeline, its story."""
    if event["type"] not in _KINDS:
        raise ValueError("unknown type; upgrade the archiver before the workers")
    kind = _KINDS[event["type"]]
    data = event["data"]
    if kind is None or not _is_kept(kind, data):
        return None, None
    _check_fields(kind, data)

    time = now if kind is Kind.POLICY else parse_time(event["time"])
    row: dict[str, Any] = {"id": event["id"], "time": time}
    story = read_story(data) if kind is Kind.TURN else None
    if kind is Kind.HAND_END:
        row |= {name: data.get(name) for name in _IDS}
    elif "turn_id" in _REQUIRED[kind]:
        row |= {name: data.get(name) for name in _IDS}
        row |= derive_turn_columns(story) if story else derive_message_columns(data)
        row["turn_key"] = turn_key(data)
    row |= _own_columns(kind, data)
    for name, value in row.items():
        if value is not None or name == "id":
            _check_value(name, value)

    body = event
    if kind is Kind.GAP:  # Store a worker's gap in the same form as the archiver's own gaps.
        row["time"] = parse_time(data["until"])
        body = data
    return {**row, "kind": kind.value, "body": body}, story


def _is_kept(kind: Kind, data: Json) -> bool:
    if kind is Kind.MOVED_DEADLINE:
        return bool(data["trigger"] == Trigger.OUTAGE)
    if kind is Kind.REFUSAL:
        return bool(data.get("turn_id"))
    return True


def notice_id(kind: Kind, body: Json, content: bytes) -> str:
    """Return the id of the archiver's own record of a gap or of unreadable content."""
    digest = hashlib.sha256(content).hexdigest()
    return digest128(kind.value, body["offset"], digest, body.get("since"))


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


def check_record(row: Row) -> Any:  # noqa: ANN401 - JSON
    """Check a stored record's hash and columns, and return its body with players as references.

    Raises:
        VerificationError: If it was edited, or the archiver would not have stored it like this.
    """
    check_hash(row)
    return read_content(row).body


def read_content(row: Row) -> Content:
    """Return a stored record's content, or raise `VerificationError` if a column contradicts it."""
    try:
        text = decompress(row["body"])
        body = pydantic_core.from_json(text, allow_inf_nan=False)
        expected, story = _derive_columns(row, body)
    except (zlib.error, *MALFORMED) as error:
        raise invalid_record(row, error) from error
    differing = [name for name in _DERIVED if row[name] != expected.get(name)]
    if differing:
        names = ", ".join(differing)
        raise VerificationError("record_invalid", row["seq"], f"contradicts its body in {names}")
    return Content(text, body, story)


def invalid_record(row: Row, error: Exception) -> VerificationError:
    """Return the error for a stored record whose content cannot be read."""
    cause = f"{type(error).__name__}: {error}"[:200]
    return VerificationError("record_invalid", row["seq"], f"cannot be read: {cause}")


def load_records(db: sa.Connection, rows: Iterable[Row]) -> list[tuple[Row, Any]]:
    """Return the rows that pass `check_record`, each with its body, and `skip` the others."""
    valid = []
    texts = []
    for row in rows:
        try:
            check_hash(row)
            texts.append(read_content(row).text)
        except VerificationError as error:
            skip(db, row, error)
        else:
            valid.append(row)
    bodies = load_bodies(db, texts)
    return list(zip(valid, bodies, strict=True))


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


def _derive_columns(row: Row, body: Json) -> tuple[Record, Story | None]:
    """Return the columns that a stored record should have, given its body, and any story.

    Columns that cannot be derived from the body are copied from `row`.
    """
    kind = Kind(row["kind"])
    given = {name: row[name] for name in ("id", "kind", "time")}
    if kind in {Kind.PRUNE, Kind.ERASURE}:
        # On PostgreSQL, only the database's owner can append these two kinds, so their columns are
        # taken on trust.
        own = "pruned_before" if kind is Kind.PRUNE else "player_ref"
        _check_fields(kind, body["data"])
        return {**given, own: row[own]}, None
    if kind in {Kind.GAP, Kind.UNREADABLE}:
        _check_fields(kind, body)
        if kind is Kind.GAP:
            given["time"] = parse_time(body["until"])
        return given, None

    record, story = _derive(body, row["time"])
    if record is None:
        raise ValueError("the archive does not keep such events")
    return {**record, "player_ref": record.get("player_id")}, story


def _check_fields(kind: Kind, data: Json) -> None:
    for name, expected in _REQUIRED[kind].items():
        if not isinstance(data[name], expected):
            raise TypeError(f"{name} must be of type {expected.__name__}")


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


def _own_columns(kind: Kind, data: Any) -> dict[str, Any]:  # noqa: ANN401 - its type depends on `kind`
    """Return the columns that only some kinds of record have."""
    match kind:
        case Kind.POLICY:
            _check_policy(data)
            return {"id": data["digest"], **_policy_columns(data)}
        case Kind.TURN:
            columns = {}
        case Kind.DECISION:
            columns = {"time": parse_time(data["deadline"]), "late_ms": data["late_ms"]}
        case Kind.COMPARISON:
            columns = _comparison_columns(data)
        case _:
            return {}
    return columns | _policy_columns(data["policy"])


def _check_policy(policy: PolicyData) -> None:
    # The archive keeps only the first text for each digest. Without this check, a forged text would
    # prevent the real one from being stored.
    if _find_digest(policy["text"]) != policy["digest"]:
        raise ValueError("the policy's text does not match its digest")


def _policy_columns(policy: PolicyVersion) -> dict[str, Any]:
    return {"policy": policy["name"], "policy_digest": policy["digest"]}


def _comparison_columns(data: ComparisonData) -> dict[str, Any]:
    return {
        "comparison": data["result"],
        "engine_action": data["engine_action"],
        "returned": int(data["returned"]),
        "entry_count": data["revision"],
        "disconnected_at": _parse_optional_time(data.get("disconnected_at")),
        "returned_at": _parse_optional_time(data.get("returned_at")),
        "shadow": 1,
        "wait_ms": data["wait_ms"],
        "pot": _parse_pot(data["pot_big_blinds"]),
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
