"""Effects of turns that begin."""

from __future__ import annotations

from statecharts.base.digests import short
from statecharts.base.states import Trigger
from statecharts.base.time import from_seconds
from statecharts.effects.timeouts import charge
from statecharts.effects.timers import close, ending, settle, start_clock
from statecharts.messages.outputs import PolicyName, TurnUncovered
from statecharts.messages.payloads import Amounts, BettingTurn, DiscardTurn
from statecharts.model import accounts
from statecharts.model.presence import Session
from statecharts.model.presence import forget as forgotten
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
from statecharts.model.transitions import Row
from statecharts.policies.policy import Policy


def open_turn(step: Step, _row: Row) -> None:
    """Open a betting turn or a discard; its time counts from the start's reference time."""
    data = step.data
    _note_start(step)
    turn_time = from_seconds(data.turn_seconds)
    over = step.reference + turn_time + _extended(step)
    paused_at = step.around.table.paused_at
    is_away = step.policy.away_status != "not_offered" and is_marked_away(
        step.seat.statuses, short(data.player_id)
    )
    turn = Turn(
        turn_id=data.turn_id,
        hand_id=data.hand_id,
        player_id=data.player_id,
        kind=data.kind,
        policy=step.policy,
        source=step.source,
        stamp=step.stamp,
        started=step.reference,
        deadline=settle(step, over),
        told_connected=data.connected,
        turn_time=turn_time,
        answer_at=settle(step, step.reference) if is_away else None,
        paused_at=None if paused_at is None else max(paused_at, step.reference),
        bank=0 if isinstance(data, DiscardTurn) else from_seconds(data.time_bank_seconds),
    )
    if step.policy.grace_counts_from == "loss":
        turn = turn._replace(pauses=_pauses_before(step, turn))
    if isinstance(data, BettingTurn):
        amounts = data.in_one_unit()
        turn = turn._replace(
            to_call=data.to_call,
            bet=amounts.to_call,
            contributed=_money_in_pot(amounts, step.policy),
            pot=amounts.pot if step.policy.pot_that_counts == "total" else amounts.main_pot,
            big_blind=amounts.big_blind,
            protection_left=data.protection_left,
        )
    elif isinstance(data, DiscardTurn):
        step.seat.turn = turn._replace(cards=data.cards, choice=_choice_at_start(step, data))
        return
    step.seat.turn = ending(step, turn, over) if turn.deadline != over else turn


def tell_uncovered(step: Step, _row: Row) -> None:
    """Tell, once per hand, that nothing will be decided here."""
    data = step.data
    _note_start(step)
    close(step, data.turn_id)
    if step.seat.uncovered_hand == short(data.hand_id):
        return
    step.seat.uncovered_hand = short(data.hand_id)
    step.outputs.append(
        TurnUncovered(
            at=step.at,
            table_id=step.seat.table_id,
            seat=step.seat.number,
            hand_id=data.hand_id,
            turn_id=data.turn_id,
            player_id=data.player_id,
            seq=step.seat.next_seq(),
            policy=PolicyName(name=step.policy.name, digest=step.policy.digest),
            reason=step.policy.uncovered(data.format, data.kind, data.variant),
        )
    )


def _money_in_pot(amounts: Amounts, policy: Policy) -> int:
    """Return what counts as his; where the engine does not tell what was forced, all of it."""
    if policy.grace_needs == "voluntary_chip" and amounts.voluntarily is not None:
        return amounts.voluntarily
    return amounts.contributed


def _pauses_before(step: Step, turn: Turn) -> tuple[tuple[int, int], ...]:
    """Return when the table stood still before the turn: what counts from a loss did so too."""
    ends = ((one.start, turn.paused_at if one.end is None else one.end) for one in step.table.stops)
    return tuple([(start, end) for start, end in ends if end is not None and end > start])


def _extended(step: Step) -> int:
    """Return by how much extensions that have overtaken the start make it longer."""
    turn = short(step.data.turn_id)
    return sum(one.seconds for one in step.seat.extensions if one.turn == turn)


def _note_start(step: Step) -> None:
    step.seat.player = short(step.data.player_id)
    known = step.seat.latest_starts
    latest = max(dict(known).get(step.source, step.stamp), step.stamp)
    others = tuple(pair for pair in known if pair[0] != step.source)
    step.seat.latest_starts = (*others, (step.source, latest))[-MAX_SOURCES:]


def _choice_at_start(step: Step, data: DiscardTurn) -> Choice | None:
    """The choice that counts when a discard begins, of those kept for it and the start's own.

    Those of cards that it does not hold are left out.  Of one source the latest stamp counts, of
    several sources the later arrival (reading 7).
    """
    hand, turn = short(data.hand_id), short(data.turn_id)
    made = [
        one
        for one in step.seat.choices
        if one.hand == hand
        and one.turn in (None, turn)
        and one.card in (None, *data.cards)
        and one.reference > step.seat.choices_from
    ]
    if data.chosen is not None:
        made.append(step.choice(data.chosen))
    counts, latest = None, dict[int, int]()
    for one in made:
        if one.stamp >= latest.get(one.source, one.stamp):
            counts, latest[one.source] = one, one.stamp
    return counts


