"""Field types and nested sections of a policy file, with their validators.

Field docstrings are user documentation: they appear in the JSON Schema and in `keys.md`.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from decimal import Decimal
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
"""The shortest non-zero duration."""

HOUR: Final = 3600
DAY: Final = 86_400

JOURNAL_CONTEXT: Final = {"from_journal": True}
"""The validation context for a journaled or archived policy.

Such a policy was checked when it was first loaded. The custom checks are skipped in this context,
because they may have become stricter since.
"""

_POT_LIMITS = "pot_below_big_blinds or pot_at_most_big_blinds"

_BETTING_STRUCTURE = r"(?:no|pot|halfpot|mixed)?limit|fixed|spread|cap(?:ped)?|[npfsmc]l"
_STRUCTURE_AFFIX = re.compile(rf"^(?:{_BETTING_STRUCTURE})+|(?:{_BETTING_STRUCTURE})+(?=(hilo)?$)")
"""Matches a betting structure before or after a game's name.

It does not match inside the name, where `pl` may be part of `pineapple`.
"""


class NestedProblem(NamedTuple):
    """A validation error and its path within a value. An empty path means the whole value."""

    path: tuple[str | int, ...]
    reason: str
    other: str = ""
    """If two keys conflict, the key that `path` conflicts with, unless that key is `grace`.
    `actors.policy.validation` does not report the conflict if this other key is itself invalid."""

    def __str__(self) -> str:
        location = ".".join(str(part) for part in self.path)
        if location:
            return f"{location}: {self.reason}"
        return self.reason


class NestedValueError(ValueError):
    """One or more validation errors within a value."""

    def __init__(self, problems: Iterable[NestedProblem]) -> None:
        self.problems = tuple(problems)
        super().__init__("; ".join(map(str, self.problems)))


def checked_by(find_problems: Callable[[Any], Iterable[NestedProblem]]) -> AfterValidator:
    """Return a validator that reports all of a value's problems. It skips journaled policies."""
    return AfterValidator(lambda value, info: _check(value, find_problems(value), info))


def _check[T](value: T, problems: Iterable[NestedProblem], info: ValidationInfo) -> T:
    if info.context == JOURNAL_CONTEXT:
        return value
    if found := tuple(problems):
        raise NestedValueError(found)
    return value


def find_duplicates(values: Sequence[object]) -> Iterator[NestedProblem]:
    """Yield the entries of a list that repeat an earlier one."""
    for index, value in enumerate(values):
        if value in values[:index]:
            yield NestedProblem((index,), f"duplicate entry {value}")


def normalize_variant(variant: str) -> str:
    """Reduce a game variant's name to lowercase letters and digits, without a betting structure.

    >>> normalize_variant("Crazy Pineapple Hi/Lo"), normalize_variant("nl_crazy_pineapple")
    ('crazypineapplehilo', 'crazypineapple')
    """
    name = "".join(letter for letter in variant.casefold() if letter.isalnum())
    return _STRUCTURE_AFFIX.sub("", name) or name


