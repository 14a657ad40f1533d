"""Benchmark results and their presentation."""

import math
import sys
import time
from collections import defaultdict
from collections.abc import Iterable
from statistics import median
from typing import NamedTuple

from rich.table import Column, Table


class BenchmarkError(Exception):
    """A measurement is invalid, for example because the worker made a wrong decision."""


class Arrival(NamedTuple):
    """A decision's deadline and the time at which the engine had it, in seconds since the epoch."""

    deadline: float
    time: float

    @property
    def lateness_ms(self) -> float:
        return (self.time - self.deadline) * 1000


class Result(NamedTuple):
    """One measured value."""

    name: str
    value: float
    unit: str = ""


class Figure(NamedTuple):
    """The ratio of the service's time to a baseline's. Lower is better."""

    name: str
    measured: Result
    baseline: Result

    @property
    def value(self) -> float:
        return self.measured.value / self.baseline.value


def percentile(values: Iterable[float], fraction: float) -> float:
    """Return a percentile by the nearest-rank method."""
    ordered = sorted(values)
    if not ordered:
        raise BenchmarkError("no deadline fell within the measurement, so it has no latency")
    return ordered[math.ceil(fraction * len(ordered)) - 1]


def tabulate_results(title: str, results: Iterable[Result]) -> Table:
    """Tabulate the median of each value, and its range if there were several rounds."""
    values = defaultdict[tuple[str, str], list[float]](list)
    for result in results:
        values[result.name, result.unit].append(result.value)
    table = Table(title, Column(justify="right"), "", "", box=None)
    for (name, unit), samples in values.items():
        table.add_row(name, _number(median(samples)), unit, _range(samples))
    return table


def median_figure(rounds: list[Figure]) -> Figure:
    """Return the ratio of the medians of a figure's rounds."""

    def middle(results: list[Result]) -> Result:
        names = " or ".join(sorted({result.name for result in results}))
        return Result(names, median(result.value for result in results), results[0].unit)

    return rounds[0]._replace(
        measured=middle([each.measured for each in rounds]),
        baseline=middle([each.baseline for each in rounds]),
    )


def tabulate_figures(figures: Iterable[Figure]) -> Table:
    """Tabulate the medians of each figure, and the range of its rounds' ratios."""
    rounds = defaultdict[str, list[Figure]](list)
    for figure in figures:
        rounds[figure.name].append(figure)
    table = Table("figure", "ratio (lower is better)", "measured", "baseline", box=None)
    for name, each in rounds.items():
        figure = median_figure(each)
        table.add_row(
            name,
            f"{_number(figure.value)} {_range([other.value for other in each])}",
            f"{_number(figure.measured.value)} {figure.measured.unit}",
            f"{_number(figure.baseline.value)} {figure.baseline.unit} ({figure.baseline.name})",
        )
    return table


def _number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 or value == round(value) else f"{value:.2f}"


def _range(samples: list[float]) -> str:
    return f"({_number(min(samples))} to {_number(max(samples))})" if len(samples) > 1 else ""


def show_progress(step: str) -> None:
    """Announce a step on standard error, apart from the results."""
    print(f"{time.strftime('%H:%M:%S')} {step}", file=sys.stderr, flush=True)  # noqa: T201
