"""The dashboard for Grafana, made from its panels.

`python -m tests.system.deployment.dashboard` writes `deploy/grafana/dashboards/seatwarden.json`; a test fails
where that file is another one.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Any

from tests.system.deployment.panels import ROWS, Panel

FILE = Path(__file__).parents[3] / "deploy" / "grafana" / "dashboards" / "seatwarden.json"
WIDE, HIGH = 24, 8
"""Columns that Grafana has, and the height of a panel."""
SOURCE = {"type": "prometheus", "uid": "${datasource}"}


def dashboard() -> dict[str, Any]:
    """Return the dashboard as Grafana reads it."""
    return {
        "annotations": {"list": []},
        "description": "Whether players are treated right, whether the service is well, what it"
        " costs. What to do about each stands in deploy/README.md.",
        "editable": True,
        "graphTooltip": 1,
        "links": [],
        "panels": [*_panels()],
        "refresh": "30s",
        "schemaVersion": 39,
        "tags": ["seatwarden"],
        "templating": {"list": _variables()},
        "time": {"from": "now-3h", "to": "now"},
        "timezone": "",
        "title": "seatwarden",
        "uid": "seatwarden",
        "version": 1,
    }


def encoded() -> str:
    """Return the bytes of the file."""
    return json.dumps(dashboard(), indent=1, sort_keys=True) + "\n"


def _variables() -> list[dict[str, Any]]:
    instances = "label_values(seatwarden_build_info, instance)"
    return [
        {"name": "datasource", "label": "Prometheus", "type": "datasource", "query": "prometheus"},
        {
            "name": "instance", "label": "Worker", "type": "query", "datasource": SOURCE,
            "query": {"query": instances, "refId": "instances"}, "definition": instances,
            "includeAll": True, "allValue": ".*", "multi": True, "refresh": 2, "sort": 1,
            "current": {"text": "All", "value": "$__all"},
        },
        {
            "name": "docs", "label": "Where deploy/README.md is", "type": "textbox",
            "query": "deploy/README.md",
            "current": {"text": "deploy/README.md", "value": "deploy/README.md"},
        },
    ]  # fmt: skip


def _panels() -> Iterator[dict[str, Any]]:
    numbers, y = count(1), 0
    for title, panels in ROWS.items():
        yield {
            "id": next(numbers), "type": "row", "title": title, "collapsed": False, "panels": [],
            "gridPos": {"x": 0, "y": y, "w": WIDE, "h": 1},
        }  # fmt: skip
        x, y = 0, y + 1
        for panel in panels:
            if x + panel.columns > WIDE:
                x, y = 0, y + HIGH
            place = {"x": x, "y": y, "w": panel.columns, "h": HIGH}
            yield {"id": next(numbers), "gridPos": place, **_panel(panel)}
            x += panel.columns
        y += HIGH


def _panel(panel: Panel) -> dict[str, Any]:
    found = {
        "datasource": SOURCE,
        "description": f"{panel.words}{_links(panel.alerts)}",
        "fieldConfig": {"defaults": _field(panel), "overrides": []},
        "targets": [
            {"datasource": SOURCE, "expr": expression, "legendFormat": legend, "refId": name}
            for (expression, legend), name in zip(panel.queries, "ABCDEFGH", strict=False)
        ],
        "title": panel.title,
        "type": panel.kind,
    }
    if panel.kind == "timeseries":
        found["options"] = {"tooltip": {"mode": "multi", "sort": "desc"}}
    return found


def _links(alerts: Sequence[str]) -> str:
    told = ", ".join(f"[{alert}](${{docs}}#{alert.lower()})" for alert in alerts)
    return f"\n\nWhat to do: {told}" if told else ""


def _field(panel: Panel) -> dict[str, Any]:
    field: dict[str, Any] = {"min": 0, "unit": panel.unit}
    if panel.limit is not None:
        steps = [{"color": "green", "value": None}, {"color": "red", "value": panel.limit}]
        field["thresholds"] = {"mode": "absolute", "steps": steps}
    if panel.kind == "timeseries":
        field["custom"] = {"fillOpacity": 20 if panel.stacked else 0, "lineWidth": 1}
        if panel.stacked:
            field["custom"]["stacking"] = {"mode": "normal"}
        if panel.limit is not None:
            field["custom"]["thresholdsStyle"] = {"mode": "line"}
    return field


if __name__ == "__main__":
    FILE.write_text(encoded())
