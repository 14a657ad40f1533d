"""The Grafana dashboard has valid queries, alert links and layout."""

from __future__ import annotations

import json
import re
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.tools import run_tool
from tests.system.deployment.files import ROOT, alerts
from tests.system.deployment.queries import faults, told_by_a_worker

GRID_COLUMNS = 24
DASHBOARD = json.loads((ROOT / "deploy/grafana/dashboards/seatwarden.json").read_text())
PANELS = [panel for panel in DASHBOARD["panels"] if panel["type"] != "row"]
QUERIES = [target["expr"] for panel in PANELS for target in panel["targets"]]
SUBSTITUTES = {"$__rate_interval": "1m", "$__range": "1h", "$instance": ".*"}
ABOUT_SOMEBODY = re.compile(r"table|player|session|hand|turn_id", re.IGNORECASE)


async def test_all_that_it_asks_for_is_told_by_a_worker() -> None:
    assert [*faults(QUERIES, await told_by_a_worker())] == []


async def test_what_no_worker_tells_is_found() -> None:
    told = await told_by_a_worker()
    wrong = [
        "sum(seatwarden_seat)",
        "sum by (player) (seatwarden_seats)",
        'seatwarden_seats{table="t1"}',
        'seatwarden_seats{state="away"}',
        'seatwarden_decision_lateness_seconds_bucket{le="3.0"}',
    ]
    assert len([*faults(wrong, told)]) == len(wrong)


def test_each_query_can_be_read(tmp_path: Path) -> None:
    rules = [
        {"record": f"dashboard:query:{number}", "expr": substituted(query)}
        for number, query in enumerate(QUERIES)
    ]
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "dashboard", "rules": rules}]}))
    assert f"SUCCESS: {len(QUERIES)} rules found" in run_tool("promtool", "check", "rules", file)


def substituted(query: str) -> str:
    for name, value in SUBSTITUTES.items():
        query = query.replace(name, value)
    assert "$" not in query, f"a variable that Grafana may know and this test does not: {query}"
    return query


def test_each_query_is_of_the_chosen_workers_and_source() -> None:
    for panel in PANELS:
        for target in panel["targets"]:
            assert target["datasource"]["uid"] == panel["datasource"]["uid"] == "${datasource}"
            named = re.findall(r"(?:seatwarden|process)_\w+(\{[^}]*)?", target["expr"])
            assert named
            assert all('instance=~"$instance"' in matchers for matchers in named)
    variables = [one["name"] for one in DASHBOARD["templating"]["list"]]
    assert variables == ["datasource", "instance", "docs"]


def test_nobody_is_named() -> None:
    for panel in PANELS:
        for target in panel["targets"]:
            assert not ABOUT_SOMEBODY.search(target["expr"] + target["legendFormat"])


def test_each_alert_is_where_a_panel_shows_it_and_each_panel_says_what_it_is() -> None:
    linked = [re.findall(r"\[(\w+)\]\(\$\{docs\}#(\w+)\)", one["description"]) for one in PANELS]
    assert all(anchor == name.lower() for links in linked for name, anchor in links)
    assert {name for links in linked for name, _ in links} == {one["alert"] for one in alerts()}
    readme = (ROOT / "deploy" / "README.md").read_text()
    for links in linked:
        assert all(f"\n### {name}\n" in readme for name, _ in links)
    assert all(len(panel["description"].split()) >= 8 for panel in PANELS)


def test_panels_do_not_overlap() -> None:
    places = [(one["title"], one["gridPos"]) for one in DASHBOARD["panels"]]
    assert len({one["id"] for one in DASHBOARD["panels"]}) == len(places)
    for _, place in places:
        assert place["x"] + place["w"] <= GRID_COLUMNS
    for (a_title, a), (b_title, b) in combinations(places, 2):
        beside = a["x"] + a["w"] <= b["x"] or b["x"] + b["w"] <= a["x"]
        above = a["y"] + a["h"] <= b["y"] or b["y"] + b["h"] <= a["y"]
        assert beside or above, f"{a_title} and {b_title}"


@pytest.mark.parametrize("panel", PANELS, ids=lambda panel: str(panel["title"]))
def test_queries_of_a_panel_have_names_of_their_own(panel: dict[str, Any]) -> None:
    names = [target["refId"] for target in panel["targets"]]
    assert len(set(names)) == len(names)
    legends = [target["legendFormat"] for target in panel["targets"]]
    assert len(set(legends)) == len(legends)
