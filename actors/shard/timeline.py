"""Encode turn histories as CloudEvents, and batch them for the audit stream.

A decided turn is written twice: at the decision, and again when the engine closes it. Readers
keep the record with the greater `fullness`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

import pydantic_core

from actors.broker.topology import AUDIT
from actors.broker.transport import Delivery, Message
from actors.shard.history import (
    AdviceEntry,
    DecisionEntry,
    Entry,
    EventEntry,
    InitialSession,
    OutageEntry,
    TransitionEntry,
    TurnHistory,
    UncoveredEntry,
)
from statecharts.base.digests import digest128
from statecharts.base.time import MILLISECOND, to_rfc3339
from statecharts.chart import TABLE
from statecharts.machine import ABANDONED
from statecharts.messages.outputs import SOURCE
from statecharts.model.presence import SessionStatus
from statecharts.policies.rules import RATIONALES, Action, Rule, explain_to_player

NAME = "turn.timeline"
TYPE = f"seatwarden.{NAME}.v1"

KIND = "seatwarden.timeline"
CONTENT_TYPE = "application/cloudevents-batch+json"
MAX_BYTES = 4 * 1024 * 1024
"""Larger batches are split. RabbitMQ 4 accepts up to 16 MiB by default."""
FIELDS = {"table_id", "seat", "hand_id", "turn_id", "player_id", "policy", "sessions", "entries",
          "omitted_entries"}  # fmt: skip

_WHY = {line.id: line.description for line in (*TABLE, ABANDONED)}


class Timeline(NamedTuple):
    """A turn's history as of `at`, in microseconds since the Unix epoch."""

    table_id: str
    seat: int
    at: int
    history: TurnHistory

    @property
    def id(self) -> str:
        """A deterministic id, derived from the turn and its number of entries."""
        length = len(self.history.entries) + self.history.omitted
        return digest128(NAME, self.table_id, self.seat, self.history.turn_id, length)

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        story = self.history
        name, digest = story.policy
        return {
            "specversion": "1.0",
            "id": self.id,
            "source": SOURCE,
            "type": TYPE,
            "time": to_rfc3339(self.at),
            "subject": f"{self.table_id}/{self.seat}",
            "datacontenttype": "application/json",
            "data": {
                "table_id": self.table_id,
                "seat": self.seat,
                "hand_id": story.hand_id,
                "turn_id": story.turn_id,
                "player_id": story.player_id,
                "policy": {"name": name, "digest": digest},
                "sessions": [_session(item) for item in story.sessions],
                "entries": [_WRITERS[type(entry)](entry) for entry in story.entries],
                "omitted_entries": story.omitted,
            },
        }


def audit_messages(timelines: Iterable[Timeline]) -> list[Message]:
    """Pack timelines into batch messages of up to about `MAX_BYTES` each."""
    messages: list[Message] = []
    ids: list[str] = []
    bodies: list[bytes] = []
    size = 0
    for timeline in timelines:
        body = pydantic_core.to_json(timeline.as_json())
        if bodies and size + len(body) > MAX_BYTES:
            messages.append(_message(ids, bodies))
            ids, bodies, size = [], [], 0
        ids.append(timeline.id)
        bodies.append(body)
        size += len(body)
    return [*messages, _message(ids, bodies)] if bodies else messages


def parse_records(delivery: Delivery) -> list[dict[str, Any]]:
    """Return the valid timelines in an audit stream message, if any."""
    if delivery.kind != KIND:
        return []
    try:
        batch = pydantic_core.from_json(delivery.body)
    except ValueError:
        return []
    return [
        item
        for item in (batch if isinstance(batch, list) else ())
        if isinstance(item, dict)
        and item.get("type") == TYPE
        and isinstance(item.get("data"), dict)
        and item["data"].keys() >= FIELDS
    ]


def entry_count(record: Mapping[str, Any]) -> int:
    """Return the number of entries in a record, including omitted ones."""
    data = record["data"]
    return len(data["entries"]) + int(data["omitted_entries"])


def session_digest(id_: int) -> str:
    """Format a session digest as hex, because 64 bits do not fit in a JSON number."""
    return f"{id_:016x}"


