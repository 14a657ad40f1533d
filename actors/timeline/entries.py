"""Describe a seat's events, transitions, outages and decisions as entries of a timeline."""

from collections.abc import Iterator
from typing import Any

from actors.contract import audit
from actors.shard.published import user_of
from actors.shard.result import Refusal
from actors.timeline.facts import find_protection_denial
from actors.timeline.timeline import (
    Entry,
    EventEntry,
    JsonEntry,
    Timeline,
    TransitionEntry,
    lateness_ms,
    optional_time,
)
from statecharts.admission import Admission
from statecharts.base.states import OPEN_STATES, PRESENCE_TRIGGERS, State
from statecharts.base.time import MILLISECOND, to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.outputs import DecisionMade, SeatAdvice, TurnOutput, TurnUncovered
from statecharts.messages.payloads import CardChosen, TurnActed, TurnStarted
from statecharts.model.step import Change, Outage, TimerFired
from statecharts.policies.rules import ASSUMPTION, RATIONALES, Basis

_ID_FIELDS = ("hand_id", "turn_id", "player_id")
_OTHER_TURN_FIELDS = ("hand_id", "turn_id")
"""The fields recorded for a `turn.started` other than the one that opened the turn."""


def step_entries(
    outcome: Outcome, effects: list[Change | TurnOutput], timeline: Timeline
) -> Iterator[Entry]:
    """Yield the entries for a step's cause, and for its `effects` on one turn."""
    if isinstance(outcome.cause, Event):
        yield event_entry(outcome.cause, outcome, timeline)
    yield from _cut_off_entries(outcome, timeline)
    if outcome.admission is Admission.OUTAGE and not effects:
        yield from _paused_outage_entries(outcome, timeline)

    for effect in effects:
        if not outcome.is_forecast(effect):
            yield from _effect_entries(effect, outcome)
        # If the turn has just started, add the outages since its start. A `turn.started` that
        # waited in the queue during an outage is applied after the outage, so the outage's own step
        # added no entry.
        if (
            isinstance(effect, Change)
            and effect.source is State.IDLE
            and effect.target in OPEN_STATES
        ):
            yield from past_outage_entries(outcome, timeline.started_at, effect.until)


def refusal_entry(step: Refusal, timeline: Timeline) -> EventEntry:
    """Describe a message that was refused."""
    identity = step.error.identity
    if event := step.event:
        return EventEntry(
            name=event.name.value,
            id=event.id,
            source=event.source,
            timestamp=event.timestamp,
            arrival=step.at,
            effective_time=min(event.timestamp, step.at),
            verdict="refused",
            transition=None,
            reason=step.error.detail,
            code=step.error.code.value,
            presence=None,
            payload=_recorded_payload(event, timeline, ()),
            user=step.user,
        )

    ids = {name: getattr(identity, name) for name in _ID_FIELDS}
    return EventEntry(
        name=None,
        id=identity.id or "?",
        source=identity.source or "?",
        timestamp=None,
        arrival=step.at,
        effective_time=step.at,
        verdict="refused",
        transition=None,
        reason=step.error.detail,
        code=step.error.code.value,
        presence=None,
        payload={name: value for name, value in ids.items() if value is not None},
        user=step.user,
    )


def event_entry(event: Event, outcome: Outcome, timeline: Timeline) -> EventEntry:
    """Describe the event that caused a step."""
    admission = outcome.admission
    turn = outcome.seat.turn
    presence = None
    if turn and event.name in PRESENCE_TRIGGERS:
        presence = outcome.seat.presence()

    is_start = not timeline.entries
    cards = timeline.cards
    # Prefer the turn's cards, because a restored timeline may lack them.
    if turn and turn.turn_id == timeline.turn_id:
        cards = turn.cards
    payload = _recorded_payload(event, timeline, cards)
    if is_start and turn:
        # The clients send this field with every turn, and the journal would store it each time.
        # For a turn that is open, `Timeline.replaced_policy` shows whether it had an effect.
        payload.pop("if_uncovered", None)
    return EventEntry(
        name=event.name.value,
        id=event.id,
        source=event.source,
        timestamp=event.timestamp,
        arrival=outcome.at,
        effective_time=timeline.started_at if is_start else outcome.date,
        verdict="ignored" if admission.is_ignored else "applied",
        transition=admission.id,
        reason=None,
        code=None,
        presence=presence,
        payload=payload,
        user=user_of(event),
    )


def _recorded_payload(event: Event, timeline: Timeline, cards: tuple[str, ...]) -> dict[str, Any]:
    """Return the payload fields to record, including a chosen card only if it is among `cards`."""
    data = event.data
    names = event.type.audit_fields
    if isinstance(data, TurnStarted) and (timeline.entries or data.turn_id != timeline.turn_id):
        names = _OTHER_TURN_FIELDS

    fields = vars(data)
    payload: dict[str, Any] = {}
    for name in names:
        value = fields.get(name)
        if isinstance(value, tuple):
            payload[name] = list(value)
        elif value is not None:
            payload[name] = value

    if (
        cards
        and isinstance(data, CardChosen)
        and data.hand_id == timeline.hand_id
        and data.turn_id in (None, timeline.turn_id)
        and data.card in (None, *cards)
    ):
        payload["card"] = data.card  # None withdraws the choice.
    # Record the card only if the action is for this turn. A timeline's cards are revealed when its
    # hand ends, and another turn's hand may still be running then.
    if isinstance(data, TurnActed) and data.card and data.turn_id == timeline.turn_id:
        payload["card"] = data.card
    return payload


