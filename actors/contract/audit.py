"""The audit records. These structs write them, read them, and give their JSON Schemas.

The audit stream also has copies of published messages, such as decisions. Their types are in
`statecharts.messages.outputs`.

The docstrings become the descriptions in the schemas, so write them for someone who reads an
export. A field whose default is None is left out of the JSON, instead of being null.

Records are kept for years, so a field that is added later must have a default. A reader ignores the
fields that a later release adds, and accepts new values of the fields that are made with `_one_of`.
"""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Annotated, Literal

from msgspec import UNSET, Meta, Struct, UnsetType, field

from statecharts.base.states import Impairment, State, Trigger
from statecharts.base.time import MILLISECOND
from statecharts.model.presence import LEFT, Presence, SessionStatus
from statecharts.policies.rules import Action, Basis, Rule

MAX_ENTRIES = 64
PROTECTED_ENTRIES = MAX_ENTRIES // 2
"""The number of leading entries that are never dropped."""
# Two more reasons for an `uncovered` entry: the turn's start was refused, or the service lost the
# turn. The engine gets no `turn.uncovered` in these cases.
REFUSED = "refused"
LOST = "lost"
NOT_COVERED = ("format", "kind", "variant")
"""The reasons for leaving a turn to the engine that mean only that its policy does not cover it."""
# The following values of an event's `transition_id` take the place of a rule's id. The first
# two mark events in a turn that was left to the engine, which must apply those events itself.
LEFT_TO_ENGINE = "left-to-engine"
ALREADY_PAUSED = "already-paused"
CHOICE_NOT_COUNTED = "choice-not-counted"
"""Replaces the admission's id of a card choice that the decision left out."""
ALREADY_LEFT = "already-left"
"""The id of a leave that arrived before the turn's start."""
ALREADY_CHOSEN = "already-chosen"
"""The id of a card choice that arrived before the discard's start."""
BY_ENGINE = ("engine", "fallback")
"""The values of `by` with which an engine reports its own timeout."""

CLOCK_TOLERANCE = 100 * MILLISECOND
"""How long after a turn's start a player's connect may be dated, and still count as before it.

This allows for a gateway's clock that is ahead of the engine's.
"""


class ComparisonResult(StrEnum):
    """How an engine's timeout compares with the policy."""

    SAME_ACTION = "same_action"
    OTHER_ACTION = "other_action"
    CUT_OFF = "cut_off"
    """The policy would have given the player more time."""


def session_digest(id_: int) -> str:
    """Format a session digest as hex, because 64 bits do not fit in a JSON number."""
    return f"{id_:016x}"


def _one_of(values: Iterable[str]) -> Meta:
    """List today's values in the schema, without making readers refuse others."""
    return Meta(extra_json_schema={"enum": [str(value) for value in values]})


# Readers compare times as text, and parse them only when they need a duration. So the pattern
# accepts exactly what `to_rfc3339` can return for the years 1970 to 8999.
_YEAR = "(?:19[7-9][0-9]|[2-8][0-9]{3})"
_DAY = "(?!02-(?:29|3)|(?:0[469]|11)-31)(?:0[1-9]|1[0-2])-(?:0[1-9]|[12][0-9]|3[01])"
_LEAP_YEAR = "(?:..(?:0[48]|[2468][048]|[13579][26])|(?:[2468][048]|[357][26])00)"
_DATE = f"(?={_YEAR})(?:....-{_DAY}|{_LEAP_YEAR}-02-29)"
_TIME = rf"^{_DATE}T(?:[01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]\.[0-9]{{6}}Z\Z"
Timestamp = Annotated[str, Meta(pattern=_TIME, extra_json_schema={"format": "date-time"})]

