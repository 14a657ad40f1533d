"""Work out whether the operator was at fault in a turn. The module `ending` defines the terms."""

from collections.abc import Iterator

from actors.contract.audit import NOT_COVERED, CutOff
from actors.explain.connection import Connection
from actors.explain.ending import Ending, How
from actors.explain.record import Timeline
from statecharts.base.states import Impairment, Trigger
from statecharts.model.presence import Presence

# A fault is one of these, or an `Impairment`.
LOST_ACTION = "lost-action"
RESTART = "engine-restart"
NO_GATEWAY = "no-gateway"
FALLBACK = "fallback"
LATE_REPORT = "late-report"


def find_faults(timeline: Timeline, ending: Ending, connection: Connection) -> Iterator[str]:
    """Yield the operator's failures that are known to have affected a turn, gravest first."""
    link = timeline.replay_of
    if link and link.by == How.PLAYER:
        yield LOST_ACTION
    # If the earlier turn has no action, the player may have acted just before the engine stopped.
    if (link and link.action is None and link.by is None) or was_restarted(timeline, ending):
        yield RESTART
    if ending.is_shadow or ending.uncovered in NOT_COVERED:
        return

    if timeline.facts.held_ms:
        yield NO_GATEWAY
    if ending.how is How.FALLBACK or ending.uncovered:
        yield FALLBACK
    if timeline.facts.impairment and not is_precaution(timeline, connection):
        yield timeline.facts.impairment
    if _was_reported_late(ending, connection):
        yield LATE_REPORT


def was_restarted(timeline: Timeline, ending: Ending) -> bool:
    """Return whether another engine closed a turn, as it does when it takes a table over."""
    is_withdrawn = ending.by in (Trigger.TURN_CANCELLED, Trigger.TURN_STARTED)
    if not is_withdrawn or timeline.opening is None:
        return False
    return ending.source not in (None, timeline.opening.source)


def is_precaution(timeline: Timeline, connection: Connection) -> bool:
    """Return whether a turn is impaired only by a gateway that the player had already left.

    The player may have tried to return through that gateway, so the turn is free. But they may as
    well have closed their app for the day, and another gateway may have been serving.
    """
    facts = timeline.facts
    if facts.impairment not in (Impairment.GATEWAY_SILENT, Impairment.GATEWAY_RESET):
        return False
    if facts.lost_to_gateway or facts.held_ms or timeline.select(CutOff):
        return False
    was_silent = any(period.presence == Presence.UNKNOWN for period in connection.periods)
    return facts.disconnected_at is not None and not was_silent


def _was_reported_late(ending: Ending, connection: Connection) -> bool:
    decision = ending.awaited_decision
    if decision is None:
        return False
    disconnect = connection.late_disconnect
    if disconnect and (disconnect.missed != "nothing" or disconnect.by_operator):
        return True
    reconnect = connection.late_reconnect
    return reconnect is not None and reconnect.time <= decision.deadline
