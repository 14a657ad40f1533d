"""Work out whether a failure of the operator affected a turn, and how sure that is.

A fault is *certain* only if the record shows what the player lost: an action that they had made and
did not get, or time that a late report cost them. After any other failure, nobody knows whether
they lost anything, so the fault is *possible*. The headline, the reply and the list of losses all
take their verdict from `find_faults`.

The module `ending` defines the other terms.
"""

from collections.abc import Iterator
from typing import NamedTuple

from actors.contract.audit import NOT_COVERED, LateHold
from actors.explain.connection import Connection
from actors.explain.ending import KNOWN_ACTIONS, Ending, How
from actors.explain.record import Timeline
from statecharts.base.states import Impairment, Trigger
from statecharts.model.presence import LEFT, Presence
from statecharts.policies.rules import Action, is_named_in

LOST_ACTION = "lost-action"
RESTART = "engine-restart"
NO_GATEWAY = "no-gateway"
FALLBACK = "fallback"
LATE_REPORT = "late-report"
UNCONFIRMED = "unconfirmed"
GATEWAY_FAILURES = (Impairment.GATEWAY_SILENT, Impairment.GATEWAY_RESET)


class Fault(NamedTuple):
    """A failure of the operator that affected a turn, or may have."""

    cause: str
    """One of this module's constants, or an `Impairment`."""
    is_certain: bool = False


def find_faults(timeline: Timeline, ending: Ending, connection: Connection) -> list[Fault]:
    """Return a turn's faults, with the certain ones first, and otherwise the gravest first."""
    faults = list(_find_engine_faults(timeline, ending))
    if ending.is_shadow or ending.uncovered in NOT_COVERED:
        # The service had no part in the turn, so only the loss of the connection can have mattered.
        faults += _find_gateway_faults(connection, None)
    else:
        faults += _find_service_faults(timeline, ending, connection)
    return sorted(faults, key=lambda fault: not fault.is_certain)


def _find_engine_faults(timeline: Timeline, ending: Ending) -> Iterator[Fault]:
    earlier = timeline.replay_of
    replay = timeline.replay
    # Nothing is lost if the player's action counts in the end, as when an app repeats a click.
    stands = replay.by in (None, How.PLAYER) if replay else ending.how is How.PLAYER
    decided = ending.decision.action if ending.decision else None
    automatic = replay.action if replay else ending.action or decided
    if not stands and replay and ending.how is How.PLAYER:
        yield _judge_lost_action(ending.action, automatic, may_be_undo=replay.may_be_undo)
    elif not stands and earlier and earlier.by == How.PLAYER:
        yield _judge_lost_action(earlier.action, automatic, may_be_undo=earlier.may_be_undo)

    # The player may have acted while the engine was down, even if the service then decided.
    is_repeat = earlier and earlier.by is None
    may_be_repeat = timeline.follows and timeline.follows.by in (None, How.PLAYER)
    if is_repeat or may_be_repeat or ending.was_restarted:
        yield Fault(RESTART)


def _judge_lost_action(lost: str | None, automatic: str | None, *, may_be_undo: bool) -> Fault:
    """Return the fault for an action that did not stand, which is certain if it made a difference.

    The player may have got what they chose if both names can mean the same. That includes two
    discards, because a link between turns has no card, and an engine's own code, such as "F".
    """
    chosen = _find_meanings(lost)
    got = _find_meanings(automatic)
    if Action.CHECK in got:
        got.add("call")  # An engine may use that name even if there is nothing to call.
    got = got or {Action.CHECK, Action.FOLD}
    got.discard(Action.PROTECT)  # A player's own "all in" is a bet.
    is_different = bool(chosen) and chosen.isdisjoint(got)
    return Fault(LOST_ACTION, is_certain=is_different and not may_be_undo)


def _find_meanings(name: str | None) -> set[str]:
    return {action for action in KNOWN_ACTIONS if is_named_in(name or "", action)}


def _find_service_faults(
    timeline: Timeline, ending: Ending, connection: Connection
) -> Iterator[Fault]:
    facts = timeline.facts
    if facts.held_ms:
        yield Fault(NO_GATEWAY)
    if ending.how is How.FALLBACK or (ending.uncovered and ending.how is not How.PLAYER):
        yield Fault(FALLBACK)
    if facts.impairment and facts.impairment not in GATEWAY_FAILURES:
        yield Fault(facts.impairment)
    if connection.unseen_loss:  # It got no grace period, because the service had already decided.
        yield Fault(Impairment.LATE_EVENT, is_certain=True)
    yield from _find_gateway_faults(connection, facts.impairment)
    yield from _find_late_reports(timeline, ending, connection)

    # An engine that has crashed reports nothing, and has lost any click that was made meanwhile.
    has_answered = ending.is_action or (ending.source and ending.source == ending.opened_by)
    if ending.awaited_decision and not has_answered:
        yield Fault(UNCONFIRMED)


def _find_gateway_faults(connection: Connection, impairment: str | None) -> Iterator[Fault]:
    # The impairment alone would miss some victims. The service forgets a crashed gateway after five
    # minutes, and the turns of the players who are still locked out are then no longer impaired.
    is_impaired = impairment in GATEWAY_FAILURES
    doubt = connection.spans.doubt
    if not (is_impaired or connection.was_cut_off or (doubt and doubt.span.by_operator)):
        return

    cause: str = Impairment.GATEWAY_RESET
    if connection.was_only_restated:
        cause = Impairment.OUTAGE  # The gateway did nothing wrong. It had lost the broker too.
    elif impairment and is_impaired:
        cause = impairment
    elif any(period.presence == Presence.UNKNOWN for period in connection.spans.periods):
        cause = Impairment.GATEWAY_SILENT
    yield Fault(cause)


def _find_late_reports(
    timeline: Timeline, ending: Ending, connection: Connection
) -> Iterator[Fault]:
    if ending.awaited_decision is None or ending.how is How.PLAYER:
        return
    disconnect = connection.late_loss
    if disconnect and (disconnect.missed != "nothing" or disconnect.by_operator):
        # A gateway's silence or reset does not show that the player's socket had closed.
        has_closed = disconnect.trigger in (Trigger.PLAYER_DISCONNECTED, LEFT)
        # A turn that was already impaired may have had its one cut-off stop.
        has_cost = disconnect.missed != "nothing" or not timeline.facts.impairment
        yield Fault(LATE_REPORT, has_closed and has_cost and connection.spans.doubt is None)
    reconnect = connection.late_reconnect
    if reconnect and reconnect.was_in_time:
        # A connected player would have had the buffer. Any other time depends on the policy.
        yield Fault(LATE_REPORT, not timeline.had_buffer and timeline.extra_time is None)
    if timeline.select(LateHold):
        yield Fault(NO_GATEWAY)
