"""Continue the timeline of a turn that is left to the engine.

A turn is *left to the engine* in one of four ways:

- The policy does not cover the turn.
- The turn's `turn.started` was refused.
- The service *abandoned* the turn, after an internal error or a day-long pause without events.
- The service *lost* the turn: it never saw the start, or the broker rolled the journal back.

The seat forgets such a turn. The engine still ends it, often with a fold that the player disputes.
So its timeline continues in `SeatRecording.uncovered` until the engine reports the turn's end.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from actors.contract.audit import ALREADY_PAUSED, BY_ENGINE, LEFT_TO_ENGINE, LOST, REFUSED
from actors.shard.result import Abandonment, Refusal
from actors.timeline import replays
from actors.timeline.entries import event_entry, past_outage_entries, refusal_entry, uncovered_entry
from actors.timeline.facts import find_facts, find_uncovered_facts
from actors.timeline.recording import SeatRecording, summarize_sessions
from actors.timeline.seating import add_earlier_leave, undo_uncovered_leave
from actors.timeline.timeline import NO_POLICY, EventEntry, Timeline, TransitionEntry
from actors.timeline.timeouts import remember_engine_timeout
from statecharts.admission import Admission
from statecharts.base.states import PRESENCE_TRIGGERS, Signal, State, Trigger
from statecharts.base.time import Instant
from statecharts.machine import ABANDONED, Outcome
from statecharts.messages.events import Event
from statecharts.messages.payloads import (
    CardChosen,
    DiscardTurn,
    HandEnded,
    SeatVacated,
    TurnActed,
    TurnCancelled,
    TurnExtended,
    TurnStarted,
)
from statecharts.model.presence import Presence
from statecharts.model.table import Table


def follow(recording: SeatRecording, event: Event, outcome: Outcome) -> Iterator[Timeline]:
    """Add an event to `recording.uncovered`, and yield that timeline if the event ends its turn."""
    timeline = _new_lost_timeline(recording, event, outcome) or recording.uncovered
    if timeline is None:
        return
    closing = _find_closing(timeline, event, outcome.admission)
    # After a refused start, the seat may still hold another turn. Leave out what ends or extends
    # that turn. Its action would otherwise be read as this turn's, and could hide a fallback.
    if closing is None and outcome.admission.signal in (Signal.CLOSE, Signal.EXTEND):
        return

    # If the turn's start was refused or never seen, the timeline does not list the player's
    # sessions yet. Add them at the first step that shows the seat.
    if timeline.policy == NO_POLICY and timeline.facts is None:
        sessions = summarize_sessions(outcome.before, recording.users, timeline.player_id)
        timeline = replace(timeline, sessions=sessions)
        timeline = add_earlier_leave(timeline, outcome.before, outcome.at)

    seat = outcome.seat
    # If the event closes the turn, take the facts from the seat as it was before the step. When a
    # player vacates the seat, the step discards their sessions.
    if closing:
        seat = undo_uncovered_leave(outcome.before, timeline, event)
    facts = find_uncovered_facts(seat, timeline)
    timeline = replace(timeline, facts=facts)

    entry = event_entry(event, outcome, timeline)
    if event.name in PRESENCE_TRIGGERS:
        entry = replace(entry, presence=Presence(facts.presence))
    elif _is_left_to_engine(event, timeline):
        # Replace the seat's verdict. The seat does not have this turn, so it has judged the event
        # as if the turn were closed or had not started.
        if outcome.admission is Admission.DUPLICATE or _is_repeated(entry, timeline):
            entry = replace(entry, verdict="ignored", transition=Admission.DUPLICATE.id)
        else:
            entry = replace(entry, verdict="applied", transition=LEFT_TO_ENGINE)

    if closing is None:
        recording.uncovered = timeline.add(entry)
        return
    recording.uncovered = None
    # Write no record for a refused start, unless the engine reports an action or a cancellation for
    # that same turn. The start may have been a duplicate, or the engine may have sent a corrected
    # one. Only such a report shows that the turn was played without the service.
    if timeline.policy == NO_POLICY and closing not in {Admission.ACTED, Admission.CANCELLED}:
        return
    remember_engine_timeout(recording, timeline, outcome, BY_ENGINE)
    since = max(timeline.started_at, timeline.at)
    outages = past_outage_entries(outcome, since, until=None)
    entry = replace(entry, verdict="applied", transition=closing.id)
    timeline = timeline.add(*outages, entry)
    yield from replays.rebuild_record(recording.last, timeline)
    recording.last = replays.follow_ending(timeline)
    yield replace(timeline, at=outcome.at)


def record_refusal(recording: SeatRecording, step: Refusal) -> None:
    """Add a refused message to `recording.uncovered`. A refused start begins a new timeline."""
    if refused := _new_refused_timeline(recording, step):
        recording.uncovered = refused
    elif timeline := recording.uncovered:
        recording.uncovered = timeline.add(refusal_entry(step, timeline))


def record_abandonment(recording: SeatRecording, step: Abandonment) -> Iterator[Timeline]:
    """Yield the record of an abandoned turn, and keep its timeline until the engine ends it."""
    timeline = recording.timeline
    if timeline is None:
        return
    recording.timeline = None

    before = step.before
    at = step.notice.at
    closing = TransitionEntry(
        at=at,
        source=before.state,
        target=State.IDLE,
        trigger=Trigger.DEADLINE,
        until=None,
        transition=ABANDONED,
        presence=before.presence(),
        processed_at=None,
    )
    timeline = timeline.add(uncovered_entry(at, step.notice.reason), closing)
    if before.turn:
        facts = find_facts(before, before.turn.clock.reading(Instant(at)))
        timeline = replace(timeline, facts=facts)
    recording.uncovered = replace(timeline, at=at)
    yield recording.uncovered


def drop_turn(recording: SeatRecording, at: int) -> SeatRecording:
    """Return what remains of a seat's recording after the broker has rolled the journal back.

    The seat's turn is dropped, but its timeline is kept, as that of a lost turn. The timeouts, the
    shadows and the sessions' users are discarded.
    """
    if recording.timeline is None:
        return SeatRecording(uncovered=recording.uncovered, last=recording.last)
    lost = recording.timeline.add(uncovered_entry(at, LOST))
    return SeatRecording(uncovered=lost, last=recording.last)


def add_earlier_pause(timeline: Timeline, table: Table) -> Timeline:
    """Add an entry for the pause during which a turn starts, if there is one.

    The entry is incomplete, because the table stores only the pause event's source and date.
    """
    start = timeline.start
    pauses = [event for event in table.pause_events if not event.resumed]
    if table.paused_at is None or start is None or not pauses:
        return timeline
    pause = next((event for event in pauses if event.source == start.source), pauses[-1])
    # If the pause's timestamp was in the future, `pause.date` is not when it happened.
    date = max(pause.date, table.paused_at)

    entry = EventEntry.reconstruct(
        Trigger.TABLE_PAUSED,
        ALREADY_PAUSED,
        {},
        source=pause.source,
        date=date,
        arrival=start.arrival,
    )
    return timeline.add(entry)


def _new_refused_timeline(recording: SeatRecording, step: Refusal) -> Timeline | None:
    """Return the timeline of the turn that a refused event would have started, if any."""
    event = step.event
    if event is None or step.key is None or not isinstance(event.data, TurnStarted):
        return None
    start = event.data
    for known in (recording.timeline, recording.uncovered):
        if known and known.turn_id == start.turn_id:
            return None

    table_id, seat = step.key
    timeline = Timeline(
        table_id=table_id,
        seat=seat,
        turn_id=start.turn_id,
        hand_id=start.hand_id,
        player_id=start.player_id,
        started_at=min(event.timestamp, step.at),
        policy=NO_POLICY,
        cards=start.cards if isinstance(start, DiscardTurn) else (),
    )
    timeline = timeline.add(refusal_entry(step, timeline), uncovered_entry(step.at, REFUSED))
    timeline = replays.mark_replay(timeline, recording.last, is_refused=True)
    return add_earlier_pause(timeline, step.table)


def _new_lost_timeline(recording: SeatRecording, event: Event, outcome: Outcome) -> Timeline | None:
    """Return a new timeline if an event reports the action of a turn whose start was never seen."""
    acted = event.data
    known = recording.uncovered
    if outcome.admission is not Admission.CLOSED_BEFORE_START or not isinstance(acted, TurnActed):
        return None
    if acted.player_id is None or (known and known.turn_id == acted.turn_id):
        return None

    timeline = Timeline(
        table_id=outcome.seat.table_id,
        seat=outcome.seat.number,
        turn_id=acted.turn_id,
        hand_id=acted.hand_id,
        player_id=acted.player_id,
        started_at=outcome.date,
        policy=NO_POLICY,
    )
    timeline = timeline.add(uncovered_entry(outcome.at, LOST))
    return replays.mark_replay(timeline, recording.last)


def _is_left_to_engine(event: Event, timeline: Timeline) -> bool:
    """Return whether an event would have changed a turn's time or card, had the seat kept it."""
    match event.data:
        case TurnExtended(turn_id=timeline.turn_id):
            return True
        case CardChosen(hand_id=timeline.hand_id, turn_id=None | timeline.turn_id):
            return bool(timeline.cards)
    return event.name in (Trigger.TABLE_PAUSED, Trigger.TABLE_RESUMED)


def _is_repeated(entry: EventEntry, timeline: Timeline) -> bool:
    events = (item for item in timeline.entries if isinstance(item, EventEntry))
    known = (_identify(event) for event in events if event.verdict == "applied")
    return _identify(entry) in known


def _identify(event: EventEntry) -> tuple[object, ...]:
    # Compare card choices by their event ids. A choice of a card that the player does not hold is
    # recorded without the card, so all such choices have the same payload. Marking one as the
    # duplicate of another would reveal, during the hand, that the player holds neither card.
    content = event.id if event.name == Trigger.CARD_CHOSEN else event.payload
    return event.name, event.source, event.timestamp, content


def _find_closing(timeline: Timeline, event: Event, admission: Admission) -> Admission | None:
    """Return how an event would have closed a turn, had the seat kept it open."""
    # Suppose that an engine plays turn A, and then starts turn B with the same id. B's start is
    # refused, and B gets a timeline. A duplicate of A's `turn.acted` must not close B's timeline,
    # which would then show A's action in place of the fallback that really ended B.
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