def uncovered_entry(at: int, reason: str) -> JsonEntry:
    """Describe why a turn is left to the engine."""
    return JsonEntry.of(audit.Uncovered(at=to_rfc3339(at), reason=reason))


def _effect_entries(effect: Change | TurnOutput, outcome: Outcome) -> Iterator[Entry]:
    cause = outcome.cause
    fired_at = cause.fired_at if isinstance(cause, TimerFired) else None
    if not isinstance(effect, Change):
        yield _output_entry(effect, outcome, fired_at)
        return
    if effect.transition == Admission.HELD.id:  # The hold's entry has the new deadline.
        return
    if isinstance(cause, Outage):
        yield _outage_entry(outcome.at, cause.start, cause.end, effect.until)
        if effect.source is effect.target:  # The outage's entry already has the new deadline.
            return
    yield TransitionEntry(
        at=outcome.at,
        source=effect.source,
        target=effect.target,
        trigger=outcome.trigger,
        until=effect.until,
        transition=effect.transition,
        presence=effect.presence,
        processed_at=fired_at,
        budget_left_ms=effect.budget_left_ms,
        time_bank_used_ms=find_bank_charge(effect),
    )


def find_bank_charge(change: Change) -> int | None:
    """Return the charge in milliseconds, if a change ends a turn whose time bank has started."""
    if not change.turn.in_bank or change.target in OPEN_STATES:
        return None
    return change.turn.bank_used // MILLISECOND


def _cut_off_entries(outcome: Outcome, timeline: Timeline) -> Iterator[JsonEntry]:
    """Yield an entry if a step stopped the turn's clock because the player was cut off."""
    old = outcome.before.turn
    new = outcome.seat.turn
    if new is None or new.turn_id != timeline.turn_id or new.cut_off_at is None:
        return
    was_cut_off = old and old.is_cut_off and old.turn_id == new.turn_id
    if not was_cut_off:
        entry = audit.CutOff(
            at=to_rfc3339(outcome.at),
            start=to_rfc3339(new.cut_off_at),
            stop_ms=outcome.context.cut_off_stop // MILLISECOND,
        )
        yield JsonEntry.of(entry)


def _paused_outage_entries(outcome: Outcome, timeline: Timeline) -> Iterator[JsonEntry]:
    """Yield an entry for an outage at a paused table.

    The turn has no deadline for the outage to move, but the outage can delay the table's resume.
    """
    outage = outcome.cause
    if isinstance(outage, Outage) and outage.start != outage.end and outcome.seat.deadline is None:
        entry = _outage_entry(outcome.at, outage.start, outage.end, until=None)
        if entry not in timeline.entries:
            yield entry


def past_outage_entries(outcome: Outcome, since: int, until: int | None) -> Iterator[JsonEntry]:
    """Describe the shard's outages that ended after `since`. `until` is the turn's deadline."""
    for start, end in outcome.context.outages:
        if end > since:
            yield _outage_entry(outcome.at, start, end, until)


def _outage_entry(at: int, start: int, end: int, until: int | None) -> JsonEntry:
    """Describe an outage from `start` to `end` that moved the deadline to `until`."""
    entry = audit.Outage(
        at=to_rfc3339(at),
        start=to_rfc3339(start),
        end=to_rfc3339(end),
        until=optional_time(until),
    )
    return JsonEntry.of(entry)


def _output_entry(output: TurnOutput, outcome: Outcome, fired_at: int | None) -> JsonEntry:
    if isinstance(output, TurnUncovered):
        return uncovered_entry(output.at, output.reason)
    if isinstance(output, SeatAdvice):
        return _advice_entry(output)
    assert isinstance(output, DecisionMade)  # noqa: S101 - the remaining kind of effect
    return _decision_entry(output, outcome, fired_at or output.at)


def _advice_entry(advice: SeatAdvice) -> JsonEntry:
    entry = audit.Advice(
        at=to_rfc3339(advice.at),
        advice=advice.advice,
        when=advice.when,
        decisions=advice.decisions,
        hands=advice.hands,
    )
    return JsonEntry.of(entry)


def _decision_entry(decision: DecisionMade, outcome: Outcome, fired_at: int) -> JsonEntry:
    is_published = decision.basis is Basis.PUBLISHED
    entry = audit.Decision(
        action=decision.action,
        card=decision.card,
        rule=decision.rule,
        basis=decision.basis,
        clause=RATIONALES[decision.rule].source if is_published else ASSUMPTION,
        deadline=to_rfc3339(decision.at),
        processed_at=to_rfc3339(fired_at),
        late_ms=lateness_ms(decision.at, fired_at),
        connected=decision.connected,
        budget_left_ms=decision.budget_left_ms,
        protection_left=decision.protection_left,
        protection_denied_for=find_protection_denial(outcome, decision),
    )
    return JsonEntry.of(entry)
