"""Who is there, reckoned as the service does it."""

from __future__ import annotations

from collections import defaultdict

from actors.contract.conformance.words import Word
from statecharts.base.digests import short
from statecharts.base.states import Trigger
from statecharts.messages.events import Event
from statecharts.model import presence
from statecharts.model.presence import Reset, Sessions, Status

MOST_RESETS = 4
"""So many of a gateway are remembered."""


class Attendance:
    """The sessions of each seat, by the words that the service would take."""

    def __init__(self) -> None:
        self._seats: dict[str, Sessions] = defaultdict(tuple)
        self._resets: dict[int, tuple[Reset, ...]] = defaultdict(tuple)

    def hear(self, word: Word) -> None:
        """Take an event that has not come before."""
        event = word.event
        if event is None:
            return
        match event.name:
            case Trigger.PLAYER_CONNECTED | Trigger.PLAYER_DISCONNECTED:
                before = self._seats[word.place]
                told = presence.hear(before, _told(event, word.arrival), self._resets, None)
                self._seats[word.place] = before if told is None else told
            case Trigger.GATEWAY_RESET:
                self._reset(event, word.arrival)
            case Trigger.SEAT_VACATED:
                player = short(event.data.player_id)
                left = presence.forget(self._seats[word.place], lambda one: one.player == player)
                self._seats[word.place] = left
            case Trigger.TABLE_CLOSED:
                for place, sessions in self._seats.items():
                    if place.startswith(f"{word.table}/"):
                        self._seats[place] = presence.forget(sessions, lambda _: True)
            case _:
                pass

    def is_lost(self, place: str, player: str | None) -> bool:
        """Say whether sessions of a player are known in a seat, and none is live."""
        sessions = self._seats.get(place, ())
        return player is not None and not presence.is_connected(sessions, short(player), None)

    def is_ended_by_another(self, place: str, player: str) -> bool:
        """Say whether a session of his there was never lost, but ended by another's `sole`."""
        return any(
            (one.player, one.status) == (short(player), Status.KILLED)
            for one in self._seats.get(place, ())
        )

    def _reset(self, event: Event, arrival: int) -> None:
        reset = Reset(short(event.data.gateway), event.stamp, min(event.stamp, arrival))
        self._resets[reset.source] = (*self._resets[reset.source], reset)[-MOST_RESETS:]
        for place, sessions in self._seats.items():
            self._seats[place] = presence.after_reset(sessions, reset) or sessions


def _told(event: Event, arrival: int) -> presence.Word:
    is_connected = event.name is Trigger.PLAYER_CONNECTED
    return presence.Word(
        session=short(event.data.session_id),
        player=short(event.data.player_id),
        source=short(event.source),
        stamp=event.stamp,
        reference=min(event.stamp, arrival),
        connected=is_connected,
        sole=is_connected and event.data.sole,
    )
