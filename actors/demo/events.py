"""Simulated players, and the CloudEvents that the demo's engine and gateways send."""

from __future__ import annotations

import json
import random
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any

from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Message
from actors.demo.game import BettingTurn, Game, Turn
from actors.demo.records import MAX_SEATS
from statecharts.base.states import Trigger
from statecharts.base.time import to_rfc3339

ENGINE = "/engines/demo"

NAMES = (
    "Ada", "Aki", "Amir", "Ana", "Ben", "Bao", "Cleo", "Chidi", "Dana", "Dov", "Edna", "Emre",
    "Fay", "Finn", "Gita", "Hana", "Hugo", "Ines", "Ivan", "Jude", "Kemi", "Kofi", "Lars", "Lena",
    "Mads", "Mina", "Nils", "Noor", "Omar", "Otto", "Pia", "Quin", "Ravi", "Rosa", "Sami", "Suda",
    "Tara", "Udo", "Vera", "Wim", "Xenia", "Yuri", "Zoe",
)  # fmt: skip


@dataclass(slots=True)
class Player:
    """One player, in one seat for the whole demo."""

    name: str
    id: str
    seat: int
    gateway: str
    sessions: list[str] = field(default_factory=list)
    """Open sessions, oldest first."""
    session_count: int = 0

    def connect(self) -> str:
        """Open a connection, and return its session."""
        self.session_count += 1
        session = f"{self.id}-{self.session_count}"
        self.sessions.append(session)
        return session


def seat_players(table_id: str, rng: random.Random) -> dict[int, Player]:
    """Return players for all the seats of a table, by seat; they share its two gateways."""
    return {
        seat: Player(
            name=name,
            id=f"{name.lower()}@{table_id}",
            seat=seat,
            gateway=f"/gateways/{table_id}-{'ab'[seat % 2]}",
        )
        for seat, name in enumerate(rng.sample(NAMES, MAX_SEATS), 1)
    }


@dataclass(frozen=True, slots=True)
class TableSnapshot:
    """A snapshot of a table, for display."""

    table_id: str
    hand: str
    variant: str
    street: str
    board: str
    pot: str
    """In big blinds."""
    seats: Mapping[int, tuple[str, str]]
    """Per seat the player's name, and `here`, `away` or `folded`."""


@dataclass(frozen=True, slots=True)
class InputEvent:
    """An input event, with its event time (`stamp`) and arrival time in microseconds."""

    trigger: Trigger
    table_id: str
    timestamp: int
    arrival: int
    cloud_event: Mapping[str, Any]
    table: TableSnapshot

    @property
    def message(self) -> Message:
        """The message for the broker."""
        to_all = self.trigger is Trigger.GATEWAY_RESET
        key = BROADCAST_KEY if to_all else routing_key(self.table_id)
        return Message(EVENTS, key, json.dumps(self.cloud_event).encode())

    @property
    def line(self) -> bytes:
        """The event as a line of input for `seatwarden simulate`."""
        event = dict(self.cloud_event)
        if self.arrival != self.timestamp:
            event["arrival"] = to_rfc3339(self.arrival)
        return json.dumps(event).encode() + b"\n"


@dataclass(slots=True)
class EventFactory:
    """Creates the events of one hand, with deterministic ids."""

    table_id: str
    players: Mapping[int, Player]
    game: Game
    ids: Iterator[int]
    """The table's event counter."""

    def create(
        self,
        name: Trigger,
        at: int,
        data: Mapping[str, Any],
        *,
        source: str = ENGINE,
        seat: int | None = None,
        stamp: int | None = None,
    ) -> InputEvent:
        """Create an event that arrives at `at`; its event time is `stamp`, by default `at`."""
        time = at if stamp is None else stamp
        event = {
            "specversion": "1.0",
            "id": f"{self.table_id}-{next(self.ids)}",
            "source": source,
            "type": f"seatwarden.{name}.v1",
            "time": to_rfc3339(time),
            **({} if name is Trigger.GATEWAY_RESET else {"subject": self._subject(seat)}),
            "data": dict(data),
        }
        return InputEvent(name, self.table_id, time, at, event, self._scene())

    def connected(self, player: Player, at: int, *, sole: bool = False) -> InputEvent:
        """Open a session and return its `player.connected` event."""
        data = {"player_id": player.id, "session_id": player.connect()}
        return self._gateway_event(
            Trigger.PLAYER_CONNECTED, player, at, {**data, **({"sole": True} if sole else {})}
        )

    def disconnected(self, player: Player, at: int, stamp: int) -> InputEvent:
        """Close the oldest session, last seen at `stamp`, and return the event."""
        reason = "ping-timeout" if stamp < at else "closed"
        data = {"player_id": player.id, "session_id": player.sessions.pop(0), "reason": reason}
        return self._gateway_event(Trigger.PLAYER_DISCONNECTED, player, at, data, stamp)

    def chosen(self, player: Player, at: int, data: Mapping[str, Any]) -> InputEvent:
        """Return a `card.chosen` event."""
        return self._gateway_event(Trigger.CARD_CHOSEN, player, at, data)

    def reset(self, gateway: str, at: int) -> InputEvent:
        """Return a `gateway.reset` event."""
        return self.create(Trigger.GATEWAY_RESET, at, {"gateway": gateway}, source=gateway)

    def _gateway_event(
        self,
        name: Trigger,
        player: Player,
        at: int,
        data: Mapping[str, Any],
        stamp: int | None = None,
    ) -> InputEvent:
        return self.create(name, at, data, source=player.gateway, seat=player.seat, stamp=stamp)

    def _subject(self, seat: int | None) -> str:
        return self.table_id if seat is None else f"{self.table_id}/{seat}"

    def _scene(self) -> TableSnapshot:
        game = self.game
        return TableSnapshot(
            table_id=self.table_id,
            hand=game.record.name,
            variant=game.record.variant,
            street=game.street,
            board=game.board,
            pot=f"{sum(game.pots) / game.big_blind:.1f}",
            seats={
                seat: (self.players[seat].name, self._status(player, seat))
                for player, seat in enumerate(game.record.seats)
            },
        )

    def _status(self, player: int, seat: int) -> str:
        if not self.game.is_in_hand(player):
            return "folded"
        return "here" if self.players[seat].sessions else "away"


def game_fields(turn: Turn) -> dict[str, Any]:
    """Return the game fields of `turn.started`, with amounts as decimal strings."""
    if not isinstance(turn, BettingTurn):
        return {"kind": "discard", "street": turn.street, "cards": list(turn.cards)}
    return {
        "kind": "betting",
        "street": turn.street,
        "to_call": _text(turn.to_call),
        "contributed": _text(turn.contributed),
        "pots": [_text(pot) for pot in turn.pots],
        "big_blind": _text(turn.big_blind),
        **({} if turn.stack is None else {"stack": _text(turn.stack)}),
    }


def _text(amount: Decimal) -> str:
    return f"{amount:f}"


def event_name(event: Mapping[str, Any]) -> str:
    """Return a CloudEvent's type without prefix and version, such as `decision.made`."""
    return str(event["type"]).partition(".")[2].removesuffix(".v1")
