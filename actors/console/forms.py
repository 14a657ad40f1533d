"""A turn described in a form, made into a scenario: what a file would say."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field

from statecharts.base.states import Trigger

CARDS = ["As", "Kd", "7c"]
EXTENSION = 10
"""Seconds, where a step does not say how many."""
MAX_STEPS = 100

Amount = (
    Annotated[int, Field(strict=True)]
    | Annotated[float, Field(strict=True, allow_inf_nan=False)]
    | Annotated[str, Field(max_length=32)]
)
Seconds = Annotated[float, Field(allow_inf_nan=False, ge=-3_600, le=3_600)]
Word = Annotated[str, Field(max_length=256)]


class FormStep(BaseModel):
    """Something that is said, so many seconds after the turn's start; `data` where it matters."""

    model_config = ConfigDict(extra="forbid")

    at: Seconds
    say: Literal[
        "turn.acted", "turn.cancelled", "turn.extended", "card.chosen", "player.connected",
        "player.disconnected", "player.away", "player.back", "gateway.reset", "seat.vacated",
        "hand.ended", "table.paused", "table.resumed", "protection.reset", "table.closed",
    ]  # fmt: skip
    data: dict[Word, Any] = Field(default_factory=dict, max_length=16)


class Form(BaseModel):
    """One turn of one player, and what is said during it."""

    model_config = ConfigDict(extra="forbid")

    policy: Word | None = None
    format: Literal["cash", "tournament"] = "cash"
    variant: Word | None = None
    kind: Literal["betting", "discard", "bring_in", "draw"] = "betting"
    to_call: Amount = 0
    contributed: Amount = 0
    pots: Annotated[list[Amount], Field(min_length=1, max_length=16)] = Field(
        default_factory=lambda: list[int | float | str]([0])
    )
    big_blind: Amount = 100
    turn_seconds: Annotated[float, Field(allow_inf_nan=False, gt=0, le=3_600)] = 20
    time_bank_seconds: Annotated[float, Field(allow_inf_nan=False, ge=0, le=3_600)] = 0
    connected: bool | None = None
    steps: Annotated[list[FormStep], Field(max_length=MAX_STEPS)] = Field(default_factory=list)

    def events(self) -> list[list[Any]]:
        """Return the events of a scenario, in order."""
        start = (0.0, Trigger.TURN_STARTED.value, self._turn())
        said = [(one.at, one.say, {**self._usual(one.say), **one.data}) for one in self.steps]
        return [[_plain(at), *rest] for at, *rest in sorted([start, *said], key=lambda one: one[0])]

    def _turn(self) -> dict[str, Any]:
        told: dict[str, Any] = {
            "turn_seconds": _plain(self.turn_seconds),
            "format": self.format,
            "kind": self.kind,
            "variant": self.variant or None,
            "connected": self.connected,
        }
        if self.kind == "betting":
            amounts = [self.to_call, self.contributed, self.big_blind, *self.pots]
            # The contract wants all integers, or all decimal strings.
            written = [str(one).strip() for one in amounts]
            are_whole = all(one.isascii() and one.isdecimal() for one in written)
            amounts = [int(one) for one in written] if are_whole else [*written]
            to_call, contributed, big_blind, *pots = amounts
            told |= {"to_call": to_call, "contributed": contributed, "pots": pots,
                     "big_blind": big_blind,
                     "time_bank_seconds": _plain(self.time_bank_seconds) or None}  # fmt: skip
        elif self.kind == "discard":
            told["cards"] = CARDS
        return {name: value for name, value in told.items() if value is not None}

    @staticmethod
    def _usual(say: str) -> dict[str, Any]:
        """Return what a scenario's own defaults leave open."""
        usual: dict[str, dict[str, Any]] = {
            Trigger.TURN_EXTENDED: {"seconds": EXTENSION},
            Trigger.CARD_CHOSEN: {"card": CARDS[0]},
            Trigger.GATEWAY_RESET: {"gateway": "/scenario"},
        }
        return usual.get(say, {})


def _plain(number: float) -> float:
    return int(number) if number == int(number) else number
