"""Derive one seat's timelines, late reports and shadow comparisons from its steps."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec import Struct, convert
from msgspec.structs import replace

from actors.contract import audit
from actors.shard.published import user_of
from actors.shard.result import Abandonment, Refusal
from actors.timeline import late_reports, shadow
from actors.timeline import timeline as timelines
from actors.timeline.facts import (
    find_facts,
    find_protection_denial,
    find_uncovered_facts,
    used_time,
)
from actors.timeline.late_reports import MAX_TIMEOUTS, RETENTION, LateReport, Timeout, find_timeout
from actors.timeline.timeline import (
    LOST,
    NO_POLICY,
    REFUSED,
    Entry,
    EventEntry,
    JsonEntry,
    SessionSummary,
    SessionUsers,
    Timeline,
    TransitionEntry,
    lateness_ms,
    optional_time,
)
from statecharts.admission import Admission
from statecharts.base.digests import digest64
from statecharts.base.states import OPEN_STATES, PRESENCE_TRIGGERS, TURN_TIME_STATES, State, Trigger
from statecharts.base.time import MILLISECOND, Instant, to_rfc3339
from statecharts.machine import ABANDONED, Outcome
from statecharts.messages.events import Event
from statecharts.messages.outputs import DecisionMade, SeatAdvice, TurnOutput, TurnUncovered
from statecharts.messages.payloads import (
    CardChosen,
    HandEnded,
    SeatVacated,
    SessionPayload,
    TurnActed,
    TurnCancelled,
    TurnStarted,
)
from statecharts.model.presence import Presence, last_ended_session
from statecharts.model.seat import Seat
from statecharts.model.step import Change, Outage, TimerFired
from statecharts.policies.policy import Policy
from statecharts.policies.rules import ASSUMPTION, RATIONALES, Basis

_ID_FIELDS = ("hand_id", "turn_id", "player_id")
_OTHER_TURN_FIELDS = ("hand_id", "turn_id")
"""The fields recorded for a `turn.started` other than the one that opened the turn."""


class SeatRecording(Struct, array_like=True, gc=False):
    """The unfinished records of one seat. See also `Stored`."""

    timeline: Timeline | None = None
    """The timeline of the current turn."""
    timeouts: tuple[Timeout, ...] = ()
    """Recent timeouts for which a disconnect or reconnect may still be reported."""
    shadows: tuple[shadow.Shadow, ...] = ()
    """Recent turns that the engine timed out, and that would still be open under the policy."""
    users: SessionUsers = ()
    uncovered: Timeline | None = None
    """The timeline of a turn that was left to the engine, which has not yet reported its end."""


def load(values: Sequence[Any], policies: Mapping[str, Policy]) -> SeatRecording:
    """Restore a recording from decoded JSON. The arguments and errors are those of `seat.load`."""
    timeline, timeouts, shadows, *others = values
    others[1:2] = map(timelines.load, others[1:2])
    restored = [shadow.load(item, policies) for item in shadows]
    return convert([timelines.load(timeline), timeouts, restored, *others], SeatRecording)


def record_step(
    recording: SeatRecording, outcome: Outcome, *, skip_uneventful: bool
) -> Iterator[Timeline | LateReport | shadow.Comparison]:
    """Add a step to its seat's timeline, and yield the audit records that it completes.

    Args:
        recording: The seat's unfinished records, which are updated.
        outcome: The record of the step.
        skip_uneventful: Whether to discard a turn that a connected player played in time.
    """
    if isinstance(event := outcome.cause, Event) and isinstance(event.data, SessionPayload):
        _remember_user(recording, outcome.seat, digest64(event.data.session_id), user_of(event))
    if recording.timeouts and outcome.trigger in PRESENCE_TRIGGERS:
        recording.timeouts, reports = late_reports.follow(recording.timeouts, outcome)
        yield from reports
    if isinstance(event, Event) and (
        uncovered := _new_lost_timeline(recording, event, outcome) or recording.uncovered
    ):
        yield from _follow_uncovered(recording, uncovered, event, outcome)
    if isinstance(outcome.cause, TimerFired):
        _remember_timeout(recording, outcome)
    if recording.timeline and skip_uneventful and _ends_uneventfully(recording.timeline, outcome):
        recording.timeline = None
    if recording.timeline:
        yield from _append(recording, recording.timeline, outcome)
    if outcome.admission is Admission.TURN_STARTED:
        yield from _append(recording, _new_timeline(recording, outcome), outcome)
    if recording.shadows or shadow.is_engine_timeout(outcome):
        recording.shadows, comparisons = shadow.follow(recording.shadows, outcome)
        yield from comparisons


def record_refusal(recording: SeatRecording, step: Refusal) -> None:
    """Add a refused message to its seat's timelines. A refused start begins one of its own."""
    if timeline := recording.timeline:
        recording.timeline = timeline.add(_refusal_entry(step, timeline))
    if refused := _new_refused_timeline(recording, step):
        recording.uncovered = refused
    elif timeline := recording.uncovered:
        recording.uncovered = timeline.add(_refusal_entry(step, timeline))


