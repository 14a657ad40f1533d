"""What the service publishes: decisions, changes of state and notices.

Each is one CloudEvent whose id and bytes depend only on what it says: published twice, it is the
same.

The docstrings of fields are their descriptions in the JSON Schemas (`actors.contract`).
"""

from __future__ import annotations

from typing import Annotated, Any, ClassVar, Literal, Self

import pydantic_core
from pydantic import BaseModel, ConfigDict, WithJsonSchema

from statecharts.base import money
from statecharts.base.digests import digest128
from statecharts.base.states import State, Trigger
from statecharts.base.time import to_rfc3339
from statecharts.messages.errors import RejectionCode
from statecharts.messages.traces import TraceContext
from statecharts.policies.rules import Action, Basis, Rule

SOURCE = "/seatwarden"

Count = Annotated[int, WithJsonSchema({"type": "integer", "minimum": 0})]
SeatNumber = Annotated[int, WithJsonSchema({"type": "integer", "minimum": 1, "maximum": 10})]


class PolicyRef(BaseModel):
    """The policy that was applied, and the fingerprint of its rules."""

    model_config = ConfigDict(frozen=True, use_attribute_docstrings=True)

    name: str
    """The policy's name."""

    digest: str
    """The fingerprint of its rules: another one, other rules."""


class Output(BaseModel):
    """Anything published.  Instants are microseconds since 1970; `at` is the event's `time`."""

    model_config = ConfigDict(frozen=True, use_attribute_docstrings=True)
    name: ClassVar[str]

    at: int
    """When it was due."""

    table_id: str | None
    """The table."""

    seat: SeatNumber | None
    """The seat, from 1."""

    trace: TraceContext | None = None
    """In which trace it is published, and by which span of it."""

    @property
    def subject(self) -> str | None:
        """`<table_id>/<seat>`, or as much of it as is known."""
        return (
            "/".join(str(part) for part in (self.table_id, self.seat) if part is not None) or None
        )

    @property
    def routing_key(self) -> str:
        """`<name>.<table_id>.<seat>`, dots of the table id replaced; `-` for what is not known."""
        table = (self.table_id or "-").replace(".", "-")
        return f"{self.name}.{table}.{'-' if self.seat is None else self.seat}"

    @property
    def span_id(self) -> str:
        """Of the span that publishes it, and all that comes of the same step after it."""
        return self.id()[:16]

    def with_trace(self, trace: TraceContext | None) -> Self:
        """Return it as published in a trace by a span of its own."""
        if trace is None:
            return self
        return self.model_copy(update={"trace": trace.with_span(self.span_id)})

    def id(self) -> str:
        """The same for the same output, for ever; different for any other."""
        raise NotImplementedError

    def data(self) -> dict[str, Any]:
        """The payload, as JSON types."""
        raise NotImplementedError

    def cloudevent(self) -> dict[str, Any]:
        """The whole message, in the order in which it is written."""
        envelope = {
            "specversion": "1.0",
            "id": self.id(),
            "source": SOURCE,
            "type": f"seatwarden.{self.name}.v1",
            "time": to_rfc3339(self.at),
        }
        if self.subject:
            envelope["subject"] = self.subject
        if self.trace is not None:
            envelope |= self.trace.attributes()
        return {**envelope, "datacontenttype": "application/json", "data": self.data()}

    def encode(self) -> bytes:
        """The bytes of the message: one line of JSON in UTF-8."""
        return pydantic_core.to_json(self.cloudevent())


class TurnOutput(Output):
    """What concerns one turn of one seat."""

    table_id: str
    """The table."""

    seat: SeatNumber
    """The seat, from 1."""

    hand_id: str
    """The hand, as the turn's start has named it."""

    turn_id: str
    """The turn, as its start has named it."""

    player_id: str
    """Whose turn it is."""

    seq: Count
    """Counts up with each message about the seat: by it they can be put in order."""

    def id(self) -> str:
        return digest128(self.name, self.table_id, self.seat, self.turn_id, self.seq)

    def data(self) -> dict[str, Any]:
        return {
            "table_id": self.table_id,
            "seat": self.seat,
            "hand_id": self.hand_id,
            "turn_id": self.turn_id,
            "player_id": self.player_id,
            "seq": self.seq,
        }