MAX_NUMBER = 2**62
"""Without this bound, a forged number could overflow when it is converted for printing."""
Integer = Annotated[int, Meta(ge=-MAX_NUMBER, le=MAX_NUMBER)]
Number = Annotated[float, Meta(ge=-MAX_NUMBER, le=MAX_NUMBER)]
Count = Annotated[Integer, Meta(extra_json_schema={"exclusiveMinimum": -1})]
SeatNumber = Annotated[int, Meta(extra_json_schema={"minimum": 0, "maximum": 10})]
ActionName = Annotated[str, _one_of(Action)]
ImpairmentName = Annotated[str, _one_of(Impairment)]
PresenceName = Annotated[str, _one_of(Presence)]
RuleName = Annotated[str, _one_of(Rule)]
StateName = Annotated[str, _one_of(State)]
Verdict = Annotated[str, _one_of(["applied", "ignored", "refused"])]
Missed = Literal["grace", "protection", "nothing"]


class _Object(Struct, frozen=True, omit_defaults=True, gc=False):
    """A JSON object."""


# -- Groups of fields


class _Envelope(_Object, frozen=True, kw_only=True):
    specversion: Literal["1.0"]
    """The version of CloudEvents."""
    id: str
    """The record's id. A record that is written more than once has the same id each time."""
    source: str
    """Identifies seatwarden as the record's source."""


class DatedEnvelope(_Envelope, frozen=True, kw_only=True):
    """The attributes of a CloudEvent that has a time."""

    time: Timestamp
    """When the service learned what the record states. In a comparison, when the engine acted."""
    subject: str | None = None
    """`<table_id>/<seat>` for a turn, and `<table_id>` for a hand."""
    datacontenttype: Literal["application/json"]
    """The format of `data`."""


class TurnIdentity(_Object, frozen=True, kw_only=True):
    """The fields that identify a turn."""

    table_id: str
    """The table's id."""
    seat: SeatNumber
    """The seat's number."""
    hand_id: str
    """The hand's id."""
    turn_id: str
    """The turn's id."""
    player_id: str
    """The player's id, or `[erased]`."""
    started_at: Timestamp
    """When the turn's clock started. It distinguishes turns for which an engine reused the ids."""


class PolicyVersion(_Object, frozen=True, kw_only=True):
    """One version of a policy."""

    name: str
    """The policy's name."""
    digest: str
    """A hash of the policy's rules."""


class ReplacedPolicy(PolicyVersion, frozen=True, kw_only=True):
    """The policy that a turn named, or else the default policy, which did not cover the turn."""

    reason: str
    """What the policy does not cover: the turn's `format`, `kind` or `variant`."""


# -- The entries of a timeline


class Payload(_Object, frozen=True, kw_only=True):
    """The fields of an event's `data` that are recorded. Which are present depends on its type."""

    # These are the `audit_fields` of all event types, and `card`.

    hand_id: str | None = None
    turn_id: str | None = None
    player_id: str | None = None

    # turn.started
    turn_seconds: Number | None = None
    format: str | None = None
    kind: str | None = None
    variant: str | None = None
    street: str | None = None
    step: str | None = None
    policy: str | None = None
    connected: bool | None = None
    to_call: int | str | None = None
    contributed: int | str | None = None
    contributed_voluntarily: int | str | None = None
    pots: list[int | str] | None = None
    big_blind: int | str | None = None
    stack: int | str | None = None
    time_bank_seconds: Number | None = None
    chosen: str | None = None
    protection_left: int | None = None
    shadow: bool | None = None
    if_uncovered: str | None = None
    """Recorded only if the turn was not covered after all, or its start was refused."""

    # Other events of a turn
    action: str | None = None
    by: Literal["player", "decision", "engine", "fallback"] | None = None
    card: str | UnsetType | None = UNSET
    """Null withdraws a choice. A choice has no card if the player does not hold it."""
    seconds: Number | None = None

    # Events of players and gateways
    session_id: str | None = None
    sole: bool | None = None
    reason: str | None = None
    gateway: str | None = None
    ttl_seconds: Number | None = None


class _Entry(_Object, tag_field="kind", frozen=True, kw_only=True):
    """An entry. Its time `at` gives it its place in the timeline."""


