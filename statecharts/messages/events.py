"""What gateways and engines publish: CloudEvents 1.0 in structured JSON mode.

`decode` takes the bytes of one message to an `Event`, or raises a `Refusal` with its
code: `too-large` for a limit, `malformed` for what is no CloudEvent, `unknown-type`, and `invalid`
for an attribute or field that is missing or of the wrong type.  Unknown ones are ignored.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import pydantic_core
from pydantic import ValidationError

from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages import traces
from statecharts.messages.errors import (
    EventIdentity,
    EventRejectedError,
    RejectionCode,
    format_errors,
)
from statecharts.messages.payloads import (
    MAX_STRING_LENGTH,
    OF_A_TABLE,
    PAYLOADS,
    TURN_MODELS,
    Payload,
)
from statecharts.messages.traces import TraceContext

MAX_BYTES = 64 * 1024
MAX_DEPTH = 16
MAX_DIGITS = 4300
"""Of a number; the parser's own limit, and Python's."""
MAX_REPORTED_ERRORS = 3
_COMPRESSED = (
    (b"\x1f\x8b", "gzip"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"BZh", "bzip2"),
    (b"\xfd7zXZ\x00", "xz"),
    (b"\x04\x22\x4d\x18", "lz4"),
    (b"\x78\x01", "deflate"),
    (b"\x78\x5e", "deflate"),
    (b"\x78\x9c", "deflate"),
    (b"\x78\xda", "deflate"),
    (b"PK\x03\x04", "zip"),
)
"""How what people compress with begins; JSON begins with none of these."""
CONTENT_TYPE = "application/cloudevents+json"

TABLE_ID_PATTERN = r"[A-Za-z0-9_.:-]{1,64}"
"""What a table_id may be."""
_SUBJECT_SEAT = re.compile(rf"({TABLE_ID_PATTERN})/(10|[1-9])", re.ASCII)
_SUBJECT_TABLE = re.compile(rf"({TABLE_ID_PATTERN})", re.ASCII)


@dataclass(frozen=True, slots=True)
class Event:
    """One event: its envelope, read, and its payload (of `payloads`)."""

    id: str
    source: str
    name: Trigger
    timestamp: int
    """`time`, in microseconds since 1970, by the source's clock."""
    table_id: str
    """Empty for `gateway.reset`."""
    seat: int | None
    """None for what concerns a whole table or more."""
    data: Any
    arrival: int | None = None
    """The extension attribute `arrival`, which only the simulator believes."""
    trace: TraceContext | None = None
    """The extension attributes `traceparent` and `tracestate`."""

    @property
    def identity(self) -> EventIdentity:
        """Whom the event concerns."""
        names = ("hand_id", "turn_id", "player_id")
        ids = {name: getattr(self.data, name, None) for name in names}
        return EventIdentity(
            self.source, self.id, self.table_id or None, self.seat, **ids, trace=self.trace
        )


def decode(body: bytes) -> Event:
    """Read one message; raises Refusal."""
    check_size(body)
    try:
        raw = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError as error:
        raise _not_json(body, str(error)) from None
    return from_json_value(raw)


def check_size(body: bytes) -> None:
    """Raise Refusal for an event of too many bytes."""
    if len(body) > MAX_BYTES:
        raise EventRejectedError(
            RejectionCode.TOO_LARGE, f"{len(body)} bytes, at most {MAX_BYTES} are taken"
        )


def from_json_value(raw: object) -> Event:
    """Read the JSON of one event, which is used up by that; raises Refusal."""
    if not isinstance(raw, dict):
        raise EventRejectedError(
            RejectionCode.MALFORMED, "not a JSON object: a CloudEvent in structured mode is one"
        )
    trace = _trace(raw)
    try:
        _check_limits(raw, 1)
        return _event(raw, trace)
    except EventRejectedError as refusal:
        refusal.identity = _identity(raw, trace)
        raise


def _trace(raw: dict[str, Any]) -> TraceContext | None:
    """Take out what the tracing extension says: no limit of ours is for it."""
    traceparent, tracestate = raw.pop("traceparent", None), raw.pop("tracestate", None)
    return None if traceparent is None else traces.parse_trace_context(traceparent, tracestate)


def _event(raw: dict[str, Any], trace: TraceContext | None) -> Event:
    if raw.get("specversion") != "1.0":
        raise EventRejectedError(
            RejectionCode.MALFORMED, 'specversion: must be "1.0" (CloudEvents)'
        )
    for attribute in ("id", "source", "type"):
        if not isinstance(raw.get(attribute), str) or not raw[attribute]:
            raise EventRejectedError(
                RejectionCode.MALFORMED, f"{attribute}: must be a string, not empty"
            )
    name = _NAMES.get(raw["type"])
    if name is None:
        raise EventRejectedError(
            RejectionCode.UNKNOWN_TYPE, f"type {raw['type']!r}: known are {', '.join(_NAMES)}"
        )
    table_id, seat = _subject(raw, name)
    return Event(
        id=raw["id"],
        source=raw["source"],
        name=name,
        timestamp=_stamp(raw, "time"),
        table_id=table_id,
        seat=seat,
        data=_payload(raw, name),
        arrival=_stamp(raw, "arrival") if "arrival" in raw else None,
        trace=trace,
    )


