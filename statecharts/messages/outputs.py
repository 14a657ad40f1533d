"""The messages that the service publishes: decisions, state changes and notices.

Each is a CloudEvent whose id and bytes depend only on its content, so consumers can detect
duplicates. Class and field docstrings become the descriptions in the JSON Schemas.
"""

# -- Adding a field to an output
#
# An *output* is a message from the service, such as `decision.made`. Outputs are stored in the
# journal, so after an upgrade, the new release reads outputs that lack your field. That happens in
# two ways:
#
# - A decided turn keeps its `decision.made`, which the new release must be able to decode.
# - If an output had not been sent yet, the shard's next owner publishes it exactly as the previous
#   release encoded it.
#
# To add a field:
#
# 1. Add the field with a docstring in `statecharts/messages/outputs.py`. Give it a default, usually
#    `Omissible[...] = None`. If the field were required, a worker could not restore a shard with a
#    turn that the previous release had decided.
# 2. Set it where the output is built, usually in `statecharts/actions.py`, and check it in a
#    scenario or test.
# 3. Add it to the Python client (`outputs.py`) and the Node.js client (`events.d.ts`). Make it
#    optional, because a client may be used with older workers, which do not send it.
# 4. Run `make schemas`, and describe it in `deploy/docs/protocol.md` if a backend has to act on it.

from functools import lru_cache
from hashlib import sha256
from typing import Annotated, Any, ClassVar, Literal, Self, TypeVar

import pydantic_core
from pydantic import BaseModel, ConfigDict, Field, PlainSerializer, WithJsonSchema

from statecharts.base import money
from statecharts.base.digests import digest128
from statecharts.base.states import State, Trigger
from statecharts.base.time import to_rfc3339
from statecharts.messages.errors import RefusalCode
from statecharts.messages.payloads import full_type
from statecharts.messages.traces import TraceContext
from statecharts.policies.rules import Action, Basis, Rule

SOURCE = "/seatwarden"
MAX_TOKEN_BYTES = 96
"""The longest word of a routing key. Two such words fit in AMQP's limit of 255 bytes."""
_ESCAPES = str.maketrans({"%": "%25", ".": "%2E", "*": "%2A", "#": "%23"})

Count = Annotated[int, WithJsonSchema({"type": "integer", "minimum": 0})]
_UTC_PATTERN = r"^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\.[0-9]{6}Z$"
TIMESTAMP_SCHEMA = {"type": "string", "format": "date-time", "pattern": _UTC_PATTERN}
Timestamp = Annotated[str, WithJsonSchema(TIMESTAMP_SCHEMA)]
PublishedTime = Annotated[int, PlainSerializer(to_rfc3339, Timestamp)]
"""Microseconds since the Unix epoch, which are published as a timestamp."""
SeatNumber = Annotated[int, WithJsonSchema({"type": "integer", "minimum": 0, "maximum": 10})]
T = TypeVar("T")
Omissible = Annotated[T | None, Field(exclude_if=lambda value: value is None)]
"""A field that is left out of the payload instead of being null."""


@lru_cache(maxsize=256)
def routing_token(value: str | int | None) -> str:
    """Encode a value as one word of a routing key. Different strings give different words.

    >>> routing_token("/engine/eu.1"), routing_token(0), routing_token(None)
    ('/engine/eu%2E1', '0', '%')
    """
    if value is None:
        return "%"
    token = str(value).translate(_ESCAPES)
    if len(token.encode()) > MAX_TOKEN_BYTES:
        return "%%" + sha256(str(value).encode()).hexdigest()[:32]
    return token


def gateway_key(gateway: str) -> str:
    """Return the additional routing key with which a message is copied to a gateway.

    A gateway gets the `seat.changed` messages of its players' tables, and the refusals of its own
    events.
    """
    return f"gateway.{routing_token(gateway)}"