def record_abandonment(recording: SeatRecording, step: Abandonment) -> Iterator[Timeline]:
    """Yield the record of a turn that the service has given up, and wait for its end."""
    before, notice = step.before, step.notice
    timeline, recording.timeline, at = recording.timeline, None, notice.at
    if timeline is None:
        return
    change = at, before.state, State.IDLE, Trigger.DEADLINE, None, ABANDONED, before.presence()
    timeline = timeline.add(_uncovered_entry(at, notice.reason), TransitionEntry(*change, None))
    if before.turn:
        facts = find_facts(before, before.turn.clock.reading(Instant(at)))
        timeline = replace(timeline, facts=facts)
    recording.uncovered = replace(timeline, at=at)
    yield recording.uncovered


def _new_timeline(recording: SeatRecording, outcome: Outcome) -> Timeline:
    """Return an empty timeline for the turn that a step started or found to be uncovered."""
    assert isinstance(outcome.cause, Event)  # noqa: S101 - only events start a turn
    data, turn, last = outcome.cause.payload(TurnStarted), outcome.seat.turn, outcome.effects[-1]
    assert isinstance(last, Change | TurnUncovered)  # noqa: S101 - the two results of a start
    policy = last.turn.policy if isinstance(last, Change) else last.policy
    # The start identifies a turn, also one whose event is replayed after a journal was lost.
    earliest = outcome.at - outcome.context.max_clock_lag
    started = turn.clock.started if turn else max(outcome.date, earliest)
    sessions = _summarize_sessions(outcome.seat, recording.users, data.player_id)
    ids = outcome.seat.table_id, outcome.seat.number, data.turn_id, data.hand_id, data.player_id
    return Timeline(*ids, started, (policy.name, policy.digest), sessions)


def _append(recording: SeatRecording, timeline: Timeline, outcome: Outcome) -> Iterator[Timeline]:
    """Append the part of a step that concerns this turn. Yield it if it is decided or closed."""
    entries: list[Entry] = []
    if isinstance(outcome.cause, Event):
        entries.append(_event_entry(outcome.cause, outcome, timeline))
    entries += _cut_off_entries(outcome, timeline)
    is_closed = is_complete = is_uncovered = False
    for effect in outcome.effects:
        if (effect.turn if isinstance(effect, Change) else effect).turn_id != timeline.turn_id:
            continue
        if not outcome.is_forecast(effect):
            entries += _effect_entries(effect, outcome)
        if isinstance(effect, TurnUncovered):
            is_closed = is_complete = is_uncovered = True
        elif isinstance(effect, Change) and effect.target not in OPEN_STATES:
            is_closed, is_complete = effect.target is State.IDLE, True
            facts = timeline.facts or find_facts(outcome.before, *used_time(outcome))
            timeline = replace(timeline, facts=facts)
        elif isinstance(effect, Change) and effect.source is State.IDLE:
            started, outages = timeline.started_at, outcome.context.outages
            during = (outage for outage in outages if outage[1] > started)
            entries += (_outage_entry(outcome.at, *outage, effect.until) for outage in during)
    timeline = timeline.add(*entries)
    if is_uncovered:
        recording.uncovered = timeline
    recording.timeline = None if is_closed else timeline
    if is_complete:
        _remember_engine_timeout(recording, timeline, outcome, ["fallback"])
        yield replace(timeline, at=outcome.at)


def _ends_uneventfully(timeline: Timeline, outcome: Outcome) -> bool:
    """Return whether the player has just acted, and a full timeline shows nothing to dispute."""
    turn, cause = outcome.before.turn, outcome.cause
    return (
        outcome.admission is Admission.ACTED
        and isinstance(cause, Event)
        and cause.payload(TurnActed).by == "player"
        and not (turn is None or turn.impairment or timeline.omitted)
        and any(isinstance(e, TransitionEntry) and e.source == State.IDLE for e in timeline.entries)
        and all(map(_is_uneventful, timeline.entries))
    )