def choose(step: Step, row: Row) -> None:
    """The choice counts for the open discard."""
    keep_choice(step, row)
    step.seat.turn = step.turn._replace(choice=step.seat.choices[-1])


def keep_choice(step: Step, _row: Row) -> None:
    """Keep the choice: it may be for a discard to come, and a repeated one must be known."""
    choice = step.choice(step.data.card)
    step.seat.choices = (*step.seat.choices, choice)[-MAX_CHOICES:]


def note_status(step: Step, _row: Row) -> None:
    """Keep what is said, for the turns to come."""
    away = step.event.name is Trigger.PLAYER_AWAY
    said = step.status(short(step.data.player_id), away=away)
    step.seat.statuses = with_status(step.seat.statuses, said)


def answer_at_once(step: Step, row: Row) -> None:
    """The open turn is answered at once, or has its own time again."""
    note_status(step, row)
    turn, now = step.turn, step.at
    if turn.answer_at is not None:
        step.seat.turn = turn._replace(answer_at=None)
    else:
        at = settle(step, now if turn.paused_at is None else turn.paused_at)
        step.seat.turn = turn._replace(answer_at=at)
    step.moved_by = row.trigger


def act(step: Step, row: Row) -> None:
    """The turn is closed; by an action of the player's own he is there again."""
    if step.data.by == "player":
        policy = step.turn.policy
        player = short(step.turn.player_id)
        # Also while he is there: a word that is older than this may still come.
        matters = policy.away_status != "not_offered" or bool(policy.advice)
        if matters or is_marked_away(step.seat.statuses, player):
            _is_back(step, player)
    close_turn(step, row)


def act_elsewhere(step: Step, row: Row) -> None:
    """The same, in a turn that is not open here: it was not covered, or is not heard of yet."""
    _is_back(step, step.seat.whose)
    remember_turn(step, row)


def _is_back(step: Step, player: int) -> None:
    back = step.status(player, away=False)
    if not is_newer_status(step.seat.statuses, back):
        return
    step.seat.statuses = with_status(step.seat.statuses, back)
    account = accounts.of(step.table.accounts, player)
    if account.decisions:
        account = account._replace(decisions=0, decided_hands=0, decided_hand=0, advised=())
        kept = accounts.kept(step.table.accounts, account)
        step.table = step.table._replace(accounts=kept)


def close_turn(step: Step, _row: Row) -> None:
    """The turn is over; its id is remembered, so that nothing opens it again."""
    charge(step)
    close(step, step.turn.turn_id)
    step.seat.turn = None


def remember_turn(step: Step, _row: Row) -> None:
    """Remember the id of a turn that is not open, so that a late start does not open it."""
    close(step, step.data.turn_id)


def leave(step: Step, row: Row) -> None:
    """The player leaves with his turn open."""
    player = short(step.turn.player_id)
    close_turn(step, row)
    if row.trigger is Trigger.TABLE_CLOSED:  # it has forgotten the accounts before the turn was off
        left = tuple(one for one in step.table.accounts if one.player != player)
        step.table = step.table._replace(accounts=left)
    forget(step, row)


def forget_and_go_on(step: Step, row: Row) -> None:
    """The same; the pause has ended with the table that was paused, and the turn goes on."""
    forget(step, row)
    start_clock(step, row)


def forget(step: Step, _row: Row) -> None:
    """Forget the sessions of who has left.

    Not those of which the same source has said something later; and where it has even started a
    later turn in this seat, the word of the leaving is an old one: then only what that source had
    said before is forgotten.
    """
    seat, source, stamp = step.seat, step.source, step.stamp
    player_id = getattr(step.data, "player_id", None)
    player = None if player_id is None else short(player_id)
    is_old = dict(seat.latest_starts).get(source, stamp) > stamp

    def leaves(one: Session) -> bool:
        if player not in (None, one.player):
            return False
        return one.stamp <= stamp if one.source == source else not is_old

    seat.sessions = forgotten(seat.sessions, leaves)
    if seat.turn:  # what is forgotten after the turn end changes nothing of how it was then
        seat.turn = seat.turn._replace(
            at_end=tuple(
                there._replace(sessions=forgotten(there.sessions, leaves))
                if step.at <= there.at
                else there
                for there in seat.turn.at_end
            )
        )
    if player is not None and not is_old:
        step.table = step.table._replace(
            accounts=accounts.session_over(step.table.accounts, player)
        )
    if not is_old:
        seat.statuses = clear_away(seat.statuses, player)
        seat.choices_from = max(seat.choices_from, step.reference)
    if player is not None:
        others = tuple(
            one for one in seat.departures if (one.player, one.source) != (player, source)
        )
        seat.departures = (*others, Departure(player, source, stamp))[-MAX_SOURCES:]
