"""Convert the body of each kind of record to its struct."""

from collections.abc import Mapping
from typing import Any

import msgspec

from actors.archive.schema import Kind
from actors.contract import audit
from actors.explain.record import Json, read_record

# The archive also keeps some published messages. These are the fields that its readers need.


class _TurnMessage(msgspec.Struct):
    table_id: str
    seat: int
    hand_id: str
    turn_id: str
    player_id: str


class DecisionFields(_TurnMessage):
    """The data of `decision.made`."""

    policy: audit.PolicyVersion
    action: str
    rule: str
    deadline: audit.Timestamp
    late_ms: audit.Integer


class _MovedDeadline(_TurnMessage):
    to: str
    until: audit.Timestamp | None


class _Refusal(msgspec.Struct):
    turn_id: str
    code: str
    detail: str


class _Message[T](msgspec.Struct):
    time: audit.Timestamp
    data: T


_TYPES: Mapping[Kind, Any] = {
    Kind.DECISION: _Message[DecisionFields],
    Kind.LATE_DISCONNECT: audit.LateDisconnectRecord,
    Kind.LATE_RECONNECT: audit.LateReconnectRecord,
    Kind.LATE_HOLD: audit.LateHoldRecord,
    Kind.REPLAY: audit.ReplayRecord,
    Kind.COMPARISON: audit.ComparisonRecord,
    Kind.MOVED_DEADLINE: _Message[_MovedDeadline],
    Kind.REFUSAL: _Message[_Refusal],
    Kind.HAND_END: audit.HandEndRecord,
    Kind.POLICY: audit.PolicyRecord,
    Kind.GAP: audit.GapData,
    Kind.UNREADABLE: audit.UnreadableRecord,
    Kind.PRUNE: audit.PruneRecord,
    Kind.ERASURE: audit.ErasureRecord,
}


def read_body(kind: Kind, body: Json) -> Any:  # noqa: ANN401 - its type depends on `kind`
    """Convert a record's body to the struct for its kind, or raise one of `records.MALFORMED`."""
    return read_record(body) if kind == Kind.TURN else msgspec.convert(body, _TYPES[kind])