def _told(**optional: float | None) -> dict[str, float]:
    """Return what there is to tell."""
    return {name: value for name, value in optional.items() if value is not None}


class DecisionMade(TurnOutput):
    """A decision for the player, at most one per turn; its `time` is the deadline."""

    name = "decision.made"

    action: Action
    """What is done for the player; the engine plays it, unless it has closed the turn already."""

    card: str | None
    """The card that goes, as the turn's start has named it; of a discard alone."""

    rule: Rule
    """The rule of the policy that a complaint can be answered with."""

    basis: Basis
    """Whether the room's published text says so, or our reading of what it leaves open."""

    policy: PolicyRef
    """By which policy it was decided."""

    connected: bool
    """Whether he was connected."""

    to_call: Annotated[int | str | None, WithJsonSchema(money.NULLABLE_SCHEMA)]
    """The amount that it was based on, in the unit of the turn's start; null where there is none,
    as for a discard."""

    time_bank_used_ms: Count
    """How much of his time bank the turn took, in milliseconds."""

    late_ms: Count
    """How long after its deadline the decision was made, in milliseconds."""

    budget_left_ms: Count | None = None
    """What is left of his disconnection time, in milliseconds; under a policy that has a budget."""

    protection_left: Count | None = None
    """How often all-in protection is left; under a policy that has it."""

    def id(self) -> str:
        """One decision per turn: the id of a turn's decision needs no more than the turn."""
        return digest128(self.name, self.table_id, self.turn_id)

    def data(self) -> dict[str, Any]:
        return {
            **super().data(),
            "action": self.action.value,
            **({"card": self.card} if self.action is Action.DISCARD else {}),
            "rule": self.rule.value,
            "basis": self.basis.value,
            "policy": self.policy.model_dump(),
            "connected": self.connected,
            "deadline": to_rfc3339(self.at),
            "to_call": self.to_call,
            "time_bank_used_ms": self.time_bank_used_ms,
            "late_ms": self.late_ms,
            **_told(budget_left_ms=self.budget_left_ms, protection_left=self.protection_left),
        }


class SeatChanged(TurnOutput):
    """A change of state; `until` is the new state's end, if it has one."""

    name = "seat.changed"

    from_: State
    """The state before; the same as `to` where only the time has moved."""

    to: State
    """The state now."""

    trigger: Trigger
    """What has brought it: an event, the seat's own deadline or answer, or an interruption."""

    until: int | None
    """The new state's end, for a countdown; null if it has none, or while the table is paused."""

    connected: bool
    """Whether the player is connected."""

    time_bank_used_ms: Count | None = None
    """How much of his time bank the turn took, in milliseconds; on the change that closes the turn,
    from an open state to `auto_action` or `idle`."""

    budget_left_ms: Count | None = None
    """What is left of his disconnection time, in milliseconds; on the same change, under a policy
    that has a budget."""

    starts_late: bool = False
    """Of a turn that begins: it ends later than its start says, which came late.  Not written, but
    it makes a change that is worth telling of one that most turns have."""

    def data(self) -> dict[str, Any]:
        return {
            **super().data(),
            "from": self.from_.value,
            "to": self.to.value,
            "trigger": self.trigger.value,
            "until": None if self.until is None else to_rfc3339(self.until),
            "connected": self.connected,
            **_told(time_bank_used_ms=self.time_bank_used_ms, budget_left_ms=self.budget_left_ms),
        }


