"""One typed method for each event of the contract; the payloads are the contract's own models."""

from __future__ import annotations

import json
import uuid
from abc import ABC, abstractmethod
from asyncio import Future
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from statecharts.base.states import Trigger
from statecharts.base.time import to_datetime, to_rfc3339
from statecharts.messages import events
from statecharts.messages.errors import Refusal
from statecharts.messages.payloads import (
    CardChosen,
    Data,
    GatewayReset,
    HandEnded,
    PlayerAway,
    PlayerBack,
    PlayerConnected,
    PlayerDisconnected,
    ProtectionReset,
    SeatVacated,
    TableClosed,
    TablePaused,
    TableResumed,
    TurnActed,
    TurnCancelled,
    TurnExtended,
    TurnStarted,
)


class InvalidEvent(ValueError):
    """The service would refuse this event; the message has the code and says what is wrong.

    A payload that is wrong by itself, such as one with a float for an amount, cannot even be made:
    that raises pydantic's `ValidationError`, which is a ValueError too.
    """


@dataclass(frozen=True, slots=True)
class Said:
    """An event as it is sent, however often that takes: its bytes are made once."""

    id: str
    table_id: str
    """Empty for what goes to every shard."""
    body: bytes


class Says(ABC):
    """What engines and gateways say.

    Each method makes the event at once, with an id of its own and the time of the call, and returns
    a future that has the id when a queue of the service has the event.  It need not be awaited.

    `at` is the instant at which it happened, if not now; of a loss the last sign of life.  A
    `datetime` with an offset.  `event_id` is for who has ids of his own.  Raises InvalidEvent.
    """

    def __init__(self, source: str) -> None:
        """`source` is who says it, such as `/engines/ring-3`."""
        self.source = source

    @abstractmethod
    def send(self, said: Said) -> Future[str]:
        """Send an event."""

    @abstractmethod
    def now(self) -> int:
        """Microseconds since 1970, each later than the one before."""

    # -- Turns

    def turn_started(
        self, table_id: str, seat: int, turn: TurnStarted, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """A seat has to act: a `BettingTurn`, `DiscardTurn`, `BringInTurn` or `DrawTurn`."""
        return self._say(Trigger.TURN_STARTED, table_id, seat, turn, at, event_id)

    def turn_acted(
        self, table_id: str, seat: int, acted: TurnActed, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """The turn is closed, `by` the player, a decision or the engine."""
        return self._say(Trigger.TURN_ACTED, table_id, seat, acted, at, event_id)

    def turn_cancelled(
        self, table_id: str, seat: int, cancelled: TurnCancelled, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """The turn is called off: nobody has acted."""
        return self._say(Trigger.TURN_CANCELLED, table_id, seat, cancelled, at, event_id)

    def turn_extended(
        self, table_id: str, seat: int, extended: TurnExtended, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """The turn lasts longer."""
        return self._say(Trigger.TURN_EXTENDED, table_id, seat, extended, at, event_id)

    def card_chosen(
        self, table_id: str, seat: int, chosen: CardChosen, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """A card to discard is chosen, or with None withdrawn."""
        return self._say(Trigger.CARD_CHOSEN, table_id, seat, chosen, at, event_id)

    # -- Players

    def player_connected(
        self, table_id: str, seat: int, session: PlayerConnected, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """A socket is up."""
        return self._say(Trigger.PLAYER_CONNECTED, table_id, seat, session, at, event_id)

    def player_disconnected(
        self, table_id: str, seat: int, session: PlayerDisconnected, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """A socket is lost; `at` is its last sign of life."""
        return self._say(Trigger.PLAYER_DISCONNECTED, table_id, seat, session, at, event_id)

    def player_away(
        self, table_id: str, seat: int, player: PlayerAway, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """The player has said that he will not act."""
        return self._say(Trigger.PLAYER_AWAY, table_id, seat, player, at, event_id)

    def player_back(
        self, table_id: str, seat: int, player: PlayerBack, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """He is there again."""
        return self._say(Trigger.PLAYER_BACK, table_id, seat, player, at, event_id)

    def seat_vacated(
        self, table_id: str, seat: int, player: SeatVacated, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """The player has left the seat."""
        return self._say(Trigger.SEAT_VACATED, table_id, seat, player, at, event_id)

    # -- Tables

    def hand_ended(
        self, table_id: str, hand: HandEnded, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """The hand is over, and with it every open turn of it."""
        return self._say(Trigger.HAND_ENDED, table_id, None, hand, at, event_id)

    def table_closed(
        self, table_id: str, *, at: datetime | None = None, event_id: str | None = None
    ) -> Future[str]:
        """The table is closed."""
        return self._say(Trigger.TABLE_CLOSED, table_id, None, TableClosed(), at, event_id)

    def table_paused(
        self, table_id: str, *, at: datetime | None = None, event_id: str | None = None
    ) -> Future[str]:
        """The clocks of the table's turns stand still."""
        return self._say(Trigger.TABLE_PAUSED, table_id, None, TablePaused(), at, event_id)

    def table_resumed(
        self, table_id: str, *, at: datetime | None = None, event_id: str | None = None
    ) -> Future[str]:
        """They go on."""
        return self._say(Trigger.TABLE_RESUMED, table_id, None, TableResumed(), at, event_id)

    def protection_reset(
        self, table_id: str, reset: ProtectionReset, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """All-in protection is whole again."""
        return self._say(Trigger.PROTECTION_RESET, table_id, None, reset, at, event_id)

    # -- Gateways

    def gateway_reset(
        self, reset: GatewayReset | None = None, *,
        at: datetime | None = None, event_id: str | None = None,
    ) -> Future[str]:  # fmt: skip
        """All sessions of a gateway, this source unless named, that are older are dead."""
        told = reset or GatewayReset(gateway=self.source)
        return self._say(Trigger.GATEWAY_RESET, "", None, told, at, event_id)

    def _say(
        self,
        name: Trigger,
        table_id: str,
        seat: int | None,
        data: Data,
        at: datetime | None,
        event_id: str | None,
    ) -> Future[str]:
        subject = table_id if seat is None else f"{table_id}/{seat}"
        event = {
            "specversion": "1.0",
            "id": uuid.uuid4().hex if event_id is None else event_id,
            "source": self.source,
            "type": f"seatwarden.{name}.v1",
            "time": to_rfc3339(self.now() if at is None else _instant(at)),
            **({"subject": subject} if table_id else {}),
            "datacontenttype": "application/json",
            "data": _payload(data),
        }
        body = json.dumps(event, ensure_ascii=False, separators=(",", ":")).encode()
        try:
            read = events.decode(body)
        except Refusal as refusal:
            raise InvalidEvent(str(refusal)) from None
        return self.send(Said(read.id, read.table_id, body))


def _payload(data: Data) -> dict[str, Any]:
    told = data.model_dump(mode="json", exclude_unset=True)
    if isinstance(data, TurnStarted) and data.kind != "betting":
        told["kind"] = data.kind  # which the class says, if its maker does not
    return told


def _instant(at: datetime) -> int:
    if at.utcoffset() is None:
        raise InvalidEvent("at: must have an offset, such as datetime.now(UTC)")
    return (at - to_datetime(0)) // timedelta(microseconds=1)