def _is_uneventful(entry: Entry) -> bool:
    if isinstance(entry, TransitionEntry):
        return entry.presence is Presence.CONNECTED and entry.target in TURN_TIME_STATES
    # Even a connect counts: it may be the only sign of a disconnect that is not yet reported.
    return (
        isinstance(entry, EventEntry)
        and entry.verdict != "refused"
        and entry.name not in PRESENCE_TRIGGERS
        and not entry.payload.get("shadow")  # The shadow report counts every turn.
    )


# -- Late reports


def _remember_timeout(recording: SeatRecording, outcome: Outcome) -> None:
    if (timeout := find_timeout(outcome)) is None:
        return
    _add_timeout(recording, timeout, outcome.at)
    if recording.timeline is not None and timeout.is_connected:
        sessions = _summarize_sessions(outcome.before, recording.users, timeout.player_id)
        fields = audit.ConnectedTimeout(
            at=to_rfc3339(timeout.ended_at), sessions=[session.as_json() for session in sessions]
        )
        recording.timeline = replace(recording.timeline, connected_timeout=dict(fields))


def _remember_engine_timeout(
    recording: SeatRecording, timeline: Timeline, outcome: Outcome, origins: Sequence[str]
) -> None:
    """Remember a turn that a step has closed without a decision, if `by` is one of `origins`.

    A dead socket is noticed seconds later, so its player would otherwise be shown as connected.
    """
    acted, start = outcome.cause, timeline.entries[0]
    if not (isinstance(acted, Event) and isinstance(acted.data, TurnActed) and timeline.facts):
        return
    is_shadow = isinstance(start, EventEntry) and start.payload.get("shadow")
    is_decided = any(isinstance(e, JsonEntry) and e.kind == "decision" for e in timeline.entries)
    if acted.data.by in origins and not (is_shadow or is_decided):
        lost = last_ended_session(outcome.seat.sessions, digest64(timeline.player_id))
        timeout = Timeout(
            *(timeline.hand_id, timeline.turn_id, timeline.player_id, timeline.started_at),
            ended_at=outcome.date,
            is_connected=timeline.facts["presence"] == Presence.CONNECTED,
            decided_at=outcome.date,
            lost_at=lost.since if lost else 0,
        )
        _add_timeout(recording, timeout, outcome.at)


def _add_timeout(recording: SeatRecording, timeout: Timeout, now: int) -> None:
    recent = (item for item in recording.timeouts if now <= item.ended_at + RETENTION)
    recording.timeouts = (*recent, timeout)[-MAX_TIMEOUTS:]


# -- Turns that are left to the engine
#
# The seat forgets a turn that is uncovered, refused, abandoned or lost. The engine still ends it,
# often with a fold that the player disputes, so its timeline continues until that is reported.


def drop_turn(recording: SeatRecording, at: int) -> SeatRecording:
    """Return what remains of a recording when a rolled-back journal's turns are dropped."""
    timeline = recording.timeline and recording.timeline.add(_uncovered_entry(at, LOST))
    return SeatRecording(uncovered=timeline or recording.uncovered)


def _new_refused_timeline(recording: SeatRecording, step: Refusal) -> Timeline | None:
    """Return the timeline of the turn that a refused event would have started, if any."""
    event, key = step.event, step.key
    if not (event and key and isinstance(start := event.data, TurnStarted)):
        return None
    if any(t and t.turn_id == start.turn_id for t in (recording.timeline, recording.uncovered)):
        return None
    started = min(event.timestamp, step.at)
    timeline = Timeline(*key, start.turn_id, start.hand_id, start.player_id, started, NO_POLICY)
    return timeline.add(_refusal_entry(step, timeline), _uncovered_entry(step.at, REFUSED))


def _new_lost_timeline(recording: SeatRecording, event: Event, outcome: Outcome) -> Timeline | None:
    """Return the timeline of a turn of which the service knows only the end, if this is one."""
    acted, seat, known = event.data, outcome.seat, recording.uncovered
    if outcome.admission is not Admission.CLOSED_BEFORE_START or not isinstance(acted, TurnActed):
        return None
    if acted.player_id is None or (known and known.turn_id == acted.turn_id):
        return None
    ids = seat.table_id, seat.number, acted.turn_id, acted.hand_id, acted.player_id
    return Timeline(*ids, outcome.date, NO_POLICY).add(_uncovered_entry(outcome.at, LOST))


def _uncovered_entry(at: int, reason: str) -> JsonEntry:
    return JsonEntry.of(audit.UncoveredEntry(kind="uncovered", at=to_rfc3339(at), reason=reason))