class Event(_Entry, tag="event", frozen=True, kw_only=True):
    """An incoming event, and how the seat handled it."""

    type: str | None
    """The event's type, such as `turn.started`. Null if it was refused before it reached a seat."""
    id: str
    """The event's id, or `?` if that was unreadable."""
    source: str
    """The event's source, or `?` if that was unreadable."""
    user: str | None = None
    """The broker user that published the report, if known."""
    time: Timestamp | None
    """The publisher's timestamp, which for a disconnect is the last contact with the player.

    Null if the event was refused before it reached a seat.
    """
    at: Timestamp = field(name="arrival")
    """When the worker took the event from its queue."""
    effective_time: Timestamp
    """`time`, corrected for clock skew. Never later than `arrival`."""
    verdict: Verdict
    """What the seat did with the event."""
    transition_id: str | None
    """The id of the rule that applied or ignored the event. Null if it was refused."""
    reason: str | None
    """A description of that rule or of the refusal. Its wording may change."""
    code: str | None = None
    """If the event was refused, the code as in `event.refused`."""
    connected: bool | None = None
    """Whether `presence` is `connected`."""
    presence: PresenceName | None = None
    """For an event about connections, the player's presence afterwards."""
    payload: Payload
    """The recorded fields of the event's `data`. The schema of its type describes them."""

    @property
    def sent_at(self) -> str:
        """The publisher's time. The recorder does not know it for an event from before the turn."""
        return self.time or self.effective_time

    @property
    def is_leave(self) -> bool:
        """Whether the event reports that a player has left the table."""
        return self.type == Trigger.PLAYER_DISCONNECTED and self.payload.reason == LEFT


class Transition(_Entry, tag="transition", frozen=True, kw_only=True):
    """A change of the seat's state or deadline."""

    at: Timestamp
    """When the change took effect."""
    source: StateName = field(name="from")
    """The previous state."""
    to: StateName
    """The new state."""
    trigger: str
    """The type of the event or timer that caused the change."""
    until: Timestamp | None
    """The new state's deadline. Null if it has no timer, or the table is paused."""
    transition_id: str
    """The transition's id in the statechart."""
    reason: str | None
    """A description of the transition. Its wording may change."""
    citation: str | None
    """The clause of the published rules that the transition implements.

    Always null unless the policy is the bundled `adda52`.
    """
    connected: bool
    """Whether `presence` is `connected`."""
    presence: PresenceName
    """The player's presence, as far as it had been reported."""
    budget_left_ms: Count | None = None
    """The player's remaining grace budget, if the policy has one."""
    time_bank_used_ms: Count | None = None
    """The charge to the player's time bank, if that had started and the turn is decided or closed.

    The figure at the closing replaces the one at the decision.
    """
    processed_at: Timestamp | None = None
    """When the timer fired, if a timer caused the change."""
    late_ms: Count | None = None
    """The time from `at` to `processed_at`."""


class Decision(_Entry, tag="decision", frozen=True, kw_only=True):
    """The service's decision. Later entries show whether the engine applied it."""

    action: ActionName
    """The action to take for the player."""
    card: str | None = None
    """The card to discard. Until the hand has ended, the archive shows a placeholder."""
    rule: RuleName
    """The reason for the decision."""
    basis: Annotated[str, _one_of(Basis)]
    """Whether the room's published rules cover this case, or the rule is an assumption."""
    clause: str | None
    """The clause of the published rules that the rule implements.

    Always null unless the policy is the bundled `adda52`.
    """
    deadline: Timestamp
    """When the decision was due."""
    processed_at: Timestamp
    """When the service made the decision."""
    late_ms: Count
    """The time from `deadline` to `processed_at`."""
    connected: bool
    """Whether the player counted as connected."""
    budget_left_ms: Count | None = None
    """The player's remaining grace budget, if the policy has one."""
    protection_left: Count | None = None
    """The player's remaining uses of all-in protection, if the policy offers it."""
    protection_denied_for: str | None = None
    """The gateway's reason for the disconnect, if it cost the player all-in protection.

    Present only if the policy's `not_for_reasons` lists that reason, and nothing else denied the
    protection.
    """

    @property
    def at(self) -> str:
        """The deadline."""
        return self.deadline


