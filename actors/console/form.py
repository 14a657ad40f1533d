"""The Simulator page's form: one turn as it was typed, and its scenario events."""

import math
import re
from decimal import Decimal
from itertools import count
from typing import Annotated, Any, Literal, NamedTuple, Self

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field

from actors.console.fields import read_number
from actors.console.views import Json
from statecharts.base import money
from statecharts.base.states import Trigger
from statecharts.messages.payloads import EVENT_TYPES, MAX_TURN_SECONDS

MAX_STEPS = 100
MAX_POTS = 16
MAX_SECONDS = 3_600
CARDS = ("As", "Kd", "7c")
DISCARD_VARIANT = "Crazy Pineapple"
CLOSINGS = (Trigger.TURN_ACTED, Trigger.TURN_CANCELLED)
STEP_DEFAULTS: dict[str, Json] = {
    Trigger.TURN_ACTED: {"by": "player"},
    Trigger.TURN_EXTENDED: {"seconds": 10},
    Trigger.GATEWAY_RESET: {"gateway": "/scenario"},
    Trigger.GATEWAY_HEARTBEAT: {"ttl_seconds": 2.5},
}
"""Event fields that the form implies, or for which the scenario format has no default."""
_CARD = re.compile(r"(?:10|[2-9TJQKA])[cdhs\u2660-\u2667]|#[0-9]", re.IGNORECASE)
"""A rank and a suit, or a label that keeps the card secret."""
_CARD_SEPARATORS = re.compile(r"[\s,;\ufe0f]")  # U+FE0F follows a suit that is an emoji.


class FieldError(ValueError):
    """A field contradicts another one. `path` names it as in `steps.0.card`."""

    def __init__(self, path: str, message: str) -> None:
        super().__init__(message)
        self.path = path


def _to_decimal(value: object, maximum: float = math.inf) -> str:
    """Read typed text. A program may also send a JSON number, which is never ambiguous."""
    if type(value) in (int, float):
        return str(value)
    return read_number(str(value), maximum)


def _read_amount(value: object) -> str:
    amount = _to_decimal(value)
    if amount.startswith("-"):
        raise ValueError("Enter an amount of 0 or more.")
    try:
        money.validate_amount(amount)
    except ValueError:
        raise ValueError(f"Enter an amount with at most {money.MAX_DIGITS} digits.") from None
    return amount


def _seconds_between(low: float, high: float) -> BeforeValidator:
    def read(value: object) -> float:
        seconds = float(_to_decimal(value, high))
        if not low <= seconds <= high:
            raise ValueError(f"Enter a number of seconds from {low:g} to {high:g}.")
        return seconds

    return BeforeValidator(read)


def _blank_to_zero(value: object) -> object:
    return value if str(value).strip() else 0


def _read_cards(text: object) -> tuple[str, ...]:
    joined = _CARD_SEPARATORS.sub("", str(text))
    cards = tuple(_CARD.findall(joined))
    is_distinct = len({card.casefold() for card in cards}) == len(cards)
    if "".join(cards) != joined or not is_distinct or not 2 <= len(cards) <= 5:  # noqa: PLR2004
        raise ValueError(f"Enter 2 to 5 different cards, such as {' '.join(CARDS)}.")
    return cards


def _check_step_event(name: str) -> str:
    """Accept any event type except `turn.started`, which the form itself describes."""
    allowed = [event for event in EVENT_TYPES if event != Trigger.TURN_STARTED]
    if name not in allowed:
        raise ValueError(f"must be one of {', '.join(allowed)}")
    return name


Amount = Annotated[str, BeforeValidator(_read_amount)]
Name = Annotated[str, Field(max_length=256)]


class _Model(BaseModel):
    model_config = ConfigDict(extra="forbid", allow_inf_nan=False, str_strip_whitespace=True)


class FormStep(_Model):
    """An event that occurs `at` seconds after the turn starts."""

    at: Annotated[float, _seconds_between(-MAX_SECONDS, MAX_SECONDS)]
    type: Annotated[str, AfterValidator(_check_step_event)]
    card: Name | None = None
    """The card of a `card.chosen` event. The default is the leftmost card."""
    data: dict[Name, Any] = Field(default_factory=dict, max_length=16)


class Fallback(NamedTuple):
    """When a client's own timer ends a discard, and which card the player has selected by then."""

    at: float
    selected: str | None


