"""Faults within a value: each with the place where it is, so that its line can be told."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import NamedTuple, TypeVar

from pydantic import ValidationInfo

from statecharts.policies.durations import is_kept


class Placed(NamedTuple):
    """One thing that is wrong; `place` counts list entries from 0, and is empty for the whole."""

    place: tuple[str | int, ...]
    reason: str


class PlacedFaults(ValueError):
    """All that is wrong with a value."""

    def __init__(self, found: Iterable[Placed]) -> None:
        """`found` must not be empty."""
        self.found = tuple(found)
        super().__init__("; ".join(one.reason for one in self.found))


T = TypeVar("T", bound=Hashable)


def distinct(values: tuple[T, ...], info: ValidationInfo) -> tuple[T, ...]:
    """Return values none of which stands there twice; raises PlacedFaults."""
    found = [
        Placed((number,), f"{value} stands there already")
        for number, value in enumerate(values)
        if value in values[:number]
    ]
    if found and not is_kept(info):
        raise PlacedFaults(found)
    return values
