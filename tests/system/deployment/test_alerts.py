"""The alerts: they fire when they should, name metrics that there are, and say what to do."""

from __future__ import annotations

import re
from pathlib import Path

from tests.support.tools import run_tool
from tests.system.deployment.files import ROOT, alerts
from tests.system.deployment.queries import faults, told_by_a_worker

PLAYED = Path(__file__).parent / "alerts.yaml"


def test_the_alerts_fire_when_they_should() -> None:
    run_tool("promtool", "test", "rules", PLAYED)


def test_each_alert_is_played_firing_and_quiet() -> None:
    text, names = PLAYED.read_text(), {alert["alert"] for alert in alerts()}
    assert set(re.findall(r'alertname="(\w+)"', text)) == names
    assert set(re.findall(r"alertname: (\w+)", text)) == names


def test_each_alert_names_a_section_that_says_what_to_do() -> None:
    readme = (ROOT / "deploy" / "README.md").read_text()
    sections = {title.lower() for title in re.findall(r"^### (\w+)$", readme, re.MULTILINE)}
    named = {alert["annotations"]["runbook"] for alert in alerts()}
    assert named == {f"deploy/README.md#{alert['alert'].lower()}" for alert in alerts()}
    assert {one.partition("#")[2] for one in named} == sections


async def test_all_that_alerts_ask_for_is_told_by_a_worker() -> None:
    told = await told_by_a_worker()
    assert [*faults((alert["expr"] for alert in alerts()), told)] == []
