"""Convert the audit stream's CloudEvents to archive records."""

from __future__ import annotations

from fractions import Fraction
from typing import Any

import pydantic_core
import sqlalchemy as sa

from actors.audit.chain import Record, find_players
from actors.audit.facts import Event, extract_facts
from actors.audit.schema import Kind, records
from actors.timeline import audit_messages, gaps, hands, late_disconnects, shadow, timeline
from statecharts.base.digests import digest128
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages.payloads import MAX_STRING_LENGTH

_KINDS = {
    timeline.TYPE: Kind.TURN,
    late_disconnects.TYPE: Kind.LATE_DISCONNECT,
    shadow.TYPE: Kind.COMPARISON,
    gaps.TYPE: Kind.GAP,
    hands.HAND_END: Kind.HAND_END,
    audit_messages.POLICY_TYPE: Kind.POLICY,
    "seatwarden.decision.made.v1": Kind.DECISION,
    "seatwarden.seat.changed.v1": Kind.MOVED_DEADLINE,
    "seatwarden.event.refused.v1": Kind.REFUSAL,
    # Where these concern a recorded turn, its timeline has them.
    "seatwarden.seat.advice.v1": None,
    "seatwarden.turn.uncovered.v1": None,
}
_IDS = {"table_id": str, "seat": int, "hand_id": str, "turn_id": str, "player_id": str}
_REQUIRED: dict[Kind, dict[str, type]] = {
    Kind.TURN: {
        **_IDS,
        "started_at": str,
        "policy": dict,
        "sessions": list,
        "entries": list,
        "omitted_entries": int,
    },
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
        "trigger": str,
        "gateway": str,
        "disconnected_at": str,
        "missed": str,
    },
    Kind.COMPARISON: {**_IDS, "policy": dict, "result": str, "returned": bool, "revision": int},
    Kind.MOVED_DEADLINE: {**_IDS, "to": str, "until": object},
    Kind.REFUSAL: {"turn_id": str, "code": str, "detail": str},
    Kind.POLICY: {"name": str, "digest": str, "text": str},
    Kind.GAP: {"reason": str, "since": object, "until": str},
    Kind.HAND_END: {"table_id": str, "hand_id": str},
}
_MAX_POT = 10**9
"""In hundredths of a big blind. A pot can have 38 digits, but the database must add them up."""
_INTEGER_BITS = {
    column.name: 64 if isinstance(column.type, sa.BigInteger) else 32
    for column in records.c
    if isinstance(column.type, sa.Integer)
}
MALFORMED = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)
"""The errors that reading a malformed CloudEvent can raise."""


def to_record(event: Event, now: int = 0) -> Record | None:
    """Return the record for a CloudEvent, or None if the archive does not keep such events.

    A malformed event, or one that a database would reject, raises one of `MALFORMED`.

    Args:
        event: The CloudEvent.
        now: The time to give a policy, which has none of its own.
    """
    if event["type"] not in _KINDS:
        raise ValueError("unknown type; upgrade the archiver before the workers")
    kind, data = _KINDS[event["type"]], event["data"]
    if (
        kind is None
        or (kind is Kind.MOVED_DEADLINE and data["trigger"] != Trigger.OUTAGE)
        or (kind is Kind.REFUSAL and not data.get("turn_id"))
    ):
        return None
    for name, expected in _REQUIRED[kind].items():
        if not isinstance(data[name], expected):
            raise TypeError(f"{name} must be of type {expected.__name__}")
    time = now if kind is Kind.POLICY else from_rfc3339(event["time"])
    row: dict[str, Any] = {"id": event["id"], "time": time}
    if kind is Kind.HAND_END:
        row |= {name: data.get(name) for name in _IDS}
    elif "turn_id" in _REQUIRED[kind]:
        row |= {name: data.get(name) for name in _IDS} | extract_facts(event)
        row["turn_key"] = turn_key(data)
    row |= _own_columns(kind, data)
    players = [("player_id", id_) for id_ in find_players(pydantic_core.to_json(event))]
    for name, value in (*row.items(), *players):
        if value is not None or name == "id":
            _check_value(name, value)
    if kind is Kind.GAP:  # It is stored like the gaps that the archiver finds.
        from_rfc3339(data["until"])
        event = data
    return {**row, "kind": kind.value, "body": event}


def turn_key(data: Event) -> str:
    """Return the `turn_key` column for a record's data."""
    return digest128(*map(data.get, ("table_id", "seat", "hand_id", "turn_id")))


def _own_columns(kind: Kind, data: Event) -> dict[str, Any]:
    """Return the columns that only some kinds of record have."""
    row: dict[str, Any] = {}
    if kind is Kind.POLICY:
        row["id"] = data["digest"]
    if kind is Kind.DECISION:
        row |= {"time": from_rfc3339(data["deadline"]), "late_ms": data["late_ms"]}
    if kind is Kind.COMPARISON:
        row |= {"comparison": data["result"], "engine_action": data["engine_action"]}
        row |= {"returned": int(data["returned"]), "entry_count": data["revision"]}
        pot = data["pot_big_blinds"]
        row |= {"shadow": 1, "wait_ms": data["wait_ms"]}
        row["pot"] = None if pot is None else min(round(Fraction(pot) * 100), _MAX_POT)
    if kind in {Kind.POLICY, Kind.TURN, Kind.DECISION, Kind.COMPARISON}:
        policy = data.get("policy", data)
        row |= {"policy": policy["name"], "policy_digest": policy["digest"]}
    return row


def _check_value(name: str, value: object) -> None:
    """Reject a value that a database would reject, or would convert and so break the hash."""
    if bits := _INTEGER_BITS.get(name):
        if type(value) is not int or abs(value) >= 1 << (bits - 1):
            raise ValueError(f"{name} must be a {bits}-bit integer")
    elif not isinstance(value, str) or len(value) > MAX_STRING_LENGTH:
        raise ValueError(f"{name} must be text of at most {MAX_STRING_LENGTH} characters")
