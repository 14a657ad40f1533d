"""JSON views of the service's current state, for the Overview and Statechart pages."""

import math
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from heapq import nsmallest
from typing import Any

from actors.admin.formatting import format_slots
from actors.archive.queries import CONFIRMATION_WAIT
from actors.console.archive import HOUR, MINUTE, Losses, Statistics, TurnKey, start_of_last_hour
from actors.console.projections.journal import JournalFollower, ShardState
from actors.console.projections.monitor import Monitor
from actors.shard.holds import is_absent_from_turn
from actors.timeline.seating import find_left_session
from actors.timeline.timeline import optional_time
from statecharts.base.money import in_big_blinds
from statecharts.base.states import GRACE_STATES, State
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.machine import forecast_decision, step
from statecharts.messages.outputs import DecisionMade
from statecharts.model.clock import Interval
from statecharts.model.presence import LEFT, Presence, last_ended_session
from statecharts.model.seat import Seat
from statecharts.model.step import Held
from statecharts.policies.rules import Basis, explain_to_player

Json = dict[str, Any]

MAX_SEATS = 200
RECENT_MINUTES = 10
MAX_OUTAGE_TABLES = 10
IN_TURN_TIME = (State.ACTING, State.DISCARDING)
PAST_TURN_TIME = (State.TIME_BANK, State.BUFFER, *GRACE_STATES)


