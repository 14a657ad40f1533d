"""The Prometheus alerts fire correctly, use exported metrics and have runbooks."""

from __future__ import annotations

import re
from pathlib import Path

from tests.support.tools import run_tool
from tests.system.deployment.files import ROOT, alerts
from tests.system.deployment.queries import exported_metrics, query_errors

RULE_TESTS = Path(__file__).parent / "alerts.yaml"


def test_alert_rules() -> None:
    run_tool("promtool", "test", "rules", RULE_TESTS)


def test_every_alert_is_tested_firing_and_inactive() -> None:
    text, names = RULE_TESTS.read_text(), {alert["alert"] for alert in alerts()}
    assert set(re.findall(r'alertname="(\w+)"', text)) == names
    assert set(re.findall(r"alertname: (\w+)", text)) == names


def test_every_alert_has_a_runbook() -> None:
    page = (ROOT / "deploy" / "runbooks.md").read_text()
    sections = {title.lower() for title in re.findall(r"^### (\w+)$", page, re.MULTILINE)}
    runbooks = {alert["annotations"]["runbook"] for alert in alerts()}
    assert runbooks == {f"deploy/runbooks.md#{alert['alert'].lower()}" for alert in alerts()}
    assert {runbook.partition("#")[2] for runbook in runbooks} == sections


async def test_alerts_use_exported_metrics() -> None:
    exported = await exported_metrics()
    assert [*query_errors((alert["expr"] for alert in alerts()), exported)] == []
