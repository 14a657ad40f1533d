"""The Grafana dashboard has valid queries, alert links and layout."""

import json
import re
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.tools import run_tool
from tests.system.deployment.files import ROOT, alerts
from tests.system.deployment.queries import exported_metrics, query_errors

GRID_COLUMNS = 24
DASHBOARD = json.loads((ROOT / "deploy/grafana/dashboards/seatwarden.json").read_text())
PANELS = [panel for panel in DASHBOARD["panels"] if panel["type"] != "row"]
QUERIES = [target["expr"] for panel in PANELS for target in panel["targets"]]
SUBSTITUTES = {"$__rate_interval": "1m", "$__range": "1h", "$instance": ".*"}
IDENTIFYING_LABEL = re.compile(
    r"(?<![a-z])(table|player(?![.])|session|hand|turn_id)", re.IGNORECASE
)


async def test_queries_use_exported_metrics() -> None:
    assert [*query_errors(QUERIES, await exported_metrics())] == []


async def test_unknown_metrics_and_labels_are_detected() -> None:
    exported = await exported_metrics()
    invalid = [
        "sum(seatwarden_seat)",
        "sum by (player) (seatwarden_seats)",
        'seatwarden_seats{table="t1"}',
        'seatwarden_seats{state="away"}',
        'seatwarden_decision_lateness_seconds_bucket{le="3.0"}',
    ]
    assert len([*query_errors(invalid, exported)]) == len(invalid)


def test_queries_are_valid_promql(tmp_path: Path) -> None:
    rules = [
        {"record": f"dashboard:query:{number}", "expr": expand_variables(query)}
        for number, query in enumerate(QUERIES)
    ]
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "dashboard", "rules": rules}]}))
    assert f"SUCCESS: {len(QUERIES)} rules found" in run_tool("promtool", "check", "rules", file)


def expand_variables(query: str) -> str:
    for name, value in SUBSTITUTES.items():
        query = query.replace(name, value)
    assert "$" not in query, f"add the Grafana variable to SUBSTITUTES: {query}"
    return query


def test_queries_use_the_dashboard_variables() -> None:
    for panel in PANELS:
        for target in panel["targets"]:
            assert target["datasource"]["uid"] == panel["datasource"]["uid"] == "${datasource}"
            selectors = re.findall(r"(?:seatwarden|process)_\w+(\{[^}]*)?", target["expr"])
            assert selectors
            if "seatwarden_archive_" not in target["expr"]:  # the variable selects workers
                assert all('instance=~"$instance"' in matchers for matchers in selectors)
    variables = [item["name"] for item in DASHBOARD["templating"]["list"]]
    assert variables == ["datasource", "instance", "docs"]


def test_rates_have_data_at_the_default_scrape_interval() -> None:
    """Without a minimum step, Grafana assumes a scrape every 15 s, and asks for a 1m range."""
    for panel in PANELS:
        for target in panel["targets"]:
            if "$__rate_interval" in target["expr"]:
                assert target.get("interval") == "1m", panel["title"]


def test_queries_have_no_identifying_labels() -> None:
    for panel in PANELS:
        for target in panel["targets"]:
            assert not IDENTIFYING_LABEL.search(target["expr"] + target["legendFormat"])


def test_panels_have_descriptions_and_link_every_runbook() -> None:
    linked = [re.findall(r"\[(\w+)\]\(\$\{docs\}#(\w+)\)", item["description"]) for item in PANELS]
    assert all(anchor == name.lower() for links in linked for name, anchor in links)
    assert {name for links in linked for name, _ in links} == {item["alert"] for item in alerts()}
    runbooks = (ROOT / "deploy/docs/runbooks.md").read_text()
    for links in linked:
        assert all(f"\n### {name}\n" in runbooks for name, _ in links)
    assert all(len(panel["description"].split()) >= 8 for panel in PANELS)


def test_panels_do_not_overlap() -> None:
    positions = [(item["title"], item["gridPos"]) for item in DASHBOARD["panels"]]
    assert len({item["id"] for item in DASHBOARD["panels"]}) == len(positions)
    for _, position in positions:
        assert position["x"] + position["w"] <= GRID_COLUMNS
    for (a_title, a), (b_title, b) in combinations(positions, 2):
        beside = a["x"] + a["w"] <= b["x"] or b["x"] + b["w"] <= a["x"]
        above = a["y"] + a["h"] <= b["y"] or b["y"] + b["h"] <= a["y"]
        assert beside or above, f"{a_title} and {b_title}"


@pytest.mark.parametrize("panel", PANELS, ids=lambda panel: str(panel["title"]))
def test_query_ids_and_legends_are_unique(panel: dict[str, Any]) -> None:
    names = [target["refId"] for target in panel["targets"]]
    assert len(set(names)) == len(names)
    legends = [target["legendFormat"] for target in panel["targets"]]
    assert len(set(legends)) == len(legends)
