"""Field types and nested sections of a policy file, with their validators.

Docstrings of the models and their fields become descriptions in the JSON Schema.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import cached_property
from itertools import pairwise
from typing import Annotated, Any, Final, Literal, NamedTuple, Self, TypeVar, get_args

from pydantic import (
    AfterValidator,
    BaseModel,
    ConfigDict,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    ValidationInfo,
    model_validator,
)
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, PydanticCustomError, core_schema

from statecharts.base.time import from_seconds

MIN_SECONDS: Final = 0.001
"""The shortest non-zero duration, in seconds."""

HOUR: Final = 3600
DAY: Final = 86_400

JOURNAL_CONTEXT: Final = {"kept": True}
"""Validation context for a policy from the journal, which was validated when first loaded."""


def is_from_journal(info: ValidationInfo) -> bool:
    """Return whether the policy comes from the journal rather than from a file."""
    return info.context == JOURNAL_CONTEXT


class NestedProblem(NamedTuple):
    """A validation error and its path within a value. An empty path means the whole value."""

    place: tuple[str | int, ...]
    reason: str


class NestedValueError(ValueError):
    """One or more validation errors within a value."""

    def __init__(self, found: Iterable[NestedProblem]) -> None:
        """`found` must not be empty."""
        self.found = tuple(found)
        super().__init__("; ".join(error.reason for error in self.found))


T = TypeVar("T", bound=Hashable)


def check_unique(values: tuple[T, ...], info: ValidationInfo) -> tuple[T, ...]:
    """Validate that a list has no duplicates.

    Raises:
        PlacedFaults: With one entry for each duplicate.
    """
    found = [
        NestedProblem((number,), f"{value} stands there already")
        for number, value in enumerate(values)
        if value in values[:number]
    ]
    if found and not is_from_journal(info):
        raise NestedValueError(found)
    return values


def normalize_variant(variant: str) -> str:
    """Normalize a variant's name to lowercase letters and digits.

    >>> variant_name("Crazy Pineapple"), variant_name("crazy_pineapple"), variant_name("Hi/Lo")
    ('crazypineapple', 'crazypineapple', 'hilo')
    """
    return "".join(letter for letter in variant.casefold() if letter.isalnum())


@dataclass(frozen=True, slots=True)
class Duration:
    """Bounds for a duration in seconds, to catch values given in milliseconds by mistake.

    `most` is the maximum, and `or_none` allows zero.
    """

    maximum: int = HOUR
    allow_zero: bool = False

    def __get_pydantic_core_schema__(
        self, source: object, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        """Return the validation schema."""
        del source, handler
        number = core_schema.float_schema(strict=True, allow_inf_nan=False, ge=0, le=DAY)
        return core_schema.with_info_after_validator_function(self._sensible, number)

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        """Return the schema that editors use."""
        del schema, handler
        number: dict[str, Any] = {"type": "number", "minimum": MIN_SECONDS, "maximum": self.maximum}
        if self.allow_zero:
            number |= {
                "minimum": 0,
                "not": {"exclusiveMinimum": 0, "exclusiveMaximum": MIN_SECONDS},
            }
        return number

    def _sensible(self, value: float, info: ValidationInfo) -> float:
        if (
            is_from_journal(info)
            or MIN_SECONDS <= value <= self.maximum
            or (self.allow_zero and not value)
        ):
            return value
        raise PydanticCustomError("duration", "is no sensible duration")


Seconds = Annotated[float, Duration(allow_zero=True)]
PositiveSeconds = Annotated[float, Duration()]


BigBlinds = Annotated[float, Field(gt=0, le=1_000_000, allow_inf_nan=False, strict=True)]
Factor = Annotated[float, Field(gt=0, le=100, allow_inf_nan=False, strict=True)]


Count = Annotated[int, Field(ge=1, le=10_000, strict=True)]
DisconnectReason = Literal["closed", "ping-timeout", "background", "kicked"]
DISCONNECT_REASONS: tuple[str, ...] = get_args(DisconnectReason)
"""The recognized disconnect reasons."""


class Section(BaseModel):
    """Keys of a policy file; their descriptions are those that an editor shows."""

    model_config = ConfigDict(extra="forbid", frozen=True, use_attribute_docstrings=True)


class GraceTier(Section):
    """One step of the ladder: a time, and the pots that it is for."""

    model_config = ConfigDict(
        json_schema_extra={
            "oneOf": [{"required": ["seconds"]}, {"required": ["turn_time_factor"]}],
            "not": {"required": ["pot_below_big_blinds", "pot_at_most_big_blinds"]},
        }
    )

    seconds: Seconds | None = None
    """The disconnection time in seconds.  A step has this or `turn_time_factor`."""

    turn_time_factor: Factor | None = None
    """The disconnection time as a multiple of the turn time: 2 is twice the turn time."""

    pot_below_big_blinds: BigBlinds | None = None
    """The step is for pots smaller than so many big blinds; a pot of exactly that is beyond it."""

    pot_at_most_big_blinds: BigBlinds | None = None
    """The step is for pots of up to so many big blinds; a pot of exactly that is within it."""

    @model_validator(mode="after")
    def _one_of_each(self) -> Self:
        found = []
        if (self.seconds is None) == (self.turn_time_factor is None):
            found.append("a step has either seconds or turn_time_factor, and one of them")
        if None not in (self.pot_below_big_blinds, self.pot_at_most_big_blinds):
            found.append("a step has pot_below_big_blinds or pot_at_most_big_blinds, not both")
        if found:
            raise NestedValueError(NestedProblem((), reason) for reason in found)
        return self

    @property
    def bound(self) -> tuple[float, bool] | None:
        """The pot limit in big blinds and whether it is inclusive, or None if unlimited."""
        if self.pot_at_most_big_blinds is not None:
            return self.pot_at_most_big_blinds, True
        if self.pot_below_big_blinds is not None:
            return self.pot_below_big_blinds, False
        return None

    @property
    def time(self) -> tuple[float | None, float | None]:
        """The duration, as seconds or as a multiple of the turn time."""
        return self.seconds, self.turn_time_factor

    def applies_to(self, size: Fraction) -> bool:
        """Return whether a pot of this many big blinds is within the tier's limit."""
        if self.bound is None:
            return True
        limit, is_within = self.bound
        return size < limit or (is_within and size == limit)

    def duration(self, turn_time: int) -> int:
        """Return the grace in microseconds, for a turn time in microseconds."""
        if self.turn_time_factor is not None:
            return round(turn_time * Fraction(str(self.turn_time_factor)))
        return from_seconds(self.seconds or 0)