class Outage(_Entry, tag="outage", frozen=True, kw_only=True):
    """An outage of the service or a handover between workers."""

    at: Timestamp
    """When the service adjusted the turn's clock for the outage."""
    start: Timestamp
    """When the outage began."""
    end: Timestamp
    """When the outage ended.

    If this is before `start`, the entry records that the service's clock was set back.
    """
    until: Timestamp | None
    """The new deadline. Null if no timer was running."""


class CutOff(_Entry, tag="cut_off", frozen=True, kw_only=True):
    """A gateway's failure cut the player off, which stopped the turn's clock."""

    at: Timestamp
    """When the service processed the gateway's failure, which can be later than `start`."""
    start: Timestamp
    """When the clock stopped."""
    stop_ms: Count
    """For how long the clock stopped, in milliseconds."""


class Hold(_Entry, tag="hold", frozen=True, kw_only=True):
    """The service had no contact with any player, which stopped the turn's clock.

    A timeline has one entry for each hold. It is placed where the service last prolonged the stop.
    """

    at: Timestamp
    """When the service last prolonged the stop."""
    cause: ImpairmentName
    """`gateway-silent` if the last gateway stopped sending heartbeats, or else `gateway-reset`."""
    start: Timestamp
    """When the hold began, which can be before the turn started."""
    end: Timestamp
    """When the clock was due to run again, which includes the time for the player to reconnect.

    The turn can close before this time, and a later pause or outage postpones it. So take the
    length of the stop from `held_ms` in the turn's facts.
    """
    until: Timestamp | None
    """The new deadline. Null if the table was paused."""


class Advice(_Entry, tag="advice", frozen=True, kw_only=True):
    """The policy's advice about a player who has timed out, as in `seat.advice`."""

    at: Timestamp
    """When the advice was given."""
    advice: Annotated[str, _one_of(["sit_out", "vacate"])]
    """Whether to sit the player out or to vacate their seat."""
    when: Annotated[str, _one_of(["at_once", "hand_end"])]
    """When the engine should follow the advice."""
    decisions: Count
    """The number of decisions counted since the player's last own action."""
    hands: Count
    """The number of hands in which those decisions were made."""


class Uncovered(_Entry, tag="uncovered", frozen=True, kw_only=True):
    """The service left the turn to the engine, and will make no decision for it."""

    at: Timestamp
    """When the service left the turn to the engine."""
    reason: str
    """Why the turn was left to the engine.

    This is one of the reasons in `turn.uncovered`, or `refused` if the service refused the turn's
    start, or `lost` if the service had lost the turn or had never received its start.
    """


class LateDisconnect(_Entry, tag="late_disconnect", frozen=True, kw_only=True):
    """The turn's `turn.late_disconnect` record. Only `explain` and the console add this entry."""

    at: Timestamp
    """When the report arrived. The other fields are those of the record."""
    trigger: str
    gateway: str
    disconnected_at: Timestamp
    missed: Missed
    by_operator: bool
    user: str | None = None

    @property
    def is_leave(self) -> bool:
        """Whether the player had left the table."""
        return self.trigger == LEFT


class LateReconnect(_Entry, tag="late_reconnect", frozen=True, kw_only=True):
    """The turn's `turn.late_reconnect` record. Only `explain` and the console add this entry."""

    at: Timestamp
    """When the report arrived. The other fields are those of the record."""
    trigger: str
    gateway: str
    reconnected_at: Timestamp
    user: str | None = None


class LateHold(_Entry, tag="late_hold", frozen=True, kw_only=True):
    """The turn's `turn.late_hold` record. Only `explain` and the console add this entry."""

    at: Timestamp
    """When the hold began."""


class Unknown(_Entry, tag="unknown", frozen=True, kw_only=True):
    """An entry of a kind that this release does not know. Only `explain` and the console add it."""

    name: str
    """The entry's own `kind`. An export has its other fields."""


