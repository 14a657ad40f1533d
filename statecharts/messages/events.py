"""Decode and validate input events: CloudEvents 1.0 in structured JSON mode."""

import re
from base64 import b64decode
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any

import pydantic_core
from msgspec import Struct
from pydantic import ValidationError
from pydantic.alias_generators import to_snake

from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages import traces
from statecharts.messages.errors import (
    EventIdentity,
    EventRefusedError,
    RefusalCode,
    format_errors,
)
from statecharts.messages.payloads import (
    EVENT_TYPES,
    MAX_STRING_LENGTH,
    TURN_MODELS,
    EventType,
    GatewayReset,
    Payload,
    Role,
    Scope,
    TurnStarted,
    full_type,
)
from statecharts.messages.traces import TraceContext

MAX_BYTES = 64 * 1024
MAX_DEPTH = 16
MAX_REPORTED_ERRORS = 3
BLANK = (None, "")
"""The values that mean an optional attribute or field is absent."""
CONTENT_TYPE = "application/cloudevents+json"

TABLE_ID_PATTERN = r"[^/\x00-\x1f\x7f-\x9f]{1,64}"
_SUBJECT = re.compile(rf"({TABLE_ID_PATTERN})(?:/(10|[0-9]))?")
_BY_FULL_TYPE = {full_type(name): event_type for name, event_type in EVENT_TYPES.items()}


class Event(Struct, frozen=True, gc=False):
    """A decoded event. Times are in microseconds since the Unix epoch.

    Attributes:
        id: The event id, unique per source.
        source: The engine or gateway that published the event.
        name: The event's name, which is also its statechart trigger.
        timestamp: The `time` attribute, according to the source's clock.
        table_id: The table, or an empty string if the event applies to all tables.
        seat: The seat number, or None if the event does not apply to a single seat.
        data: The payload. Use `payload` to narrow its type.
        arrival: The `arrival` extension attribute. Only simulations use it; workers ignore it.
        trace: The `traceparent` and `tracestate` extension attributes.
        role: Whether an engine or a gateway published the event. It is never read from the body: a
            worker sets it from the exchange through which the event came.
    """

    id: str
    source: str
    name: Trigger
    timestamp: int
    table_id: str
    seat: int | None
    data: Payload
    arrival: int | None = None
    trace: TraceContext | None = None
    role: Role = Role.ENGINE

    def payload[PayloadT: Payload](self, model: type[PayloadT]) -> PayloadT:
        """Return the payload, typed as `model`.

        Raises:
            TypeError: If the payload is not an instance of `model`.
        """
        if not isinstance(self.data, model):
            raise TypeError(f"the payload of {self.name} is not a {model.__name__}")
        return self.data

    @property
    def type(self) -> EventType:
        """The declaration of this event's type.

        The shard creates `gateway.expired` and `gateway.forgotten` itself. They have no declaration
        of their own, and use that of `gateway.heartbeat`.
        """
        if self.name in (Trigger.GATEWAY_EXPIRED, Trigger.GATEWAY_FORGOTTEN):
            return EVENT_TYPES[Trigger.GATEWAY_HEARTBEAT]
        return EVENT_TYPES[self.name]

    @property
    def gateway(self) -> str:
        """The gateway whose sessions a connect, a disconnect or a gateway's event concerns."""
        if isinstance(self.data, GatewayReset):
            return self.data.gateway
        return self.source

    @property
    def identity(self) -> EventIdentity:
        """The ids that identify this event in logs and refusals."""
        return EventIdentity(
            source=self.source,
            id=self.id,
            table_id=self.table_id or None,
            seat=self.seat,
            hand_id=getattr(self.data, "hand_id", None),
            turn_id=getattr(self.data, "turn_id", None),
            player_id=getattr(self.data, "player_id", None),
            trace=self.trace,
        )


def decode(body: bytes) -> Event:
    """Decode one event. Unknown attributes and fields are ignored.

    Args:
        body: A JSON object in UTF-8.

    Returns:
        The validated event.

    Raises:
        EventRefusedError: With the code `too-large` if a limit is exceeded, `malformed` if the
            body is not a CloudEvent, `unknown-type` if its type is not declared, or `invalid` if
            an attribute or field is missing or has a wrong value.
    """
    check_size(body)
    try:
        raw = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError as error:
        raise _json_error(error) from None
    if not isinstance(raw, dict):
        raise EventRefusedError(
            RefusalCode.MALFORMED, "not a JSON object; send a CloudEvent in structured mode"
        )

    trace = _pop_trace(raw)
    try:
        if "data_base64" in raw or isinstance(raw.get("data"), str):
            encoded = raw.pop("data_base64", None)
            raw["data"] = _decode_data(raw.get("data"), encoded)
        _check_limits(raw, 1)
        return _parse_event(raw, trace)
    except EventRefusedError as refusal:
        refusal.identity = _extract_identity(raw, trace)
        raise


