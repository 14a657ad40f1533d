"""Scenario files: an operator's tests of his policy, played in virtual time.

What is in one: (statecharts/policies/README.md, "Test a policy").

`load` reads a file, `play` runs one scenario through the same decoding, shard and chart as the
service and says what differs from what was expected.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field, TypeAdapter, ValidationError, field_validator

from actors.policy import documents, registry
from actors.policy.documents import Document
from actors.policy.simulate import END_OF_TIME
from actors.shard.shard import Shard, build_rejection_notice
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.errors import EventRejectedError, format_errors_with_paths
from statecharts.messages.events import decode
from statecharts.messages.outputs import (
    ConnectionStorm,
    DecisionMade,
    EventRefused,
    Output,
    SeatAdvice,
    SeatChanged,
    TurnUncovered,
)
from statecharts.messages.payloads import EVENT_TYPES, Scope
from statecharts.policies.policy import Policies, Policy

START = from_rfc3339("2026-01-01T00:00:00Z")


class ScenarioError(Exception):
    """A scenario file that cannot be played; the message names file, place and reason."""


Seconds = Annotated[float, Field(allow_inf_nan=False, ge=-31_536_000, le=31_536_000)]


_INSTANT = TypeAdapter(Seconds)
EventEntry = tuple[Seconds, str, dict[str, Any]]


class Scenario(BaseModel):
    """One scenario.  Expectations left out are not compared."""

    model_config = ConfigDict(extra="forbid")

    name: str
    events: tuple[EventEntry, ...]
    decisions: tuple[tuple[Any, ...], ...] | None = None
    states: tuple[tuple[Any, ...], ...] | None = None
    uncovered: tuple[tuple[Seconds, str], ...] | None = None
    refused: tuple[tuple[Seconds, str], ...] | None = None
    time_bank_used: tuple[tuple[Seconds, Seconds], ...] | None = None
    advice: tuple[tuple[Any, ...], ...] | None = None
    storms: tuple[tuple[Any, ...], ...] | None = None

    @property
    def has_expectations(self) -> bool:
        """Whether anything is expected."""
        return any(getattr(self, kind) is not None for kind in _KINDS)

    @field_validator("events", mode="before")
    @classmethod
    def _data_may_be_left_out(cls, events: object) -> object:
        if not isinstance(events, list):
            return events
        return [
            [*event[:2], {}]
            if isinstance(event, list) and event[1:] and event[2:] in ([], [None])
            else event
            for event in events
        ]

    @field_validator("events")
    @classmethod
    def _arrive(cls, events: tuple[EventEntry, ...]) -> tuple[EventEntry, ...]:
        for number, (_, _, data) in enumerate(events):
            try:
                _INSTANT.validate_python(data.get("arrives", 0), strict=True)
            except ValidationError:
                limit = "a number of seconds since the start, at most a year from it"
                raise ValueError(f"event {number}: arrives must be {limit}") from None
            try:
                json.dumps(data)
            except (TypeError, ValueError):
                msg = f"event {number}: its data are not those of a message (a date needs quotes)"
                raise ValueError(msg) from None
        return events


class _File(BaseModel):
    model_config = ConfigDict(extra="forbid")

    policy: Any = registry.DEFAULT
    scenarios: Annotated[tuple[Scenario, ...], Field(min_length=1)]

    @field_validator("policy")
    @classmethod
    def _names_or_tells(cls, policy: object) -> object:
        if not isinstance(policy, str | dict):
            msg = "must be a policy's name, a path, or a mapping of keys"
            raise ValueError(msg)  # noqa: TRY004 - told as a fault of the file
        return policy


@dataclass(frozen=True, slots=True)
class Mismatch:
    """What a scenario expected of one kind of output, and what came."""

    kind: str
    expected: list[Any]
    actual: list[Any]


def load(path: Path, folder: Path | None = None) -> tuple[Policies, tuple[Scenario, ...]]:
    """Read a file, which may name the policies of a folder; raises ScenarioError, PolicyError."""

    def choose(policy: str | Policy) -> Policies:
        if isinstance(policy, str):
            return registry.find(policy, folder, relative_to=path.parent)
        return registry.with_default(policy, folder)

    try:
        text = documents.read_text(path)
    except documents.UnreadableFileError as error:
        raise ScenarioError(f"{path}: {error}") from None
    known, found = read(parse_document(text, str(path)), str(path), choose)
    for scenario in found:
        if not scenario.has_expectations:
            kinds = ", ".join(_KINDS)
            raise ScenarioError(f"{path}: {scenario.name!r} expects nothing: give one of {kinds}")
    return known, found


def parse_document(text: str, name: str) -> Document:
    """Read the text of a file (see `documents.load`); raises ScenarioError."""
    try:
        document = documents.load(text)
    except documents.DocumentError as error:
        raise ScenarioError(f"{name}:{error.line}: cannot be read: {error.reason}") from None
    for line, key, reason in document.duplicate_keys():
        raise ScenarioError(f"{name}:{line}: {key}: {reason}")
    return document


def read(
    document: Document, name: str, choose: Callable[[str | Policy], Policies]
) -> tuple[Policies, tuple[Scenario, ...]]:
    """Read a file; raises ScenarioError, PolicyError, which begin with its `name`.

    `choose` gives the policies at hand with one as the default: that of a name, or one written out.
    """
    try:
        file = _File.model_validate(document.value)
    except ValidationError as error:
        told = [
            f"{name}:{document.line_of(place)}: {what}"
            for place, what in format_errors_with_paths(error, "file")
        ]
        raise ScenarioError("\n".join(told)) from None
    if isinstance(file.policy, str):
        return choose(file.policy), file.scenarios
    return choose(registry.parse_embedded(document, ("policy",), name)), file.scenarios


def run_scenario(scenario: Scenario, known: Policies) -> list[Mismatch]:
    """Play one scenario; an empty list means that all came as expected."""
    outputs = [output for outputs in run_events(scenario, Shard(known)) for output in outputs]
    return find_mismatches(scenario, outputs)


def find_mismatches(scenario: Scenario, outputs: list[Output]) -> list[Mismatch]:
    """Say what came otherwise than was expected.

    What was refused is told with any other difference: it is often the reason for it.
    """
    found = []
    for kind, collect in _KINDS.items():
        expected = getattr(scenario, kind)
        if expected is None:
            continue
        came = collect(outputs)
        if len(expected) != len(came) or not all(map(_agrees, expected, came)):
            found.append(Mismatch(kind, [list(one) for one in expected], came))
    refusals = [one for one in outputs if isinstance(one, EventRefused)]
    if found and refusals:
        told = [[_seconds(one.at), one.code.value, one.detail] for one in refusals]
        found.append(Mismatch("refusals", [], told))
    return found


def to_expectations(outputs: list[Output]) -> dict[str, list[Any]]:
    """Return what came as a file expects it, without what goes without saying."""
    came = {kind: collect(outputs) for kind, collect in _KINDS.items()}
    if not any(used for _, used, _ in came["time_bank_used"]):
        del came["time_bank_used"]
    told = {kind: [_shortened(one) for one in entries] for kind, entries in came.items() if entries}
    return told or {"decisions": []}


def run_events(scenario: Scenario, shard: Shard) -> Iterator[list[Output]]:
    """Play the events in order of arrival, then all the deadlines that are left.

    Yields what each event, and at last the end, has brought.
    """
    arrivals = []
    for number, (seconds, name, data) in enumerate(scenario.events):
        arrival = START + from_seconds(data.get("arrives", seconds))
        arrivals.append(
            (arrival, encode_event(str(number), START + from_seconds(seconds), name, data))
        )
    for arrival, message in sorted(arrivals, key=lambda pair: pair[0]):
        fired = shard.fire(arrival)
        try:
            event = decode(message)
        except EventRejectedError as refusal:
            yield [*fired, build_rejection_notice(refusal, arrival)]
        else:
            yield [*fired, *shard.apply(event, arrival).outputs]
    yield shard.fire(END_OF_TIME)
    if shard.internal_errors:
        raise shard.internal_errors[0]


def encode_event(id_: str, stamp: int, name: str, given: Mapping[str, Any]) -> bytes:
    """Write an event as the CloudEvent that a publisher would send, what was left out filled in."""
    data = {key: value for key, value in given.items() if key not in ("arrives", "source")}
    table, seat = data.pop("table", "t1"), data.pop("seat", 1)
    is_table_event = name in EVENT_TYPES and EVENT_TYPES[name].scope is Scope.TABLE
    envelope = {
        "specversion": "1.0",
        "id": id_,
        "source": given.get("source", "/scenario"),
        "type": f"seatwarden.{name}.v1",
        "time": to_rfc3339(stamp),
        "subject": f"{table}" if is_table_event else f"{table}/{seat}",
        "data": {**_left_out(name, data, seat), **data},
    }
    return json.dumps(envelope).encode()


def _left_out(name: str, data: Mapping[str, Any], seat: object) -> dict[str, Any]:
    """Return defaults for the payload fields that a scenario may omit."""
    fields = EVENT_TYPES[name].model.model_fields if name in EVENT_TYPES else {}
    hand_id = data.get("hand_id", "h1")
    defaults = {
        "hand_id": hand_id,
        "player_id": f"p{seat}",
        "session_id": "s1",
        "turn_seconds": 20,
        "format": "cash",
    }
    defaults = {field: value for field, value in defaults.items() if field in fields}
    if "turn_id" in fields and fields["turn_id"].is_required():
        defaults["turn_id"] = f"{hand_id}-1"
    if name == Trigger.TURN_STARTED and data.get("kind", "betting") == "betting":
        defaults |= {"to_call": 0, "contributed": 0, "pots": [0], "big_blind": 100}
    return defaults


# Each kind of output, as entries of a file: places in order, then attributes by name.

Entry = list[Any]


def _agrees(expected: tuple[Any, ...], came: Entry) -> bool:
    """Say whether what came is what was expected; what an expectation leaves out is free."""
    *came_places, came_attributes = came
    *places, last = expected
    attributes = last
    if not isinstance(last, dict):
        places, attributes = list(expected), {}
    if came_attributes.keys() == _SEAT_1.keys():
        attributes = {**_SEAT_1, **attributes}
    return came_places[: len(places)] == places and attributes.items() <= came_attributes.items()


def _shortened(came: Entry) -> Entry:
    """Return an entry without the attributes that a file's events have by themselves."""
    *places, attributes = came
    if _SEAT_1.items() <= attributes.items():
        usual = _SEAT_1.keys() | ({"turn_id"} if attributes.get("turn_id") == "h1-1" else set())
        attributes = {name: value for name, value in attributes.items() if name not in usual}
    plain = [int(one) if isinstance(one, float) and one.is_integer() else one for one in places]
    return [*plain, attributes] if attributes else plain