KnownEntry = (
    Event
    | Transition
    | Decision
    | Outage
    | CutOff
    | Hold
    | Advice
    | Uncovered
    | LateDisconnect
    | LateReconnect
    | LateHold
)
Entry = KnownEntry | Unknown


# -- Timelines


class Session(_Object, frozen=True, kw_only=True):
    """One of the player's connections at one instant."""

    digest: str = field(name="session")
    """The 64-bit BLAKE2b digest of the session's id, in hexadecimal."""
    status: Annotated[str, _one_of(status.name.lower() for status in SessionStatus)]
    """The session's status.

    `live`: it is connected. `suspended`: its gateway has stopped sending heartbeats. `dead`: it is
    disconnected. `killed`: a connect with `sole` has replaced it. `gone`: it is from before the
    player last left the seat.
    """
    since: Timestamp
    """For a live session, when it connected. For a session that has ended, the last contact."""
    user: str | None = None
    """The broker user that published the report, if known."""


class Facts(_Object, frozen=True, kw_only=True):
    """Totals for a turn, up to the decision or, without a decision, until the turn closed.

    The totals are correct even if entries were dropped from the timeline.

    Counts and durations stop when a turn is left to the engine.
    """

    presence: PresenceName
    """The player's presence at the decision or, without a decision, when the turn closed."""
    disconnects: Count
    """How often the service lost contact with the player."""
    reconnects: Count
    """How often the player came back."""
    disconnected_at: Timestamp | None
    """The last contact on the session that ended last, if the player was not always connected."""
    lost_to_gateway: bool
    """Whether that session ended because its gateway stopped, was reset or fell silent."""
    turn_time_ms: Integer
    """The sum of the turn timer, the engine's extensions and, if it started, the time bank."""
    elapsed_ms: Integer
    """How long the turn's clock ran."""
    extra_time_ms: Integer
    """The time beyond `turn_time_ms` that the player used because of a disconnect or reconnect.

    0 in an impaired turn, where this time counts in `free_time_ms` instead.
    """
    free_time_ms: Integer
    """In an impaired turn, the time used beyond the turn timer and extensions. Otherwise 0.

    It includes the time for which the clock was stopped by a cut-off or a hold.
    """
    impairment: ImpairmentName | None
    """The operator's failure that impaired the turn, if any."""
    held_ms: Count = 0
    """For how long holds stopped the turn's clock, without the time of pauses and outages.

    Present only if the turn waited because the service had no contact with any player.
    """
    stopped_ms: Count = 0
    """In a turn with a hold, `held_ms` plus any part of the cut-off stop outside the holds."""


NO_FACTS = Facts(
    presence=Presence.CONNECTED.value,
    disconnects=0,
    reconnects=0,
    disconnected_at=None,
    lost_to_gateway=False,
    turn_time_ms=0,
    elapsed_ms=0,
    extra_time_ms=0,
    free_time_ms=0,
    impairment=None,
)


class ConnectedTimeout(_Object, frozen=True, kw_only=True):
    """The timeout of a player who counted as connected."""

    at: Timestamp
    """When the player's time ran out."""
    sessions: list[Session]
    """The player's sessions at the time of the decision."""


class PotLimit(_Object, frozen=True, kw_only=True):
    """One end of the range of pot sizes to which a tier of the policy's `grace` list applies."""

    big_blinds: Number
    """The size of the pot at that end."""
    inclusive: bool
    """Whether the tier applies to a pot of exactly that size."""


