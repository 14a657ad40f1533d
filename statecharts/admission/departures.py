"""Admit `seat.vacated` and `table.closed`, which are both called *departures*.

A departure is handled in two parts. Before the chart runs, `admit_departure` decides whether the
departure closes the turn. After the chart, `forget_departed` clears the player's data. That part
must come last, because closing the turn may still charge the player's account, which the departure
then resets.

A delayed departure must not affect a player who has since taken the seat. So a departure does not
close a turn that the same engine dated later, and does not end a session that has an event with a
later date. An event's *source* is the engine or gateway that published it.
"""

from msgspec.structs import replace

from statecharts.admission.results import Admission
from statecharts.admission.timing import sync_pauses
from statecharts.base.digests import digest64
from statecharts.base.time import SECOND
from statecharts.messages import payloads
from statecharts.model import accounts, presence
from statecharts.model.presence import (
    Session,
)
from statecharts.model.step import Step
from statecharts.model.table import PlayerEvent, add_if_newer, is_newer

FORGET_PLAYER_AFTER = 900 * SECOND
"""How long a former player's sessions are kept, to recognize duplicates and late reports.

Without a limit, every seat of a cash game would fill up with such sessions within hours. That would
double the seat's size, both in memory and in each journal record. The shard keeps a closed table's
seats for the same time (`actors.shard.store.EVICT_CLOSED_AFTER`).
"""


def admit_departure(step: Step) -> Admission:
    """Admit `seat.vacated` or `table.closed`. `model.table` has already applied the latter."""
    admission = _classify_departure(step)

    data = step.event.data
    if isinstance(data, payloads.SeatVacated):
        step.seat.departures = add_if_newer(step.seat.departures, _as_player_event(step, data))
    if admission is Admission.DEPARTURE_RECORDED and _concerns_turn(step):
        sync_pauses(step)  # The turn continues, but closing a table ends its pause.
    return admission


def _classify_departure(step: Step) -> Admission:
    data = step.event.data
    closing = Admission.TABLE_CLOSED
    if isinstance(data, payloads.SeatVacated):
        if not is_newer(step.seat.departures, _as_player_event(step, data)):
            return Admission.DUPLICATE
        closing = Admission.PLAYER_LEFT

    if not _concerns_turn(step):
        return Admission.DEPARTURE_RECORDED
    if step.turn.engine == step.source and step.turn.date > step.date:
        return Admission.DEPARTURE_RECORDED
    return closing


def _concerns_turn(step: Step) -> bool:
    """Return whether the seat has a turn whose player is among those who left."""
    turn = step.seat.turn
    if turn is None:
        return False
    data = step.event.data
    return not isinstance(data, payloads.SeatVacated) or data.player_id == turn.player_id


def _as_player_event(step: Step, vacated: payloads.SeatVacated) -> PlayerEvent:
    return PlayerEvent(digest64(vacated.player_id), step.source, step.date)


def forget_departed(step: Step, admission: Admission) -> None:
    """Retire the sessions and card choices of a player who has left, and reset their counters.

    The sessions are marked `GONE`, and stay in the seat only so that duplicates are recognized. A
    session with an event that is dated after the departure is left as it is, whatever its source.

    The departure is *outdated* if its source has already started a later turn in this seat. This
    function then retires only the earlier sessions that the same source reported, and leaves the
    card choices and the account alone.
    """
    seat = step.seat
    latest_start = dict(seat.latest_starts).get(step.source, step.date)
    is_outdated = latest_start > step.date

    sessions = []
    for session in seat.sessions:
        if _ends_session(step, session, is_outdated=is_outdated):
            sessions.append(replace(session, status=presence.SessionStatus.GONE))
        else:
            sessions.append(session)
    seat.sessions = tuple(sessions)

    data = step.event.data
    if is_outdated:
        if not isinstance(data, payloads.SeatVacated):
            # A turn has started since this closing, so the table is open again.
            step.table = step.table.reopen()
        return

    if isinstance(data, payloads.SeatVacated):
        account = accounts.find(step.table.accounts, digest64(data.player_id))
        step.store(account.after_departure())
        _drop_former_players(step)
    elif admission is Admission.TABLE_CLOSED:
        step.store(accounts.Account(seat.player))
    seat.choices_from = max(seat.choices_from, step.date)


def _drop_former_players(step: Step) -> None:
    """Remove the sessions of the players who have been gone for `FORGET_PLAYER_AFTER`."""
    seat = step.seat
    cutoff = step.date - FORGET_PLAYER_AFTER
    recent = {departure.player for departure in seat.departures if departure.date >= cutoff}
    recent.add(seat.player)
    for session in seat.sessions:
        reported = session.end.arrival if session.end else session.latest
        if session.is_open or reported >= cutoff:
            recent.add(session.player)
    seat.sessions = tuple(session for session in seat.sessions if session.player in recent)


def _ends_session(step: Step, session: Session, *, is_outdated: bool) -> bool:
    data = step.event.data
    if isinstance(data, payloads.SeatVacated) and digest64(data.player_id) != session.player:
        return False
    if session.source == step.source:
        return session.latest <= step.date
    return not is_outdated and session.last_change <= step.date
