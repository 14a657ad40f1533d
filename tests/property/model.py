"""A reference model of the published rules. It shares no code with the statechart."""

from collections.abc import Mapping
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

SECOND = 1_000_000


def seconds(value: float) -> int:
    """Return seconds as microseconds."""
    return round(Fraction(str(value)) * SECOND)


@dataclass(frozen=True)
class ModelEvent:
    """An event, timestamped by its sender."""

    type: str
    timestamp: int
    data: Mapping[str, Any]
    table: str = "t1"
    seat: int = 0  # 0: the whole table, or every table
    source: str = "/engine"
    id: str = "e"