class GracePeriod(_Object, frozen=True, kw_only=True):
    """How the policy set the length of a turn's grace period.

    The policy's `grace` list has one or more tiers, each of which gives a length for a range of pot
    sizes.
    """

    tier_ms: Count
    """The length of the grace period according to the tier, before any limit."""
    turn_time_factor: Number | None
    """If the tier defines its length as a multiple of the turn time, that factor."""
    pot_basis: Annotated[str, _one_of(["total", "main"])] | None
    """Whether the total pot or the main pot selects the tier. Null if there is only one tier."""
    lower_limit: PotLimit | None
    """The tier's smallest pot. Null for the first tier, and in a game without a big blind."""
    upper_limit: PotLimit | None
    """The tier's largest pot. Null for the last tier."""
    from_disconnect: bool
    """Whether the period counted from the disconnect, and not from the end of the buffer."""
    limited_by: Annotated[str, _one_of(["budget", "consecutive_grace_seconds"])] | None
    """The policy key that shortened the period because of the player's earlier turns, if any."""
    allowed_ms: Count
    """The length that the player was allowed: `tier_ms`, or less if `limited_by` is set."""
    moved_ms: Integer
    """How much later the grace period ended because the player reconnected.

    A policy can set a time to act after a reconnect. The value is negative if that rule ended the
    grace period earlier.
    """


class ComparisonSummary(_Object, frozen=True, kw_only=True):
    """The fields of a `turn.comparison` record that are needed to explain a turn."""

    result: str
    deadline: Timestamp | None
    disconnected_at: Timestamp | None
    returned_at: Timestamp | None


class TurnLink(_Object, frozen=True, kw_only=True):
    """Another turn of the same hand, seat and player."""

    turn_id: str
    """That turn's id."""
    started_at: Timestamp
    """When that turn started."""


class EarlierTurn(TurnLink, omit_defaults=False, frozen=True, kw_only=True):
    """The seat's previous turn. If only its id and start are given, it ended in a fold.

    If that turn was itself a replay, in which the player did not act, the other fields can give an
    action of the player's that was lost before it.
    """

    by: str | None = None
    """Who chose the action, as in `turn.acted`. Null if no action was reported."""
    action: str | None = Action.FOLD.value
    """The name of the action that was reported, or else decided, if it is known."""
    ended_at: Timestamp | None = None
    """When the action was taken. Null if none was reported."""
    may_be_undo: bool = False
    """Whether the engine may have undone that turn on purpose.

    That is possible if the two turns were not linked by their `step`, and nothing shows a restart.
    """


class Replay(TurnLink, frozen=True, kw_only=True):
    """The turn that was played in place of this one, and how it ended.

    If that happened more than once, this is the last such turn.
    """

    by: str | None
    """Who chose the action, as in `turn.acted`. Null if no action was reported."""
    action: str | None
    """The name of the action, if it is known."""
    ended_at: Timestamp | None
    """When the turn closed. Null if that was not reported."""
    may_be_undo: bool = False
    """Whether the engine may have undone the earlier turn on purpose, as in `replay_of`."""


class TurnData(TurnIdentity, frozen=True, kw_only=True):
    """A turn and what happened in it."""

    policy: PolicyVersion
    """The turn's policy. Both fields are empty if the turn's start was refused or never seen."""
    sessions: list[Session]
    """The player's sessions when the turn's start arrived."""
    entries: list[Entry]
    """What happened, in processing order. Skip any `kind` that a later release has added."""
    omitted_entries: Count
    """The number of entries that were dropped because the timeline was too long."""
    recorded_facts: Facts | None = field(name="facts")
    """The turn's totals. Null in the first record of a turn that the policy does not cover."""
    connected_timeout: ConnectedTimeout | None = None
    """Present if the player counted as connected when their time ran out."""
    grace_period: GracePeriod | None = None
    """Present if the player got a grace period."""
    replaced_policy: ReplacedPolicy | None = None
    """Present if `policy` is the one that the turn's start named in `if_uncovered`."""
    replay_of: EarlierTurn | None = None
    """An earlier turn that did not stand, because this turn was played in its place."""
    follows: EarlierTurn | None = None
    """An earlier turn with the same amounts, since which an engine has opened the table again.

    The records do not show whether this turn was played in its place, or in the next betting round.
    """
    replay: Replay | None = None
    """Present if this turn did not stand. Only `explain` and the console add this."""
    same_ids: list[Timestamp] | None = None
    """The starts of other turns with the same ids. Only `explain` and the console add this."""
    comparison: ComparisonSummary | None = None
    """Fields of the latest `turn.comparison`. Only `explain` and the console add this."""


