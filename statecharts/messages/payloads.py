"""The payloads of the events that gateways and engines publish.

Unknown fields are ignored, since a sender may be newer than we are; missing and ill-typed ones are
refused.  Nothing is coerced: `true` is no amount and `"5"` no number.

The docstrings of fields are their descriptions in the JSON Schemas (`actors.contract`): they are
written for those who publish, and give the unit.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, Literal, NamedTuple, Self

from pydantic import (
    AfterValidator,
    BaseModel,
    ConfigDict,
    Field,
    PlainValidator,
    WithJsonSchema,
    model_validator,
)

from statecharts.base import money
from statecharts.base.states import Trigger

MAX_STRING_LENGTH = 256

MAX_TURN_SECONDS = 600

Id = Annotated[str, Field(min_length=1, max_length=MAX_STRING_LENGTH)]
Amount = Annotated[int | str, PlainValidator(money.validate_amount), WithJsonSchema(money.SCHEMA)]
Blind = Annotated[Amount, WithJsonSchema(money.POSITIVE_SCHEMA)]
Card = Annotated[str, Field(min_length=1, max_length=8)]
Seconds = Annotated[float, Field(gt=0, le=MAX_TURN_SECONDS, allow_inf_nan=False)]
Bank = Annotated[float, Field(ge=0, le=10**9, allow_inf_nan=False)]


class Payload(BaseModel):
    """A payload.  `hand_id`, `turn_id` and `player_id` identify it in answers and logs."""

    model_config = ConfigDict(
        strict=True, frozen=True, extra="ignore", use_attribute_docstrings=True
    )


class TurnStarted(Payload):
    """A seat has to act: `turn_seconds` (seconds) from the event's reference time."""

    hand_id: Id
    """The hand."""

    turn_id: Id
    """The turn: unique per table, and never used again."""

    player_id: Id
    """Whose turn it is."""

    turn_seconds: Seconds
    """How long he has to act, in seconds."""

    format: Literal["cash", "tournament"]
    """The kind of game."""

    kind: Literal["betting", "discard", "bring_in", "draw"] = "betting"
    """What he has to do; left out, it is `betting`."""

    variant: Id | None = None
    """The game, such as `Crazy Pineapple`, however spelt."""

    street: Id | None = None
    """Where in the hand, such as `flop`."""

    policy: Id | None = None
    """The name of the policy for this turn; left out, it is the service's default."""

    connected: bool | None = None
    """The engine's own view of his connection; counts while no session of his is known."""

    stack: Amount | None = None
    """What he has left to bet with.  A betting turn with 0 has nothing to decide and is refused."""


class Amounts(NamedTuple):
    """The money of a turn, as integers of the finest unit given."""

    to_call: int
    contributed: int
    pot: int
    main_pot: int
    big_blind: int
    contributed_voluntarily: int | None
    """Of `contributed`, without forced bets; None where the engine does not tell it."""


