"""Record the holds for which a turn has waited.

A long hold postpones a turn's deadline up to 40 times. An entry for each postponement would crowd
out the turn's events, so each hold has one entry, which the next postponement replaces.
"""

from msgspec.structs import replace

from actors.contract import audit
from actors.timeline.facts import as_step
from actors.timeline.timeline import Entry, JsonEntry, Timeline, optional_time
from statecharts.base.time import to_rfc3339
from statecharts.machine import Outcome
from statecharts.model.impairment import hold_stops


def record_holds(timeline: Timeline, outcome: Outcome) -> Timeline:
    """Return the timeline with the holds that a step has added to its turn, or prolonged."""
    before = outcome.before.turn
    turn = outcome.seat.turn
    assert before is not None and turn is not None  # noqa: S101, PT018 - only turns are held
    step = as_step(outcome, outcome.seat)
    known_starts = {hold.start for hold in before.holds}
    for hold, (start, end) in zip(turn.holds, hold_stops(step), strict=True):
        if hold in before.holds:
            continue
        if hold.start in known_starts:
            timeline = _without_last_hold(timeline)
        entry = audit.Hold(
            at=to_rfc3339(outcome.at),
            cause=hold.cause.value,
            start=to_rfc3339(start),
            end=to_rfc3339(end),
            until=optional_time(outcome.seat.deadline),
        )
        timeline = timeline.add(JsonEntry.of(entry))
    return timeline


def _without_last_hold(timeline: Timeline) -> Timeline:
    """Remove the entry of the latest hold, which is the only one that can be prolonged."""
    entries = list(timeline.entries)
    indexes = [index for index, entry in enumerate(entries) if _is_hold(entry)]
    if indexes:
        del entries[indexes[-1]]
    return replace(timeline, entries=tuple(entries))


def _is_hold(entry: Entry) -> bool:
    return isinstance(entry, JsonEntry) and entry.kind == "hold"