def _follow_uncovered(
    recording: SeatRecording, timeline: Timeline, event: Event, outcome: Outcome
) -> Iterator[Timeline]:
    """Add an event to the timeline of a turn that was left to the engine. Yield it once it ends."""
    if timeline.policy == NO_POLICY and timeline.facts is None:  # No step has shown the seat yet.
        sessions = _summarize_sessions(outcome.before, recording.users, timeline.player_id)
        timeline = replace(timeline, sessions=sessions)
    facts = find_uncovered_facts(outcome.seat, timeline)
    timeline, entry = replace(timeline, facts=facts), _event_entry(event, outcome, timeline)
    if event.name in PRESENCE_TRIGGERS:
        entry = replace(entry, presence=Presence(facts["presence"]))
    if (closing := _find_closing(timeline, event, outcome.admission)) is None:
        recording.uncovered = timeline.add(entry)
        return
    recording.uncovered = None
    # A refused start may have been a duplicate, or may now have been corrected. Only the
    # engine's report on that very turn shows that it was played without the service.
    if timeline.policy == NO_POLICY and closing not in {Admission.ACTED, Admission.CANCELLED}:
        return
    _remember_engine_timeout(recording, timeline, outcome, late_reports.BY_ENGINE)
    since = max(timeline.started_at, timeline.at)
    outages = (_outage_entry(outcome.at, *o, None) for o in outcome.context.outages if o[1] > since)
    entry = replace(entry, verdict="applied", transition=closing.id)
    yield replace(timeline.add(*outages, entry), at=outcome.at)


def _find_closing(timeline: Timeline, event: Event, admission: Admission) -> Admission | None:
    """Return how an event would have closed a turn, had the seat kept it open."""
    # A start that reuses an id is refused. A duplicate of the earlier turn's action would end its
    # timeline, which would then show that action in place of the engine's fallback.
    is_earlier = admission is Admission.TURN_CLOSED and event.timestamp < timeline.started_at
    is_other_turn = is_earlier and timeline.policy == NO_POLICY
    match event.data:
        case TurnActed(turn_id=timeline.turn_id) if not is_other_turn:
            return Admission.ACTED
        case TurnCancelled(turn_id=timeline.turn_id) if not is_other_turn:
            return Admission.CANCELLED
        case HandEnded(hand_id=timeline.hand_id):
            return Admission.HAND_OVER
        case SeatVacated(player_id=timeline.player_id) if not admission.is_ignored:
            return Admission.PLAYER_LEFT
    if event.name is Trigger.TABLE_CLOSED and not admission.is_ignored:
        return Admission.TABLE_CLOSED
    return admission if admission is Admission.TURN_STARTED else None


# -- Entries


def _refusal_entry(step: Refusal, timeline: Timeline) -> EventEntry:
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


def _remember_user(recording: SeatRecording, seat: Seat, session: int, user: str | None) -> None:
    """Note who first reported a session, and forget the sessions that the seat has evicted."""
    users = ({session: user} if user else {}) | dict(recording.users)
    recording.users = tuple((item.id, users[item.id]) for item in seat.sessions if item.id in users)


def _summarize_sessions(
    seat: Seat, users: SessionUsers, player_id: str
) -> tuple[SessionSummary, ...]:
    player, user_by_session = digest64(player_id), dict(users)
    return tuple(
        SessionSummary(
            session.id, session.since, int(session.status), user_by_session.get(session.id)
        )
        for session in seat.sessions
        if session.player == player
    )


def _header(event: Event, arrival: int, date: int) -> tuple[str, str, str, int, int, int]:
    """Return the leading fields of an `EventEntry`: the event's identity and times."""
    return event.name.value, event.id, event.source, event.timestamp, arrival, date


def _event_entry(event: Event, outcome: Outcome, timeline: Timeline) -> EventEntry:
    admission, turn = outcome.admission, outcome.seat.turn
    presence = outcome.seat.presence() if turn and event.name in PRESENCE_TRIGGERS else None
    return EventEntry(
        *_header(event, outcome.at, outcome.date if timeline.entries else timeline.started_at),
        verdict="ignored" if admission.is_ignored else "applied",
        transition=admission.id,
        reason=None,
        code=None,
        presence=presence,
        payload=_recorded_payload(event, timeline, turn.cards if turn else ()),
        user=user_of(event),
    )