class BettingTurn(TurnStarted):
    """A bet is his to answer.

    Amounts are of one unit: all integers in minor units, or all decimal strings.
    """

    model_config = ConfigDict(json_schema_extra=money.add_same_unit_constraint)

    kind: Literal["betting"] = "betting"
    """What he has to do: check or fold, call or raise."""

    to_call: Amount
    """What a call would cost him, at most his stack; 0 where a check is free."""

    contributed: Amount
    """All that he has put in during this hand: blinds, straddle, antes, bets in front of him."""

    pots: Annotated[tuple[Amount, ...], Field(min_length=1, strict=False)]
    """All that everybody has put in, main pot first, bets of this street included; their sum is
    at least `contributed`."""

    big_blind: Blind
    """The big blind, above 0."""

    contributed_voluntarily: Amount | None = None
    """Of `contributed`, what was not forced; left out, all of it counts where a policy asks."""

    time_bank_seconds: Bank = 0
    """What is left of his time bank, in seconds."""

    protection_left: Annotated[int, Field(ge=0, le=1_000_000)] | None = None
    """How often he has all-in protection left; left out, the service counts itself."""

    @model_validator(mode="after")
    def _amounts_agree(self) -> Self:
        optional = (self.stack, self.contributed_voluntarily)
        amounts = [self.to_call, self.contributed, *self.pots, self.big_blind]
        amounts += [amount for amount in optional if amount is not None]
        money.validate_same_unit(amounts)
        scale = money.common_scale(amounts)
        if money.to_integer(self.big_blind, scale) == 0:
            msg = "big_blind must be above 0"
            raise ValueError(msg)
        if money.to_integer(self.contributed, scale) > sum(
            money.to_integer(pot, scale) for pot in self.pots
        ):
            msg = "contributed is above the sum of pots, which holds everything that was put in"
            raise ValueError(msg)
        return self

    def scaled_amounts(self) -> Amounts:
        """Return the money as integers of the finest unit given."""
        of_his_own = self.contributed_voluntarily
        told = [self.to_call, self.contributed, *self.pots, self.big_blind]
        scale = money.common_scale(told if of_his_own is None else [*told, of_his_own])
        pots = [money.to_integer(pot, scale) for pot in self.pots]
        return Amounts(
            to_call=money.to_integer(self.to_call, scale),
            contributed=money.to_integer(self.contributed, scale),
            pot=sum(pots),
            main_pot=pots[0],
            big_blind=money.to_integer(self.big_blind, scale),
            contributed_voluntarily=None
            if of_his_own is None
            else money.to_integer(of_his_own, scale),
        )


def _named(schema: dict[str, Any]) -> None:
    """Have a schema ask for the kind: left out of a message, it is `betting`.

    Who makes the payload in Python has said it by the name of the class.
    """
    properties, required = schema["properties"], schema["required"]
    del properties["kind"]["default"]
    schema["required"] = [name for name in properties if name == "kind" or name in required]


def _distinct(cards: tuple[str, ...]) -> tuple[str, ...]:
    if len(set(cards)) < len(cards):
        msg = "must be distinct"
        raise ValueError(msg)
    return cards


class DiscardTurn(TurnStarted):
    """A card is his to discard.  Cards stand left to right as he sees them."""

    model_config = ConfigDict(json_schema_extra=_named)

    kind: Literal["discard"] = "discard"
    """What he has to do: discard one of his cards."""

    cards: Annotated[
        tuple[Card, ...],
        Field(min_length=2, max_length=5, strict=False, json_schema_extra={"uniqueItems": True}),
        AfterValidator(_distinct),
    ]
    """His cards, left to right as he sees them: `As`, or labels such as `#1`."""

    chosen: Card | None = None
    """The one that he has chosen already."""


class BringInTurn(TurnStarted):
    """The bring-in is his to post; there is nothing to choose but the amount."""

    model_config = ConfigDict(json_schema_extra=_named)

    kind: Literal["bring_in"] = "bring_in"
    """What he has to do: post the bring-in."""

    time_bank_seconds: Bank = 0
    """What is left of his time bank, in seconds."""


class DrawTurn(TurnStarted):
    """He may draw cards, or stand pat."""

    model_config = ConfigDict(json_schema_extra=_named)

    kind: Literal["draw"] = "draw"
    """What he has to do: draw cards, or stand pat."""

    time_bank_seconds: Bank = 0
    """What is left of his time bank, in seconds."""


class TurnActed(Payload):
    """The engine has closed the turn."""

    hand_id: Id
    """The hand."""

    turn_id: Id
    """The turn that is closed."""

    action: Id | None = None
    """What was done, in the engine's words."""

    by: Literal["player", "decision", "engine"] = "player"
    """Who has done it: the player himself, a decision of ours that was played, or the engine."""


class TurnCancelled(Payload):
    """The engine has called the turn off; nothing is to be done."""

    turn_id: Id
    """The turn that is called off."""

    hand_id: Id | None = None
    """Its hand."""


