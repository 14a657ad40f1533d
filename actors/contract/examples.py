"""The example messages in `examples.yaml`."""

from datetime import datetime
from typing import Any

from actors.contract.messages import OUTPUTS, load_template
from statecharts.base.time import from_rfc3339
from statecharts.messages.outputs import Output
from statecharts.messages.payloads import EVENT_TYPES, Role, Scope, full_type

_EXAMPLES = load_template("examples.yaml")


def _event(
    name: str,
    id: str,  # noqa: A002 - the attribute's name
    time: str,
    seat: int = 4,
    data: dict[str, Any] | None = None,
    **extensions: str,
) -> dict[str, Any]:
    event_type = EVENT_TYPES[name]
    is_gateway = Role.GATEWAY in event_type.roles
    event: dict[str, Any] = {
        "specversion": "1.0",
        "id": id,
        "source": "/gateways/eu-1" if is_gateway else "/engines/ring-3",
        "type": full_type(name),
        "time": f"2026-03-01T{time}Z",
    }
    if event_type.scope is Scope.SEAT:
        event["subject"] = f"t1/{seat}"
    elif event_type.scope is Scope.TABLE:
        event["subject"] = "t1"
    event |= extensions

    payload = data or dict(event_type.example)
    if payload:
        event["data"] = payload
    return event


def _output(name: str, fields: dict[str, Any]) -> Output:
    times = {key: time for key, time in fields.items() if isinstance(time, datetime)}
    microseconds = {key: from_rfc3339(time.isoformat()) for key, time in times.items()}
    return OUTPUTS[name].model_validate(fields | microseconds)


def _outputs(name: str) -> list[Output]:
    return [_output(name, fields) for fields in _EXAMPLES["outputs"][name]]


EVENTS = tuple(_event(**fields) for fields in _EXAMPLES["inputs"])
"""The example sequence, in time order."""
BATCH = [event for event in EVENTS if event["id"] in ("9f2c-2", "9f2c-3")]
"""A typical batch: one turn's action and the start of the next turn."""
OUTPUT_EXAMPLES: dict[str, list[Output]] = {name: _outputs(name) for name in _EXAMPLES["outputs"]}
DEAD_LETTER: dict[str, Any] = _EXAMPLES["dead_letter"]


def input_examples(name: str) -> list[dict[str, Any]]:
    """Return at least one complete example of an event type."""
    events = [event for event in EVENTS if event["type"] == full_type(name)]
    return events or [_event(name, "9f2c-20", "20:15:10")]
