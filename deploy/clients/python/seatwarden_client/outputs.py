"""Models of the events that a backend receives.

A newer service may add fields and values, so unknown fields are kept in `model_extra`, and states,
rules and codes are plain strings.
"""

from datetime import datetime
from typing import Any

from pydantic import BaseModel, ConfigDict, Field, TypeAdapter, field_validator


class OutputEvent(BaseModel):
    """Base class of the service's messages, called outputs, which `on_event` receives.

    An output of a type that this client does not know is an instance of this class itself.

    Attributes:
        event_id: The output's id. A duplicate of the output has the same id.
        name: The short type, such as `seat.changed`.
        time: When the service created the output.
    """

    model_config = ConfigDict(frozen=True, extra="allow")

    event_id: str
    name: str
    time: datetime
    table_id: str | None = None


class TurnOutput(OutputEvent):
    """Base class of the outputs that concern one turn. `seq` orders a seat's outputs."""

    table_id: str
    seat: int
    hand_id: str
    turn_id: str
    player_id: str
    seq: int


class Decision(TurnOutput):
    """The service's action for a player whose time has run out.

    Never apply a decision that you see in `on_event`. Wait for the turn's `Outcome` instead,
    because the client may apply it only later, and the player may still act meanwhile.

    Attributes:
        action: `check`, `fold`, `discard`, `post`, `stand_pat` or `protect`. `protect` is all-in
            protection: the player stays in the hand, and adds no chips.
        rule: The id of the rule that applied, such as `grace-expired`.
        connected: Whether the player was known to be connected at the deadline.
        deadline: When the player's time ran out.
        late_ms: How long after `deadline` the service decided.
    """

    action: str
    rule: str
    connected: bool
    deadline: datetime
    late_ms: int
    card: str | None = None
    to_call: int | str | None = None
    time_bank_used_ms: int = 0


class SeatChanged(TurnOutput):
    """The seat's state or deadline changed. Use it to show that a grace period is running.

    By default, the service does not send it for an ordinary turn, whose start reaches the service
    on time and which ends before its turn timer does.

    Attributes:
        from_: The previous state.
        to: The new state, such as `disconnection_grace`.
        trigger: What caused the change.
        until: When the new state ends.
        act_by: When the service will decide the turn if nothing else happens.
    """

    from_: str = Field(alias="from")
    to: str
    trigger: str
    until: datetime | None
    act_by: datetime | None
    connected: bool
    time_bank_used_ms: int | None = None
    budget_left_ms: int | None = None


class SeatAdvice(TurnOutput):
    """The player reached the policy's timeout limit, and should sit out or leave the seat.

    The service repeats the advice at further timeouts, until the player acts. Ignore the advice if
    the player `player_id` has left the seat. Ignore `sit_out` if they are already sitting out.

    Attributes:
        advice: `sit_out` or `vacate`.
        when: When to apply the advice: `at_once` or `hand_end`.
    """

    advice: str
    when: str
    decisions: int
    hands: int
    at_most_seconds: float | None = None


class TurnUncovered(TurnOutput):
    """The service will not decide this turn, so it ends with a fallback if time runs out."""

    reason: str


class EventRefused(OutputEvent):
    """The service refused the event with the id `refused_id`. The client logs it as an error."""

    refused_source: str | None
    refused_id: str | None
    refused_user: str | None = None
    code: str
    detail: str
    seat: int | None = None
    hand_id: str | None = None
    turn_id: str | None = None
    player_id: str | None = None


class SeatState(BaseModel):
    """One seat of a `TableState`.

    Attributes:
        until: When the current state ends.
        act_by: When the service will decide the turn if nothing else happens.
        decision: The decision that no engine has applied yet. Gateways do not receive it.
    """

    model_config = OutputEvent.model_config

    seat: int
    state: str
    seq: int
    hand_id: str | None
    turn_id: str | None
    player_id: str | None
    engine: str | None
    connected: bool | None
    until: datetime | None
    act_by: datetime | None
    decision: Decision | None

    @field_validator("decision", mode="before")
    @classmethod
    def _unwrap_decision(cls, value: object) -> object:
        if isinstance(value, dict) and "data" in value:
            return _Envelope.model_validate(value).unwrap()
        return value


class Allowance(BaseModel):
    """The most extra time that a policy can give after the turn timer and the time bank.

    For a given turn, that time is `seconds + turn_time_factor * turn_seconds`.
    """

    model_config = OutputEvent.model_config

    policy: str
    seconds: float
    turn_time_factor: float


class TableState(OutputEvent):
    """What `Client.query` returns. An unknown table has no seats.

    Attributes:
        opened_by: The `source` of the engine that opened the table last, if the service knows it.
    """

    table_id: str
    paused: bool
    seats: list[SeatState]
    default_policy: str
    allowances: list[Allowance]
    opened_by: str | None = None


class TableTaken(OutputEvent):
    """The engine `opened_by` has opened the table, so this engine no longer runs it."""

    table_id: str
    opened_by: str
    opened_us: int


_MODELS: dict[str, type[OutputEvent]] = {
    "decision.made": Decision,
    "event.refused": EventRefused,
    "seat.advice": SeatAdvice,
    "seat.changed": SeatChanged,
    "table.state": TableState,
    "table.taken": TableTaken,
    "turn.uncovered": TurnUncovered,
}


class _Envelope(BaseModel):
    id: str
    type: str
    time: datetime
    data: dict[str, Any]

    def unwrap(self) -> OutputEvent:
        name = self.type.removeprefix("seatwarden.").removesuffix(".v1")
        fields = {**self.data, "event_id": self.id, "name": name, "time": self.time}
        model = _MODELS.get(name, OutputEvent)
        return model.model_validate(fields)


_BATCH = TypeAdapter(list[_Envelope])


def decode(body: bytes) -> OutputEvent:
    """Parse a CloudEvent into the model for its type, or raise `ValidationError`."""
    return _Envelope.model_validate_json(body).unwrap()


def decode_all(body: bytes) -> list[OutputEvent]:
    """Parse a message that has one CloudEvent or a batch, or raise `ValidationError`."""
    if not body.startswith(b"["):
        return [decode(body)]
    return [envelope.unwrap() for envelope in _BATCH.validate_json(body)]
