"""Work out whether a failure of the operator affected a turn, and how sure that is.

A fault is *certain* if the player was connected, or had acted, when the operator failed. It is
*possible* if they were already away, or if the record does not show which came first. The headline,
the reply and the list of losses all take their verdict from `find_faults`.

The module `ending` defines the other terms.
"""

from collections.abc import Iterator
from typing import NamedTuple

from actors.contract.audit import NOT_COVERED, CutOff, LateHold, Outage
from actors.explain.connection import Connection
from actors.explain.ending import Ending, How
from actors.explain.record import Timeline
from statecharts.admission import Admission
from statecharts.base.states import Impairment, Trigger
from statecharts.model.presence import Presence

LOST_ACTION = "lost-action"
RESTART = "engine-restart"
NO_GATEWAY = "no-gateway"
FALLBACK = "fallback"
LATE_REPORT = "late-report"
GATEWAY_FAILURES = (Impairment.GATEWAY_SILENT, Impairment.GATEWAY_RESET)
_DELAYABLE_EVENTS = (Trigger.TABLE_PAUSED, Trigger.TABLE_RESUMED, Trigger.TURN_EXTENDED)


class Fault(NamedTuple):
    """A failure of the operator that affected a turn, or may have."""

    cause: str
    """One of this module's constants, or an `Impairment`."""
    is_certain: bool


def find_faults(timeline: Timeline, ending: Ending, connection: Connection) -> list[Fault]:
    """Return a turn's faults, with the certain ones first, and otherwise the gravest first."""
    faults = list(_find_engine_faults(timeline, ending, connection))
    if ending.is_shadow or ending.uncovered in NOT_COVERED:
        # The service had no part in the turn, so only the loss of the connection can have mattered.
        faults += _find_gateway_faults(timeline, connection, None)
    else:
        faults += _find_service_faults(timeline, ending, connection)
    return sorted(faults, key=lambda fault: not fault.is_certain)


def was_restarted(timeline: Timeline, ending: Ending) -> bool:
    """Return whether another engine closed a turn, as it does when it takes a table over."""
    is_withdrawn = ending.by in (Trigger.TURN_CANCELLED, Trigger.TURN_STARTED)
    if not is_withdrawn or timeline.opening is None:
        return False
    return ending.source not in (None, timeline.opening.source)


def is_outdated(timeline: Timeline) -> bool:
    """Return whether a turn was decided only because an extension or a pause was delayed."""
    return any(event.transition_id == Admission.MISSED_BY_DECISION.id for event in timeline.events)


def _find_engine_faults(
    timeline: Timeline, ending: Ending, connection: Connection
) -> Iterator[Fault]:
    # No record shows when an engine failed. So the player must have been connected for the whole
    # time in which that can have happened.
    link = timeline.replay_of
    if (link and link.by == How.PLAYER) or (timeline.replay and ending.how is How.PLAYER):
        yield Fault(LOST_ACTION, is_certain=True)
    if link and link.by is None:
        # The player may have acted while the engine was down, even if the service then decided.
        yield Fault(RESTART, connection.was_connected(link.started_at, timeline.start))
    if timeline.follows and timeline.follows.by in (None, How.PLAYER):
        yield Fault(RESTART, is_certain=False)
    if was_restarted(timeline, ending):
        yield Fault(RESTART, connection.was_connected(timeline.start, ending.at))


def _find_service_faults(
    timeline: Timeline, ending: Ending, connection: Connection
) -> Iterator[Fault]:
    facts = timeline.facts
    outages = [outage.start for outage in timeline.select(Outage)]
    if facts.held_ms:
        yield Fault(NO_GATEWAY, connection.was_cut_off and not connection.was_only_restated)
    if ending.how is How.FALLBACK or (ending.uncovered and ending.how is not How.PLAYER):
        failed_by = min(outages, default=timeline.last_time)
        yield Fault(FALLBACK, connection.was_connected(min(timeline.start, failed_by), failed_by))

    if facts.impairment and facts.impairment not in GATEWAY_FAILURES:
        times = outages
        if facts.impairment == Impairment.LATE_START:
            times = [timeline.start]
        elif facts.impairment == Impairment.LATE_EVENT:
            times = [
                item.effective_time for item in timeline.events if item.type in _DELAYABLE_EVENTS
            ]
        yield Fault(facts.impairment, any(connection.was_connected(time, time) for time in times))
    # The service had decided too early, so it gave no grace for a drop in the rest of the turn.
    change = connection.late_change
    has_dropped = change and not change.is_return and change.time < ending.at
    if has_dropped and ending.is_delayed and is_outdated(timeline):
        yield Fault(Impairment.LATE_EVENT, is_certain=True)
    yield from _find_gateway_faults(timeline, connection, facts.impairment)
    yield from _find_late_reports(timeline, ending, connection)


def _find_gateway_faults(
    timeline: Timeline, connection: Connection, impairment: str | None
) -> Iterator[Fault]:
    # The impairment alone would miss some victims. The service forgets a crashed gateway after five
    # minutes, and the turns of the players who are still locked out are then no longer impaired.
    is_impaired = impairment in GATEWAY_FAILURES
    uncertain = connection.uncertain_disconnect
    if not (is_impaired or connection.was_cut_off or (uncertain and uncertain.by_operator)):
        return

    cause: str = Impairment.GATEWAY_RESET
    if connection.was_only_restated:
        cause = Impairment.OUTAGE  # The gateway did nothing wrong. It had lost the broker too.
    elif impairment and is_impaired:
        cause = impairment
    elif any(period.presence == Presence.UNKNOWN for period in connection.periods):
        cause = Impairment.GATEWAY_SILENT
    # A player with two sessions, or one who has moved to another gateway, stays connected.
    stops = [stop.start for stop in timeline.select(CutOff)]
    was_present = any(connection.was_connected(time, time) for time in stops)
    was_present = was_present or timeline.facts.disconnects == 0
    yield Fault(cause, connection.was_cut_off or (is_impaired and was_present and not uncertain))


def _find_late_reports(
    timeline: Timeline, ending: Ending, connection: Connection
) -> Iterator[Fault]:
    decision = ending.awaited_decision
    if decision is None or ending.how is How.PLAYER:
        return
    disconnect = connection.late_disconnect
    if disconnect and (disconnect.missed != "nothing" or disconnect.by_operator):
        yield Fault(LATE_REPORT, is_certain=connection.uncertain_disconnect is None)
    reconnect = connection.late_reconnect
    if reconnect and reconnect.time <= decision.deadline:
        yield Fault(LATE_REPORT, is_certain=True)
    if timeline.select(LateHold):
        yield Fault(NO_GATEWAY, is_certain=False)
