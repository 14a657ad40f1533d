"""Encode turn histories as CloudEvents for the audit stream.

A decided turn is written twice: at the decision, and again when the engine closes it. The second
record may only add to the first, which `actors.audit.consistency` checks.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from msgspec.structs import asdict

from actors.shard.history import (
    AdviceEntry,
    DecisionEntry,
    Entry,
    EventEntry,
    Facts,
    OutageEntry,
    SessionSummary,
    TransitionEntry,
    TurnHistory,
    UncoveredEntry,
)
from statecharts.admission import Admission
from statecharts.base.digests import digest128
from statecharts.base.time import MILLISECOND, to_rfc3339
from statecharts.chart import TRANSITIONS
from statecharts.machine import ABANDONED
from statecharts.messages.outputs import to_cloudevent
from statecharts.model.presence import Presence, SessionStatus
from statecharts.policies.rules import ASSUMPTION, CITED_DIGEST, RATIONALES, Basis, Rule

NAME = "turn.timeline"
TYPE = f"seatwarden.{NAME}.v1"

_REASONS = {
    ABANDONED: "the service gave up the turn",
    **{admission.id: admission.description for admission in Admission},
    **{transition.id: transition.branches[-1].description for transition in TRANSITIONS},
}
_CITATIONS = {transition.id: transition.branches[-1].clause for transition in TRANSITIONS}


class Timeline(NamedTuple):
    """A turn's history as of `at`, in microseconds since the Unix epoch."""

    table_id: str
    seat: int
    at: int
    history: TurnHistory

    @property
    def id(self) -> str:
        """A deterministic id, derived from the turn, the time and the number of entries."""
        length = len(self.history.entries) + self.history.omitted
        return digest128(NAME, self.table_id, self.seat, self.history.turn_id, self.at, length)

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        history = self.history
        name, digest = history.policy
        entries = [_ENCODERS[type(entry)](entry) for entry in history.entries]
        if digest != CITED_DIGEST:
            for entry in entries:
                entry |= {field: None for field in ("clause", "citation") if field in entry}
        data = {
            "table_id": self.table_id,
            "seat": self.seat,
            "hand_id": history.hand_id,
            "turn_id": history.turn_id,
            "player_id": history.player_id,
            "started_at": to_rfc3339(history.started_at),
            "policy": {"name": name, "digest": digest},
            "sessions": [_encode_session(session) for session in history.sessions],
            "entries": entries,
            "omitted_entries": history.omitted,
            "facts": history.facts and _encode_facts(history.facts),
            **_encode_timeout(history),
        }
        return to_cloudevent(TYPE, self.id, self.at, f"{self.table_id}/{self.seat}", data)


def entry_count(record: Mapping[str, Any]) -> int:
    """Return the number of entries in a record, including omitted ones."""
    data = record["data"]
    return len(data["entries"]) + int(data["omitted_entries"])


def session_digest(id_: int) -> str:
    """Format a session digest as hex, because 64 bits do not fit in a JSON number."""
    return f"{id_:016x}"


def _encode_facts(facts: Facts) -> dict[str, Any]:
    return {
        "presence": facts.presence.value,
        "disconnects": facts.disconnects,
        "reconnects": facts.reconnects,
        "disconnected_at": _optional_time(facts.disconnected_at),
        "lost_to_gateway": facts.lost_to_gateway,
        "gateway_failed": facts.gateway_failed,
        "turn_time_ms": facts.turn_time // MILLISECOND,
        "elapsed_ms": facts.elapsed // MILLISECOND,
        "extra_time_ms": facts.extra_time // MILLISECOND,
        "excused": facts.is_excused,
    }


def _encode_presence(presence: Presence) -> dict[str, Any]:
    return {"connected": presence is Presence.CONNECTED, "presence": presence.value}


def _encode_timeout(history: TurnHistory) -> dict[str, Any]:
    if history.timed_out_at is None:
        return {}
    sessions = [_encode_session(session) for session in history.end_sessions]
    return {"connected_timeout": {"at": to_rfc3339(history.timed_out_at), "sessions": sessions}}