def to_cloudevent(
    type_: str, id_: str, at: int, subject: str | None, data: dict[str, Any]
) -> dict[str, Any]:
    """Return a CloudEvent from the service, as JSON types. `at` is in Unix microseconds."""
    event: dict[str, Any] = {
        "specversion": "1.0",
        "id": id_,
        "source": SOURCE,
        "type": type_,
        "time": to_rfc3339(at),
    }
    if subject:
        event["subject"] = subject
    event["datacontenttype"] = "application/json"
    event["data"] = data
    return event


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True, use_attribute_docstrings=True)


class PolicyRef(_Model):
    """Identifies one version of a policy."""

    name: str
    """The policy's name."""

    digest: str
    """A hash of the policy's rules. It changes whenever they do."""


class Output(_Model):
    """The base class of published messages. Times are in microseconds since the Unix epoch."""

    name: ClassVar[str]
    unpublished: ClassVar[set[str]] = {"at", "trace", "recipient"}
    """The fields that are not part of the payload."""

    at: int
    """The time at which the message took effect. For a decision, this is the deadline."""

    table_id: Omissible[str]
    """The table's id."""

    seat: Omissible[SeatNumber]
    """The seat number, from 0 to 10."""

    trace: TraceContext | None = None
    """The trace context to publish with the message."""

    recipient: str | None = None
    """The `source` of the turn's engine, or of a refused event. It appears only in the routing
    key."""

    @property
    def subject(self) -> str | None:
        """The CloudEvents subject: `<table_id>/<seat>`, without any part that is unknown."""
        parts = [str(part) for part in (self.table_id, self.seat) if part is not None]
        return "/".join(parts) or None

    @property
    def routing_key(self) -> str:
        """The routing key: `<name>.<table_id>.<seat>.<recipient>`, see `routing_token`."""
        words = map(routing_token, (self.table_id, self.seat, self.recipient))
        return ".".join((self.name, *words))

    def with_trace(self, trace: TraceContext | None) -> Self:
        """Return this message with a trace context, or unchanged if that is None."""
        if trace is None:
            return self
        return self.model_copy(update={"trace": trace})

    def id(self) -> str:
        """Return the CloudEvents id, which is the same each time this message is published."""
        raise NotImplementedError

    def data(self) -> dict[str, Any]:
        """Return the payload as JSON types."""
        return self.model_dump(mode="json", by_alias=True, exclude=self.unpublished)

    def cloudevent(self) -> dict[str, Any]:
        """Return the complete CloudEvent as JSON types."""
        event = to_cloudevent(full_type(self.name), self.id(), self.at, self.subject, self.data())
        if self.trace:
            event.update(self.trace.attributes())
        return event

    def encode(self) -> bytes:
        """Return the message body: one line of JSON in UTF-8."""
        return pydantic_core.to_json(self.cloudevent())


class TurnOutput(Output):
    """The base class of messages about one turn."""

    table_id: str
    """The table's id."""

    seat: SeatNumber
    """The seat number, from 0 to 10."""

    hand_id: str
    """The `hand_id` from `turn.started`."""

    turn_id: str
    """The `turn_id` from `turn.started`."""

    player_id: str
    """The `player_id` from `turn.started`."""

    seq: Count
    """A sequence number that increases with each message about the seat. Use it for ordering."""

    def id(self) -> str:
        # Include the time: an engine may reuse a turn id, and `seq` restarts with a new journal.
        # Two different messages could otherwise have the same id, and look like duplicates.
        return digest128(self.name, self.table_id, self.seat, self.turn_id, self.seq, self.at)