def _seconds(instant: int) -> float:
    return (instant - START) / SECOND


def _decisions(outputs: list[Output]) -> list[Entry]:
    return [
        [
            _seconds(one.at),
            one.action.value,
            {
                "rule": one.rule.value,
                **({"card": one.card} if one.card else {}),
                "turn_id": one.turn_id,
                "seat": one.seat,
                "table": one.table_id,
            },
        ]
        for one in outputs
        if isinstance(one, DecisionMade)
    ]


def _states(outputs: list[Output]) -> list[Entry]:
    return [
        [
            _seconds(one.at),
            one.to.value,
            None if one.until is None else _seconds(one.until),
            {"seat": one.seat, "table": one.table_id},
        ]
        for one in outputs
        if isinstance(one, SeatChanged)
    ]


def _uncovered(outputs: list[Output]) -> list[Entry]:
    return [
        [_seconds(one.at), one.turn_id, {}] for one in outputs if isinstance(one, TurnUncovered)
    ]


def _storms(outputs: list[Output]) -> list[Entry]:
    return [
        [
            _seconds(one.at),
            one.lost,
            one.open_turns,
            {
                "gateway": one.gateway,
                "held_until": None if one.held_until is None else _seconds(one.held_until),
            },
        ]
        for one in outputs
        if isinstance(one, ConnectionStorm)
    ]