def check_tiers(tiers: tuple[GraceTier, ...], info: ValidationInfo) -> tuple[GraceTier, ...]:
    """Validate that the grace tiers cover every pot and that each tier is reachable.

    Raises:
        PlacedFaults: With one entry for each problem.
    """
    if not is_from_journal(info) and (found := tuple(find_tier_problems(tiers))):
        raise NestedValueError(found)
    return tiers


def find_tier_problems(tiers: Sequence[GraceTier | None]) -> Iterator[NestedProblem]:
    """Yield the errors in a list of grace tiers, where None is a tier that failed to parse."""
    if not tiers:
        return
    last = len(tiers) - 1
    known = [(number, step) for number, step in enumerate(tiers) if step is not None]
    for number, step in known:
        if number == last and step.bound is not None:
            yield NestedProblem(
                (number,),
                "the last step is for all larger pots: it has neither pot_below_big_blinds nor "
                "pot_at_most_big_blinds",
            )
        elif number < last and step.bound is None:
            yield NestedProblem(
                (number,),
                "every step but the last needs pot_below_big_blinds or pot_at_most_big_blinds",
            )
    bounded = [(number, step, step.bound) for number, step in known if step.bound is not None]
    for (_, _, bound), (number, step, next_bound) in pairwise(bounded):
        if bound >= next_bound:
            key = "pot_below" if step.pot_below_big_blinds is not None else "pot_at_most"
            yield NestedProblem(
                (number, f"{key}_big_blinds"),
                "must grow from step to step: no pot comes to this one",
            )
    for (number, step), (after, next_step) in pairwise(known):
        if after == number + 1 and step.time == next_step.time:
            yield NestedProblem(
                (after,), "gives the same time as the step before it: one step is enough"
            )
    if len(known) == len(tiers) and not any(
        step.seconds or step.turn_time_factor for step in tiers if step
    ):
        yield NestedProblem(
            (), "no step gives any time; [] is the ladder of a room without a grace"
        )


