"""Check that PromQL queries use only metrics and labels that the service exports."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from prometheus_client import generate_latest

from actors.archive.archiver import Archiver
from actors.archive.database import Archive
from tests.support.telemetry import samples, scrape
from tests.support.tools import require_linux
from tests.support.workers import running_worker

SERIES = re.compile(r"\b((?:seatwarden|process)_\w+)(?:\{([^}]*)\})?")
MATCHER = re.compile(r"(\w+)(=~|!~|!=|=)\"([^\"]*)\"")
GROUPED = re.compile(r"\b(?:by|without)\s*\(([^)]*)\)")
TARGET_LABELS = {"instance", "job"}
"""Labels that Prometheus adds when scraping."""

ExportedMetrics = Mapping[str, Mapping[str, set[str]]]
"""Maps sample names to label names to label values."""


class Selector(NamedTuple):
    """A sample name and its matchers, each as (label, operator, value)."""

    name: str
    matchers: tuple[tuple[str, str, str], ...]


def parse_selectors(expression: str) -> list[Selector]:
    return [
        Selector(name, tuple(MATCHER.findall(matchers)))
        for name, matchers in SERIES.findall(expression)
    ]


def grouping_labels(expression: str) -> set[str]:
    """Return the labels in `by` and `without` clauses."""
    clauses = GROUPED.findall(expression)
    return {label.strip() for labels in clauses for label in labels.split(",")}


def query_errors(expressions: Iterable[str], exported: ExportedMetrics) -> Iterator[str]:
    """Yield an error for each unknown metric, label or label value."""
    for expression in expressions:
        selectors = parse_selectors(expression)
        labels = set().union(*(exported.get(selector.name, {}) for selector in selectors))
        for label in grouping_labels(expression) - labels - TARGET_LABELS:
            yield f"{expression}: unknown label {label}"
        for name, matchers in selectors:
            if name not in exported:
                yield f"{expression}: unknown metric {name}"
                continue
            for label, operator, value in matchers:
                if label in TARGET_LABELS:
                    continue
                if label not in exported[name]:
                    yield f"{expression}: {name} has no label {label}"
                elif operator in {"=", "!="} and value not in exported[name][label]:
                    yield f"{expression}: {label} of {name} is never {value!r}"


async def exported_metrics() -> ExportedMetrics:
    """Scrape an archiver, and a worker that has processed two turns."""
    require_linux("the process metrics")
    async with running_worker() as harness:
        await harness.start_turn("u1", to_call=0, turn_seconds=1)
        await harness.start_turn("u2", subject="t2/1", format="tournament")
        await harness.advance(10)
        page = await scrape(harness.worker)
    page += generate_latest(Archiver(Archive("never-opened.db")).registry)
    exported: dict[str, dict[str, set[str]]] = {}
    for name, labels in samples(page):
        values = exported.setdefault(name, {})
        for label, value in labels:
            values.setdefault(label, set()).add(value)
    return exported