def _how(one: SeatAdvice) -> dict[str, Any]:
    most = {} if one.at_most_seconds is None else {"at_most_seconds": one.at_most_seconds}
    return {"when": one.when, **most, "seat": one.seat, "table": one.table_id}


def _advice(outputs: list[Output]) -> list[Entry]:
    return [
        [_seconds(one.at), one.advice, _how(one)] for one in outputs if isinstance(one, SeatAdvice)
    ]


def _refused(outputs: list[Output]) -> list[Entry]:
    return [
        [_seconds(one.at), one.code.value, {}] for one in outputs if isinstance(one, EventRefused)
    ]


def _time_bank_used(outputs: list[Output]) -> list[Entry]:
    return [
        [_seconds(one.at), one.time_bank_used_ms / 1000, {}]
        for one in outputs
        if isinstance(one, SeatChanged) and one.time_bank_used_ms is not None
    ]


_SEAT_1 = {"seat": 1, "table": "t1"}
"""Whom an entry of `states` is about unless it says so itself."""
_KINDS: Mapping[str, Callable[[list[Output]], list[Entry]]] = {
    "decisions": _decisions,
    "states": _states,
    "uncovered": _uncovered,
    "refused": _refused,
    "time_bank_used": _time_bank_used,
    "advice": _advice,
    "storms": _storms,
}