@dataclass(frozen=True, slots=True)
class Duration:
    """Bounds for a duration in seconds, to catch values given in milliseconds by mistake."""

    maximum: int = HOUR
    allow_zero: bool = False

    def __get_pydantic_core_schema__(
        self, _source: object, _handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        """Return the validation schema."""
        number = core_schema.float_schema(strict=True, allow_inf_nan=False, ge=0, le=DAY)
        return core_schema.with_info_after_validator_function(self._check_range, number)

    def __get_pydantic_json_schema__(
        self, _schema: CoreSchema, _handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        """Return the JSON Schema."""
        number: dict[str, Any] = {"type": "number", "minimum": MIN_SECONDS, "maximum": self.maximum}
        if self.allow_zero:
            number["minimum"] = 0
            number["not"] = {"exclusiveMinimum": 0, "exclusiveMaximum": MIN_SECONDS}
        return number

    def _check_range(self, value: float, info: ValidationInfo) -> float:
        is_in_range = MIN_SECONDS <= value <= self.maximum or (self.allow_zero and not value)
        if is_in_range or info.context == JOURNAL_CONTEXT:
            return value
        raise PydanticCustomError("duration", "duration is out of range")


Seconds = Annotated[float, Duration(allow_zero=True)]
PositiveSeconds = Annotated[float, Duration()]
BigBlinds = Annotated[float, Field(gt=0, le=1_000_000, allow_inf_nan=False, strict=True)]
Factor = Annotated[float, Field(gt=0, le=100, allow_inf_nan=False, strict=True)]
MAX_PROTECTION_USES = 64
"""The highest value of `all_in_protection.uses`, and the most uses that an account stores."""

Count = Annotated[int, Field(ge=1, le=10_000, strict=True)]
DisconnectReason = Literal["closed", "ping-timeout", "background", "kicked"]

DISCONNECT_REASONS: tuple[str, ...] = get_args(DisconnectReason)
UNIQUE_ITEMS = Field(json_schema_extra={"uniqueItems": True})
T = TypeVar("T")
Unique = Annotated[tuple[T, ...], checked_by(find_duplicates), UNIQUE_ITEMS]


class Section(BaseModel):
    """An immutable mapping in a policy file. Unknown keys are errors."""

    model_config = ConfigDict(extra="forbid", frozen=True, use_attribute_docstrings=True)

    def find_problems(self) -> Iterable[NestedProblem]:
        """Return the conflicts between keys that are individually valid."""
        return ()

    @model_validator(mode="after")
    def _check_keys(self, info: ValidationInfo) -> Self:
        return _check(self, self.find_problems(), info)


class GraceTier(Section):
    """The grace period for a range of pot sizes.

    Each tier sets either `seconds` or `turn_time_factor`. Every tier except the last also sets one
    pot limit, and the limits must increase.
    """

    model_config = ConfigDict(
        json_schema_extra={
            "oneOf": [{"required": ["seconds"]}, {"required": ["turn_time_factor"]}],
            "not": {"required": ["pot_below_big_blinds", "pot_at_most_big_blinds"]},
        }
    )

    seconds: Seconds | None = None
    """The length of the grace period."""

    turn_time_factor: Factor | None = None
    """The length of the grace period as a multiple of the turn time."""

    pot_below_big_blinds: BigBlinds | None = None
    """The tier applies to pots smaller than this many big blinds."""

    pot_at_most_big_blinds: BigBlinds | None = None
    """The tier applies to pots of up to and including this many big blinds."""

    def find_problems(self) -> Iterator[NestedProblem]:
        if (self.seconds is None) == (self.turn_time_factor is None):
            yield NestedProblem((), "set exactly one of seconds and turn_time_factor")
        if None not in (self.pot_below_big_blinds, self.pot_at_most_big_blinds):
            yield NestedProblem((), f"set {_POT_LIMITS}, not both")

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

    def applies_to(self, pot: int, big_blind: int) -> bool:
        """Return whether a pot is within the tier's limit. Both amounts are in the same unit."""
        if self.bound is None:
            return True
        limit, is_inclusive = self.bound
        # Compare with the exact decimal that the author wrote, which the float only approximates.
        numerator, denominator = Decimal(str(limit)).as_integer_ratio()
        excess = pot * denominator - numerator * big_blind
        return excess <= 0 if is_inclusive else excess < 0

    def duration(self, turn_time: int) -> int:
        """Return the grace period for a turn time. Both are in microseconds."""
        if self.turn_time_factor is not None:
            return round(turn_time * Fraction(str(self.turn_time_factor)))
        return from_seconds(self.seconds or 0)


def find_tier_problems(tiers: Sequence[GraceTier | None]) -> Iterator[NestedProblem]:
    """Yield gaps and unreachable entries in grace tiers. None marks an unparsable tier."""
    if not tiers:
        return
    last = len(tiers) - 1
    valid = [(index, tier) for index, tier in enumerate(tiers) if tier is not None]
    for index, tier in valid:
        if index == last and tier.bound is not None:
            reason = f"the last tier covers all remaining pots and must not set {_POT_LIMITS}"
            yield NestedProblem((index,), reason)
        elif index < last and tier.bound is None:
            yield NestedProblem((index,), f"every tier except the last needs {_POT_LIMITS}")

    bounds = [(index, tier.bound) for index, tier in valid if tier.bound is not None]
    for (_, previous_bound), (index, (limit, is_inclusive)) in pairwise(bounds):
        if previous_bound >= (limit, is_inclusive):
            key = "pot_at_most_big_blinds" if is_inclusive else "pot_below_big_blinds"
            yield NestedProblem((index, key), "must be greater than the previous tier's limit")

    for (previous_index, previous), (index, tier) in pairwise(valid):
        if index == previous_index + 1 and previous.time == tier.time:
            yield NestedProblem((index,), "has the same duration as the previous tier; merge them")
    if all(tier is not None and not any(tier.time) for tier in tiers):
        yield NestedProblem((), "every tier is 0 seconds; use [] for no grace period")


class Budget(Section):
    """A limit on a player's total grace time at one table.

    Time is charged from the start of a grace period until it expires or the turn closes, even if
    the player has reconnected. Time while the table is paused is not charged.
    """

    seconds: PositiveSeconds
    """The initial and maximum size of the budget."""

    per: Literal["hand", "sitting", "table"]
    """When the budget resets: when the hand changes (`hand`), when the player leaves the seat
    (`sitting`), or only when the table closes (`table`)."""

    refill_every_hands: Count | None = None
    """Refill the budget each time the player completes this many hands, counted from when they
    begin to use it. `null` disables refills. A table stores only recent hand ids, so a `hand.ended`
    event that arrives after 16 newer ones may be taken for a duplicate, and not be counted."""

    refill_seconds: PositiveSeconds | None = None
    """The time added by each refill. `null` restores the full budget."""

    @cached_property
    def capacity(self) -> int:
        """The full budget in microseconds."""
        return from_seconds(self.seconds)

    def remaining(self, spent: int, hands: int) -> int:
        """Return the microseconds left after spending `spent` and then playing `hands` hands."""
        unspent = max(0, self.capacity - spent)
        if self.refill_every_hands is None:
            return unspent
        refill = self.capacity
        if self.refill_seconds is not None:
            refill = from_seconds(self.refill_seconds)
        refills = hands // self.refill_every_hands
        return min(self.capacity, unspent + refills * refill)

    def hands_since_refill(self, spent: int, hands: int) -> int:
        """Return the hands that count towards the next refill, or 0 if the budget is full."""
        if self.refill_every_hands is None or self.remaining(spent, hands) == self.capacity:
            return 0
        return hands % self.refill_every_hands


class AllInProtection(Section):
    """Treats a disconnected player as all-in for their current contribution instead of folding.

    The player must face a bet and have their own money in the pot.
    """

    uses: Annotated[int, Field(ge=1, le=MAX_PROTECTION_USES, strict=True)]
    """How often each player can be protected at one table. The event `protection.reset` restores
    these uses. If `turn.started` has the field `protection_left`, that number applies instead."""

    not_for_reasons: Unique[DisconnectReason] = ()
    """The values of `reason` in `player.disconnected` for which a player gets no protection. A
    missing or unknown reason never denies protection, and neither does `server-restart`. The client
    libraries cannot detect `closed`, `background` or `kicked`, so these reasons have an effect only
    if your backend passes them, as in `session.close("kicked")`."""


class Advice(Section):
    """Advises the engine, through `seat.advice`, to sit out or remove a player who times out.

    Each entry sets either `after_decisions` or `after_hands`. Once the player has reached that
    threshold, the advice is repeated at every timeout that counts, until the player's own action
    resets the counts. If several entries are due, each is published, in the order of the list. An
    engine applies only the first `sit_out`, so list the entry with the highest threshold first.
    """

    advise: Literal["sit_out", "vacate"]
    """Whether the engine should sit the player out or free the seat."""

    after_decisions: Count | None = None
    """Publish the advice after this many decisions."""

    after_hands: Count | None = None
    """Publish the advice once the player has had a decision in this many different hands."""

    timeouts: Literal["disconnected", "all"] = "disconnected"
    """Which decisions count towards the threshold: only those made while the player is
    `disconnected`, or `all`, including those for a connected player. A decision in an impaired
    turn, which a failure on the operator's side has affected, never counts."""

    when: Literal["at_once", "hand_end"] = "at_once"
    """When the engine should apply the advice."""

    at_most_seconds: Annotated[float, Duration(maximum=DAY)] | None = None
    """With `sit_out`, how long the engine should reserve the seat. `null` sets no limit."""

    def find_problems(self) -> Iterator[NestedProblem]:
        if (self.after_decisions is None) == (self.after_hands is None):
            yield NestedProblem((), "set exactly one of after_decisions and after_hands")
        if self.at_most_seconds is not None and self.advise != "sit_out":
            yield NestedProblem(("at_most_seconds",), "requires `advise: sit_out`")

    def comes_before(self, other: Advice) -> bool:
        """Return whether this advice always takes effect no later than another."""
        if self.when == "hand_end" and other.when == "at_once":
            return False
        if self.timeouts == "disconnected" and other.timeouts == "all":
            return False
        if self.after_decisions is not None:
            other_threshold = other.after_decisions or other.after_hands or 0
            return self.after_decisions <= other_threshold
        if other.after_hands is None:  # Any number of decisions can occur within the first hand.
            return self.after_hands == 1
        return self.after_hands is not None and self.after_hands <= other.after_hands

    def is_reached(self, decisions: int, hands: int) -> bool:
        """Return whether the counts have reached this advice's threshold."""
        if self.after_decisions is not None:
            return decisions >= self.after_decisions
        return hands >= (self.after_hands or 0)
