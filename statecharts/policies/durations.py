"""Durations of a policy file, in seconds, kept to what they can sensibly be for a turn of poker.

A number of milliseconds where seconds are meant would have a table wait for hours.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Any, Final

from pydantic import GetCoreSchemaHandler, GetJsonSchemaHandler, ValidationInfo
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, PydanticCustomError, core_schema

LEAST: Final = 0.001
"""What is told apart, but for 0."""

HOUR: Final = 3600
DAY: Final = 86_400

KEPT: Final = {"kept": True}
"""The context of what a journal has kept: it was fine when its turn began."""


def is_kept(info: ValidationInfo) -> bool:
    """Say whether it is read from a journal, and not from a file."""
    return info.context == KEPT


@dataclass(frozen=True, slots=True)
class Lasts:
    """How long a duration can be, in seconds; whether it can be 0."""

    most: int = HOUR
    or_none: bool = False

    def __get_pydantic_core_schema__(
        self, source: object, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        """Return the schema that values are held against."""
        del source, handler
        number = core_schema.float_schema(strict=True, allow_inf_nan=False, ge=0, le=DAY)
        return core_schema.with_info_after_validator_function(self._sensible, number)

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        """Return the schema that editors use."""
        del schema, handler
        number: dict[str, Any] = {"type": "number", "minimum": LEAST, "maximum": self.most}
        if self.or_none:
            number |= {"minimum": 0, "not": {"exclusiveMinimum": 0, "exclusiveMaximum": LEAST}}
        return number

    def _sensible(self, value: float, info: ValidationInfo) -> float:
        if is_kept(info) or LEAST <= value <= self.most or (self.or_none and not value):
            return value
        raise PydanticCustomError("duration", "is no sensible duration")


Seconds = Annotated[float, Lasts(or_none=True)]
AnySeconds = Annotated[float, Lasts()]