class TimelineRecord(DatedEnvelope, frozen=True, kw_only=True):
    """The events, transitions and decision of one turn.

    This record is written when the turn is decided or left to the engine, and again when the turn
    closes. The first record is authoritative, and the second only adds what happened afterwards.
    """

    type: Literal["seatwarden.turn.timeline.v1"]
    data: TurnData


# -- The other records of the audit stream


class LateDisconnectData(TurnIdentity, frozen=True, kw_only=True):
    """The turn and the disconnect."""

    trigger: str
    """The type of the event that revealed the disconnect, or `left` if the player had left."""
    gateway: str
    """The gateway's `source`."""
    disconnected_at: Timestamp
    """The last contact with the player."""
    missed: Missed
    """What the player would have received if the report had arrived in time."""
    by_operator: bool
    """Whether a gateway's failure or restart caused the disconnect."""
    user: str | None = None
    """The broker user that published the report, if known."""


class LateDisconnectRecord(DatedEnvelope, frozen=True, kw_only=True):
    """A disconnect was reported only after the turn had timed out."""

    type: Literal["seatwarden.turn.late_disconnect.v1"]
    data: LateDisconnectData


class LateReconnectData(TurnIdentity, frozen=True, kw_only=True):
    """The turn and the reconnect."""

    trigger: str
    """The type of the event that reported the reconnect."""
    gateway: str
    """The gateway's `source`."""
    reconnected_at: Timestamp
    """When the player's new session began."""
    in_time: bool | None = None
    """Whether that was before the turn timed out. Records of release 2.0 and earlier omit this."""
    user: str | None = None
    """The broker user that published the report, if known."""


class LateReconnectRecord(DatedEnvelope, frozen=True, kw_only=True):
    """A reconnect was reported only after the turn had timed out."""

    type: Literal["seatwarden.turn.late_reconnect.v1"]
    data: LateReconnectData


class LateHoldRecord(DatedEnvelope, frozen=True, kw_only=True):
    """A hold began just after an absent player had timed out. Its cause may have come earlier."""

    type: Literal["seatwarden.turn.late_hold.v1"]
    data: TurnIdentity


class ReplayData(TurnIdentity, frozen=True, kw_only=True):
    """The turn that did not stand."""

    replay: TurnLink
    """The turn that has started in its place."""


class ReplayRecord(DatedEnvelope, frozen=True, kw_only=True):
    """A turn is being played again. The new turn's timeline follows when that turn ends."""

    type: Literal["seatwarden.turn.replay.v1"]
    data: ReplayData


class ComparisonData(TurnIdentity, frozen=True, kw_only=True):
    """The turn, and what the policy would have done."""

    policy: PolicyVersion
    """The policy that the engine was compared with."""
    revision: Count
    """The version of this comparison. Use the record with the greatest revision for a turn.

    A new revision is written when a later event, such as a reconnect, changes the result.
    """
    engine_action: str | None
    """The engine's name for its action, if it gave one."""
    result: Annotated[str, _one_of(ComparisonResult)]
    """How the engine's timeout compares with the policy.

    `cut_off` means that the policy would have given the player more time. It does not refer to a
    gateway's failure. Otherwise the result is `other_action` if the policy's action differs from
    the engine's, or has a different name. It is `same_action` if the two agree, or if the policy
    would have made no decision.
    """
    returned: bool
    """Whether the player was back within the time that the policy would have given them."""
    disconnected_at: Timestamp | None
    """For the result `cut_off`, the last contact with the player, if a disconnect was reported."""
    returned_at: Timestamp | None
    """When the player came back, if `returned`."""
    pot_big_blinds: str | None
    """The pot in big blinds, as a decimal. Null without a big blind."""
    wait_ms: Count
    """How much longer the policy would have waited, for its decision or the player's return."""
    action: ActionName | None = None
    """The policy's action, if it would have made a decision."""
    rule: RuleName | None = None
    """The reason for that decision."""
    deadline: Timestamp | None = None
    """When that decision would have been due."""


