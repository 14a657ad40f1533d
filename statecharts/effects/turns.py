"""Effects that open and close turns, and record card choices, away status and departures."""

from msgspec.structs import replace

from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.base.time import from_seconds
from statecharts.effects.timeouts import charge_grace
from statecharts.effects.timers import resume_timers, schedule, with_end_snapshots
from statecharts.messages.outputs import PolicyRef, TurnUncovered
from statecharts.messages.payloads import (
    Amounts,
    BettingTurn,
    CardChosen,
    DiscardTurn,
    PlayerPayload,
    TimeBankTurn,
    TurnActed,
    TurnPayload,
    TurnStarted,
)
from statecharts.model import accounts, presence
from statecharts.model.presence import Session
from statecharts.model.seat import (
    MAX_CHOICES,
    MAX_SOURCES,
    NEVER_STARTED,
    AwayStatus,
    Choice,
    Departure,
    Seat,
    Turn,
    is_marked_away,
    is_newer_status,
    with_status,
)
from statecharts.model.step import Step
from statecharts.model.transitions import Transition
from statecharts.policies.policy import Policy

_NO_AMOUNTS = Amounts(0, 0, 0, 0, 0, None)


def open_turn(step: Step, _transition: Transition) -> None:
    """Open a turn whose timer counts from the event's effective time."""
    start, event, seat, policy = step.payload(TurnStarted), step.message, step.seat, step.policy
    source, started, paused_at = digest64(event.source), step.effective_time, step.table.paused_at
    _record_start(seat, start, source, event.timestamp)
    turn_time = from_seconds(start.turn_seconds)
    turn_end = started + turn_time
    for extension in seat.extensions:  # an extension may arrive before the start
        if extension.turn == digest64(start.turn_id):
            turn_end += extension.duration
    is_away = policy.away_status != "not_offered" and is_marked_away(seat.statuses, seat.player)
    checksum, fingerprint = step.start_hashes()
    betting = start if isinstance(start, BettingTurn) else None
    amounts = betting.scaled_amounts() if betting else _NO_AMOUNTS
    seat.turn = turn = Turn(
        start.turn_id,
        start.hand_id,
        start.player_id,
        start.kind,
        policy,
        step.table.recipient(event.source, event.timestamp),
        source,
        event.timestamp,
        started,
        deadline=schedule(step, turn_end),
        engine_connected=start.connected,
        to_call=betting.to_call if betting else None,
        bet=amounts.to_call,
        contributed=_money_in_pot(amounts, policy),
        pot=amounts.pot if policy.grace_pot_basis == "total" else amounts.main_pot,
        big_blind=amounts.big_blind,
        protection_left=betting.protection_left if betting else None,
        turn_time=turn_time,
        bank=from_seconds(start.time_bank_seconds) if isinstance(start, TimeBankTurn) else 0,
        checksum=checksum,
        fingerprint=fingerprint,
    )
    if is_away:
        turn = replace(turn, away_action_at=schedule(step, started))
    if paused_at is not None:
        turn = replace(turn, paused_at=max(paused_at, started))
    if policy.consecutive_grace_seconds and step.is_connected():
        step.account = step.account.after_reconnect()  # only the engine may have reported it
    if step.table.pause_intervals and policy.grace_starts_at == "disconnect":
        turn = replace(turn, pauses=_pauses_before(step, turn))
    if type(start) is DiscardTurn:
        seat.turn = replace(turn, cards=start.cards, choice=_choice_at_start(step, start))
        return
    seat.turn = with_end_snapshots(step, turn, turn_end) if turn.deadline != turn_end else turn


def publish_uncovered(step: Step, _transition: Transition) -> None:
    """Notify the engine that the policy does not cover this turn, at most once per hand."""
    start = step.payload(TurnStarted)
    _record_start(step.seat, start, step.source, step.timestamp)
    _, fingerprint = step.start_hashes()
    step.seat.remember_closed(start.turn_id, fingerprint)
    if step.seat.uncovered_hand == digest64(start.hand_id):
        return
    step.seat.uncovered_hand = digest64(start.hand_id)
    step.outputs.append(
        TurnUncovered(
            at=step.at,
            table_id=step.seat.table_id,
            seat=step.seat.number,
            hand_id=start.hand_id,
            turn_id=start.turn_id,
            player_id=start.player_id,
            recipient=step.table.recipient(step.message.source, step.timestamp),
            seq=step.seat.next_seq(),
            policy=PolicyRef(name=step.policy.name, digest=step.policy.digest),
            reason=step.policy.uncovered_reason(start.format, start.kind, start.variant),
        )
    )


