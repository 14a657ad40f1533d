"""Checks that need only a single message."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import pydantic_core

from actors.broker.slots import BROADCAST_KEY, is_routed_correctly, slot_of
from actors.broker.transport import Delivery
from actors.contract.conformance.rules import Role, Rule
from statecharts.base.digests import digest128
from statecharts.base.states import Trigger
from statecharts.messages import batches
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event, decode
from statecharts.messages.payloads import EVENT_TYPES, MAX_STRING_LENGTH, BettingTurn, full_type

Violation = tuple[Rule, str]

_EVENT_NAMES = {full_type(name): name for name in EVENT_TYPES}
_RULES_BY_CODE = {
    RejectionCode.MALFORMED: Rule.MALFORMED,
    RejectionCode.UNKNOWN_TYPE: Rule.UNKNOWN_TYPE,
    RejectionCode.TOO_LARGE: Rule.TOO_LARGE,
}
_AMOUNT_FIELDS = ("to_call", "contributed", "pots", "big_blind", "stack", "contributed_voluntarily")
_AMOUNT_ERROR = re.compile(rf"data\.(amounts|{'|'.join(_AMOUNT_FIELDS)})\b")
_NAIVE_TIME = re.compile(r"\d{4}-\d{2}-\d{2}[Tt ]\d{2}:\d{2}(:\d{2}([.,]\d+)?)?")


@dataclass(frozen=True, slots=True)
class Origin:
    """Identifies an event in a finding. Unreadable attributes are empty strings."""

    role: Role
    source: str
    id: str
    label: str


@dataclass(frozen=True, slots=True)
class Inspection:
    """The result of checking one event.

    Attributes:
        origin: The event's identity and publisher.
        digest: A hash of its content, independent of JSON formatting.
        event: The decoded event, or None if it is invalid.
        violations: The rules that it breaks, each with a description.

    """

    origin: Origin
    digest: str
    event: Event | None
    violations: list[Violation]


def inspect(delivery: Delivery) -> list[Inspection]:
    """Check the event, or each event of the batch, in a message."""
    try:
        is_batch = batches.is_batch(delivery.body)
        bodies = batches.split(delivery.body) if is_batch else [delivery.body]
    except EventRejectedError as rejection:
        origin = Origin(Role.BOTH, "", "", f"batch with routing key {delivery.routing_key}")
        return [Inspection(origin, "", None, [(_classify(rejection, {}), rejection.detail)])]
    return [_inspect_event(body, delivery) for body in bodies]


def _inspect_event(body: bytes, delivery: Delivery) -> Inspection:
    envelope = _parse_object(body)
    event = None
    violations: list[Violation] = []
    try:
        event = decode(body)
    except EventRejectedError as rejection:
        violations.append((_classify(rejection, envelope), rejection.detail))
    else:
        violations += _check_routing(event, delivery.routing_key)
        if isinstance(event.data, BettingTurn):
            violations += _check_amounts(event.data)
    if delivery.persistent is False and not (event and event.name is Trigger.TABLE_QUERY):
        violations.append((Rule.NOT_PERSISTENT, "the delivery mode is not 2"))
    digest = digest128(json.dumps(envelope, sort_keys=True))
    return Inspection(_origin(envelope), digest, event, violations)


def _parse_object(body: bytes) -> dict[str, Any]:
    """Return the JSON object in `body`, or an empty one: `decode` reports what is wrong."""
    try:
        value = pydantic_core.from_json(body)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


def _origin(envelope: dict[str, Any]) -> Origin:
    def text(attribute: str) -> str:
        value = envelope.get(attribute)
        return value[:MAX_STRING_LENGTH] if isinstance(value, str) else ""

    name = _EVENT_NAMES.get(text("type"))
    label = f"{name or 'event'} {text('id') or 'without id'}"
    if subject := text("subject"):
        label += f" at {subject}"
    return Origin(_role(name), text("source"), text("id"), label)


def _role(name: str | None) -> Role:
    """Return the role that publishes an event type. An unknown type may come from either."""
    if name is None:
        return Role.BOTH
    producer, *others = EVENT_TYPES[name].producers
    return Role.BOTH if others else Role(producer.value)


def _classify(rejection: EventRejectedError, envelope: dict[str, Any]) -> Rule:
    """Return the most specific rule for a decoding error."""
    attribute = rejection.detail.partition(":")[0]
    if attribute == "id":
        return Rule.MISSING_ID
    if attribute == "subject":
        return Rule.BAD_SUBJECT
    if attribute == "time":
        is_naive = _NAIVE_TIME.fullmatch(str(envelope.get("time")))
        return Rule.NAIVE_TIME if is_naive else Rule.BAD_TIME
    if rejection.code is RejectionCode.INVALID and _AMOUNT_ERROR.search(rejection.detail):
        return Rule.FLOAT_MONEY if _has_float_amount(envelope.get("data") or {}) else Rule.BAD_MONEY
    return _RULES_BY_CODE.get(rejection.code, Rule.INVALID_DATA)


def _has_float_amount(data: dict[str, Any]) -> bool:
    amounts = [data.get(name) for name in _AMOUNT_FIELDS]
    if isinstance(data.get("pots"), list):
        amounts += data["pots"]
    return any(isinstance(amount, float) for amount in amounts)


def _check_routing(event: Event, routing_key: str) -> Iterator[Violation]:
    if not is_routed_correctly(routing_key, event.table_id):
        expected = f"{slot_of(event.table_id)}.<anything>" if event.table_id else BROADCAST_KEY
        yield Rule.WRONG_SLOT, f"the routing key is {routing_key!r}, expected {expected}"


def _check_amounts(turn: BettingTurn) -> Iterator[Violation]:
    if turn.stack is not None and Decimal(turn.stack) == 0:
        yield Rule.NO_DECISION_TO_MAKE, "the stack is 0"
        return
    for name, limit_name in (("to_call", "stack"), ("contributed_voluntarily", "contributed")):
        amount, limit = getattr(turn, name), getattr(turn, limit_name)
        if amount is not None and limit is not None and Decimal(amount) > Decimal(limit):
            yield Rule.IMPOSSIBLE_MONEY, f"{name} ({amount}) exceeds {limit_name} ({limit})"
