"""Effects that open and close turns, and record card choices, away status and departures."""

from __future__ import annotations

from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.base.time import from_seconds
from statecharts.effects.timeouts import charge
from statecharts.effects.timers import schedule, start_clock, with_end_snapshots
from statecharts.messages.outputs import PolicyRef, TurnUncovered
from statecharts.messages.payloads import Amounts, BettingTurn, DiscardTurn
from statecharts.model import accounts, presence
from statecharts.model.presence import Session
from statecharts.model.seat import (
    MAX_CHOICES,
    MAX_SOURCES,
    Choice,
    Departure,
    Turn,
    clear_away,
    is_marked_away,
    is_newer_status,
    with_status,
)
from statecharts.model.step import Step
from statecharts.model.transitions import Transition
from statecharts.policies.policy import Policy


def open_turn(step: Step, _row: Transition) -> None:
    """Open a turn whose timer counts from the event's reference time."""
    data = step.data
    _record_start(step)
    turn_time = from_seconds(data.turn_seconds)
    turn_end = step.effective_time + turn_time + _extended(step)
    paused_at = step.context.table.paused_at
    is_away = step.policy.away_status != "not_offered" and is_marked_away(
        step.seat.statuses, digest64(data.player_id)
    )
    turn = Turn(
        turn_id=data.turn_id,
        hand_id=data.hand_id,
        player_id=data.player_id,
        kind=data.kind,
        policy=step.policy,
        source=step.source,
        timestamp=step.timestamp,
        started=step.effective_time,
        deadline=schedule(step, turn_end),
        engine_connected=data.connected,
        turn_time=turn_time,
        away_action_at=schedule(step, step.effective_time) if is_away else None,
        paused_at=None if paused_at is None else max(paused_at, step.effective_time),
        bank=0 if isinstance(data, DiscardTurn) else from_seconds(data.time_bank_seconds),
    )
    if step.policy.grace_starts_at == "disconnect":
        turn = turn._replace(pauses=_pauses_before(step, turn))
    if isinstance(data, BettingTurn):
        amounts = data.scaled_amounts()
        turn = turn._replace(
            to_call=data.to_call,
            bet=amounts.to_call,
            contributed=_money_in_pot(amounts, step.policy),
            pot=amounts.pot if step.policy.grace_pot_basis == "total" else amounts.main_pot,
            big_blind=amounts.big_blind,
            protection_left=data.protection_left,
        )
    elif isinstance(data, DiscardTurn):
        step.seat.turn = turn._replace(cards=data.cards, choice=_choice_at_start(step, data))
        return
    step.seat.turn = with_end_snapshots(step, turn, turn_end) if turn.deadline != turn_end else turn


def tell_uncovered(step: Step, _row: Transition) -> None:
    """Publish `turn.uncovered`, at most once per hand."""
    data = step.data
    _record_start(step)
    step.seat.remember_closed(data.turn_id)
    if step.seat.uncovered_hand == digest64(data.hand_id):
        return
    step.seat.uncovered_hand = digest64(data.hand_id)
    step.outputs.append(
        TurnUncovered(
            at=step.at,
            table_id=step.seat.table_id,
            seat=step.seat.number,
            hand_id=data.hand_id,
            turn_id=data.turn_id,
            player_id=data.player_id,
            seq=step.seat.next_seq(),
            policy=PolicyRef(name=step.policy.name, digest=step.policy.digest),
            reason=step.policy.uncovered_reason(data.format, data.kind, data.variant),
        )
    )


def _money_in_pot(amounts: Amounts, policy: Policy) -> int:
    """Return the player's contribution that counts towards grace eligibility."""
    if policy.grace_eligibility == "voluntary_chip" and amounts.contributed_voluntarily is not None:
        return amounts.contributed_voluntarily
    return amounts.contributed


def _pauses_before(step: Step, turn: Turn) -> tuple[tuple[int, int], ...]:
    """Return earlier table pauses, which also suspend a grace counted from the disconnect."""
    ends = (
        (item.start, turn.paused_at if item.end is None else item.end)
        for item in step.table.pause_intervals
    )
    return tuple((start, end) for start, end in ends if end is not None and end > start)


def _extended(step: Step) -> int:
    """Return the total of the extensions that arrived before the turn started."""
    turn = digest64(step.data.turn_id)
    return sum(item.duration for item in step.seat.extensions if item.turn == turn)


def _record_start(step: Step) -> None:
    step.seat.player = digest64(step.data.player_id)
    known = step.seat.latest_starts
    latest = max(dict(known).get(step.source, step.timestamp), step.timestamp)
    others = tuple(pair for pair in known if pair[0] != step.source)
    step.seat.latest_starts = (*others, (step.source, latest))[-MAX_SOURCES:]


def _choice_at_start(step: Step, data: DiscardTurn) -> Choice | None:
    """Select the initial choice for a discard from stored choices and the start event.

    Cards that the player does not hold are skipped. Within a source the latest timestamp wins;
    between sources, the latest arrival (reading 7).
    """
    hand, turn = digest64(data.hand_id), digest64(data.turn_id)
    candidates = [
        item
        for item in step.seat.choices
        if item.hand == hand
        and item.turn in (None, turn)
        and item.card in (None, *data.cards)
        and item.effective_time > step.seat.choices_from
    ]
    if data.chosen is not None:
        candidates.append(step.choice(data.chosen))
    selected, latest = None, dict[int, int]()
    for item in candidates:
        if item.timestamp >= latest.get(item.source, item.timestamp):
            selected, latest[item.source] = item, item.timestamp
    return selected


