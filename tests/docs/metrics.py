"""Generate deploy/docs/metrics.md from the metrics' definitions: `python -m tests.docs.metrics`.

The alerts that use each metric come from `deploy/prometheus/alerts.yaml`.
"""

import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from prometheus_client import CollectorRegistry

from actors.archive.archiver import Archiver
from actors.archive.database import Archive
from actors.worker.telemetry.metrics import NAMESPACE, DroppedLogLines, Metrics
from tests.system.deployment.files import alerts

PAGE = """\
# Metrics

<!-- Generated from the metrics' definitions by `make schemas`. -->

Workers and the archiver export these metrics at their [health ports](monitoring.md#health-checks).
The last column links to the runbook of each alert that uses the metric.

## Workers

The `reason` why a turn was left to the engine is that of the message
[`turn.uncovered`](messages.md#turnuncovered).

{workers}
On Linux, a worker also exports the standard process metrics: `process_cpu_seconds_total`,
`process_resident_memory_bytes`, `process_virtual_memory_bytes`, `process_open_fds`,
`process_max_fds` and `process_start_time_seconds`.

## The archiver

The archive's guide says [which values to expect](archive.md#metrics).

{archiver}"""
TABLE_HEADER = (
    "| Metric | Type | Labels | Description | Alerts |\n| --- | --- | --- | --- | --- |\n"
)
SUFFIXES = {"counter": "_total", "info": "_info"}


def render_reference() -> str:
    """Return the Markdown reference of the metrics, in alphabetical order."""
    with TemporaryDirectory() as folder, Archive(Path(folder, "a.db"), writable=True) as archive:
        archiver = Archiver(archive).registry
    archiver.register(DroppedLogLines("seatwarden_archive"))
    return PAGE.format(workers=_render_table(Metrics().registry), archiver=_render_table(archiver))


def _render_table(registry: CollectorRegistry) -> str:
    rules = alerts()
    rows = []
    # A metric with labels has no samples at first, so only its collector knows the labels' names.
    for collector in registry._collector_to_names:  # noqa: SLF001
        labels = ", ".join(f"`{label}`" for label in getattr(collector, "_labelnames", ()))
        for family in collector.collect():
            if not family.name.startswith(NAMESPACE):
                continue
            name = family.name + SUFFIXES.get(family.type, "")
            pattern = rf"\b{name}(_bucket|_count|_sum)?\b"
            users = {rule["alert"] for rule in rules if re.search(pattern, rule["expr"])}
            links = ", ".join(f"[{alert}](runbooks.md#{alert.lower()})" for alert in sorted(users))
            description = family.documentation.removesuffix(".")
            rows.append(f"| `{name}` | {family.type} | {labels} | {description} | {links} |\n")
    return TABLE_HEADER + "".join(sorted(rows))


if __name__ == "__main__":
    sys.stdout.write(render_reference())