class TurnExtended(Payload):
    """The turn lasts `seconds` longer, such as when the player has started his time bank."""

    turn_id: Id
    """The turn."""

    seconds: Seconds
    """How much longer it lasts, in seconds."""

    hand_id: Id | None = None
    """Its hand."""


class CardChosen(Payload):
    """A card to discard, chosen ahead or on time; null withdraws."""

    hand_id: Id
    """The hand."""

    card: Card | None
    """The card, as it stands among those of the discard; null withdraws."""

    turn_id: Id | None = None
    """The discard, where it is open already."""


class PlayerConnected(Payload):
    """A socket is up.  `sole`: every other session of this player in this seat is dead."""

    player_id: Id
    """The player."""

    session_id: Id
    """The socket: a new one for each."""

    sole: bool = False
    """Whether every other session of this player in this seat is dead."""


class PlayerDisconnected(Payload):
    """A socket is lost; the event's `time` is that of its last sign of life."""

    player_id: Id
    """The player."""

    session_id: Id
    """The socket that is lost."""

    reason: Id | None = None
    """Why: `closed`, `ping-timeout`, `background`, `kicked`; others are taken for a loss too."""


class PlayerAway(Payload):
    """The player has said that he is away: he will not act."""

    player_id: Id
    """The player."""


class PlayerBack(Payload):
    """He is there again."""

    player_id: Id
    """The player."""


class SeatVacated(Payload):
    """The player has left the seat."""

    player_id: Id
    """The player."""


class HandEnded(Payload):
    """Every open turn of the hand is off."""

    hand_id: Id
    """The hand."""

    players: Annotated[tuple[Id, ...], Field(strict=False)] | None = None
    """Who has played it: for them it counts where hands earn a budget again."""


class TableClosed(Payload):
    """Every open turn of the table is off."""


class TablePaused(Payload):
    """The clocks of the table's open turns stand still."""


class TableResumed(Payload):
    """They go on where they stood."""


class ProtectionReset(Payload):
    """The player's all-in protection is whole again; without a player, everybody's at the table."""

    player_id: Id | None = None
    """The player; left out, everybody at the table."""


class GatewayReset(Payload):
    """Every session of that source whose last word is older than this event is dead."""

    gateway: Id
    """The `source` under which it publishes what it says of sessions."""


TURN_MODELS: Mapping[str, type[TurnStarted]] = {
    "betting": BettingTurn,
    "discard": DiscardTurn,
    "bring_in": BringInTurn,
    "draw": DrawTurn,
}
"""The payload of `turn.started` by its `kind`."""

PAYLOADS: Mapping[Trigger, type[Payload]] = {
    Trigger.TURN_ACTED: TurnActed,
    Trigger.TURN_CANCELLED: TurnCancelled,
    Trigger.TURN_EXTENDED: TurnExtended,
    Trigger.CARD_CHOSEN: CardChosen,
    Trigger.PLAYER_CONNECTED: PlayerConnected,
    Trigger.PLAYER_DISCONNECTED: PlayerDisconnected,
    Trigger.PLAYER_AWAY: PlayerAway,
    Trigger.PLAYER_BACK: PlayerBack,
    Trigger.SEAT_VACATED: SeatVacated,
    Trigger.HAND_ENDED: HandEnded,
    Trigger.TABLE_CLOSED: TableClosed,
    Trigger.TABLE_PAUSED: TablePaused,
    Trigger.TABLE_RESUMED: TableResumed,
    Trigger.PROTECTION_RESET: ProtectionReset,
    Trigger.GATEWAY_RESET: GatewayReset,
}

OF_A_TABLE = (
    Trigger.HAND_ENDED,
    Trigger.TABLE_CLOSED,
    Trigger.TABLE_PAUSED,
    Trigger.TABLE_RESUMED,
    Trigger.PROTECTION_RESET,
)
"""Events whose subject is a table."""