def check_size(body: bytes) -> None:
    """Raise `EventRefusedError` if an event is larger than `MAX_BYTES`."""
    if len(body) > MAX_BYTES:
        raise EventRefusedError(
            RefusalCode.TOO_LARGE, f"the event has {len(body)} bytes; the limit is {MAX_BYTES}"
        )


def _pop_trace(raw: dict[str, Any]) -> TraceContext | None:
    """Remove and parse the trace attributes, which are exempt from the string and depth limits."""
    traceparent = raw.pop("traceparent", None)
    tracestate = raw.pop("tracestate", None)
    if traceparent is None:
        return None
    return traces.parse_trace_context(traceparent, tracestate)


def _decode_data(data: object, encoded: object) -> object:
    """Return the payload from `data` or `data_base64`.

    This runs before `_check_limits`, which would refuse an encoded payload as an overlong string.
    """
    if encoded in BLANK:
        if data in BLANK:
            return None
        if not isinstance(data, str):
            return data
        detail = "data: must be a JSON object, not a string; do not serialize it twice"
        raise EventRefusedError(RefusalCode.INVALID, detail)
    if data not in BLANK:
        raise EventRefusedError(RefusalCode.INVALID, "data: send it or data_base64, not both")
    try:
        body = b64decode(encoded, validate=True)  # type: ignore[arg-type] # TypeError is handled
    except TypeError, ValueError:
        detail = "data_base64: must be standard Base64, with padding and without line breaks"
        raise EventRefusedError(RefusalCode.INVALID, detail) from None
    try:
        return pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError as error:
        cause = _json_error(error)
        raise EventRefusedError(cause.code, f"data: {cause.detail}") from None


def _parse_event(raw: dict[str, Any], trace: TraceContext | None) -> Event:
    if raw.get("specversion") != "1.0":
        raise EventRefusedError(RefusalCode.MALFORMED, 'specversion: must be "1.0" (CloudEvents)')
    for attribute in ("id", "source", "type"):
        if not isinstance(raw.get(attribute), str) or not raw[attribute]:
            raise EventRefusedError(
                RefusalCode.MALFORMED, f"{attribute}: must be a non-empty string"
            )
    event_type = _BY_FULL_TYPE.get(raw["type"])
    if event_type is None:
        detail = f"type {raw['type']!r}: must be one of {', '.join(_BY_FULL_TYPE)}"
        raise EventRefusedError(RefusalCode.UNKNOWN_TYPE, detail)

    table_id, seat = _parse_subject(raw, event_type)
    timestamp = _parse_time(raw, "time")
    data = _parse_payload(raw, event_type.model)
    arrival = None
    if raw.get("arrival") not in BLANK:
        arrival = _parse_time(raw, "arrival")
    return Event(
        raw["id"], raw["source"], event_type.name, timestamp, table_id, seat, data, arrival, trace
    )


def _parse_subject(raw: dict[str, Any], event_type: EventType) -> tuple[str, int | None]:
    if event_type.scope is Scope.GLOBAL:
        return "", None
    table_id, seat = _split_subject(raw.get("subject"))
    needs_seat = event_type.scope is Scope.SEAT
    if table_id and (seat is not None) == needs_seat:
        return table_id, seat
    expected = "<table_id>/<seat> with a seat from 0 to 10" if needs_seat else "<table_id>"
    detail = (
        f"subject: {event_type.name} requires {expected}; a table_id has 1 to 64 characters,"
        " with no slash or control character"
    )
    raise EventRefusedError(RefusalCode.INVALID, detail)


def _split_subject(subject: object) -> tuple[str | None, int | None]:
    """Return a subject's table and seat. Both are None if it is invalid."""
    if not isinstance(subject, str):
        return None, None
    match = _SUBJECT.fullmatch(subject)
    if match is None:
        return None, None
    table_id, seat = match.groups()
    if seat is None:
        return table_id, None
    return table_id, int(seat)