def _session(item: InitialSession) -> dict[str, Any]:
    return {
        "session": session_digest(item.id),
        "status": SessionStatus(item.status).name.lower(),
        "time": to_rfc3339(item.timestamp),
        "since": to_rfc3339(item.since),
    }


def _input(entry: EventEntry) -> dict[str, Any]:
    record: dict[str, Any] = {
        "kind": "event",
        "type": entry.name,
        "id": entry.id,
        "source": entry.source,
        "time": _stamp(entry.timestamp),
        "arrival": to_rfc3339(entry.arrival),
        "processed_at": _stamp(entry.processed_at),
        "effective_time": to_rfc3339(entry.effective_time),
        "verdict": entry.verdict,
        "transition_id": entry.transition,
        "reason": entry.reason or _WHY.get(entry.transition or ""),
    }
    if entry.code is not None:
        record["code"] = entry.code
    if entry.connected is not None:
        record["connected"] = entry.connected
    facts = {
        name: [*value] if isinstance(value, tuple) else value
        for name, value in entry.payload.items()
    }
    return {**record, "payload": facts}


def _change(entry: TransitionEntry) -> dict[str, Any]:
    record: dict[str, Any] = {
        "kind": "transition",
        "at": to_rfc3339(entry.at),
        "from": str(entry.source),
        "to": str(entry.target),
        "trigger": str(entry.trigger),
        "until": _stamp(entry.until),
        "transition_id": entry.transition,
        "reason": _WHY.get(entry.transition),
        "connected": entry.connected,
    }
    if entry.budget_left_ms is not None:
        record["budget_left_ms"] = entry.budget_left_ms
    if entry.processed_at is None:
        return record
    return {
        **record,
        "processed_at": to_rfc3339(entry.processed_at),
        "late_ms": _late(entry.at, entry.processed_at),
    }


def _moved(entry: OutageEntry) -> dict[str, Any]:
    return {
        "kind": "outage",
        "at": to_rfc3339(entry.at),
        "start": _stamp(entry.start),
        "end": _stamp(entry.end),
        "until": _stamp(entry.until),
    }


def _decision(entry: DecisionEntry) -> dict[str, Any]:
    rule = Rule(entry.rule)
    ground = RATIONALES[rule]
    return {
        "kind": "decision",
        "action": str(entry.action),
        **({} if entry.card is None else {"card": entry.card}),
        "rule": str(entry.rule),
        "basis": str(entry.basis),
        "clause": ground.source,
        "player_message": explain_to_player(rule, Action(entry.action)),
        "deadline": to_rfc3339(entry.at),
        "processed_at": to_rfc3339(entry.processed_at),
        "late_ms": _late(entry.at, entry.processed_at),
        "connected": entry.connected,
        **({} if entry.budget_left_ms is None else {"budget_left_ms": entry.budget_left_ms}),
        **({} if entry.protection_left is None else {"protection_left": entry.protection_left}),
    }


def _advised(entry: AdviceEntry) -> dict[str, Any]:
    return {"kind": "advice", **entry._asdict(), "at": to_rfc3339(entry.at)}


def _uncovered(entry: UncoveredEntry) -> dict[str, Any]:
    return {"kind": "uncovered", "at": to_rfc3339(entry.at), "reason": entry.reason}


_WRITERS: Mapping[type[Entry], Callable[[Any], dict[str, Any]]] = {
    EventEntry: _input,
    TransitionEntry: _change,
    OutageEntry: _moved,
    DecisionEntry: _decision,
    AdviceEntry: _advised,
    UncoveredEntry: _uncovered,
}


def _late(at: int, noticed: int) -> int:
    return max(0, noticed - at) // MILLISECOND


def _stamp(instant: int | None) -> str | None:
    return None if instant is None else to_rfc3339(instant)


def _message(ids: list[str], bodies: list[bytes]) -> Message:
    return Message(
        "", AUDIT, b"[" + b",".join(bodies) + b"]",
        content_type=CONTENT_TYPE, kind=KIND, id=digest128(KIND, *ids),
    )  # fmt: skip