def choose(step: Step, row: Transition) -> None:
    """Apply the choice to the open discard."""
    keep_choice(step, row)
    step.seat.turn = step.turn._replace(choice=step.seat.choices[-1])


def keep_choice(step: Step, _row: Transition) -> None:
    """Store the choice for a later discard and for duplicate detection."""
    choice = step.choice(step.data.card)
    step.seat.choices = (*step.seat.choices, choice)[-MAX_CHOICES:]


def note_status(step: Step, _row: Transition) -> None:
    """Store the player's away status."""
    away = step.event.name is Trigger.PLAYER_AWAY
    status = step.status(digest64(step.data.player_id), away=away)
    step.seat.statuses = with_status(step.seat.statuses, status)


def answer_at_once(step: Step, row: Transition) -> None:
    """Schedule an immediate action for a player marked away, or cancel it if they are back."""
    note_status(step, row)
    turn, now = step.turn, step.at
    if turn.away_action_at is not None:
        step.seat.turn = turn._replace(away_action_at=None)
    else:
        at = schedule(step, now if turn.paused_at is None else turn.paused_at)
        step.seat.turn = turn._replace(away_action_at=at)
    step.rescheduled_by = row.trigger


def act(step: Step, row: Transition) -> None:
    """Close the turn. The player's own action also clears their away status."""
    if step.data.by == "player":
        policy = step.turn.policy
        player = digest64(step.turn.player_id)
        # Record the action even if the player is present: an older away event may still arrive.
        matters = policy.away_status != "not_offered" or bool(policy.advice)
        if matters or is_marked_away(step.seat.statuses, player):
            _mark_back(step, player)
    close_turn(step, row)


def act_elsewhere(step: Step, row: Transition) -> None:
    """Clear the away status after an action in a turn that is not open here."""
    _mark_back(step, step.seat.last_player)
    remember_turn(step, row)


def _mark_back(step: Step, player: int) -> None:
    back = step.status(player, away=False)
    if not is_newer_status(step.seat.statuses, back):
        return
    step.seat.statuses = with_status(step.seat.statuses, back)
    account = accounts.find(step.table.accounts, player)
    if account.decisions:
        account = account._replace(decisions=0, decided_hands=0, last_decided_hand=0, advised=())
        kept = accounts.store(step.table.accounts, account)
        step.table = step.table._replace(accounts=kept)


def close_turn(step: Step, _row: Transition) -> None:
    """Close the turn and store its id so that it cannot be reopened."""
    charge(step)
    step.seat.remember_closed(step.turn.turn_id)
    step.seat.turn = None


def remember_turn(step: Step, _row: Transition) -> None:
    """Remember the id of a turn that is not open, so that a late start does not open it."""
    step.seat.remember_closed(step.data.turn_id)


def leave(step: Step, row: Transition) -> None:
    """Close the turn of a player who has left."""
    player = digest64(step.turn.player_id)
    close_turn(step, row)
    if row.trigger is Trigger.TABLE_CLOSED:  # drop any account that charging the turn recreated
        left = tuple(item for item in step.table.accounts if item.player != player)
        step.table = step.table._replace(accounts=left)
    forget(step, row)


def forget_and_go_on(step: Step, row: Transition) -> None:
    """Handle a table closing that predates the turn but still ends the pause."""
    forget(step, row)
    start_clock(step, row)


def forget(step: Step, _row: Transition) -> None:
    """Discard the sessions, status and session budget of a player who has left.

    Sessions with a later event from the same source are kept. If that source has already started
    a later turn here, the departure is outdated and affects only its earlier sessions.
    """
    seat, source, stamp = step.seat, step.source, step.timestamp
    player_id = getattr(step.data, "player_id", None)
    player = None if player_id is None else digest64(player_id)
    is_old = dict(seat.latest_starts).get(source, stamp) > stamp

    def leaves(item: Session) -> bool:
        if player not in (None, item.player):
            return False
        return item.timestamp <= stamp if item.source == source else not is_old

    seat.sessions = presence.expire_sessions(seat.sessions, leaves)
    if seat.turn:  # snapshots of earlier instants stay unchanged
        seat.turn = seat.turn._replace(
            end_snapshots=tuple(
                snapshot._replace(sessions=presence.expire_sessions(snapshot.sessions, leaves))
                if step.at <= snapshot.at
                else snapshot
                for snapshot in seat.turn.end_snapshots
            )
        )
    if player is not None and not is_old:
        step.table = step.table._replace(accounts=accounts.end_session(step.table.accounts, player))
    if not is_old:
        seat.statuses = clear_away(seat.statuses, player)
        seat.choices_from = max(seat.choices_from, step.effective_time)
    if player is not None:
        others = tuple(
            item for item in seat.departures if (item.player, item.source) != (player, source)
        )
        seat.departures = (*others, Departure(player, source, stamp))[-MAX_SOURCES:]