def _encode_session(session: SessionSummary) -> dict[str, Any]:
    return {
        "session": session_digest(session.id),
        "status": SessionStatus(session.status).name.lower(),
        "since": to_rfc3339(session.since),
        **({} if session.user is None else {"user": session.user}),
    }


def _encode_event(entry: EventEntry) -> dict[str, Any]:
    record: dict[str, Any] = {
        "kind": "event",
        "type": entry.name,
        "id": entry.id,
        "source": entry.source,
        **({} if entry.user is None else {"user": entry.user}),
        "time": _optional_time(entry.timestamp),
        "arrival": to_rfc3339(entry.arrival),
        "effective_time": to_rfc3339(entry.effective_time),
        "verdict": entry.verdict,
        "transition_id": entry.transition,
        "reason": entry.reason or _REASONS.get(entry.transition or ""),
    }
    if entry.code is not None:
        record["code"] = entry.code
    if entry.presence is not None:
        record |= _encode_presence(entry.presence)
    payload = {
        name: [*value] if isinstance(value, tuple) else value
        for name, value in entry.payload.items()
    }
    return {**record, "payload": payload}


def _encode_transition(entry: TransitionEntry) -> dict[str, Any]:
    record: dict[str, Any] = {
        "kind": "transition",
        "at": to_rfc3339(entry.at),
        "from": str(entry.source),
        "to": str(entry.target),
        "trigger": str(entry.trigger),
        "until": _optional_time(entry.until),
        "transition_id": entry.transition,
        "reason": _REASONS.get(entry.transition),
        "citation": _CITATIONS.get(entry.transition),
        **_encode_presence(entry.presence),
    }
    if entry.budget_left_ms is not None:
        record["budget_left_ms"] = entry.budget_left_ms
    if entry.processed_at is None:
        return record
    return {
        **record,
        "processed_at": to_rfc3339(entry.processed_at),
        "late_ms": _delay_ms(entry.at, entry.processed_at),
    }


def _encode_outage(entry: OutageEntry) -> dict[str, Any]:
    return {
        "kind": "outage",
        "at": to_rfc3339(entry.at),
        "start": to_rfc3339(entry.start),
        "end": to_rfc3339(entry.end),
        "until": _optional_time(entry.until),
    }


def _encode_decision(entry: DecisionEntry) -> dict[str, Any]:
    rule = Rule(entry.rule)
    return {
        "kind": "decision",
        "action": str(entry.action),
        **({} if entry.card is None else {"card": entry.card}),
        "rule": str(entry.rule),
        "basis": str(entry.basis),
        "clause": RATIONALES[rule].source if entry.basis == Basis.TEXT else ASSUMPTION,
        "deadline": to_rfc3339(entry.at),
        "processed_at": to_rfc3339(entry.processed_at),
        "late_ms": _delay_ms(entry.at, entry.processed_at),
        "connected": entry.connected,
        **({} if entry.budget_left_ms is None else {"budget_left_ms": entry.budget_left_ms}),
        **({} if entry.protection_left is None else {"protection_left": entry.protection_left}),
    }


def _encode_advice(entry: AdviceEntry) -> dict[str, Any]:
    return {"kind": "advice", **asdict(entry), "at": to_rfc3339(entry.at)}


def _encode_uncovered(entry: UncoveredEntry) -> dict[str, Any]:
    return {"kind": "uncovered", "at": to_rfc3339(entry.at), "reason": entry.reason}


_ENCODERS: Mapping[type[Entry], Callable[[Any], dict[str, Any]]] = {
    EventEntry: _encode_event,
    TransitionEntry: _encode_transition,
    OutageEntry: _encode_outage,
    DecisionEntry: _encode_decision,
    AdviceEntry: _encode_advice,
    UncoveredEntry: _encode_uncovered,
}


def _delay_ms(at: int, processed_at: int) -> int:
    return max(0, processed_at - at) // MILLISECOND


def _optional_time(time: int | None) -> str | None:
    return None if time is None else to_rfc3339(time)