class TurnUncovered(TurnOutput):
    """The policy does not cover a turn: nothing will be decided; once per hand and seat."""

    name = "turn.uncovered"

    policy: PolicyRef
    """The policy that the turn would be under."""

    reason: Literal["format", "kind", "variant", "failed"]
    """What of the turn it does not cover; `failed`: an error of ours keeps us from deciding."""

    def data(self) -> dict[str, Any]:
        return {**super().data(), "policy": self.policy.model_dump(), "reason": self.reason}


class SeatAdvice(TurnOutput):
    """What the policy would have the backend do with a seat whose player does not come back.

    `decisions` and `hands` count what was decided while he was away, since he last acted himself.
    """

    name = "seat.advice"

    policy: PolicyRef
    """The policy that says so."""

    advice: Literal["sit_out", "vacate"]
    """To have him sit out, or to give his seat to others."""

    when: Literal["at_once", "hand_end"]
    """When to follow it."""

    decisions: Count
    """How many decisions were made for him while he was away, since he last acted himself."""

    hands: Count
    """In how many hands."""

    at_most_seconds: float | None
    """For how long he may sit out before his seat is given to others, in seconds; left out where
    the policy does not say."""

    def data(self) -> dict[str, Any]:
        return {
            **super().data(),
            "policy": self.policy.model_dump(),
            "advice": self.advice,
            "when": self.when,
            "decisions": self.decisions,
            "hands": self.hands,
            **_told(at_most_seconds=self.at_most_seconds),
        }


class ConnectionStorm(Output):
    """Many players of one policy have lost their connection at once, in one shard.

    `lost` of `open_turns` players on turn, decided or not until the engine closes it, of all
    gateways or of `gateway` alone; where the policy holds decisions, until `held_until`.
    """

    name = "connection.storm"

    policy: PolicyRef
    """The policy of their turns."""

    gateway: str | None
    """The `source` of the gateway that has lost them; null for all gateways together."""

    lost: Count
    """How many players on turn are lost."""

    open_turns: Count
    """How many are on turn in the shard, decided or not, until the engine closes the turn."""

    within_seconds: float
    """Within how many seconds they were lost."""

    held_until: int | None
    """Until when decisions for them are held; null where the policy holds none."""

    one_of_them: str
    """The table and seat of one who was lost: no two shards have the same."""

    def id(self) -> str:
        return digest128(
            self.name, self.policy.digest, self.gateway or "", self.one_of_them, self.at
        )

    def data(self) -> dict[str, Any]:
        return {
            "policy": self.policy.model_dump(),
            "gateway": self.gateway,
            "lost": self.lost,
            "open_turns": self.open_turns,
            "within_seconds": self.within_seconds,
            "held_until": None if self.held_until is None else to_rfc3339(self.held_until),
            "one_of_them": self.one_of_them,
        }


class EventRefused(Output):
    """A message was refused; its original bytes are in the dead letters."""

    name = "event.refused"

    refused_source: str | None
    """The `source` of the message; null if it could not be read."""

    refused_id: str | None
    """The `id` of the message; null if it could not be read."""

    hand_id: str | None
    """The hand, where it could be read."""

    turn_id: str | None
    """The turn, where it could be read."""

    player_id: str | None
    """The player, where he could be read."""

    code: RejectionCode
    """Why, for programs."""

    detail: str
    """What is wrong, in words: which attribute or field, and what it must be."""

    body_digest: str
    """Digest of the refused bytes: what makes the id of an unreadable message its own."""

    def id(self) -> str:
        # A message that comes twice is refused twice, and each refusal has a time of its own.
        return digest128(
            self.name, self.refused_source, self.refused_id, self.code, self.body_digest, self.at
        )

    def data(self) -> dict[str, Any]:
        optional = {
            "table_id": self.table_id,
            "seat": self.seat,
            "hand_id": self.hand_id,
            "turn_id": self.turn_id,
            "player_id": self.player_id,
        }
        return {
            "refused_source": self.refused_source,
            "refused_id": self.refused_id,
            "code": self.code.value,
            "detail": self.detail,
            **{name: value for name, value in optional.items() if value is not None},
        }