class DecisionMade(TurnOutput):
    """The service decided on an action for the player.

    There is at most one decision per turn. Its `time` is the deadline that expired.
    """

    name = "decision.made"
    unpublished = TurnOutput.unpublished | {"is_batched"}

    action: Action
    """The action that the engine must apply, unless it has already closed the turn."""

    card: Omissible[str] = None
    """The card to discard, as named in `turn.started`. Present only for a discard."""

    rule: Rule
    """The policy rule that produced the decision."""

    basis: Basis
    """`published` if the poker room's own rules, as the policy records them, cover this case.
    `assumed` if the decision rests on an assumption, as it does in every impaired turn."""

    policy: PolicyRef
    """The policy that was applied."""

    connected: bool
    """Whether the player was known to be connected at the deadline."""

    to_call: Annotated[int | str, WithJsonSchema(money.SCHEMA)] | None
    """The `to_call` from `turn.started`, or null if this was not a betting turn."""

    time_bank_used_ms: Count
    """The time bank used during the turn, in milliseconds."""

    late_ms: Count
    """How long after its deadline the decision was made, in milliseconds."""

    budget_left_ms: Omissible[Count] = None
    """The player's remaining budget of grace time, in milliseconds, if the policy has a budget."""

    protection_left: Omissible[Count] = None
    """The player's remaining uses of all-in protection, if the policy offers it."""

    is_batched: bool = False
    """Whether the engine has asked to receive the decision in a batch."""

    @property
    def routing_key(self) -> str:
        """The routing key. A batch can cover many tables, so its key names no table or seat."""
        if self.is_batched:
            return f"{self.name}.%.%.{routing_token(self.recipient)}"
        return super().routing_key

    def data(self) -> dict[str, Any]:
        return {**super().data(), "deadline": to_rfc3339(self.at)}


class SeatChanged(TurnOutput):
    """A seat's state or deadline changed."""

    name = "seat.changed"

    from_: State = Field(serialization_alias="from")
    """The previous state. It equals `to` if only the deadline changed."""

    to: State
    """The new state."""

    trigger: Trigger
    """The cause: an input event, `deadline` (a timer expired), `outage` (the service or the
    broker had failed) or `hold` (the player is absent, and no player gets through).
    """

    until: PublishedTime | None
    """The new state's deadline. Null if there is none or the table is paused."""

    act_by: PublishedTime | None
    """When the service will decide the turn if no more events arrive, after any time bank, buffer
    and grace period. Null whenever `until` is null."""

    connected: bool
    """Whether the player is known to be connected."""

    time_bank_used_ms: Omissible[Count] = None
    """The time bank used during the turn, in milliseconds. Present on the change that decides or
    closes an undecided turn. Also present when a decided turn is closed, if the decision's figure
    must be corrected because the player had acted earlier or the turn is free."""

    budget_left_ms: Omissible[Count] = None
    """The player's remaining budget of grace time, in milliseconds. Present together with
    `time_bank_used_ms`, if the policy has a budget.
    """


class TurnUncovered(TurnOutput):
    """The service will not decide this turn.

    The engine must handle its timeout.
    """

    name = "turn.uncovered"

    policy: PolicyRef
    """The policy that was selected for the turn."""

    reason: Literal["format", "kind", "variant", "failed", "expired"]
    """Why the service will not decide the turn. `format`, `kind` or `variant` names the field of
    `turn.started` whose value the policy does not cover. `failed` means an internal error, and
    `expired` that the table stayed paused for more than a day without events."""


class SeatAdvice(TurnOutput):
    """The policy recommends sitting out or removing a player who has timed out."""

    name = "seat.advice"

    policy: PolicyRef
    """The policy that makes the recommendation."""

    advice: Literal["sit_out", "vacate"]
    """Whether to sit the player out or to vacate their seat."""

    when: Literal["at_once", "hand_end"]
    """When the engine should follow the advice."""

    decisions: Count
    """The number of decisions that the policy has counted since the player's last own action."""

    hands: Count
    """The number of hands in which those decisions were made."""

    at_most_seconds: Omissible[float]
    """How long the player may sit out before losing the seat, in seconds. Omitted if the policy
    sets no limit.
    """