def overview(monitor: Monitor) -> Json:
    """Return the data of both pages, and how current and complete it is."""
    now = monitor.clock.now()
    stats = monitor.statistics
    open_seats = monitor.seats(*PAST_TURN_TIME, *IN_TURN_TIME)
    waiting = [(shard, seat) for shard, seat in open_seats if _is_waiting(seat)]
    listed = nsmallest(MAX_SEATS, waiting, key=_urgency)
    shards = monitor.shard_states
    outages = {shard.number: shard.outages for shard in shards}
    holds = {item.number: [(hold.start, hold.end) for hold in item.holds.ended] for item in shards}
    recent = [row for row in stats.decisions if row.minute > now // MINUTE - RECENT_MINUTES]
    return {
        "at": to_rfc3339(now),
        "errors": monitor.errors,
        "archive_error": stats.error,
        "loading": monitor.loading,
        "broker_unreachable": monitor.is_disconnected,
        "read_lag_seconds": monitor.read_lag,
        "states": {state: _count_seats(shards, state) for state in State},
        "transitions": stats.transitions,
        "workers": monitor.workers,
        "dead_letters": monitor.dead_letters,
        "seats": [describe_seat(shard, seat) for shard, seat in listed],
        "omitted_seats": len(waiting) - len(listed),
        "unconfirmed": _describe_unconfirmed(monitor, now),
        "at_fault": _describe_losses(monitor, now),
        "decisions": _describe_decisions(stats, now),
        "recent": {
            "minutes": RECENT_MINUTES,
            "decisions": sum(row.total for row in recent),
            "late": sum(row.late for row in recent),
        },
        "shards": [_describe_shard(journal, now) for journal in monitor.journals],
        "outages": describe_outages(outages, stats.moved, now),
        "holds": describe_outages(holds, (), now),
    }


def _is_waiting(seat: Seat) -> bool:
    """Return whether a seat's turn is past its turn timer, or its player is not connected.

    A shadow turn never counts, because its engine does not wait for the service.
    """
    if seat.turn is None or seat.turn.is_shadow:
        return False
    return seat.state in PAST_TURN_TIME or seat.presence() is not Presence.CONNECTED


def _describe_unconfirmed(monitor: Monitor, now: int) -> Json:
    """Return the decisions that an engine should have confirmed by now, newest first."""
    turns = []
    for _, seat in monitor.seats(State.AUTO_ACTION):
        turn = seat.turn
        if turn is None or turn.decision is None or turn.is_shadow:
            continue
        if now - turn.decision.at > CONFIRMATION_WAIT:
            turns.append(
                {
                    "table_id": seat.table_id,
                    "turn_id": turn.turn_id,
                    "player_id": turn.player_id,
                    "action": turn.decision.action.value,
                    "rule": turn.decision.rule.value,
                    "time": to_rfc3339(turn.decision.at),
                }
            )
    turns.sort(key=lambda turn: turn["time"], reverse=True)
    return {"total": len(turns), "turns": turns[:MAX_SEATS]}


def _describe_losses(monitor: Monitor, now: int) -> Json:
    losses = monitor.losses
    # Without statistics, the archive is far behind or does not respond, so the count is stale.
    if losses is None or monitor.statistics.since is None:
        losses = Losses(start_of_last_hour(now))
    return {"since": to_rfc3339(losses.since), "total": losses.total, "certain": losses.certain}


def _count_seats(shards: Sequence[ShardState], state: State) -> int:
    return sum(len(shard.by_state[state]) for shard in shards)


def seats_in_state(monitor: Monitor, state: State, limit: int) -> Json:
    """Return up to `limit` seats in a state, earliest deadline first."""
    seats = list(monitor.seats(state))
    listed = [describe_seat(shard, seat) for shard, seat in nsmallest(limit, seats, key=_urgency)]
    now = to_rfc3339(monitor.clock.now())
    return {"at": now, "state": state.value, "total": len(seats), "seats": listed}


def _describe_decisions(stats: Statistics, now: int) -> Json:
    by_minute = defaultdict[int, Counter[str]](Counter)
    for row in stats.decisions:
        by_minute[row.minute][row.rule] = row.total
    return {
        "since": optional_time(stats.since),
        "is_full_hour": stats.since is not None and stats.since <= now - HOUR,
        "total": sum(row.total for row in stats.decisions),
        "late": sum(row.late for row in stats.decisions),
        "max_late_ms": max((row.max_late_ms for row in stats.decisions), default=None),
        "by_rule": sum(by_minute.values(), Counter[str]()),
        "minutes": [
            {"at": to_rfc3339(minute * MINUTE), "by_rule": by_minute[minute]}
            for minute in range((now - HOUR) // MINUTE + 1, now // MINUTE + 1)
        ],
    }


# Seats


def describe_seat(shard: ShardState, seat: Seat) -> Json:
    """Return a seat, with the decision that follows if no further events arrive."""
    seat, is_held = _apply_holds(shard, seat)
    description: Json = {
        "table_id": seat.table_id,
        "seat": seat.number,
        "shard": shard.number,
        "state": seat.state.value,
        "presence": None,
        "as_of": optional_time(shard.last_tick),
        "until": optional_time(seat.deadline),
        "player_id": None,
        "hand_id": None,
        "turn_id": None,
        "policy": None,
        "since": None,
        "pot_big_blinds": None,
        "to_call": None,
        "pending": None,
        "paused": False,
        "held": is_held,
        "shadow": False,
    }
    turn = seat.turn
    if turn is None:
        return description

    has_left = find_left_session(seat, seat.player) is not None
    description |= {
        "presence": LEFT if has_left else seat.presence().value,
        "player_id": turn.player_id,
        "hand_id": turn.hand_id,
        "turn_id": turn.turn_id,
        "policy": turn.policy.name,
        "since": to_rfc3339(turn.clock.started),
        "pot_big_blinds": in_big_blinds(turn.stakes.pot, turn.stakes.big_blind),
        "paused": turn.clock.paused_at is not None,
        "shadow": turn.is_shadow,
    }
    if turn.stakes.to_call is not None:
        description["to_call"] = str(turn.stakes.to_call)
    if decision := forecast_decision(seat, shard.context(seat.table_id)):
        # If no gateway has reported a session, there was no contact to lose.
        has_ended_session = last_ended_session(seat.sessions, seat.player) is not None
        is_contact_lost = has_ended_session and not has_left
        description["pending"] = _describe_forecast(decision, is_contact_lost=is_contact_lost)
    return description


def _apply_holds(shard: ShardState, seat: Seat) -> tuple[Seat, bool]:
    """Return a seat with the holds that its worker has yet to apply, and whether it still waits."""
    now = shard.last_tick or 0
    holds = shard.holds.until(now)
    if not (holds and seat.turn and is_absent_from_turn(seat)):
        return seat, False
    seat = step(seat, Held(holds), now, seat.turn.policy, shard.context(seat.table_id)).seat
    # A turn that has waited its longest has only a part of the hold.
    is_held = shard.holds.has_begun and seat.turn is not None and holds[-1] in seat.turn.holds
    return seat, is_held


def describe_rule_source(basis: str, clause: str | None = None) -> str:
    """Return a label for a rule's origin."""
    if basis != Basis.PUBLISHED:
        return "Assumption (not stated by the room)"
    if clause:
        return f"Published policy, clause {clause}"
    return "Stated in the policy"


def _describe_forecast(decision: DecisionMade, *, is_contact_lost: bool) -> Json:
    message = explain_to_player(decision.rule, decision.action, is_loss_stated=not is_contact_lost)
    return {
        "at": to_rfc3339(decision.at),
        "action": decision.action.value,
        "rule": decision.rule.value,
        "player_message": message,
        "basis": decision.basis.value,
        "rule_source": describe_rule_source(decision.basis),
    }


def _urgency(entry: tuple[ShardState, Seat]) -> tuple[bool, bool, float, str, int]:
    """Sort seats past their turn time first and paused seats last, each by deadline."""
    _, seat = entry
    is_paused = seat.turn is not None and seat.turn.clock.paused_at is not None
    deadline = math.inf if seat.deadline is None else seat.deadline
    return is_paused, seat.state in IN_TURN_TIME, deadline, seat.table_id, seat.number


# Shards and outages


def _describe_shard(journal: JournalFollower, now: int) -> Json:
    owner = journal.state.owner if journal.state else None
    lag = journal.owner_lag(now)
    return {
        "shard": journal.shard,
        "slots": format_slots(journal.layout, journal.shard),
        "owner": owner.worker if owner else None,
        "since": to_rfc3339(owner.since) if owner else None,
        "backlog": journal.backlog,
        "lag_seconds": None if lag is None else round(lag, 1),
        "error": journal.error,
    }


@dataclass(slots=True)
class _Outage:
    start: int
    end: int
    shards: set[int] = field(default_factory=set)
    turns: set[TurnKey] = field(default_factory=set)


def describe_outages(
    by_shard: Mapping[int, Sequence[Interval]], moved: Sequence[tuple[int, TurnKey]], now: int
) -> list[Json]:
    """Return the last hour's outages or holds, newest first, merging those that overlap.

    Args:
        by_shard: Each shard's outages, oldest first.
        moved: The turns whose deadline an outage moved, each with the time at which it was moved.
        now: The current time in microseconds.
    """
    intervals = []
    for shard, outages in by_shard.items():
        intervals += [(start, end, shard) for start, end in outages if end > now - HOUR]

    merged: list[_Outage] = []
    for start, end, shard in sorted(intervals):
        if merged and start <= merged[-1].end:
            merged[-1].end = max(merged[-1].end, end)
        else:
            merged.append(_Outage(start, end))
        merged[-1].shards.add(shard)

    for time, turn in moved:
        # Attribute the turn to the last outage that started before its deadline was moved. A worker
        # moves deadlines when an outage ends, and so before the next outage starts.
        if index := bisect_right(merged, time, key=lambda outage: outage.start):
            merged[index - 1].turns.add(turn)
    return [_describe_outage(outage) for outage in reversed(merged)]


def _describe_outage(outage: _Outage) -> Json:
    tables = sorted({table_id for table_id, _, _ in outage.turns})
    return {
        "start": to_rfc3339(outage.start),
        "end": to_rfc3339(outage.end),
        "seconds": round((outage.end - outage.start) / SECOND, 3),
        "shards": sorted(outage.shards),
        "moved_turns": len(outage.turns),
        "tables": tables[:MAX_OUTAGE_TABLES],
        "omitted_tables": len(tables[MAX_OUTAGE_TABLES:]),
    }