def _parse_time(raw: dict[str, Any], attribute: str) -> int:
    text = raw.get(attribute)
    if not isinstance(text, str):
        text = ""  # This gets the same error as a malformed timestamp.
    try:
        return from_rfc3339(text)
    except ValueError as error:
        raise EventRefusedError(RefusalCode.INVALID, f"{attribute}: {error}") from None


def _parse_payload(raw: dict[str, Any], model: type[Payload]) -> Payload:
    data = raw.get("data")
    if data is None:  # `data` is optional in CloudEvents. Missing fields are reported below.
        data = {}
    if not isinstance(data, dict):
        raise EventRefusedError(RefusalCode.INVALID, "data: must be a JSON object")
    if model is TurnStarted:
        model = _find_turn_model(data.get("kind"))

    required = _required_fields(model)
    data = {name: value for name, value in data.items() if name in required or value not in BLANK}
    try:
        return model.model_validate(data)
    except ValidationError as error:
        problems = [f"data.{problem}" for problem in format_errors(error, "amounts")]
        omitted = problems[MAX_REPORTED_ERRORS:]
        detail = "; ".join(problems[:MAX_REPORTED_ERRORS])
        if omitted:
            detail += f"; and {len(omitted)} more"
        missing = required - data.keys()
        if any(to_snake(name) in missing for name in data):
            detail += "; field names must be in snake_case"
        raise EventRefusedError(RefusalCode.INVALID, detail, omitted_problems=omitted) from None


def _find_turn_model(kind: object) -> type[TurnStarted]:
    if kind in BLANK:
        return TURN_MODELS["betting"]
    if not isinstance(kind, str) or kind not in TURN_MODELS:
        detail = f"data.kind: must be one of {', '.join(TURN_MODELS)}"
        raise EventRefusedError(RefusalCode.INVALID, detail)
    return TURN_MODELS[kind]


@cache
def _required_fields(model: type[Payload]) -> frozenset[str]:
    return frozenset(name for name, field in model.model_fields.items() if field.is_required())


def _extract_identity(raw: Mapping[str, Any], trace: TraceContext | None) -> EventIdentity:
    """Extract whichever ids are readable in an invalid event."""
    data = raw.get("data")
    fields: Mapping[str, Any] = data if isinstance(data, dict) else {}
    table_id, seat = _split_subject(raw.get("subject"))
    return EventIdentity(
        source=_valid_id(raw.get("source")),
        id=_valid_id(raw.get("id")),
        table_id=table_id,
        seat=seat,
        hand_id=_valid_id(fields.get("hand_id")),
        turn_id=_valid_id(fields.get("turn_id")),
        player_id=_valid_id(fields.get("player_id")),
        trace=trace,
    )


def _valid_id(value: object) -> str | None:
    if isinstance(value, str) and 0 < len(value) <= MAX_STRING_LENGTH:
        return value
    return None


def _check_limits(value: dict[str, Any] | list[Any], depth: int) -> None:
    """Refuse JSON that is nested too deeply or contains an overlong key or string."""
    if depth > MAX_DEPTH:
        raise _depth_error()
    items: Iterable[object] = value
    if isinstance(value, dict):
        items = value.values()
        # Check the keys one by one only if they are too long together, which is rare.
        if len("".join(value)) > MAX_STRING_LENGTH:
            items = (*value, *items)

    for item in items:
        if type(item) is str:
            if len(item) > MAX_STRING_LENGTH:
                raise _length_error(item, value)
        elif type(item) is dict or type(item) is list:
            _check_limits(item, depth + 1)


def _length_error(text: str, parent: dict[str, Any] | list[Any]) -> EventRefusedError:
    detail = f"a string has {len(text)} characters; the limit is {MAX_STRING_LENGTH}"
    if isinstance(parent, dict) and text not in parent:
        name = next(key for key, value in parent.items() if value is text)
        detail = f"{name!r}: {detail}"
    return EventRefusedError(RefusalCode.TOO_LARGE, detail)


def _json_error(error: ValueError) -> EventRefusedError:
    """Translate a JSON parser error into a refusal."""
    if "recursion limit" in str(error):
        return _depth_error()
    return EventRefusedError(RefusalCode.MALFORMED, f"not uncompressed JSON in UTF-8: {error}")


def _depth_error() -> EventRefusedError:
    return EventRefusedError(RefusalCode.TOO_LARGE, f"nested deeper than {MAX_DEPTH} levels")