def apply_claim(step: Step, _transition: Transition) -> None:
    """Address the turn's further messages to the engine that claimed the table after its start."""
    turn = step.turn
    step.seat.turn = replace(turn, engine=step.table.recipient(turn.engine, turn.timestamp))


def _money_in_pot(amounts: Amounts, policy: Policy) -> int:
    """Return the player's contribution that counts towards grace eligibility."""
    if policy.grace_eligibility == "voluntary_chip" and amounts.contributed_voluntarily is not None:
        return amounts.contributed_voluntarily
    return amounts.contributed


def _pauses_before(step: Step, turn: Turn) -> tuple[tuple[int, int], ...]:
    """Return earlier table pauses, which also suspend a grace counted from the disconnect."""
    intervals = (
        (pause.start, turn.paused_at if pause.end is None else pause.end)
        for pause in step.table.pause_intervals
    )
    return tuple((start, end) for start, end in intervals if end is not None and end > start)


def _record_start(seat: Seat, start: TurnStarted, source: int, timestamp: int) -> None:
    """Record a start, which the guard has found to be the latest from its source."""
    seat.player = digest64(start.player_id)
    others = [pair for pair in seat.latest_starts if pair[0] != source]
    seat.latest_starts = (*others, (source, timestamp))[-MAX_SOURCES:]


def _choice_at_start(step: Step, start: DiscardTurn) -> Choice | None:
    """Select the initial choice for a discard from stored choices and the start event.

    Cards that the player does not hold are skipped. Within a source the latest timestamp wins;
    between sources, the latest arrival (assumption 7 in `policies/adda52.md`).
    """
    hand, turn = digest64(start.hand_id), digest64(start.turn_id)
    candidates = [
        choice
        for choice in step.seat.choices
        if choice.hand == hand
        and choice.turn in (None, turn)
        and choice.card in (None, *start.cards)
        and choice.effective_time > step.seat.choices_from
    ]
    if start.chosen is not None:
        candidates.append(step.as_choice(start))
    selected, latest = None, dict[int, int]()
    for choice in candidates:
        if choice.timestamp >= latest.get(choice.source, choice.timestamp):
            selected, latest[choice.source] = choice, choice.timestamp
    return selected


def apply_choice(step: Step, transition: Transition) -> None:
    """Apply the choice to the open discard."""
    store_choice(step, transition)
    step.seat.turn = replace(step.turn, choice=step.seat.choices[-1])


def store_choice(step: Step, _transition: Transition) -> None:
    """Store the choice for a later discard and for duplicate detection."""
    choice = step.as_choice(step.payload(CardChosen))
    step.seat.choices = (*step.seat.choices, choice)[-MAX_CHOICES:]


def store_away_status(step: Step, _transition: Transition) -> None:
    """Store the player's away status."""
    status = step.as_away_status(digest64(step.payload(PlayerPayload).player_id))
    step.seat.statuses = with_status(step.seat.statuses, status)


def apply_away_status(step: Step, transition: Transition) -> None:
    """Schedule an immediate action for a player marked away, or cancel it if they are back."""
    store_away_status(step, transition)
    turn, now = step.turn, step.at
    if turn.away_action_at is not None:
        step.seat.turn = replace(turn, away_action_at=None)
    else:
        at = schedule(step, now if turn.paused_at is None else turn.paused_at)
        step.seat.turn = replace(turn, away_action_at=at)
    step.rescheduled_by = transition.trigger


def close_after_action(step: Step, transition: Transition) -> None:
    """Close the turn. The player's own action also clears their away status."""
    if step.payload(TurnActed).by == "player":
        policy, player = step.turn.policy, step.seat.player
        # Record the action even if the player is present: an older away event may still arrive.
        tracks_absence = policy.away_status != "not_offered" or bool(policy.advice)
        if tracks_absence or is_marked_away(step.seat.statuses, player):
            _mark_back(step, player)
        if policy.consecutive_grace_seconds:
            step.account = step.account.after_reconnect()
    close_turn(step, transition)


