"""The timeline of a closed turn: the record that answers "why was I folded?".

One CloudEvent.  A turn that was decided has two: one with the decision, and a fuller one when the
engine has closed it; who reads takes the fuller (`fullness`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

import pydantic_core

from actors.broker.topology import AUDIT
from actors.broker.transport import Delivery, Message
from actors.shard.history import (
    Advised,
    Change,
    Decision,
    Entry,
    Input,
    KnownSession,
    Moved,
    Story,
    Uncovered,
)
from statecharts.base.digests import long
from statecharts.base.time import MILLISECOND, to_rfc3339
from statecharts.chart import TABLE
from statecharts.machine import ABANDONED
from statecharts.messages.outputs import SOURCE
from statecharts.model.presence import Status
from statecharts.policies.rules import GROUNDS, Action, Rule, sentence

NAME = "turn.timeline"
TYPE = f"seatwarden.{NAME}.v1"

_WHY = {line.id: line.why for line in (*TABLE, ABANDONED)}


class Timeline(NamedTuple):
    """A turn's story, told when it closed: `at`, in microseconds since 1970."""

    table_id: str
    seat: int
    at: int
    story: Story

    @property
    def id(self) -> str:
        """The same for the same turn, told as far."""
        told = len(self.story.entries) + self.story.left_out
        return long(NAME, self.table_id, self.seat, self.story.turn_id, told)

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        story = self.story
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
                "facts": {"sessions": [_session(one) for one in story.sessions]},
                "entries": [_WRITERS[type(entry)](entry) for entry in story.entries],
                "left_out": story.left_out,
            },
        }


def fullness(record: Mapping[str, Any]) -> int:
    """Say how far a record tells its turn: of two of one turn, the one with more holds both."""
    data = record["data"]
    return len(data["entries"]) + int(data["left_out"])


def session_digest(id_: int) -> str:
    """Write the digest of a session's id: of 64 bits, which are too many for a JSON number."""
    return f"{id_:016x}"


def _session(one: KnownSession) -> dict[str, Any]:
    return {
        "session": session_digest(one.id),
        "status": Status(one.status).name.lower(),
        "time": to_rfc3339(one.stamp),
        "since": to_rfc3339(one.since),
    }


def _input(entry: Input) -> dict[str, Any]:
    told: dict[str, Any] = {
        "what": "input",
        "type": entry.name,
        "id": entry.id,
        "source": entry.source,
        "time": _stamp(entry.stamp),
        "arrival": to_rfc3339(entry.arrival),
        "received": _stamp(entry.received),
        "reference": to_rfc3339(entry.reference),
        "verdict": entry.verdict,
        "line": entry.line,
        "why": entry.reason or _WHY.get(entry.line or ""),
    }
    if entry.code is not None:
        told["code"] = entry.code
    if entry.connected is not None:
        told["connected"] = entry.connected
    facts = {
        name: [*value] if isinstance(value, tuple) else value for name, value in entry.facts.items()
    }
    return {**told, "facts": facts}


def _change(entry: Change) -> dict[str, Any]:
    told: dict[str, Any] = {
        "what": "change",
        "at": to_rfc3339(entry.at),
        "from": str(entry.source),
        "to": str(entry.target),
        "trigger": str(entry.trigger),
        "until": _stamp(entry.until),
        "line": entry.row,
        "why": _WHY.get(entry.row),
        "connected": entry.connected,
    }
    if entry.budget_left_ms is not None:
        told["budget_left_ms"] = entry.budget_left_ms
    if entry.noticed is None:
        return told
    return {**told, "noticed": to_rfc3339(entry.noticed), "late_ms": _late(entry.at, entry.noticed)}


def _moved(entry: Moved) -> dict[str, Any]:
    return {
        "what": "interruption",
        "at": to_rfc3339(entry.at),
        "start": _stamp(entry.start),
        "end": _stamp(entry.end),
        "until": _stamp(entry.until),
    }


def _decision(entry: Decision) -> dict[str, Any]:
    rule = Rule(entry.rule)
    ground = GROUNDS[rule]
    return {
        "what": "decision",
        "action": str(entry.action),
        **({} if entry.card is None else {"card": entry.card}),
        "rule": str(entry.rule),
        "basis": str(entry.basis),
        "point": ground.source,
        "sentence": sentence(rule, Action(entry.action)),
        "deadline": to_rfc3339(entry.at),
        "noticed": to_rfc3339(entry.noticed),
        "late_ms": _late(entry.at, entry.noticed),
        "connected": entry.connected,
        **({} if entry.budget_left_ms is None else {"budget_left_ms": entry.budget_left_ms}),
        **({} if entry.protection_left is None else {"protection_left": entry.protection_left}),
    }


def _advised(entry: Advised) -> dict[str, Any]:
    return {"what": "advice", **entry._asdict(), "at": to_rfc3339(entry.at)}


def _uncovered(entry: Uncovered) -> dict[str, Any]:
    return {"what": "uncovered", "at": to_rfc3339(entry.at), "reason": entry.reason}


_WRITERS: Mapping[type[Entry], Callable[[Any], dict[str, Any]]] = {
    Input: _input,
    Change: _change,
    Moved: _moved,
    Decision: _decision,
    Advised: _advised,
    Uncovered: _uncovered,
}


def _late(at: int, noticed: int) -> int:
    return max(0, noticed - at) // MILLISECOND


def _stamp(instant: int | None) -> str | None:
    return None if instant is None else to_rfc3339(instant)


KIND = "seatwarden.timeline"
CONTENT_TYPE = "application/cloudevents-batch+json"
MAX_BYTES = 4 * 1024 * 1024
"""A message is not begun anew below this; RabbitMQ 4 takes 16 MiB."""
FIELDS = {"table_id", "seat", "hand_id", "turn_id", "player_id", "policy", "facts", "entries",
          "left_out"}  # fmt: skip


def audit_messages(timelines: Iterable[Timeline]) -> list[Message]:
    """Return the message for a group's timelines: none if there are none, more if it is huge."""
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


def records(delivery: Delivery) -> list[dict[str, Any]]:
    """Return the timelines in a message of the stream; none if it is no message of timelines."""
    if delivery.kind != KIND:
        return []
    try:
        batch = pydantic_core.from_json(delivery.body)
    except ValueError:
        return []
    return [
        one
        for one in (batch if isinstance(batch, list) else ())
        if isinstance(one, dict)
        and one.get("type") == TYPE
        and isinstance(one.get("data"), dict)
        and one["data"].keys() >= FIELDS
    ]


def _message(ids: list[str], bodies: list[bytes]) -> Message:
    return Message(
        "", AUDIT, b"[" + b",".join(bodies) + b"]",
        content_type=CONTENT_TYPE, kind=KIND, id=long(KIND, *ids),
    )  # fmt: skip
