"""Benchmark results and their presentation."""

import math
from collections import defaultdict
from collections.abc import Iterable
from statistics import median
from typing import NamedTuple

from rich.table import Column, Table


class BenchmarkError(Exception):
    """A measurement is invalid, for example because the worker made a wrong decision."""


class Result(NamedTuple):
    """One measured value."""

    name: str
    value: float
    unit: str
    ratios: dict[str, float] | None = None

    def relative_to(self, *baselines: "Result") -> "Result":
        """Add ratios to baselines from the same round, skipping any that measured zero."""
        ratios = {base.name: self.value / base.value for base in baselines if base.value}
        return self._replace(ratios={**(self.ratios or {}), **ratios})


def percentile(values: Iterable[float], fraction: float) -> float:
    """Return a percentile by the nearest-rank method."""
    ordered = sorted(values)
    return ordered[math.ceil(fraction * len(ordered)) - 1]


def summarize(title: str, results: Iterable[Result]) -> Table:
    """Tabulate the median and range of each value over all rounds, and its median ratios."""
    values = defaultdict[tuple[str, str], list[float]](list)
    ratios = defaultdict[str, defaultdict[str, list[float]]](lambda: defaultdict(list))
    for result in results:
        values[result.name, result.unit].append(result.value)
        for baseline, ratio in (result.ratios or {}).items():
            ratios[result.name][baseline].append(ratio)

    table = Table(title, Column("median", justify="right"), "unit", "range", "ratio", box=None)
    for (name, unit), samples in values.items():
        table.add_row(
            name,
            f"{median(samples):,.1f}",
            unit,
            f"{min(samples):,.1f} to {max(samples):,.1f}",
            "\n".join(f"{median(each):.2f} x {base}" for base, each in ratios[name].items()),
        )
    return table
