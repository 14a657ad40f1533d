"""Ownership: what an authenticated publisher may change at a table.

A table belongs to the broker user of the first engine that changes it, until another user takes it
over or the idle table is evicted. Closing it does not release it, because the next owner would
inherit its state. A session belongs to the user that reported it.

No rule reads a turn's cards. An event without `permissions`, as in a scenario, may change anything.
"""

from msgspec.structs import replace

from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event, Permission
from statecharts.messages.payloads import (
    CardChosen,
    PlayerDisconnected,
    Producer,
    SessionPayload,
)
from statecharts.model.presence import Session
from statecharts.model.seat import Seat
from statecharts.model.table import Table


def check(event: Event, table: Table, seat: Seat | None) -> None:
    """Check that an event concerns only what belongs to its publisher.

    Args:
        event: An event whose type and source its publisher may use.
        table: The state of its table.
        seat: Its seat, or None if it names none or the seat is unknown.

    Raises:
        EventRefusedError: With the code `forbidden-publisher`.
    """
    if event.permissions is None or not event.table_id:
        return
    if problem := _find_problem(event, table, seat):
        detail = f"user {event.user!r} {problem}"
        raise EventRefusedError(RefusalCode.FORBIDDEN_PUBLISHER, detail, event.identity)


def _find_problem(event: Event, table: Table, seat: Seat | None) -> str | None:
    if isinstance(event.data, SessionPayload):
        if isinstance(event.data, PlayerDisconnected) and seat and _is_foreign(event, seat):
            return "did not open this session; a gateway can end only its own"
        return None
    if acts_as_owner(event, table) or _is_takeover(event):
        return None
    if Producer.GATEWAY not in event.type.producers:
        return (
            "does not own this table; taking it over requires the permission"
            f" {Permission.TAKEOVERS} and a table.claimed event"
        )
    if seat and _holds_player(event, seat):
        return None
    return "neither owns this table nor holds a session of this player; send player.connected first"


def acts_as_owner(event: Event, table: Table) -> bool:
    """Return whether an event's publisher is an engine that owns the table or may acquire it."""
    return event.permissions is None or (
        Permission.TURNS in event.permissions and table.owner in (None, event.user)
    )


def record_owner(event: Event, table: Table) -> Table:
    """Return the table with the owner that it has once `event` has been applied."""
    if event.permissions is None or event.user == table.owner:
        return table
    is_first = acts_as_owner(event, table) and Producer.ENGINE in event.type.producers
    return replace(table, owner=event.user) if is_first or _is_takeover(event) else table


def _is_takeover(event: Event) -> bool:
    return event.name is Trigger.TABLE_CLAIMED and Permission.TAKEOVERS in (event.permissions or ())


def is_own(session: Session, event: Event) -> bool:
    """Return whether an event's publisher may report on a session. Each user has its own ids."""
    return event.permissions is None or session.user in (None, event.user)


def represented_players(event: Event, table: Table, seat: Seat) -> tuple[int, ...] | None:
    """Return the players for whom an event's publisher may speak at a seat, or None for all."""
    return None if acts_as_owner(event, table) else tuple(sorted(_held_players(event, seat)))


def _held_players(event: Event, seat: Seat) -> set[int]:
    return {item.player for item in seat.sessions if item.is_open and is_own(item, event)}


def _holds_player(event: Event, seat: Seat) -> bool:
    """Return whether the publisher has an open session of the player whom an event concerns."""
    players, data = _held_players(event, seat), event.data
    if isinstance(data, CardChosen) and seat.turn and seat.turn.hand_id == data.hand_id:
        return seat.player in players
    return bool(players)  # A choice in advance is matched to its player when the discard starts.


def _is_foreign(event: Event, seat: Seat) -> bool:
    """Return whether only other users have reported the session that an event names."""
    data = event.payload(SessionPayload)
    key = digest64(data.session_id), digest64(data.player_id)
    named = [item for item in seat.sessions if (item.id, item.player) == key]
    return bool(named) and not any(is_own(item, event) for item in named)