def _subject(raw: dict[str, Any], name: Trigger) -> tuple[str, int | None]:
    if name is Trigger.GATEWAY_RESET:
        return "", None
    subject = raw.get("subject")
    text = subject if isinstance(subject, str) else ""
    if name in OF_A_TABLE:
        if match := _SUBJECT_TABLE.fullmatch(text):
            return match[1], None
        wanted = "<table_id>"
    else:
        if match := _SUBJECT_SEAT.fullmatch(text):
            return match[1], int(match[2])
        wanted = "<table_id>/<seat>, seats 1 to 10"
    detail = f"subject: {name} wants {wanted}; a table_id has 1 to 64 of letters, digits, _ . : -"
    raise EventRejectedError(RejectionCode.INVALID, detail)


def _stamp(raw: dict[str, Any], attribute: str) -> int:
    text = raw.get(attribute)
    try:
        return from_rfc3339(text if isinstance(text, str) else "")
    except ValueError as error:
        raise EventRejectedError(RejectionCode.INVALID, f"{attribute}: {error}") from None


def _payload(raw: dict[str, Any], name: Trigger) -> Payload:
    data = raw.get("data")
    if data is None:  # optional in CloudEvents; what is required is told field by field
        data = {}
    if not isinstance(data, dict):
        raise EventRejectedError(RejectionCode.INVALID, "data: must be a JSON object")
    kind = data.get("kind", "betting")
    if name is Trigger.TURN_STARTED and (not isinstance(kind, str) or kind not in TURN_MODELS):
        raise EventRejectedError(
            RejectionCode.INVALID, f"data.kind: must be one of {', '.join(TURN_MODELS)}"
        )
    model: type[Payload] = TURN_MODELS[kind] if name is Trigger.TURN_STARTED else PAYLOADS[name]
    try:
        return model.model_validate(data)
    except ValidationError as error:
        raise EventRejectedError(RejectionCode.INVALID, _told(error)) from None


def _told(error: ValidationError) -> str:
    """Say which fields are wrong and how: the first few."""
    found = format_errors(error, "amounts")
    told = "; ".join(f"data.{fault}" for fault in found[:MAX_REPORTED_ERRORS])
    more = len(found) - MAX_REPORTED_ERRORS
    return f"{told}; and {more} more" if more > 0 else told


def _identity(raw: Mapping[str, Any], trace: TraceContext | None) -> EventIdentity:
    """Read what can be read of a message that may be refused."""
    data = raw.get("data")
    fields: Mapping[str, Any] = data if isinstance(data, dict) else {}
    subject = raw.get("subject")
    match = _SUBJECT_SEAT.fullmatch(subject) if isinstance(subject, str) else None
    table = _SUBJECT_TABLE.fullmatch(subject) if isinstance(subject, str) else None
    return EventIdentity(
        source=_text(raw.get("source")),
        id=_text(raw.get("id")),
        table_id=match[1] if match else table[1] if table else None,
        seat=int(match[2]) if match else None,
        hand_id=_text(fields.get("hand_id")),
        turn_id=_text(fields.get("turn_id")),
        player_id=_text(fields.get("player_id")),
        trace=trace,
    )


def _text(value: object) -> str | None:
    return value if isinstance(value, str) and 0 < len(value) <= MAX_STRING_LENGTH else None


def _check_limits(value: dict[str, Any] | list[Any], depth: int) -> None:
    """Reject JSON that is nested too deeply or contains an overlong key or string."""
    if depth > MAX_DEPTH:
        raise _too_deep()
    for item in (*value, *value.values()) if isinstance(value, dict) else value:
        if isinstance(item, str):
            if len(item) > MAX_STRING_LENGTH:
                detail = (
                    f"a string of {len(item)} characters, at most {MAX_STRING_LENGTH} are taken"
                )
                raise EventRejectedError(RejectionCode.TOO_LARGE, detail)
        elif isinstance(item, dict | list):
            _check_limits(item, depth + 1)


def _not_json(body: bytes, told: str) -> EventRejectedError:
    """Return the refusal of what the parser has not taken; its own limits bound what that costs."""
    if "recursion limit" in told:
        return _too_deep()
    if "number out of range" in told:
        return EventRejectedError(
            RejectionCode.TOO_LARGE, f"a number of more than {MAX_DIGITS} digits"
        )
    for beginning, name in _COMPRESSED:
        if body.startswith(beginning):
            detail = f"compressed ({name}): nothing is decompressed here, send plain JSON in UTF-8"
            return EventRejectedError(RejectionCode.MALFORMED, detail)
    return EventRejectedError(RejectionCode.MALFORMED, f"not JSON in UTF-8: {told}")


def _too_deep() -> EventRejectedError:
    return EventRejectedError(RejectionCode.TOO_LARGE, f"nested deeper than {MAX_DEPTH} levels")


_NAMES = {f"seatwarden.{name}.v1": name for name in (Trigger.TURN_STARTED, *PAYLOADS)}