class Form(_Model):
    """One player's turn and the events during it."""

    policy: Name | None = None
    format: Literal["cash", "tournament"] = "cash"
    variant: Name | None = None
    kind: Literal["betting", "discard", "bring_in", "draw"] = "betting"
    to_call: Amount = "0"
    contributed: Amount = "0"
    pots: list[Amount] = Field(["0"], min_length=1, max_length=MAX_POTS)
    big_blind: Amount = "100"
    cards: Annotated[tuple[str, ...], BeforeValidator(_read_cards)] = CARDS
    chosen: Name | None = None
    """The card that the player selected before a discard turn."""
    turn_seconds: Annotated[float, _seconds_between(0.001, MAX_TURN_SECONDS)] = 20
    time_bank_seconds: Annotated[
        float, _seconds_between(0, MAX_SECONDS), BeforeValidator(_blank_to_zero)
    ] = 0
    connected: bool | None = None
    steps: list[FormStep] = Field(default_factory=list, max_length=MAX_STEPS)

    def selected_card(self, step: FormStep) -> str | None:
        """Return the card of a `card.chosen` step, as it is spelled in the player's hand."""
        card: str | None = self._step_data(step, "steps")["card"]
        return card

    def without_closings(self) -> Self:
        """Return the form without the player's actions and the turn's cancellations."""
        steps = [step for step in self.steps if step.type not in CLOSINGS]
        return self.model_copy(update={"steps": steps})

    def find_fallback(self) -> Fallback | None:
        """Return how a client times out the form's discard, if no policy covers it.

        Returns:
            None if the turn is no discard, ends in time, or stays paused for ever.
        """
        if self.kind != "discard":
            return None
        deadline = self.turn_seconds
        selected = self._turn_data().get("chosen")
        paused_at = None
        for step in sorted(self.steps, key=lambda step: step.at):
            if paused_at is None and step.at >= deadline:
                break
            if step.type in CLOSINGS:
                return None
            if step.type == Trigger.CARD_CHOSEN:
                selected = self.selected_card(step)
            elif step.type == Trigger.TURN_EXTENDED and step.at >= 0:
                deadline += float(self._step_data(step, "steps")["seconds"])
            elif step.type == Trigger.TABLE_PAUSED and paused_at is None:
                paused_at = max(step.at, 0)
            elif step.type == Trigger.TABLE_RESUMED and paused_at is not None:
                deadline += max(step.at, 0) - paused_at
                paused_at = None
        return Fallback(deadline, selected) if paused_at is None else None

    def events(self) -> list[list[Any]]:
        """Return the form as a scenario's events, in time order.

        Raises:
            FieldError: If a field contradicts another one.
        """
        events: list[list[Any]] = [[0, Trigger.TURN_STARTED.value, self._turn_data()]]
        for index, step in enumerate(self.steps):
            data = self._step_data(step, f"steps.{index}")
            events.append([_simplify(step.at), step.type, data])
        events.sort(key=lambda event: event[0])
        _name_sessions(events)
        if self.connected:
            # A gateway reports a connected player. Without its report, the explanation would say
            # that the player had no known connection.
            events.insert(0, [events[0][0] - 1, Trigger.PLAYER_CONNECTED.value, {}])
        return events

    def _turn_data(self) -> Json:
        data: Json = {
            "turn_seconds": _simplify(self.turn_seconds),
            "format": self.format,
            "kind": self.kind,
            "variant": self.variant or None,
            "connected": self.connected,
        }
        if self.kind == "discard":
            # A discard without a variant is covered by every policy, even by one for no discards.
            data["variant"] = self.variant or DISCARD_VARIANT
            data["cards"] = list(self.cards)
            data["chosen"] = self._find_card(self.chosen, "chosen") if self.chosen else None
        else:
            data["time_bank_seconds"] = _simplify(self.time_bank_seconds) or None
        if self.kind == "betting":
            data |= self._amounts()
        return {name: value for name, value in data.items() if value is not None}

    def _amounts(self) -> Json:
        total = money.format_sum(self.pots)
        if Decimal(self.contributed) > Decimal(total):
            message = f"The contribution is part of the pots, so enter at most their sum, {total}."
            raise FieldError("contributed", message)
        amounts = [self.to_call, self.contributed, self.big_blind, *self.pots]
        to_call, contributed, big_blind, *pots = _to_same_unit(amounts)
        return {
            "to_call": to_call,
            "contributed": contributed,
            "pots": pots,
            "big_blind": big_blind,
        }

    def _step_data(self, step: FormStep, path: str) -> Json:
        if step.type in CLOSINGS and step.at < 0:
            raise FieldError(f"{path}.at", "Enter 0 or more. A turn cannot end before it starts.")
        data = STEP_DEFAULTS.get(step.type, {})
        if step.type == Trigger.CARD_CHOSEN:
            if self.kind != "discard":
                raise FieldError(f"{path}.type", "A card can be selected only for a discard.")
            card = self.cards[0] if step.card is None else step.card
            data = {"card": self._find_card(card, f"{path}.card")}
        return data | step.data

    def _find_card(self, typed: str, path: str) -> str:
        for card in self.cards:
            if card.casefold() == _CARD_SEPARATORS.sub("", typed).casefold():
                return card
        raise FieldError(path, f"Enter one of the player's cards: {' '.join(self.cards)}.")


def _name_sessions(events: list[list[Any]]) -> None:
    """Let each reconnect replace the player's session, and each disconnect close the latest one.

    The service would take a reconnect of the open session for a duplicate, and give no grace.
    """
    numbers = count(2)  # A scenario's default session is s1.
    session: Json = {}
    for event in events:
        _, name, data = event
        if name == Trigger.PLAYER_CONNECTED:
            session = {"session_id": f"s{next(numbers)}"}
            event[2] = session | {"sole": True} | data
        elif name == Trigger.PLAYER_DISCONNECTED:
            event[2] = session | data


def _to_same_unit(amounts: list[str]) -> list[int | str]:
    """Return amounts as all integers or all decimal strings, as the contract requires."""
    if all(amount.isdecimal() for amount in amounts):
        return [int(amount) for amount in amounts]
    return list(amounts)


def _simplify(number: float) -> float:
    return int(number) if number == int(number) else number