class ComparisonRecord(DatedEnvelope, frozen=True, kw_only=True):
    """How an engine's own timeout in a shadow turn compares with the policy.

    In a shadow turn, the engine runs its own timer, and the service only observes.
    """

    type: Literal["seatwarden.turn.comparison.v1"]
    data: ComparisonData


class HandEndData(_Object, frozen=True, kw_only=True):
    """The hand."""

    table_id: str
    """The table's id."""
    hand_id: str
    """The hand's id."""


class HandEndRecord(DatedEnvelope, frozen=True, kw_only=True):
    """A hand with a discard ended, so its cards may be shown."""

    type: Literal["seatwarden.hand.end.v1"]
    data: HandEndData


class PolicyData(PolicyVersion, frozen=True, kw_only=True):
    """The policy."""

    text: str
    """The policy as YAML, including its defaults."""


class PolicyRecord(_Envelope, frozen=True, kw_only=True):
    """The text of a policy that other records name."""

    type: Literal["seatwarden.policy.v1"]
    data: PolicyData


class GapData(_Object, frozen=True, kw_only=True):
    """A period from which records may be missing."""

    reason: str
    """The cause of the gap.

    A worker reports `journal_rolled_back` or `queue_lost`. The archiver reports `retention`,
    `stream_rolled_back` or `broker_replaced`.
    """
    since: Timestamp | None
    """The start of the period, or null if it is unknown."""
    until: Timestamp
    """The end of the period."""
    queue: str | None = None
    """The shard's queue, if a worker found the gap."""
    offset: int | UnsetType | None = UNSET
    """The audit stream's first offset after the gap, if the archiver found it."""


class GapRecord(DatedEnvelope, frozen=True, kw_only=True):
    """The broker lost a shard's events. The archive keeps only `data`, as `archive.gap`."""

    type: Literal["seatwarden.gap.v1"]
    data: GapData


# -- The archive's own records, which are not CloudEvents


class UnreadableRecord(_Object, frozen=True, kw_only=True):
    """The archiver set aside a message or record that it could not read."""

    reason: str
    """Why the message or record could not be read."""
    offset: int | None
    """The message's offset in the audit stream."""


class Requester(_Object, frozen=True, kw_only=True):
    """The person who asked for a deletion."""

    user: str
    """Who asked for the deletion, as given to the command."""
    reason: str
    """The reason for the deletion, as given to the command."""
    login: str | None
    """The authenticated PostgreSQL login. Null on SQLite."""


class PruneData(Requester, frozen=True, kw_only=True):
    """What was deleted, and who asked for the deletion."""

    removed: dict[str, Count]
    """The number of deleted records by kind."""
    through: Count
    """The `seq` of the last deleted record."""
    hash: str
    """That record's hash in hexadecimal, from which the chain continues."""


class PruneRecord(_Object, frozen=True, kw_only=True):
    """The oldest records were deleted."""

    data: PruneData


class ErasureData(Requester, frozen=True, kw_only=True):
    """What was erased, and who asked for the erasure."""

    records: Count
    """The number of records about the player."""
    unreadable: list[str]
    """The ids of the unreadable records whose content was deleted."""


class ErasureRecord(_Object, frozen=True, kw_only=True):
    """A player's id was erased."""

    data: ErasureData


RECORDS: Mapping[str, type] = {
    "turn.timeline": TimelineRecord,
    "turn.late_disconnect": LateDisconnectRecord,
    "turn.late_reconnect": LateReconnectRecord,
    "turn.late_hold": LateHoldRecord,
    "turn.replay": ReplayRecord,
    "turn.comparison": ComparisonRecord,
    "hand.end": HandEndRecord,
    "policy": PolicyRecord,
    "gap": GapRecord,
    "archive.gap": GapData,
    "archive.unreadable": UnreadableRecord,
    "archive.prune": PruneRecord,
    "archive.erasure": ErasureRecord,
}
"""Every record by the name of its schema."""