def record_activity(step: Step, transition: Transition) -> None:
    """Clear the away status after an action in a turn that is not open here."""
    _mark_back(step, step.seat.last_player)
    mark_turn_closed(step, transition)


def _mark_back(step: Step, player: int) -> None:
    status = step.as_away_status(player)
    if not is_newer_status(step.seat.statuses, status):
        return
    step.seat.statuses = with_status(step.seat.statuses, status)
    account = accounts.find(step.table.accounts, player)
    if account.decisions:
        account = account._replace(decisions=0, decided_hands=0, last_decided_hand=0, advised=())
        updated = accounts.store(step.table.accounts, account)
        step.table = step.table._replace(accounts=updated)


def close_turn(step: Step, _transition: Transition) -> None:
    """Close the turn and store its id so that it cannot be reopened."""
    turn = step.turn
    if turn.grace_started:
        charge_grace(step)
    step.seat.remember_closed(turn.turn_id, turn.fingerprint)
    step.seat.turn = None


def mark_turn_closed(step: Step, _transition: Transition) -> None:
    """Remember the id of a turn that is not open, so that a late start does not open it."""
    seat, turn_id = step.seat, step.payload(TurnPayload).turn_id
    if not seat.has_closed(turn_id):
        seat.remember_closed(turn_id, NEVER_STARTED)
        seat.closed_early_at = max(seat.closed_early_at, step.timestamp)


def close_after_departure(step: Step, transition: Transition) -> None:
    """Close the turn of a player who has left."""
    player = digest64(step.turn.player_id)
    close_turn(step, transition)
    if transition.trigger is Trigger.TABLE_CLOSED:
        # Closing the table deleted its accounts, but charging this turn may have recreated one.
        remaining = tuple(account for account in step.table.accounts if account.player != player)
        step.table = step.table._replace(accounts=remaining)
    record_departure(step, transition)


def record_departure_and_resume(step: Step, transition: Transition) -> None:
    """Handle a table closure that predates the turn but still ends the pause."""
    record_departure(step, transition)
    resume_timers(step, transition)


def record_departure(step: Step, _transition: Transition) -> None:
    """Discard the sessions, status and session budget of a player who has left.

    Sessions and statuses with a later event are kept, whatever their source. If the departure's
    source has already started a later turn here, it affects only that source's earlier sessions.
    """
    seat, source, timestamp = step.seat, step.source, step.timestamp
    player_id = step.departing_player_id
    player = None if player_id is None else digest64(player_id)
    is_outdated = dict(seat.latest_starts).get(source, timestamp) > timestamp

    def precedes(report: Session | AwayStatus, effective_time: int) -> bool:
        if player not in (None, report.player):
            return False
        if report.source == source:
            return report.timestamp <= timestamp
        return not is_outdated and effective_time <= step.effective_time

    def should_expire(session: Session) -> bool:
        times = [session.since, *(event.effective_time for event in session.disconnects)]
        return precedes(session, max(times))

    seat.sessions = presence.expire_sessions(seat.sessions, should_expire)
    if seat.turn:  # snapshots of earlier instants stay unchanged
        seat.turn = replace(
            seat.turn,
            end_snapshots=tuple(
                snapshot._replace(
                    sessions=presence.expire_sessions(snapshot.sessions, should_expire)
                )
                if step.at <= snapshot.at
                else snapshot
                for snapshot in seat.turn.end_snapshots
            ),
        )
    if player is not None and not is_outdated:
        step.table = step.table._replace(accounts=accounts.end_session(step.table.accounts, player))
    if not is_outdated:
        seat.statuses = tuple(
            status._replace(away=False) if precedes(status, status.effective_time) else status
            for status in seat.statuses
        )
        seat.choices_from = max(seat.choices_from, step.effective_time)
    if player is not None:
        others = tuple(
            departure
            for departure in seat.departures
            if (departure.player, departure.source) != (player, source)
        )
        seat.departures = (*others, Departure(player, source, timestamp))[-MAX_SOURCES:]