def _recorded_payload(event: Event, timeline: Timeline, cards: tuple[str, ...]) -> dict[str, Any]:
    """Return the payload fields to record, including a chosen card only if it is among `cards`."""
    data = event.data
    names, fields = event.type.audit_fields, vars(data)
    if isinstance(data, TurnStarted) and (timeline.entries or data.turn_id != timeline.turn_id):
        names = _OTHER_TURN_FIELDS
    payload: dict[str, Any] = {
        field: [*value] if isinstance(value, tuple) else value
        for field in names
        if (value := fields.get(field)) is not None
    }
    if (
        cards
        and isinstance(data, CardChosen)
        and data.hand_id == timeline.hand_id
        and data.turn_id in (None, timeline.turn_id)
        and data.card in (None, *cards)
    ):
        payload["card"] = data.card  # None withdraws the choice.
    # Cards are revealed when the timeline's hand ends, so it must not hold another turn's.
    if isinstance(data, TurnActed) and data.card and data.turn_id == timeline.turn_id:
        payload["card"] = data.card
    return payload


def _effect_entries(effect: Change | TurnOutput, outcome: Outcome) -> Iterator[Entry]:
    at, cause = outcome.at, outcome.cause
    fired_at = cause.fired_at if isinstance(cause, TimerFired) else None
    if not isinstance(effect, Change):
        yield _output_entry(effect, outcome, fired_at)
        return
    if isinstance(cause, Outage):
        yield _outage_entry(at, cause.start, cause.end, effect.until)
    if not isinstance(cause, Outage) or effect.source is not effect.target:
        change = at, effect.source, effect.target, outcome.trigger, effect.until, effect.transition
        yield TransitionEntry(*change, effect.presence, fired_at, effect.budget_left_ms)


def _cut_off_entries(outcome: Outcome, timeline: Timeline) -> Iterator[JsonEntry]:
    """Yield an entry if a step stopped the turn's clock because the player was cut off."""
    old, new = outcome.before.turn, outcome.seat.turn
    if new is None or new.turn_id != timeline.turn_id or new.cut_off_at is None:
        return
    if not (old and old.is_cut_off and old.turn_id == new.turn_id):
        entry = audit.CutOffEntry(
            kind="cut_off",
            at=to_rfc3339(outcome.at),
            start=to_rfc3339(new.cut_off_at),
            stop_ms=outcome.context.cut_off_stop // MILLISECOND,
        )
        yield JsonEntry.of(entry)


def _outage_entry(at: int, start: int, end: int, until: int | None) -> JsonEntry:
    """Describe an outage from `start` to `end` that moved the deadline to `until`."""
    entry = audit.OutageEntry(
        kind="outage",
        at=to_rfc3339(at),
        start=to_rfc3339(start),
        end=to_rfc3339(end),
        until=optional_time(until),
    )
    return JsonEntry.of(entry)


def _output_entry(output: TurnOutput, outcome: Outcome, fired_at: int | None) -> JsonEntry:
    if isinstance(output, TurnUncovered):
        return _uncovered_entry(output.at, output.reason)
    if isinstance(output, SeatAdvice):
        return _advice_entry(output)
    assert isinstance(output, DecisionMade)  # noqa: S101 - the remaining kind of effect
    return _decision_entry(output, outcome, fired_at or output.at)


def _advice_entry(advice: SeatAdvice) -> JsonEntry:
    entry = audit.AdviceEntry(
        kind="advice",
        at=to_rfc3339(advice.at),
        advice=advice.advice,
        when=advice.when,
        decisions=advice.decisions,
        hands=advice.hands,
    )
    return JsonEntry.of(entry)


def _decision_entry(decision: DecisionMade, outcome: Outcome, fired_at: int) -> JsonEntry:
    discard: audit.Discard = {}
    if decision.card is not None:
        discard["card"] = decision.card

    allowances: audit.Allowances = {}
    if decision.budget_left_ms is not None:
        allowances["budget_left_ms"] = decision.budget_left_ms
    if decision.protection_left is not None:
        allowances["protection_left"] = decision.protection_left
    if reason := find_protection_denial(outcome, decision):
        allowances["protection_denied_for"] = reason

    is_published = decision.basis is Basis.PUBLISHED
    entry: audit.DecisionEntry = {
        "kind": "decision",
        "action": decision.action.value,
        **discard,
        "rule": decision.rule.value,
        "basis": decision.basis.value,
        "clause": RATIONALES[decision.rule].source if is_published else ASSUMPTION,
        "deadline": to_rfc3339(decision.at),
        "processed_at": to_rfc3339(fired_at),
        "late_ms": lateness_ms(decision.at, fired_at),
        "connected": decision.connected,
        **allowances,
    }
    return JsonEntry.of(entry)