class Budget(Section):
    """How much disconnection time a player has at a table, over all his turns.

    What a turn takes of it is from where its grace counts (`grace_starts_at`) until the turn is
    closed, by the player or by a decision.
    """

    seconds: PositiveSeconds
    """What he has when it is full."""

    per: Literal["hand", "session", "table"]
    """For what it is: new for each `hand`; for the `session`, until he leaves the seat; or for the
    `table`, also when he leaves and takes a seat again."""

    refill_every_hands: Count | None = None
    """Some of it comes back each time that he has played so many hands; null is never."""

    refill_seconds: PositiveSeconds | None = None
    """How much comes back then, never above `seconds`; null is all of it."""

    @cached_property
    def capacity(self) -> int:
        """The full budget in microseconds."""
        return from_seconds(self.seconds)

    def remaining(self, spent: int, hands: int) -> int:
        """Return the microseconds left after spending `spent` and then playing `hands` hands."""
        if self.refill_every_hands is None:
            return max(0, self.capacity - spent)
        each = self.capacity if self.refill_seconds is None else from_seconds(self.refill_seconds)
        return min(
            self.capacity, max(0, self.capacity - spent) + hands // self.refill_every_hands * each
        )

    def hands_since_refill(self, spent: int, hands: int) -> int:
        """Return the hands since the last refill, which go on counting when more is spent."""
        if self.refill_every_hands is None or self.remaining(spent, hands) == self.capacity:
            return 0
        return hands % self.refill_every_hands


class AllInProtection(Section):
    """Who faces a bet and is away when his time is over plays on for what he has paid for."""

    uses: Count
    """How often for each player at a table, until `protection.reset`; where the engine says
    `protection_left`, that counts instead."""

    not_for_reasons: Annotated[
        tuple[DisconnectReason, ...],
        AfterValidator(check_unique),
        Field(json_schema_extra={"uniqueItems": True}),
    ] = ()
    """Losses that are no disconnections, by the `reason` of the `player.disconnected`.  Every
    other loss is one, that of no reason or of one that is not known here too."""


class StormRule(Section):
    """When it is a storm (`connection.storm`) that players lose their connection, and what then.

    Counted in each shard, of the players on turn under the policy: all of them, and those of each
    gateway.  A turn counts until the engine closes it, decided or not: what an interruption keeps
    undecided changes no count.
    """

    share: Annotated[float, Field(gt=0, lt=1, allow_inf_nan=False, strict=True)] = 0.5
    """More than this share of them."""

    within_seconds: Annotated[float, Duration(maximum=600)] = 10
    """Lost within so many seconds."""

    at_least_players: Count = 20
    """And at least so many: few players are no storm."""

    hold_seconds: Annotated[float, Duration(maximum=600, allow_zero=True)] = 0
    """What would be decided for those who are away is held until so many seconds after the storm
    began, once in a turn; 0 holds nothing."""


class Advice(Section):
    """Advice to the backend (`seat.advice`), given once until the player acts himself again.

    It counts the decisions made for him while he was away, from his last action on.
    """

    advise: Literal["sit_out", "vacate"]
    """To have him sit out, or to give his seat to others."""

    after_decisions: Count | None = None
    """After so many decisions.  An advice has this or `after_hands`."""

    after_hands: Count | None = None
    """After decisions in so many hands."""

    when: Literal["at_once", "hand_end"] = "at_once"
    """When the backend should follow it."""

    at_most_seconds: Annotated[float, Duration(maximum=DAY)] | None = None
    """For how long he may sit out before his seat is given to others; null is not said."""

    @model_validator(mode="after")
    def _counts_one(self) -> Self:
        found = []
        if (self.after_decisions is None) == (self.after_hands is None):
            message = "an advice has either after_decisions or after_hands, and one of them"
            found.append(NestedProblem((), message))
        if self.at_most_seconds is not None and self.advise != "sit_out":
            found.append(NestedProblem(("at_most_seconds",), "is of sit_out alone"))
        if found:
            raise NestedValueError(found)
        return self

    def comes_before(self, other: Advice) -> bool:
        """Return whether this advice always takes effect no later than another."""
        if self.when == "hand_end" and other.when == "at_once":
            return False
        decisions, hands = self.after_decisions, self.after_hands
        if decisions is None:  # a hand with a decision in it has one decision at the least
            return hands is not None and (
                hands == 1 if other.after_hands is None else hands <= other.after_hands
            )
        return decisions <= (other.after_decisions or other.after_hands or 0)

    def is_reached(self, decisions: int, hands: int) -> bool:
        """Return whether the counts have reached this advice's threshold."""
        if self.after_decisions is not None:
            return decisions >= self.after_decisions
        return hands >= (self.after_hands or 0)
