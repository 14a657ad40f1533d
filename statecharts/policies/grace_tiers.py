"""The ladder of a policy's grace: how long a disconnected player gets, by the size of the pot."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from fractions import Fraction
from itertools import pairwise
from typing import Annotated, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationInfo, model_validator

from statecharts.base.time import from_seconds
from statecharts.policies.durations import Seconds, is_kept
from statecharts.policies.placed import Placed, PlacedFaults

BigBlinds = Annotated[float, Field(gt=0, le=1_000_000, allow_inf_nan=False, strict=True)]
Factor = Annotated[float, Field(gt=0, le=100, allow_inf_nan=False, strict=True)]


class Keys(BaseModel):
    """Keys of a policy file; their descriptions are those that an editor shows."""

    model_config = ConfigDict(extra="forbid", frozen=True, use_attribute_docstrings=True)


class GraceStep(Keys):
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
            raise PlacedFaults(Placed((), reason) for reason in found)
        return self

    @property
    def bound(self) -> tuple[float, bool] | None:
        """Up to which pot, in big blinds, and whether exactly that is within; None: any pot."""
        if self.pot_at_most_big_blinds is not None:
            return self.pot_at_most_big_blinds, True
        if self.pot_below_big_blinds is not None:
            return self.pot_below_big_blinds, False
        return None

    @property
    def time(self) -> tuple[float | None, float | None]:
        """What it gives: seconds, or a factor of the turn time."""
        return self.seconds, self.turn_time_factor

    def is_for(self, size: Fraction) -> bool:
        """Say whether the step is for a pot of that size, in big blinds."""
        if self.bound is None:
            return True
        limit, is_within = self.bound
        return size < limit or (is_within and size == limit)

    def lasts(self, turn_time: int) -> int:
        """Return the grace in microseconds, for a turn time in microseconds."""
        if self.turn_time_factor is not None:
            return round(turn_time * Fraction(str(self.turn_time_factor)))
        return from_seconds(self.seconds or 0)


def check(ladder: tuple[GraceStep, ...], info: ValidationInfo) -> tuple[GraceStep, ...]:
    """Return a ladder, if each pot finds a step and each step a pot; raises PlacedFaults."""
    if not is_kept(info) and (found := tuple(faults(ladder))):
        raise PlacedFaults(found)
    return ladder


def faults(ladder: Sequence[GraceStep | None]) -> Iterator[Placed]:
    """Yield what is wrong with the steps of a ladder; None is a step that cannot be read."""
    if not ladder:
        return
    last = len(ladder) - 1
    known = [(number, step) for number, step in enumerate(ladder) if step is not None]
    for number, step in known:
        if number == last and step.bound is not None:
            yield Placed(
                (number,),
                "the last step is for all larger pots: it has neither pot_below_big_blinds nor "
                "pot_at_most_big_blinds",
            )
        elif number < last and step.bound is None:
            yield Placed(
                (number,),
                "every step but the last needs pot_below_big_blinds or pot_at_most_big_blinds",
            )
    bounded = [(number, step, step.bound) for number, step in known if step.bound is not None]
    for (_, _, bound), (number, step, next_bound) in pairwise(bounded):
        if bound >= next_bound:
            key = "pot_below" if step.pot_below_big_blinds is not None else "pot_at_most"
            yield Placed(
                (number, f"{key}_big_blinds"),
                "must grow from step to step: no pot comes to this one",
            )
    for (number, step), (after, next_step) in pairwise(known):
        if after == number + 1 and step.time == next_step.time:
            yield Placed((after,), "gives the same time as the step before it: one step is enough")
    if len(known) == len(ladder) and not any(
        step.seconds or step.turn_time_factor for step in ladder if step
    ):
        yield Placed((), "no step gives any time; [] is the ladder of a room without a grace")
