"""Record a card choice that preceded its discard, or that did not count (clause D6b).

Under some policies, a disconnected player's choice counts only if it was made before the discard
timer started. A later choice is called a *late choice* here. Only the decision shows whether that
rule applies, so the choice's entry is marked when the turn is decided.
"""

from msgspec.structs import replace

from actors.contract.audit import ALREADY_CHOSEN, CHOICE_NOT_COUNTED
from actors.timeline.timeline import Entry, EventEntry, Timeline
from statecharts.admission import Admission
from statecharts.admission.discards import find_stored_choice, precedes_timer
from statecharts.base.states import Trigger
from statecharts.machine import Outcome
from statecharts.model.entitlements import needs_early_choice
from statecharts.model.step import Step
from statecharts.model.turn import CardChoice, Turn


def add_earlier_choice(timeline: Timeline, outcome: Outcome) -> Timeline:
    """Add an entry if a card had been chosen when a step started a discard.

    If the player does not hold that card, the choice has no effect. Without the entry, the record
    would then suggest that the player chose nothing.
    """
    turn = outcome.seat.turn
    if turn is None or turn.kind != "discard":
        return timeline
    choice = find_stored_choice(outcome.seat, turn)
    if choice is None or choice.card is None or choice.is_initial:
        return timeline
    if choice.source == turn.engine and choice.date > turn.date:
        return timeline  # It was made during the turn, and has overtaken the start.

    # Add the entry whether or not the player holds the card. Otherwise it would show, during the
    # hand, which of the two is the case.
    payload = {"card": choice.card} if choice.card in turn.cards else {}
    entry = EventEntry.reconstruct(
        Trigger.CARD_CHOSEN,
        ALREADY_CHOSEN,
        payload,
        source=choice.source,
        date=choice.date,
        arrival=outcome.at,
    )
    return timeline.add(entry)


def mark_uncounted_choice(timeline: Timeline, outcome: Outcome) -> Timeline:
    """Mark the player's last late choice, if the step's decision disregarded late choices."""
    turn = outcome.seat.turn
    if turn is None or turn.kind != "discard" or turn.decision is None:
        return timeline
    context = outcome.context
    step = Step(
        outcome.seat, outcome.cause, outcome.at, outcome.date, turn.policy, context, context.table
    )
    if not needs_early_choice(step):
        return timeline

    entries = list(timeline.entries)
    # Mark the choice even if the player does not hold its card. Otherwise the mark would reveal,
    # during the hand, that the player holds that card.
    last = _find_last_late_choice(entries, turn)
    if last is not None:
        entries[last] = replace(entries[last], transition=CHOICE_NOT_COUNTED)
    elif turn.choice and turn.choice != turn.early_choice and turn.choice.date > turn.date:
        _insert_choice(entries, turn.choice)
    return replace(timeline, entries=tuple(entries))


def _find_last_late_choice(entries: list[Entry], turn: Turn) -> int | None:
    """Return the index of the last late choice. Within one source, the latest date wins."""
    last = None
    latest_dates: dict[str, int] = {}
    for index, entry in enumerate(entries):
        if not isinstance(entry, EventEntry) or not _is_late_choice(entry, turn):
            continue
        if entry.effective_time >= latest_dates.get(entry.source, 0):
            latest_dates[entry.source] = entry.effective_time
            last = index
    return last


def _is_late_choice(entry: EventEntry, turn: Turn) -> bool:
    if entry.transition != Admission.CARD_CHOSEN.id:
        return False
    return not precedes_timer(turn, entry.source, entry.timestamp or entry.arrival, entry.arrival)


def _insert_choice(entries: list[Entry], choice: CardChoice) -> None:
    """Add an entry for a choice that overtook the turn's start, or whose entry was dropped.

    The seat stores neither the event's id nor its arrival, so the id is "?" and the arrival is an
    estimate.
    """
    events = {index: entry for index, entry in enumerate(entries) if isinstance(entry, EventEntry)}
    opened = min((event.arrival for event in events.values()), default=choice.date)
    arrival = max(choice.date, opened)
    later = (index for index, event in events.items() if event.arrival > arrival)
    entry = EventEntry.reconstruct(
        Trigger.CARD_CHOSEN,
        CHOICE_NOT_COUNTED,
        {"card": choice.card},
        source=choice.source,
        date=choice.date,
        arrival=arrival,
    )
    entry = replace(entry, timestamp=choice.date)
    entries.insert(next(later, len(entries)), entry)
