"""What a query for Prometheus names: metrics, and labels with their values."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from tests.support.telemetry import samples, scrape
from tests.support.workers import running_worker

SERIES = re.compile(r"\b((?:seatwarden|process)_\w+)(?:\{([^}]*)\})?")
MATCHER = re.compile(r"(\w+)(=~|!~|!=|=)\"([^\"]*)\"")
GROUPED = re.compile(r"\b(?:by|without)\s*\(([^)]*)\)")
OF_THE_SCRAPE = {"instance", "job"}
"""Labels that Prometheus itself gives."""

Told = Mapping[str, Mapping[str, set[str]]]
"""The values of each label by the name of each sample."""


class Series(NamedTuple):
    """A selector: a sample's name, and what it asks of labels as (label, how, value)."""

    name: str
    matchers: tuple[tuple[str, str, str], ...]


def series(expression: str) -> list[Series]:
    return [
        Series(name, tuple(MATCHER.findall(matchers)))
        for name, matchers in SERIES.findall(expression)
    ]


def grouped(expression: str) -> set[str]:
    """The labels by which something is summed."""
    found = GROUPED.findall(expression)
    return {label.strip() for labels in found for label in labels.split(",")}


def faults(expressions: Iterable[str], told: Told) -> Iterator[str]:
    """Yield what a worker does not tell of all that the expressions name."""
    for expression in expressions:
        named = series(expression)
        labels = set().union(*(told.get(one.name, {}) for one in named))
        for label in grouped(expression) - labels - OF_THE_SCRAPE:
            yield f"{expression}: there is no label {label}"
        for name, matchers in named:
            if name not in told:
                yield f"{expression}: there is no {name}"
                continue
            for label, how, value in matchers:
                if label in OF_THE_SCRAPE:
                    continue
                if label not in told[name]:
                    yield f"{expression}: {name} has no label {label}"
                elif how in {"=", "!="} and value not in told[name][label]:
                    yield f"{expression}: {label} of {name} is never {value!r}"


async def told_by_a_worker() -> Told:
    """What a worker on the embedded broker really tells when it has had something to do."""
    async with running_worker() as house:
        await house.start_turn("u1", to_call=0, turn_seconds=1)
        await house.start_turn("u2", subject="t2/1", format="tournament")
        await house.advance(2)
        page = await scrape(house.worker)
    found: dict[str, dict[str, set[str]]] = {}
    for name, labels in samples(page):
        values = found.setdefault(name, {})
        for label, value in labels:
            values.setdefault(label, set()).add(value)
    return found
