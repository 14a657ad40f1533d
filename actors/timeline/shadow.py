"""Compare an engine's own timeouts with the policy, for the shadow mode report.

In a *shadow turn*, the engine runs its own timer, and the service only observes. When the engine
times the player out, the real seat closes the turn. A copy of the seat, called a `Shadow`, keeps
the turn open. Running the copy's timers to their end shows what the policy would have done, and
that result is a `Finding`.

Later connection events, pauses and resumes are applied to the copy too. If such an event changes
the finding, a new revision of the audit record is written. Copies need no real timers, publish
nothing and affect no decision.

In this module, *cut off* means that the engine's timeout came before the policy's. It has nothing
to do with a gateway's failure. Times are microseconds since the Unix epoch.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from msgspec import convert, to_builtins
from msgspec.structs import replace

from actors.contract.audit import ComparisonData, ComparisonResult, PolicyVersion
from actors.timeline.timeline import optional_time
from statecharts import machine
from statecharts.base.digests import digest128
from statecharts.base.money import in_big_blinds
from statecharts.base.states import OPEN_STATES, PRESENCE_TRIGGERS, State, Trigger
from statecharts.base.time import MILLISECOND, SECOND, to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.outputs import to_cloudevent
from statecharts.messages.payloads import TurnActed
from statecharts.model import seat as seats
from statecharts.model.context import ShardContext
from statecharts.model.presence import Presence, last_ended_session
from statecharts.model.seat import Seat
from statecharts.model.step import TimerFired
from statecharts.model.stored import Stored
from statecharts.model.turn import Turn
from statecharts.policies.policy import Policy
from statecharts.policies.rules import is_name_of

TYPE = "seatwarden.turn.comparison.v1"
MAX_SHADOWS = 16
"""The number of timeouts that are followed at one seat at a time."""
TOLERANCE = SECOND // 2
"""By how much the policy's time must outlast the engine's for the result to be `CUT_OFF`.

The engine's timer and the service's never expire at quite the same instant.
"""
_FOLLOWED = {*PRESENCE_TRIGGERS, Trigger.TABLE_PAUSED, Trigger.TABLE_RESUMED}


class Finding(Stored, frozen=True):
    """The result for one timeout, with the policy's decision if it would have made one."""

    result: ComparisonResult
    action: str | None = None
    rule: str | None = None
    deadline: int | None = None
    """When the policy would have decided."""
    returned_at: int | None = None
    """For `CUT_OFF`, when the player reconnected, if that was in time to need no decision."""
    disconnected_at: int | None = None
    """For `CUT_OFF`, when the player's last session ended, if a disconnect was reported."""


class Shadow(Stored, frozen=True):
    """A turn that its engine closed at `closed_at`, continued under the policy."""

    seat: Seat
    closed_at: int
    engine_action: str | None
    time_ended: int = 0
    """When the latest of the copy's timers expired, not counting the buffer. 0 if none has."""
    finding: Finding | None = None
    """The finding of the latest record."""
    revision: int = 0
    timed_out_at: int | None = None
    """When the engine acted. `closed_at` is when its report arrived."""


class Comparison(NamedTuple):
    """The audit record of a finding. Readers keep the greatest `revision` for each turn."""

    turn: Turn
    shadow: Shadow
    finding: Finding

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        shadow = self.shadow
        seat = shadow.seat
        id_ = digest128(
            TYPE, seat.table_id, seat.number, self.turn.turn_id, shadow.closed_at, shadow.revision
        )
        time = max(shadow.timed_out_at or shadow.closed_at, self.turn.date)
        subject = f"{seat.table_id}/{seat.number}"
        return to_cloudevent(TYPE, id_, time, subject, to_builtins(self._data()))

    def _data(self) -> ComparisonData:
        turn, shadow, finding = self
        waited_until = finding.returned_at or finding.deadline or 0
        return ComparisonData(
            table_id=shadow.seat.table_id,
            seat=shadow.seat.number,
            hand_id=turn.hand_id,
            turn_id=turn.turn_id,
            player_id=turn.player_id,
            started_at=to_rfc3339(turn.clock.started),
            policy=PolicyVersion(name=turn.policy.name, digest=turn.policy.digest),
            revision=shadow.revision,
            engine_action=shadow.engine_action,
            result=finding.result.value,
            returned=finding.returned_at is not None,
            disconnected_at=optional_time(finding.disconnected_at),
            returned_at=optional_time(finding.returned_at),
            pot_big_blinds=in_big_blinds(turn.stakes.pot, turn.stakes.big_blind),
            wait_ms=max(0, waited_until - shadow.closed_at) // MILLISECOND,
            action=finding.action,
            rule=finding.rule,
            deadline=optional_time(finding.deadline) if finding.action else None,
        )


def is_engine_timeout(outcome: Outcome) -> bool:
    """Return whether a step closed a shadow turn with an action that the engine chose."""
    turn = outcome.before.turn
    is_closed = turn is not None and turn.is_shadow and outcome.seat.turn is None
    if not is_closed or not isinstance(outcome.cause, Event):
        return False
    data = outcome.cause.data
    return isinstance(data, TurnActed) and data.by == "engine"