class SeatState(_Model):
    """One seat. If it is idle, every field but `seat`, `state` and `seq` is null."""

    seat: SeatNumber
    """The seat number."""
    state: State
    """The current state."""
    seq: Count
    """The seat's sequence number. This state reflects every message about the seat whose `seq` is
    at most this number."""
    hand_id: str | None = None
    """The `hand_id` from `turn.started`."""
    turn_id: str | None = None
    """The `turn_id` from `turn.started`."""
    player_id: str | None = None
    """The `player_id` from `turn.started`."""
    engine: str | None = None
    """The `source` that receives the messages about the turn."""
    connected: bool | None = None
    """Whether the player is connected."""
    until: Timestamp | None = None
    """The current state's deadline. Null if the turn is decided or the table is paused."""
    act_by: Timestamp | None = None
    """When the service will decide the turn if no more events arrive, or null if it will not."""
    decision: dict[str, Any] | None = None
    """The turn's `decision.made` event, with its original id, if the engine has not yet closed the
    turn. Only a reply to an engine includes it."""


class Allowance(_Model):
    """The most extra time that a policy can add after the turn timer and the time bank.

    In seconds, it is `seconds + turn_time_factor * turn_seconds`.
    """

    policy: str
    """The policy's name."""
    seconds: float
    """The fixed part of the allowance, in seconds."""
    turn_time_factor: float
    """The part of the allowance that grows with the turn time, as a multiple of `turn_seconds`."""


class TableState(Output):
    """The reply to `table.query`."""

    name = "table.state"
    unpublished = Output.unpublished | {"seat"}

    table_id: str
    """The table's id."""

    paused: bool
    """Whether the table is paused."""

    seats: tuple[SeatState, ...]
    """The known seats in ascending order. Empty for an unknown table."""

    default_policy: str
    """The policy for turns that name none."""

    allowances: tuple[Allowance, ...]
    """For each policy, how long after the turn timer and the time bank an engine must wait for a
    decision, before it ends the turn with a fallback."""

    opened_by: Omissible[str] = None
    """The `source` of the engine that opened the table last, if any engine has sent `opened_us`."""

    def id(self) -> str:
        return digest128(self.name, self.model_dump_json(exclude={"trace"}))


class TableTaken(Output):
    """Another engine has opened the table, so the recipient must stop running it."""

    name = "table.taken"
    unpublished = Output.unpublished | {"seat"}

    table_id: str
    """The table's id."""

    opened_by: str
    """The `source` of the engine that now runs the table."""

    opened_us: Count
    """The recipient's own `opened_us`. Ignore the message if you have opened the table since."""

    def id(self) -> str:
        return digest128(self.name, self.table_id, self.recipient, self.opened_us, self.at)


class EventRefused(Output):
    """The service refused an event.

    The original message is kept in the dead-letter queue.
    """

    name = "event.refused"
    unpublished = Output.unpublished | {"body_digest"}

    refused_source: str | None
    """The refused event's `source`, or null if it was unreadable."""

    refused_id: str | None
    """The refused event's `id`, or null if it was unreadable."""

    hand_id: Omissible[str]
    """The hand's id, if it was readable."""

    turn_id: Omissible[str]
    """The turn's id, if it was readable."""

    player_id: Omissible[str]
    """The player's id, if it was readable."""

    code: RefusalCode
    """The machine-readable reason."""

    detail: str
    """A human-readable description of the problem."""

    body_digest: str
    """A hash of the refused bytes, which gives refusals of unreadable messages distinct ids."""

    refused_user: Omissible[str] = None
    """The broker user that published the refused event. Omitted if it had no `user_id`."""

    def id(self) -> str:
        # Include the time: an event that is sent twice is refused twice, and each refusal needs its
        # own id.
        event = (self.refused_source, self.refused_id, self.subject, self.hand_id, self.turn_id)
        return digest128(self.name, *event, self.player_id, self.code, self.body_digest, self.at)