def load(values: Sequence[Any], policies: Mapping[str, Policy]) -> Shadow:
    """Restore a shadow from its decoded JSON. The arguments and errors are those of `seat.load`."""
    seat, *others = values
    return convert([seats.load(seat, policies), *others], Shadow)


def follow(
    shadows: tuple[Shadow, ...], outcome: Outcome
) -> tuple[tuple[Shadow, ...], list[Comparison]]:
    """Apply a step of the real seat to its shadows.

    Returns:
        The shadows whose finding can still change, and the audit records to write.
    """
    remaining = []
    records = []
    for shadow, is_changed in _step_all(shadows, outcome):
        turn = shadow.seat.turn
        revised = shadow
        if turn and is_changed:
            finding = _judge(shadow, outcome)
            if finding != shadow.finding:
                revised = replace(shadow, finding=finding, revision=shadow.revision + 1)
                records.append(Comparison(turn, revised, finding))

        has_returned = revised.finding and revised.finding.returned_at
        if revised.seat.state in OPEN_STATES and not has_returned:
            remaining.append(revised)
    return tuple(remaining[-MAX_SHADOWS:]), records


def _step_all(shadows: tuple[Shadow, ...], outcome: Outcome) -> Iterator[tuple[Shadow, bool]]:
    """Yield each shadow after a step, including a new one, and whether it received an event."""
    event = outcome.cause
    context = outcome.context
    if not isinstance(event, Event):
        for shadow in shadows:
            yield shadow, False
        return

    for earlier in shadows:
        # Fire deadlines up to the later of the event's date and the last tick, and not up to the
        # event's arrival. An event that waited in the queue is still in time if it happened before
        # the deadline.
        shadow = _advance(earlier, max(outcome.date, context.last_tick or 0), context)
        turn = shadow.seat.turn
        if turn and event.name in _FOLLOWED and shadow.seat.state in OPEN_STATES:
            seat = machine.step(shadow.seat, event, outcome.at, turn.policy, context).seat
            yield replace(shadow, seat=seat), True
        else:
            yield shadow, False
    if is_engine_timeout(outcome):
        seat = replace(outcome.before, closed_turns=())
        action = event.payload(TurnActed).action
        yield Shadow(seat, outcome.at, action, timed_out_at=outcome.date), True


def _advance(shadow: Shadow, before: float, context: ShardContext) -> Shadow:
    """Fire a shadow's deadlines that are earlier than a time."""
    seat = shadow.seat
    time_ended = shadow.time_ended
    while seat.turn and seat.deadline is not None and seat.deadline < before:
        due = seat.deadline
        if seat.state is not State.BUFFER:  # The buffer only waits for events in transit.
            time_ended = due
        seat = machine.step(seat, TimerFired(due), due, seat.turn.policy, context).seat
    return replace(shadow, seat=seat, time_ended=time_ended)


def _judge(shadow: Shadow, outcome: Outcome) -> Finding:
    """Return what the finding will be if no more events arrive after a step."""
    seat = shadow.seat
    end = _advance(shadow, math.inf, outcome.context)
    is_paused = end.seat.state in OPEN_STATES
    decision = end.seat.turn.decision if end.seat.turn else None

    if is_paused or end.time_ended > shadow.closed_at + TOLERANCE:
        was_lost = seat.state is State.RETURNED or (seat.turn and seat.turn.disconnects)
        finding = Finding(ComparisonResult.CUT_OFF, disconnected_at=_find_last_contact(seat))
        if was_lost and seat.presence() is Presence.CONNECTED:
            return replace(finding, returned_at=_find_return(seat, outcome))
    elif not decision or is_name_of(shadow.engine_action or "", decision.action):
        # If the policy makes no decision, it leaves the action to the engine, so the two agree.
        finding = Finding(ComparisonResult.SAME_ACTION)
    else:
        finding = Finding(ComparisonResult.OTHER_ACTION)

    if not decision:
        return finding
    return replace(
        finding, action=decision.action.value, rule=decision.rule.value, deadline=decision.at
    )


def _find_last_contact(seat: Seat) -> int | None:
    lost = last_ended_session(seat.sessions, seat.player)
    # Without a reported disconnect in this turn, that session may have ended long ago.
    if lost and seat.turn and seat.turn.disconnects:
        return lost.since
    return None


def _find_return(seat: Seat, outcome: Outcome) -> int:
    """Return when a connected player came back, which may be before the engine's timeout."""
    own = (item for item in seat.sessions if item.player == seat.player and item.is_live)
    latest = max((session.since for session in own), default=0)
    # If the player is back because their gateway has recovered, the session is an old one, and its
    # start is not the time of the return. Use the event's date instead.
    is_new = seat.turn is not None and latest > seat.turn.date
    if is_new and outcome.trigger is not Trigger.GATEWAY_HEARTBEAT:
        return latest
    return outcome.date
